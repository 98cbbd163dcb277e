//! Converts the responses of nodes into the types that `kunci top` uses, with all text made safe for a terminal.

use super::clean::clean;
use crate::text::duration::has_end;
use crate::text::kinds;
use kunci_api::wire::{
    ClusterBody, EventBody, HistoryBody, HolderBody, ListBody, ListedBody, NodeBody, QueueBody, VerdictBody,
    WaiterBody,
};

/// The most locks on a page of the list.
pub(super) const LOCKS_MAX: usize = 1_000;
/// The most members that are shown: more than a cluster has.
const MEMBERS_MAX: usize = 64;
/// The most reasons, and the most warnings, that are shown.
const WARNINGS_MAX: usize = 32;
/// The most waiters that are shown: more than fit on a screen.
const WAITERS_MAX: usize = 1_024;

/// A cluster as one of its nodes sees it.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Cluster {
    pub(super) id: Option<String>,
    /// Its replication mode.
    pub(super) replication: String,
    /// The node that answered.
    pub(super) node_id: Option<u64>,
    /// The leader, if the node knows it.
    pub(super) leader: Option<u64>,
    pub(super) members: Vec<Member>,
    /// Whether locks are granted, and the warnings for operators.
    pub(super) verdict: VerdictBody,
    /// The revision of its state.
    pub(super) revision: u64,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Member {
    pub(super) id: u64,
    /// `leader` and so on.
    pub(super) role: String,
    /// `host:port` where clients reach it.
    pub(super) address: String,
    /// Its failure zone; empty when it has none.
    pub(super) zone: String,
    /// Whether it is healthy.
    pub(super) healthy: bool,
    /// `ok`, `low` or `stuck`; empty when that isn't known.
    pub(super) disk: String,
    /// The last log entry that it has applied, as far as the node knows.
    pub(super) applied_index: u64,
}

/// The state of one resource.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Lock {
    /// Its name, unchanged, so that it can be sent back to a node.
    pub(super) resource: String,
    /// Who holds it; the oldest holder if there are several.
    pub(super) holder: Option<String>,
    /// `shared` or `permits`; `None` for an exclusive lock, as are the four numbers below.
    pub(super) mode: Option<String>,
    /// How many hold it.
    pub(super) holder_count: Option<u64>,
    /// The fence epoch: the number that all its holders show to a fence.
    pub(super) epoch: Option<u64>,
    /// How many permits are taken.
    pub(super) permits_used: Option<u64>,
    /// Whether a key of a Redis or etcd client holds it, in place of a lease.
    pub(super) key: Option<bool>,
    /// How many permits it has.
    pub(super) permits_of: Option<u64>,
    /// A sentence about the closure (maintenance block) that covers it.
    pub(super) closure: Option<String>,
    /// The token of the lease.
    pub(super) token: Option<u64>,
    /// The remaining time of the lease when the node answered, in ms.
    pub(super) remaining_ms: Option<u64>,
    /// The lease's TTL, in ms.
    pub(super) ttl_ms: Option<u64>,
    /// How long the lock has been held, in ms.
    pub(super) held_ms: Option<u64>,
    /// The remaining lock-delay, in ms.
    pub(super) lock_delay_ms: Option<u64>,
    /// Whether that delay is the time for which a job is done.
    pub(super) done: bool,
    /// The holder's note.
    pub(super) metadata: Option<String>,
    /// How many waiters the queue has.
    pub(super) waiting: u64,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Waiter {
    /// The place in the queue, from 1.
    pub(super) position: u64,
    /// Who waits.
    pub(super) owner: String,
    /// How long it has waited, in ms.
    pub(super) waited_ms: u64,
    /// How long until it gives up, in ms.
    pub(super) left_ms: u64,
    /// Whether the waiter's call is open, so that it can get the lock.
    pub(super) attached: bool,
    /// Its mode, or how many resources it waits for; empty for one exclusive lock.
    pub(super) wants: String,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Event {
    pub(super) revision: u64,
    /// What happened, with its details.
    pub(super) kind: String,
    /// The resource or prefix; empty if the event is about none.
    pub(super) resource: String,
    /// The owner of the lease or the request.
    pub(super) owner: String,
    /// The token of the lease.
    pub(super) token: Option<u64>,
    /// Why an operator ended the lease, or closed the resource.
    pub(super) reason: Option<String>,
}

/// The details of one resource.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Detail {
    /// Its state.
    pub(super) lock: Lock,
    /// Owner and token of each lease, oldest first; empty for an exclusive lock.
    pub(super) holders: Vec<String>,
    /// Who waits, in order.
    pub(super) waiters: Vec<Waiter>,
    /// Its events, newest first.
    pub(super) events: Vec<Event>,
}

fn cleaned(text: Option<&String>) -> Option<String> {
    text.map(|text| clean(text))
}

impl From<ClusterBody> for Cluster {
    fn from(body: ClusterBody) -> Self {
        let mut verdict = body.verdict;
        for notices in [&mut verdict.reasons, &mut verdict.warnings] {
            notices.truncate(WARNINGS_MAX);
            notices.iter_mut().for_each(|notice| notice.message = clean(&notice.message));
        }
        Self {
            id: cleaned(body.cluster_id.as_ref()),
            replication: clean(&body.agreement),
            node_id: body.node_id,
            leader: body.leader,
            members: body.nodes.into_iter().take(MEMBERS_MAX).map(Member::from).collect(),
            verdict,
            revision: body.revision,
        }
    }
}

impl From<NodeBody> for Member {
    fn from(node: NodeBody) -> Self {
        Self {
            id: node.id,
            role: clean(&node.role),
            address: clean(&node.address),
            zone: cleaned(node.zone.as_ref()).unwrap_or_default(),
            healthy: node.healthy,
            disk: node.disk.as_deref().map(clean).unwrap_or_default(),
            applied_index: node.applied_index,
        }
    }
}

impl From<ListedBody> for Lock {
    fn from(body: ListedBody) -> Self {
        Self {
            mode: cleaned(body.mode.as_ref()).or(kinds::waiting_key(&body)),
            resource: body.resource,
            holder: cleaned(body.holder.as_ref()),
            key: body.key,
            holder_count: body.holder_count,
            epoch: body.fence_epoch,
            permits_used: body.permits_used,
            permits_of: body.permits_of,
            closure: body.closure.map(|closure| clean(&kinds::closure(&closure))),
            token: body.fencing_token,
            remaining_ms: body.remaining_ms.filter(has_end),
            ttl_ms: body.ttl_ms.filter(has_end),
            held_ms: body.held_ms,
            lock_delay_ms: body.lock_delay_ms,
            done: body.done,
            metadata: cleaned(body.metadata.as_ref()),
            waiting: body.queue_length,
        }
    }
}

/// The locks of a page.
pub(super) fn locks(body: ListBody) -> Vec<Lock> {
    body.locks.into_iter().take(LOCKS_MAX).map(Lock::from).collect()
}

/// The holders in a status.
pub(super) fn holders(holders: &[HolderBody]) -> Vec<String> {
    holders.iter().map(|lease| format!("{} (token {})", clean(&lease.holder), lease.fencing_token)).collect()
}

/// The waiters of a queue.
pub(super) fn waiters(body: QueueBody) -> Vec<Waiter> {
    let waiter = |waiter: WaiterBody| Waiter {
        position: waiter.position,
        owner: clean(&waiter.owner),
        waited_ms: waiter.waited_ms,
        left_ms: waiter.wait_remaining_ms,
        attached: waiter.attached,
        wants: match waiter.resource_count {
            Some(count) => {
                waiter.any.map_or_else(|| format!("{count} resources"), |any| format!("any {any} of {count}"))
            }
            None => clean(
                &kinds::mode(waiter.mode.as_deref(), waiter.permits, waiter.permits_of).unwrap_or_default(),
            ),
        },
    };
    body.waiters.into_iter().take(WAITERS_MAX).map(waiter).collect()
}

impl From<EventBody> for Event {
    fn from(body: EventBody) -> Self {
        Self {
            revision: body.revision,
            kind: clean(&kinds::happened(&body)),
            resource: clean(
                &kinds::scope(None, body.prefix.as_deref()).or(body.resource).unwrap_or_default(),
            ),
            owner: cleaned(body.owner.as_ref()).unwrap_or_default(),
            token: body.fencing_token,
            reason: cleaned(body.reason.as_ref()),
        }
    }
}

/// The last `limit` events of a resource, newest first.
pub(super) fn history(body: HistoryBody, limit: usize) -> Vec<Event> {
    body.events.into_iter().rev().take(limit).map(Event::from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holder_and_metadata_are_escaped_but_the_resource_name_is_kept_unchanged() {
        let lock = Lock::from(ListedBody {
            resource: "a\u{1b}".to_owned(),
            holder: Some("w\u{1b}[2J".to_owned()),
            metadata: Some("x\ny".to_owned()),
            ..ListedBody::default()
        });
        assert_eq!((lock.resource.as_str(), lock.holder.as_deref()), ("a\u{1b}", Some("w⟨U+001B⟩[2J")));
        assert_eq!(lock.metadata.as_deref(), Some("x⟨U+000A⟩y"));
    }
}
