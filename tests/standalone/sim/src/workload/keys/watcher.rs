//! An etcd client that only watches and reads.
//!
//! Each watch goes to any node, and continues where the last watch of its names ended.

use super::etcd::EtcdCalls;
use super::{KEYS_ONLY, KeyClient, NameSet, QUEUE, RangePick};
use crate::workload::jobs;
use std::ops::ControlFlow;
use std::time::Duration;

/// Works until the load finishes.
pub(super) async fn work(mut client: KeyClient) {
    let calls = EtcdCalls::new(&client.link);
    while !client.is_finished() {
        let names = match client.random.below(4) {
            0 => NameSet::One(format!("{KEYS_ONLY}0")),
            1 => NameSet::One(format!("{}0", jobs::plain_prefix(client.link.sim()))),
            _ => NameSet::Prefix(format!("{QUEUE}/")),
        };
        // As a cache does: it reads, and goes on from that revision, which another node may not have yet.
        let read = if client.percent(70) { calls.range(&names, RangePick::All).await.ok() } else { None };
        let mut from = read.map_or(0, |(_, revision)| revision + 1);
        for _ in 0..client.random.between(1, 2) {
            calls.channel.turn();
            let time_limit = Duration::from_millis(client.random.between(500, 6_000));
            let watching = calls.watch((&names, from), time_limit, |revision, _| {
                from = revision + 1;
                ControlFlow::Continue(())
            });
            let _ = watching.await;
            client.pause(50, 500).await;
        }
    }
}
