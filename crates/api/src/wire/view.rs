//! The JSON responses that show locks and queues. None has a lease id or a request id.

use crate::wire::closure::ClosureBody;
use crate::wire::force::ForcedLeaseBody;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The most holders that a status lists.
pub const HOLDERS_SHOWN_MAX: usize = 100;

/// The TTL and the remaining time that are shown for a key without an expiry, and for a wait without a limit: 366 days.
pub const WITHOUT_END_MS: u64 = 366 * 24 * 3_600_000;

/// The status of one resource, held or free. Where many hold it, "the current lease" is the oldest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ListedBody {
    /// The resource's name.
    pub resource: String,
    /// Whether the resource is held. In a list, the key with which an etcd or ZooKeeper client waits for a lock has `false`,
    /// and still has the fields of the current lease.
    pub held: bool,
    /// The owner of the current lease.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub holder: Option<String>,
    /// `true` when a key of a Redis or etcd client holds it. The fields of the current lease then describe the key; a key
    /// without expiry is shown to last 366 days. The native protocol doesn't have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub key: Option<bool>,
    /// The token of the current lease: 1 to 2^53 − 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub fencing_token: Option<u64>,
    /// How long the current lease lasts, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub remaining_ms: Option<u64>,
    /// When the current lease ends by this node's wall clock (RFC 3339, UTC): for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, format = DateTime)]
    pub expires_at: Option<String>,
    /// How long it has been held, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub held_ms: Option<u64>,
    /// Since when it has been held by this node's wall clock (RFC 3339, UTC): for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, format = DateTime)]
    pub held_since: Option<String>,
    /// How long the lease can last at most from now, however it is renewed, in ms. The policy's `totalHoldMsMax` sets that
    /// limit. Left out for a key, and by the native protocol.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub hold_remaining_ms: Option<u64>,
    /// The current lease's TTL, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub ttl_ms: Option<u64>,
    /// The metadata that the holder gave. A `key` has it only if the key is data and no lock: `counter`, `number`, `list`, `hash`,
    /// `set`, `sorted set` or `value`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub metadata: Option<String>,
    /// `shared` or `permits`; left out for an exclusive lock.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub mode: Option<String>,
    /// With `mode`: the token that the holders send to a fence.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub fence_epoch: Option<u64>,
    /// With `mode`: how many leases are current.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub holder_count: Option<u64>,
    /// How many permits are taken, including those of ended leases whose lock-delay still lasts.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub permits_used: Option<u64>,
    /// How many permits the resource has.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub permits_of: Option<u64>,
    /// The first closure (maintenance block) that covers it. The native protocol says only that there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub closure: Option<Box<ClosureBody>>,
    /// How long a resource that nobody holds still gets no new lease, because of a lock-delay or because it is `done`, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub lock_delay_ms: Option<u64>,
    /// The first 16 of the holders that an operator has forced, and that may still work. The native protocol doesn't have this field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub forced: Vec<ForcedLeaseBody>,
    /// `true` when `lockDelayMs` is the pause of a job after a failed run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
    /// `true` when it is a job's success or a release with `closeMs` that keeps the resource closed for `lockDelayMs`. The
    /// native protocol doesn't have this field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub done: bool,
    /// How many requests wait for it.
    pub queue_length: u64,
    /// In a list of a federation: the name of its cell.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(ignore)]
    pub cell: Option<String>,
}

/// The status of one resource.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct StatusBody {
    /// Who holds the resource, and how many wait.
    #[serde(flatten)]
    pub status: ListedBody,
    /// The authenticated caller that acquired the lease. Only for readers with the right `audit`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub caller: Option<String>,
    /// The address and port that the lease was acquired from. Only for readers with the right `audit`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub address: Option<String>,
    /// If the lease has several resources: how many, this one included. They all pass on when the lease ends.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub resource_count: Option<u64>,
    /// With `resourceCount`: the lease's other resources, without those that the caller may not read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_resources: Vec<String>,
    /// The waiter that gets the resource next, if it waits for other resources too. So even a free resource can have a queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub next_waiter: Option<Box<WaiterBody>>,
    /// With `mode`: the current leases, oldest first, 100 at most.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub holders: Vec<HolderBody>,
    /// The cluster's revision at which this was read.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required, nullable = false)]
    pub revision: Option<u64>,
}

/// One of the leases of a resource that is held shared or by permits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HolderBody {
    /// Its owner.
    pub holder: String,
    /// Its token: 1 to 2^53 − 1.
    pub fencing_token: u64,
    /// How long it lasts, in ms.
    pub remaining_ms: u64,
    /// How long it has been held, in ms.
    pub held_ms: u64,
    /// How long the lease can last at most from now, however it is renewed, in ms. The policy's `totalHoldMsMax` sets that
    /// limit. Left out for a key.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub hold_remaining_ms: Option<u64>,
    /// How long the lease lasts after a renewal, in ms.
    pub ttl_ms: u64,
    /// How many permits it takes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub permits: Option<u64>,
    /// The metadata that the holder gave.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub metadata: Option<String>,
    /// The authenticated caller that acquired the lease. Only for readers with the right `audit`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub caller: Option<String>,
    /// The address and port that the lease was acquired from. Only for readers with the right `audit`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub address: Option<String>,
}

/// One page of resources, in order of name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ListBody {
    /// The resources that are held, in a lock-delay or waited for.
    pub locks: Vec<ListedBody>,
    /// Pass this as `after` for the next page; left out on the last one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub next: Option<String>,
    /// The revision that the answer shows; each page shows its own.
    pub revision: u64,
    /// For a list of several cells: what a watch takes as `after`, in place of the revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(ignore)]
    pub cursor: Option<String>,
}

/// The waiters of a resource, in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct QueueBody {
    /// The resource's name.
    pub resource: String,
    /// The waiters, first one first.
    pub waiters: Vec<WaiterBody>,
    /// The cluster's revision at which this was read.
    pub revision: u64,
}

/// A request in the queue of a resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct WaiterBody {
    /// Who waits.
    pub owner: String,
    /// `shared` or `permits`; left out for an exclusive lock.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub mode: Option<String>,
    /// How many permits it asks for.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub permits: Option<u64>,
    /// How many permits the resource has.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub permits_of: Option<u64>,
    /// How many resources it waits for, when they are several.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub resource_count: Option<u64>,
    /// If those are a pool: how many of them it needs.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub any: Option<u64>,
    /// With `any`: how many of them are free, and kept for it. The others are held or closed, or an earlier waiter needs them.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub ready: Option<u64>,
    /// The place in the queue, from 1.
    pub position: u64,
    /// How long it has waited, in ms.
    pub waited_ms: u64,
    /// How much longer it will wait before it times out, in ms. A wait of more than 366 days, or without a limit,
    /// is shown to last 366 days.
    pub wait_remaining_ms: u64,
    /// Whether its client is connected. If not, the waiter is skipped, and leaves the queue after the policy's `waiterGraceMs`.
    pub attached: bool,
    /// `true` when it is a key of an etcd client or a znode of a ZooKeeper client, in place of a request.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub key: Option<bool>,
}
