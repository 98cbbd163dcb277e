//! Replies to an acquire: a grant, or what stands in its way.

use crate::records::job::{JobRefusal, ScheduledTime};
use crate::records::obstacle::{Obstacle, OverLimit};
use crate::records::repeated::Repeated;
use crate::records::session::GrantInSession;
use alloc::sync::Arc;
use kunci_types::{FencingToken, LeaseEnd, LeaseId, LockMode, OutOfPolicy, ResourceName, SessionFault};

/// A lease that is current.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The only proof of ownership.
    pub lease_id: LeaseId,
    /// The lease's own token.
    pub token: FencingToken,
    /// The number that protected resources compare: the token of the first lease in the unbroken run of holders that this
    /// one joined. For an exclusive lease that is its own token.
    pub fence_epoch: FencingToken,
    /// The mode in which it is held.
    pub mode: LockMode,
    /// How long the lease lasts from the entry's instant, in ms; at least 1.
    pub remaining_ms: u64,
    /// The lease's TTL in ms.
    pub ttl_ms: u64,
    /// Whether the grant was answered before.
    pub repeated: Repeated,
    /// What a lease in a session has besides.
    pub session: Option<GrantInSession>,
    /// The time of its calendar that the run of a job stands for.
    pub scheduled: Option<ScheduledTime>,
    /// The resources that it has got of a pool, in order of name.
    pub chosen: Option<Arc<[ResourceName]>>,
}

/// The answer to an acquire.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AcquireReply {
    /// The resource is the caller's.
    Granted(Grant),
    /// The request waits. Its final answer is sent later, to the same call.
    Queued,
    /// The request has ended, or never began.
    Refused(AcquireRefusal),
}

/// Why an acquire wasn't granted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AcquireRefusal {
    /// It can't be granted now, and the request didn't want to wait.
    Blocked {
        /// The first of its resources that can't be had.
        resource: ResourceName,
        /// Why not.
        by: Obstacle,
    },
    /// Others hold the resource or wait for it in a mode that is incompatible with the request's.
    OtherMode {
        /// The mode of the oldest lease or delay, or else of the first such waiter.
        in_force: LockMode,
    },
    /// The job that it would start is done, or has no attempt left.
    Job(JobRefusal),
    /// The wait is over.
    TimedOut(Repeated),
    /// The request was cancelled, or dropped after its client stayed away.
    Cancelled(Repeated),
    /// One of its resources is moving to another cell. The request is to be repeated.
    Moving,
    /// A newer call of the same request gets the answer.
    Superseded,
    /// It was granted, and that lease has ended.
    LeaseEnded {
        /// How it ended.
        how: LeaseEnd,
        /// The token that it had.
        token: FencingToken,
    },
    /// The request id belongs to a request with other arguments.
    RequestIdReused,
    /// The session isn't the caller's, or has ended.
    Session(SessionFault),
    /// An argument breaks the policy.
    OutOfPolicy(OutOfPolicy),
    /// A limit of the policy is reached.
    OverLimit(OverLimit),
}
