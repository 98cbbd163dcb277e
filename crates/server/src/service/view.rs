//! Converts locks, waiters, closures and events to the API's bodies.
//!
//! A single exclusive lock has no fields about modes. No body here contains a lease id or a request id.

use crate::wall_clock;
use kunci_api::wire::{
    ClosureBody, EventBody, ForcedLeaseBody, HolderBody, ListedBody, ModeFields, REASON_HOLD_LIMIT,
    WaiterBody, prefix_or_resource,
};
use kunci_core::event::{Event, EventKind, Requester, ResourceChange};
use kunci_core::key::ViewOf;
use kunci_core::view::{ClosureView, ForcedView, HeldView, ListedResource, WaiterView};
use kunci_types::{Origin, Permits};

const _: () = assert!(kunci_api::wire::WITHOUT_END_MS == kunci_core::view::WITHOUT_END_MS);

pub(super) fn listed(ListedResource { resource, status }: ListedResource) -> ListedBody {
    let body = ListedBody {
        resource: resource.to_string(),
        closure: status.closure.as_ref().map(closure_body).map(Box::new),
        lock_delay_ms: status.lock_delay_ms,
        paused: status.is_paused,
        done: status.is_done,
        forced: status.forced.iter().map(forced).collect(),
        queue_length: status.queue_length,
        ..ListedBody::default()
    };
    let Some(held) = status.holder else { return body };
    let ModeFields { mode, permits_of, .. } = held.mode.into();
    ListedBody {
        held: true,
        holder: Some(held.owner.to_string()),
        key: (held.of == ViewOf::Key).then_some(true),
        fencing_token: Some(held.token.get()),
        remaining_ms: Some(held.remaining_ms),
        expires_at: Some(wall_clock::in_ms(held.remaining_ms)),
        held_ms: Some(held.held_ms),
        hold_remaining_ms: held.hold_remaining_ms,
        held_since: Some(wall_clock::ms_ago(held.held_ms)),
        ttl_ms: Some(held.ttl_ms),
        metadata: held.metadata.map(String::from),
        fence_epoch: mode.is_some().then_some(held.fence_epoch.get()),
        holder_count: mode.is_some().then_some(status.holder_count),
        permits_used: permits_of.is_some().then_some(status.permits_used),
        mode,
        permits_of,
        ..body
    }
}

/// The fields that say who has acquired a lease.
pub(super) fn caller_and_address(origin: Option<&Origin>) -> (Option<String>, Option<String>) {
    let Some(Origin { caller, address }) = origin else { return (None, None) };
    (caller.as_ref().map(ToString::to_string), address.map(|address| address.to_string()))
}

pub(super) fn holder(held: HeldView, origin: Option<&Origin>) -> HolderBody {
    let (caller, address) = caller_and_address(origin);
    HolderBody {
        holder: held.owner.to_string(),
        fencing_token: held.token.get(),
        remaining_ms: held.remaining_ms,
        held_ms: held.held_ms,
        hold_remaining_ms: held.hold_remaining_ms,
        ttl_ms: held.ttl_ms,
        permits: held.mode.permits().map(Permits::count),
        metadata: held.metadata.map(String::from),
        caller,
        address,
    }
}

pub(super) fn forced(holder: &ForcedView) -> ForcedLeaseBody {
    ForcedLeaseBody {
        resource: holder.resource.to_string(),
        holder: holder.owner.to_string(),
        fencing_token: holder.token.get(),
        remaining_ms: holder.remaining_ms,
    }
}

pub(super) fn waiter(waiter: &WaiterView) -> WaiterBody {
    let ModeFields { mode, permits, permits_of } = waiter.mode.into();
    WaiterBody {
        owner: waiter.owner.to_string(),
        mode,
        permits,
        permits_of,
        resource_count: Some(waiter.resource_count).filter(|count| *count > 1),
        any: waiter.pool.map(|need| need.any),
        ready: waiter.pool.map(|need| need.ready),
        position: waiter.position,
        waited_ms: waiter.waited_ms,
        wait_remaining_ms: waiter.wait_remaining_ms,
        attached: waiter.attached,
        key: waiter.is_key.then_some(true),
    }
}

pub(super) fn closure_body(closure: &ClosureView) -> ClosureBody {
    let (prefix, resource) = prefix_or_resource(&closure.scope);
    ClosureBody {
        id: closure.id.to_string(),
        resource,
        prefix,
        reason: closure.reason.to_string(),
        remaining_ms: closure.remaining_ms,
    }
}

/// An event as an API body.
pub fn event_body(event: &Event) -> EventBody {
    let body = EventBody {
        revision: event.revision.get(),
        cluster_time_ms: event.at.as_ms(),
        kind: event.kind.name().as_str().into(),
        ..EventBody::default()
    };
    match &event.kind {
        EventKind::Znode { .. }
        | EventKind::Cell(_)
        | EventKind::PolicyChanged
        | EventKind::AccessChanged
        | EventKind::RevisionRaised => body,
        EventKind::Resource { resource, owner, mode, change, requester, .. } => {
            let key = matches!(requester, Requester::Key(_)).then_some(true);
            let (resource, owner) = (Some(resource.to_string()), Some(owner.to_string()));
            let ModeFields { mode, permits, permits_of } = (*mode).into();
            change_body(change, EventBody { resource, owner, key, mode, permits, permits_of, ..body })
        }
        EventKind::Closed(closure) => {
            let ClosureBody { id, resource, prefix, reason, remaining_ms: closed_ms } = closure_body(closure);
            EventBody { closure: Some(id), resource, prefix, reason: Some(reason), closed_ms, ..body }
        }
        EventKind::Opened { scope, id } => {
            let (prefix, resource) = prefix_or_resource(scope);
            EventBody { closure: id.as_ref().map(ToString::to_string), resource, prefix, ..body }
        }
    }
}

fn change_body(change: &ResourceChange, body: EventBody) -> EventBody {
    let (token, body) = match change {
        ResourceChange::Granted { token, fence_epoch, ttl_ms } => {
            let fence_epoch = body.mode.is_some().then_some(fence_epoch.get());
            (token, EventBody { fence_epoch, ttl_ms: Some(*ttl_ms), ..body })
        }
        ResourceChange::Changed { token, ttl_ms } => (token, EventBody { ttl_ms: Some(*ttl_ms), ..body }),
        ResourceChange::Released { token, closed_ms, .. } => {
            let reason = change.run_outcome().map(|run| run.as_str().to_owned());
            (token, EventBody { closed_ms: *closed_ms, reason, ..body })
        }
        ResourceChange::Expired { token, is_at_hold_limit } => {
            (token, EventBody { reason: is_at_hold_limit.then(|| REASON_HOLD_LIMIT.to_owned()), ..body })
        }
        ResourceChange::Abandoned { token } => (token, body),
        ResourceChange::Forced { token, reason, closed_ms } => {
            (token, EventBody { reason: Some(reason.to_string()), closed_ms: *closed_ms, ..body })
        }
        ResourceChange::Transferred { token, to } => (token, EventBody { to: Some(to.to_string()), ..body }),
        ResourceChange::Queued
        | ResourceChange::TimedOut
        | ResourceChange::Cancelled
        | ResourceChange::Dropped => return body,
    };
    EventBody { fencing_token: Some(token.get()), ..body }
}
