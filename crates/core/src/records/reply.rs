//! Replies of the lock table.
//!
//! A refused command gets an ordinary reply, not a Rust error: the log decided it, and every replica decided alike.

mod access;
pub(crate) mod acquire;

use crate::records::closure::ClosureView;
use crate::records::event::Event;
use crate::records::feature_level::FeatureLevel;
use crate::records::federation::{CellRefusal, Misplaced};
use crate::records::import::{ImportRefusal, ImportState};
use crate::records::key::{KeyRefusal, KeyReply};
use crate::records::session::{SessionChange, SessionReply};
use alloc::vec::Vec;
use kunci_types::{
    Attempt, FencingToken, InvalidPolicy, LeaseId, OutOfPolicy, Owner, ResourceName, Revision,
};

pub use crate::records::obstacle::{HeldBy, Obstacle, OverLimit};
pub use crate::records::repeated::Repeated;
pub use access::{AccessLimit, ChangeAccessRefusal, ChangeAccessReply};
pub use acquire::{AcquireRefusal, AcquireReply, Grant};
pub use kunci_types::{LeaseEnd, WaitEnd};

/// All effects of applying one entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AppliedEntry {
    /// One for each command, in the entry's order.
    pub replies: Vec<Placed<Reply>>,
    /// Final answers for calls that waited.
    pub answers: Vec<WaiterAnswer>,
    /// What happened, in order of revision.
    pub events: Vec<Event>,
    /// The native sessions that began or ended, in that order.
    pub sessions: Vec<SessionChange>,
    /// The leases that were dropped without an event, because another cell has them now.
    pub moved_away: Vec<(FencingToken, LeaseId)>,
    /// How many steps the entry took: one for each command, and one for each change that time caused. Every `place` is smaller.
    pub steps: u32,
    /// How many leases were renewed with less than a third of their TTL left.
    pub late_renewals: u32,
}

/// An answer, with its place in the log's order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placed<T> {
    /// The answer.
    pub value: T,
    /// The index of the step at which it took effect among the entry's steps, from 0.
    pub place: u32,
    /// The cluster's revision after it took effect.
    pub revision: Revision,
}

/// The final answer for a call that waited.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaiterAnswer {
    /// The call.
    pub attempt: Attempt,
    /// The answer; never [`AcquireReply::Queued`].
    pub reply: Placed<AcquireReply>,
}

/// One answer for each kind of command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    Acquire(AcquireReply),
    /// To a renew, in the order of its leases.
    Renew(Vec<RenewReply>),
    Release(ReleaseReply),
    Cancel(CancelReply),
    Detach(DetachReply),
    Abandon(AbandonReply),
    /// To a forced release.
    ForceRelease(ForceReleaseReply),
    Transfer(TransferReply),
    Close(CloseReply),
    Open(OpenReply),
    RemoveJob(crate::records::job::RemoveJobReply),
    SetClock,
    /// To a request about keys.
    Keys(Result<KeyReply, KeyRefusal>),
    /// To a command about native sessions.
    Session(SessionReply),
    /// To a takeover.
    TakeOver,
    /// To a policy change.
    SetPolicy(SetPolicyReply),
    RaiseRevision(RaiseRevisionReply),
    /// To a raise of the feature level: the level in force.
    RaiseFeatureLevel(FeatureLevel),
    ChangeAccess(ChangeAccessReply),
    Merge(MergeReply),
    Import(Result<ImportState, ImportRefusal>),
    /// To a command about the federation, or to a change of settings outside the root.
    Cell(Result<(), CellRefusal>),
    /// To any command about a resource that this cell doesn't serve.
    Misplaced(ResourceName, Misplaced),
}

/// Why a proof isn't accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotHolder {
    /// The caller's lease has ended.
    Ended(LeaseEnd),
    /// No lease of this resource, current or remembered, has this proof.
    UnknownLease,
    /// The policy doesn't accept owner and token as proof.
    ProofNotAllowed,
}

/// The answer for one lease of a renewal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RenewReply {
    /// The lease was extended.
    Renewed {
        /// How long it lasts now, in ms.
        remaining_ms: u64,
        /// Whether it can be extended again.
        hold_limit: HoldLimit,
        /// How many requests wait; of several resources, the most that wait for one.
        queue_length: u64,
    },
    /// The lease isn't the caller's.
    NotHolder(NotHolder),
    /// This cell doesn't serve the resource.
    Misplaced(Misplaced),
    /// The TTL breaks the policy.
    OutOfPolicy(OutOfPolicy),
}

/// Whether a renewal reached the total-hold limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HoldLimit {
    /// The lease can be renewed again.
    NotReached,
    /// The lease has reached the longest total time that the policy allows. No later renewal extends it.
    Reached,
}

/// The answer to a release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReleaseReply {
    /// The lease is over.
    Released(Repeated),
    /// The lease isn't the caller's, or ended otherwise.
    NotHolder(NotHolder),
    /// The policy doesn't allow the requested `close_for`. The lease isn't released.
    OutOfPolicy(OutOfPolicy),
}

/// The answer to a transfer. After a refusal the lease is as it was.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransferReply {
    /// The new lease.
    Granted(Grant),
    /// The lease isn't the caller's, or has ended.
    NotHolder(NotHolder),
    /// The recipient has no right to lock this resource.
    Forbidden(ResourceName),
    /// The new lease is refused as an acquire would be: by the policy, a closure or a limit, or as a repeated request.
    Refused(AcquireRefusal),
}

/// The answer to a close.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CloseReply {
    /// The closure is in force.
    Closed(ClosureView),
    /// A closure of another scope has this id.
    IdTaken,
    /// There is no room for another closure.
    TooMany {
        /// How many there may be.
        max: u64,
    },
    /// The duration is out of bounds.
    OutOfPolicy(OutOfPolicy),
}

/// The answer to an open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenReply {
    /// It was closed, and is no longer.
    Opened,
    /// There was nothing to open.
    NotClosed,
}

/// The answer to a cancel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CancelReply {
    /// No grant follows.
    Cancelled(Repeated),
    /// The request was granted before the cancel. The caller must release the lease.
    Granted(Grant),
    /// The request was granted before the cancel, and that lease has ended.
    LeaseEnded {
        /// How it ended.
        how: LeaseEnd,
        /// The token that it had.
        token: FencingToken,
    },
    /// The request id belongs to a request for another resource.
    RequestIdReused,
    /// Too many outcomes are remembered to remember this one.
    OverLimit(OverLimit),
}

/// The answer to a detach.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DetachReply {
    /// The waiter keeps its place for the waiter grace.
    Detached {
        /// Its place in the queue, from 1.
        position: u64,
    },
    /// The waiter left the queue, since its client can't call again.
    Dropped,
    /// The request was granted before the detach.
    Granted(Grant),
    /// The request has ended or has a newer attempt.
    Stale,
}

/// The answer to an abandon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AbandonReply {
    /// The lease is over.
    Abandoned,
    /// Nothing was changed: the client has retried or renewed meanwhile, or the lease has ended already.
    Stale,
}

/// The answer to a forced release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ForceReleaseReply {
    /// The lease is over, or the key can't be extended any more. Its resource may still be closed for its holder.
    Forced {
        /// Who held it.
        owner: Owner,
    },
    /// No current lease of the resource has the given token, but others hold it.
    OtherToken {
        /// The oldest of them.
        held_by: HeldBy,
    },
    /// Nobody holds the resource.
    NotHeld,
}

/// The answer to a policy change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetPolicyReply {
    /// In force from the entry on.
    Changed {
        /// The revision of the change; grants that it made room for have later ones.
        policy_revision: Revision,
    },
    /// The change names a policy revision that is no longer current.
    OtherRevision {
        /// The revision of the policy in force.
        current: Revision,
    },
    Invalid(InvalidPolicy),
}

/// The answer to a raise of the revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RaiseRevisionReply {
    /// Every later token is larger than the floor.
    Raised,
    /// The revision was above the floor already.
    AlreadyAbove,
    /// The floor is so high that tokens could run out above it.
    TooHigh {
        /// The highest floor that is taken.
        max: Revision,
    },
}

/// The answer to a merge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MergeReply {
    /// The part was merged.
    Merged,
    /// The other leader's revision is larger than this table's, which must be raised first.
    Behind,
}
