//! Passes this node's events to the watches of its ZooKeeper clients.

use crate::routing::KeyRoute;
use kunci_compat::zookeeper::TreeWatchers;

/// Each delivery wakes all connections that wait for a revision.
const EVENTS_AT_ONCE: usize = 256;

/// Runs until the replica stops.
pub(super) async fn dispatch(route: &KeyRoute, watchers: &TreeWatchers) {
    let (service, mut ready) = (route.entered().await, Vec::new());
    loop {
        // This runs again after events were missed: a snapshot has replaced the state, or this task was too slow.
        let revision = service.local_revision();
        let Ok(mut events) = service.watch_here(revision) else { continue };
        watchers.skip_to(revision);
        loop {
            let Some(next) = events.next().await else { return };
            let Ok(first) = next else { break };
            ready.push(first);
            events.take_ready(&mut ready, EVENTS_AT_ONCE - 1);
            watchers.dispatch(&ready);
            ready.clear();
            tokio::task::consume_budget().await;
        }
    }
}
