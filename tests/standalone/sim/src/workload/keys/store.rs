//! An etcd client in a federation that keeps keys without a lease, as programs keep their configuration.
//!
//! It puts, deletes and reads them, also by a prefix that has no slash. It reads at once when their namespace is sealed.

use super::etcd::EtcdCalls;
use super::{KeyClient, NameSet, RangePick, SeenKey};

/// The namespace of its keys.
const STORE: &str = "store";
/// The number of its names.
const NAMES: u64 = 6;

/// Works until the load finishes.
pub(super) async fn work(mut client: KeyClient) {
    let (mut calls, name) = (EtcdCalls::new(&client.link), |number: u64| format!("{STORE}/{number}"));
    while !client.is_finished() {
        if client.pause_and_follow(&name(0)).await {
            calls = EtcdCalls::new(&client.link);
        }
        let one = name(client.random.below(NAMES));
        let names = match client.random.below(4) {
            0 => NameSet::One(one.clone()),
            1 => NameSet::Prefix(format!("{STORE}/")),
            _ => NameSet::Prefix(STORE.to_owned()),
        };
        if client.percent(10) {
            calls.delete_range(names).await;
            continue;
        }
        drop(calls.range(&names, RangePick::All).await);
        if client.percent(60) {
            let value = format!("{}-{}", client.link.name, client.link.now_us());
            calls.put(SeenKey { name: one, value, token: None, session: None }).await;
        }
    }
}
