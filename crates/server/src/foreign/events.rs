//! Passes this node's events to the watches of its Redis, etcd and ZooKeeper clients.

use crate::routing::KeyRoute;
use crate::service::Service;
use kunci_compat::zookeeper::TreeWatchers;
use kunci_core::event::Event;
use kunci_types::Revision;

/// Watches that share one reader of the node's events.
pub(super) trait EventSink: Sync {
    /// The most events in one call of [`Self::deliver`].
    const EVENTS_AT_ONCE: usize;

    /// While this is false, no events are read.
    fn wants_events(&self) -> bool {
        true
    }

    /// Waits until [`Self::wants_events`] is true.
    fn until_wanted(&self) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Goes on after `revision`, without the events before it.
    fn restart_at(&self, revision: Revision);

    fn deliver(&self, service: &Service, events: &[Event]);
}

/// Runs until the replica stops.
pub(super) async fn dispatch<S: EventSink>(route: &KeyRoute, sink: &S) {
    let (service, mut ready) = (route.entered().await, Vec::new());
    loop {
        sink.until_wanted().await;
        // This runs again after events were missed: a snapshot has replaced the state, or this task was too slow.
        let revision = service.local_revision();
        let Ok(mut events) = service.watch_here(revision) else { continue };
        sink.restart_at(revision);
        while sink.wants_events() {
            let Some(next) = events.next().await else { return };
            let Ok(first) = next else { break };
            ready.push(first);
            events.take_ready(&mut ready, S::EVENTS_AT_ONCE - 1);
            sink.deliver(service, &ready);
            ready.clear();
            tokio::task::consume_budget().await;
        }
    }
}

impl EventSink for TreeWatchers {
    /// Each delivery wakes all connections that wait for a revision.
    const EVENTS_AT_ONCE: usize = 256;

    fn restart_at(&self, revision: Revision) {
        self.skip_to(revision);
    }

    fn deliver(&self, _: &Service, events: &[Event]) {
        self.dispatch(events);
    }
}
