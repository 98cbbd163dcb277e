//! Says before a move what it takes along, what it waits for, and what can't follow.

use super::placement::{NamespaceView, SlotTarget};
use super::show;
use crate::exit::Failure;
use kunci_api::wire::{MovePreviewBody, MoveRequest};
use kunci_client::unstable::wire::Calls;

pub(super) async fn lines(
    calls: &Calls,
    namespace: &str,
    view: &NamespaceView,
    targets: &[SlotTarget],
) -> Result<Vec<String>, Failure> {
    let (mut lines, mut has_keys) = (Vec::new(), false);
    for (slots, to) in targets {
        let request = MoveRequest {
            namespace: namespace.to_owned(),
            slots: Some(slots.to_string()),
            to: to.clone(),
            only_if_free: false,
        };
        for one in &calls.preview_move(&request).await?.moves {
            has_keys |= one.keys > 0 || one.has_znodes;
            lines.push(contents(&show::unit(namespace, &slots.to_string()), to, one));
            lines.extend((one.held > 0).then(|| obstacles(one)));
        }
    }
    if !lines.is_empty() {
        let then = match view.home_after(targets) {
            Some(home) => format!("they must connect to {}", home.addresses.join(",")),
            None if has_keys => {
                "while it is spread they can use only its existing keys, each at its own cell, and no znode"
                    .to_owned()
            }
            None => "they can't use it while it is spread".to_owned(),
        };
        lines.push(format!(
            "Redis, etcd and ZooKeeper clients of {} can't follow: their watches and waits end, and {then}",
            show::name(namespace)
        ));
    }
    if has_keys {
        lines.push(
            "a Redis lock can't be extended at the old address, and node-redlock tells its holder late"
                .to_owned(),
        );
    }
    Ok(lines)
}

fn contents(
    unit: &str,
    to: &str,
    MovePreviewBody { from, locks, waiters, keys, has_znodes, .. }: &MovePreviewBody,
) -> String {
    let znodes = if *has_znodes { ", and znodes" } else { "" };
    format!(
        "{unit} moves from {from} to {to} with what it has: locks {locks}, waiters {waiters}, keys {keys}{znodes}"
    )
}

fn obstacles(preview: &MovePreviewBody) -> String {
    let text = format!(
        "it first waits for {} that can't move, and refuses new ones: keys of etcd leases, ephemeral znodes, locks of Redisson, and locks that were \
         taken together with a name that stays",
        preview.held
    );
    show::with_holders(text, &preview.holders)
}
