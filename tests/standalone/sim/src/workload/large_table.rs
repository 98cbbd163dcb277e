//! A program that holds thousands of locks, and dies with them.
//!
//! It makes the nodes write, send and restore large snapshots, renew in large batches, and end more leases at once than one
//! entry can. It contends with no other client. Its locks are checked in the committed history.

use super::holders::{self, HolderContext};
use crate::network::HostEnd;
use crate::randomness::seeded_host;
use crate::report::RarePath;
use futures::StreamExt as _;
use std::time::Duration;
use tokio::time::sleep;

/// The prefix of its resources.
pub(crate) const PREFIX: &str = "table/";
const NAME: &str = "t1";
/// The TTL of its leases. All but the strictest policies that other clients set allow it.
const TTL: Duration = Duration::from_secs(12);
/// The most acquires that are under way at a time.
const ASKED_AT_ONCE: usize = 1_024;

/// Acquires the locks, and kills the program in the second half of the time with faults.
pub(super) async fn live(shared: HolderContext) {
    let (sim, plan) = (shared.sim.clone(), shared.sim.plan().clone());
    let host = sim.network().attach_host(NAME);
    let process = seeded_host(plan.seed, NAME).with_network(host).start(NAME);
    process.spawn(async move {
        let Some((client, _)) = holders::connect(&shared, || holders::builder(&shared.sim, NAME)).await
        else {
            return;
        };
        let asked = (0..plan.table_leases).map(|number| {
            let client = client.clone();
            async move { client.lock(format!("{PREFIX}{number}")).ttl(TTL).try_acquire().await.ok() }
        });
        let locks: Vec<_> = futures::stream::iter(asked).buffer_unordered(ASKED_AT_ONCE).collect().await;
        let held = locks.iter().flatten().count();
        shared.sim.trace().tell(NAME, || format!("holds {held} locks"));
        shared.sim.counts().add_path(RarePath::LeaseOfLargeTable, held as u64);
        std::future::pending::<()>().await;
    });
    let storm_ms = u64::try_from(plan.storm.as_millis()).unwrap_or(u64::MAX);
    sleep(Duration::from_millis(sim.random("large table").between(storm_ms / 2, storm_ms))).await;
    sim.network().detach_host(NAME, HostEnd::Process);
    process.kill();
    sim.trace().tell(NAME, || "dies".to_owned());
}
