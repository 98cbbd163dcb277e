//! The reasons why a lease or key can't be granted: another holder, a closure or a limit.

use crate::records::closure::ClosureView;
use kunci_types::{FencingToken, LockMode, Owner};

/// What keeps a resource from being granted at once; the first of these that applies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// An operator has closed it.
    Closed(ClosureView),
    /// It is held, and the request doesn't fit or would pass a waiter.
    Held(HeldBy),
    /// A lease has ended and left a delay.
    LockDelay {
        /// How long until the last delay ends, in ms.
        remaining_ms: u64,
        /// Whether all these leases were released by their holders, who so have finished their work.
        is_released: bool,
    },
    /// The run of its job has failed, and the next attempt may begin in this many ms.
    Pause { remaining_ms: u64 },
    /// Nobody holds it, but earlier requests wait for it, such as one that also needs another resource.
    WaitersAhead {
        /// How many requests wait.
        queue_length: u64,
    },
}

/// The key or the oldest current lease of a resource, and how many others hold or wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldBy {
    /// The lease's owner.
    pub holder: Owner,
    /// The lease's token.
    pub token: FencingToken,
    /// The lease's mode.
    pub mode: LockMode,
    /// How long the lease lasts, in ms.
    pub remaining_ms: u64,
    /// How many leases are current, this one included.
    pub holder_count: u64,
    /// How many requests wait.
    pub queue_length: u64,
}

/// A limit of the policy that is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OverLimit {
    WaitersOfResource {
        /// The policy's limit.
        max: u64,
    },
    WaitersOfNamespace {
        /// The policy's limit.
        max: u64,
    },
    Waiters {
        /// The policy's limit.
        max: u64,
    },
    /// Held leases of the namespace.
    LeasesOfNamespace {
        /// The policy's limit.
        max: u64,
    },
    /// Held leases in all.
    Leases {
        /// The policy's limit.
        max: u64,
    },
    /// Held leases of a transfer's recipient, of whose limit transfers may fill half.
    TransfersToCaller {
        /// The recipient's limit, or else the policy's.
        max: u64,
    },
    /// Held leases of the caller.
    LeasesOfCaller {
        /// The caller's limit, or else the policy's.
        max: u64,
    },
    WaitersOfCaller {
        /// The caller's limit, or else the policy's.
        max: u64,
    },
    Sessions {
        /// The policy's limit.
        max: u64,
    },
    KeysOfSession {
        /// The fixed limit, which isn't part of the policy.
        max: u64,
    },
    /// Leases and waiters of one native session.
    LeasesOfSession {
        /// The fixed limit, which isn't part of the policy.
        max: u64,
    },
    /// Waiters of one native session.
    WaitersOfSession {
        /// The fixed limit, which isn't part of the policy.
        max: u64,
    },
    /// The bytes of leases, delays, waiters, keys, jobs and outcomes.
    StateBytes {
        /// The policy's limit.
        max: u64,
    },
    /// The bytes of remembered cancels of requests that haven't come.
    CancelBytes {
        /// What the policy's limit of the state's bytes allows.
        max: u64,
    },
}
