//! Replies of the lock table.
//!
//! A refusal is a reply, not an error: it was decided by the log, and every replica decided it alike.

use alloc::vec::Vec;
use kunci_types::{
    AccessTokenId, Attempt, CallerName, FencingToken, Identity, InvalidPolicy, LeaseId, OutOfPolicy, Owner,
    Revision, RoleName,
};

pub use kunci_types::{LeaseEnd, WaitEnd};

/// All effects of applying one entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AppliedEntry {
    /// One for each command, in the entry's order.
    pub replies: Vec<Placed<Reply>>,
    /// Final answers for calls that waited.
    pub answers: Vec<WaiterAnswer>,
    /// What happened, in order of revision.
    pub events: Vec<crate::event::Event>,
    /// Further facts for the audit log about the events that concern a lease or the end of a wait, in their order.
    pub marks: Vec<crate::event::AuditMark>,
    /// How many steps the entry took; every place is smaller.
    pub steps: u32,
    /// The durations of the waits and leases that ended with the entry.
    pub spans: Vec<Span>,
    /// How many leases were renewed with less than a third of their TTL left.
    pub late_renewals: u32,
}

/// The duration of a wait or lease that has ended, in cluster time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// In ms.
    pub ms: u64,
    /// What it was, and how it ended.
    pub of: SpanOf,
}

/// A wait or a lease, and how it ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpanOf {
    /// A wait in a queue.
    Wait(WaitEnd),
    /// A lease.
    Lease(LeaseEnd),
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
    /// To an acquire.
    Acquire(AcquireReply),
    /// To a renew, in the order of its leases.
    Renew(Vec<RenewReply>),
    /// To a release.
    Release(ReleaseReply),
    /// To a cancel.
    Cancel(CancelReply),
    /// To a detach.
    Detach(DetachReply),
    /// To an abandon.
    Abandon(AbandonReply),
    /// To a forced release.
    ForceRelease(ForceReleaseReply),
    /// To a takeover.
    TakeOver,
    /// To a policy change.
    SetPolicy(SetPolicyReply),
    /// To a raise of the revision.
    RaiseRevision(RaiseRevisionReply),
    /// To a raise of the feature level: the level in force.
    RaiseFeatureLevel(u32),
    /// To a change of access.
    ChangeAccess(ChangeAccessReply),
}

/// Whether an answer was given before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repeated {
    /// This is the first answer of its kind.
    No,
    /// The answer comes from the record of an earlier one.
    Yes,
}

/// A lease that is current.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The only proof of ownership.
    pub lease_id: LeaseId,
    /// The number that protected resources compare.
    pub token: FencingToken,
    /// How long the lease lasts from the entry's instant, in ms; at least 1.
    pub remaining_ms: u64,
    /// The lease's TTL in ms.
    pub ttl_ms: u64,
    /// Whether the grant was answered before.
    pub repeated: Repeated,
}

/// The answer to an acquire.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AcquireReply {
    /// The resource is the caller's.
    Granted(Grant),
    /// The request waits; its answer follows for the same attempt.
    Queued,
    /// The request has ended, or never began.
    Refused(AcquireRefusal),
}

/// Why an acquire wasn't granted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AcquireRefusal {
    /// Another request holds the resource, and this one didn't want to wait.
    Held(HeldBy),
    /// The resource is closed for a while, and the request didn't want to wait.
    LockDelay {
        /// How long it stays closed, in ms.
        remaining_ms: u64,
    },
    /// The wait is over.
    TimedOut(Repeated),
    /// The request was cancelled, or dropped after its client stayed away.
    Cancelled(Repeated),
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
    /// An argument breaks the policy.
    OutOfPolicy(OutOfPolicy),
    /// A limit of the policy is reached.
    OverLimit(OverLimit),
}

/// The current holder of a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldBy {
    /// The owner of the current lease.
    pub holder: Owner,
    /// The current lease's token.
    pub token: FencingToken,
    /// How long the current lease lasts, in ms.
    pub remaining_ms: u64,
    /// How many requests wait.
    pub queue_length: u64,
}

/// A limit of the policy that is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OverLimit {
    /// Waiters of the resource.
    WaitersOfResource {
        /// The policy's limit.
        max: u64,
    },
    /// Waiters of the namespace.
    WaitersOfNamespace {
        /// The policy's limit.
        max: u64,
    },
    /// Waiters in all.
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
    /// Held leases of the caller.
    LeasesOfCaller {
        /// The caller's limit, or else the policy's.
        max: u64,
    },
    /// Waiters of the caller.
    WaitersOfCaller {
        /// The caller's limit, or else the policy's.
        max: u64,
    },
    /// Remembered outcomes.
    Outcomes {
        /// The policy's limit.
        max: u64,
    },
    /// Remembered cancels of requests that haven't come.
    Cancels {
        /// What the policy's limit of outcomes allows.
        max: u64,
    },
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
    },
    /// The lease isn't the caller's.
    NotHolder(NotHolder),
    /// The TTL breaks the policy.
    OutOfPolicy(OutOfPolicy),
}

/// Whether a renewal reached the total-hold limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HoldLimit {
    /// The lease can be renewed again.
    NotReached,
    /// The total-hold limit cut the lease short: no later renewal extends it.
    Reached,
}

/// The answer to a release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReleaseReply {
    /// The lease is over.
    Released(Repeated),
    /// The lease isn't the caller's, or ended otherwise.
    NotHolder(NotHolder),
}

/// The answer to a cancel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CancelReply {
    /// No grant follows.
    Cancelled(Repeated),
    /// The grant came first; the caller releases it.
    Granted(Grant),
    /// The grant came first and is over.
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
    /// The grant came first.
    Granted(Grant),
    /// The request has ended or has a newer attempt.
    Stale,
}

/// The answer to an abandon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AbandonReply {
    /// The lease is over.
    Abandoned,
    /// The grant was asked for meanwhile, or the lease is over already.
    Stale,
}

/// The answer to a forced release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ForceReleaseReply {
    /// The lease is over.
    Forced {
        /// Who held it.
        owner: Owner,
    },
    /// Another lease is current.
    OtherToken {
        /// The current lease.
        held_by: HeldBy,
    },
    /// Nobody holds the resource.
    NotHeld,
}

/// The answer to a policy change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetPolicyReply {
    /// In force from the entry on.
    Changed,
    /// It was made against a policy that isn't in force any more.
    OtherRevision {
        /// The revision of the policy in force.
        current: Revision,
    },
    /// It can't work.
    Invalid(InvalidPolicy),
}

/// The answer to a raise of the revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RaiseRevisionReply {
    /// Every later token is larger than the floor.
    Raised,
    /// It was above the floor already.
    AlreadyAbove,
    /// The floor is so high that tokens could run out above it.
    TooHigh {
        /// The highest floor that is taken.
        max: Revision,
    },
}

/// The answer to a change of access.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeAccessReply {
    /// In force from the entry on.
    Changed {
        /// The revision of the state of access.
        access_revision: Revision,
    },
    /// Nothing was changed.
    Refused(ChangeAccessRefusal),
}

/// Why a change of access isn't made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeAccessRefusal {
    /// It was made for a state that isn't in force any more.
    OtherRevision {
        /// The revision of the state in force.
        current: Revision,
    },
    /// Nobody could change access after it.
    LastAdmin,
    /// A caller is to have a role that doesn't exist.
    UnknownRole {
        /// The role.
        role: RoleName,
    },
    /// An access token is for a caller that doesn't exist.
    UnknownCaller {
        /// The caller.
        caller: CallerName,
    },
    /// Every cluster has the role, with the same rules.
    BuiltInRole {
        /// The role.
        role: RoleName,
    },
    /// Some caller has the role that is to be removed.
    RoleInUse {
        /// The role.
        role: RoleName,
        /// The first caller that has it.
        caller: CallerName,
    },
    /// The identity proves another caller.
    IdentityTaken {
        /// The identity.
        identity: Identity,
        /// Whom it proves.
        caller: CallerName,
    },
    /// The access token that a session was to begin with isn't in force any more.
    SessionWithoutToken,
    /// There is an access token with this number, and another secret.
    TokenIdTaken {
        /// The number.
        id: AccessTokenId,
    },
    /// There is no room for more.
    OverLimit {
        /// What there would be too many of.
        limit: AccessLimit,
        /// How many there may be.
        max: u64,
    },
}

/// What there can be too many of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessLimit {
    /// Callers.
    Callers,
    /// Roles.
    Roles,
    /// Rules of one role.
    RulesOfRole,
    /// Roles or identities of one caller.
    PerCaller,
    /// Access tokens.
    Tokens,
    /// Access tokens of one caller.
    TokensOfCaller,
}
