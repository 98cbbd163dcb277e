//! Finds out from this node's events whether names have changed, for Redis' `WATCH`.

use crate::service::Service;
use kunci_core::event::EventKind;
use kunci_core::key::KeySelection;
use kunci_replica::Compacted;
use kunci_types::{ResourceName, Revision};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a node may take to get an event that its leader has.
const EVENT_WITHIN: Duration = Duration::from_secs(2);

/// See [`kunci_compat::redis::RedisNode::has_changed`].
pub(super) async fn has_changed(
    service: &Service,
    after: &BTreeMap<ResourceName, Revision>,
    until: Revision,
) -> bool {
    let mut seen = after.values().copied().min().unwrap_or(until);
    let Ok(mut events) = service.watch_here(seen) else { return true };
    while seen < until {
        let event = match kunci_process::timeout(EVENT_WITHIN, events.next()).await {
            Ok(Some(Ok(event))) => event,
            Ok(Some(Err(Compacted { .. })) | None) => return true,
            Err(_) => return service.local_revision() < until,
        };
        seen = event.revision;
        // Another cell has the changes of a namespace that was away.
        let was_moved = event
            .moved_shard()
            .is_some_and(|shard| after.keys().any(|name| name.namespace_str() == shard.namespace));
        let is_change = matches!(&event.kind, EventKind::Resource { resource, .. }
            if after.get(resource).is_some_and(|after| *after < seen)
                && event.of_key(&KeySelection::One(resource.clone())).is_some());
        if was_moved || is_change {
            return true;
        }
        tokio::task::consume_budget().await;
    }
    false
}
