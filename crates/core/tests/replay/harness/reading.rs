//! Answers the `?` lines of a transcript, which read the table without changing it.

use super::parse::resource;
use super::show::{closure, epoch, field, show_mode};
use kunci_core::LockTable;
use kunci_core::view::{HeldView, ListedResource, ResourceStatus, WaiterView};
use std::fmt::Write;

/// `? status <resource>`, `? holders <resource> <limit>`, `? queue <resource>`, `? list <prefix> <after> <limit>`,
/// `? hot <limit>`, `? expiring <limit>`, `? closures`, `? sessions`, `? may <who> <right> <scope>`, `? totals`.
pub(crate) fn read(table: &LockTable, reading: &str) -> String {
    let words: Vec<&str> = reading.split(' ').collect();
    let view = table.view();
    let lines = match words[..] {
        ["status", name] => vec![status(&view.status(&resource(name)))],
        ["holders", name, limit] => {
            view.holders(&resource(name), limit.parse().unwrap()).iter().map(holder).collect()
        }
        ["queue", name] => view.queue(&resource(name)).iter().map(waiter).collect(),
        ["list", prefix, after, limit] => {
            let after = Some(after).filter(|after| *after != "-");
            let prefix = if prefix == "*" { "" } else { prefix };
            list(&view.list(prefix, after, limit.parse().unwrap()))
        }
        ["hot", limit] => list(&view.hot(limit.parse().unwrap())),
        ["expiring", limit] => list(&view.expiring(limit.parse().unwrap())),
        ["hold-limits", name] => {
            let holders = view.holders(&resource(name), usize::MAX);
            holders
                .iter()
                .map(|held| format!("{}{}", held.owner, field("in", held.hold_remaining_ms)))
                .collect()
        }
        ["runs", name] => super::jobs::runs(table, name),
        ["jobs", at] => super::jobs::all(table, at),
        ["forced", name] => {
            let forced = view.forced_holders(&resource(name));
            forced
                .iter()
                .map(|one| format!("{} token={} left={}", one.owner, one.token, one.remaining_ms))
                .collect()
        }
        ["closures"] => view.closures().iter().map(closure).collect(),
        ["may", who, right, about] => vec![super::access::may(table, who, right, about)],
        ["sessions"] => super::sessions::all(table),
        ["bytes"] => vec![table.state_bytes().to_string()],
        ["totals"] => {
            let (held, waiters, requests) = (table.held_count(), table.waiter_count(), table.request_count());
            let next = table.next_deadline().map_or("never".to_owned(), |at| format!("{at:?}"));
            vec![format!("held={held} waiters={waiters} requests={requests} next={next}")]
        }
        _ => panic!("no such reading: {reading}"),
    };
    let mut output = String::new();
    for line in lines {
        writeln!(output, "   {line}").unwrap();
    }
    output
}

fn list(listed: &[ListedResource]) -> Vec<String> {
    listed.iter().map(|one| format!("{} {}", one.resource, status(&one.status))).collect()
}

fn holder(view: &HeldView) -> String {
    let HeldView { owner, token, remaining_ms, held_ms, ttl_ms, .. } = view;
    let (mode, epoch) = (show_mode(view.mode), epoch(view.fence_epoch, *token));
    format!("{owner} token={token} left={remaining_ms} held={held_ms} ttl={ttl_ms}{mode}{epoch}")
}

fn waiter(view: &WaiterView) -> String {
    let WaiterView { position, owner, waited_ms, wait_remaining_ms, .. } = view;
    let attached = if view.attached { "attached" } else { "detached" };
    let mode = show_mode(view.mode);
    let several = field("resources", (view.resource_count != 1).then_some(view.resource_count));
    let pool = view.pool.map(|need| format!(" any={} ready={}", need.any, need.ready)).unwrap_or_default();
    format!("{position} {owner} waited={waited_ms} left={wait_remaining_ms} {attached}{mode}{several}{pool}")
}

fn status(status: &ResourceStatus) -> String {
    let queue = status.queue_length;
    let state = match (&status.holder, status.lock_delay_ms) {
        (Some(view), _) => format!("held by {} queue={queue} metadata={:?}", holder(view), view.metadata),
        (None, Some(left)) => format!("closed left={left} queue={queue}"),
        (None, None) => format!("free queue={queue}"),
    };
    let holders = field("holders", (status.holder_count > 1).then_some(status.holder_count));
    let used = field("used", (status.permits_used > 0).then_some(status.permits_used));
    let under = status.closure.as_ref().map_or(String::new(), |view| format!(" under {}", closure(view)));
    format!("{state}{holders}{used}{under}")
}
