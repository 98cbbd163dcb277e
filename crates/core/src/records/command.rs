//! The commands of the lock table.

use crate::records::access_change::AccessChange;
use crate::records::cell::CellCommand;
use crate::records::feature_level::FeatureLevel;
use crate::records::fingerprint::RetryFingerprint;
use crate::records::handover::Handover;
use crate::records::import::ImportCommand;
use crate::records::job::JobStart;
use crate::records::key::KeyRequest;
use crate::records::key::tree::{TreeAction, TreeRequest};
use crate::records::merge::Merge;
use crate::records::request_key::RequestKey;
use crate::records::session::{SessionClaim, SessionCommand};
use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use kunci_types::{
    Attempt, Caller, CallerName, CloseFor, ClosureId, ClusterPolicy, FencingToken, LeaseId, LockDelay,
    LockSet, Metadata, Owner, Permits, Reason, RequestId, ResourceName, ResourceScope, Revision, Ttl, Wait,
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Take a resource or queue for it.
    Acquire(Acquire),
    /// Extend leases to their full TTL from now.
    Renew(Renew),
    /// End a lease because its holder releases it.
    Release(Release),
    /// Leave the queue, or make sure that a request never enters it.
    Cancel(Cancel),
    /// Detach a waiter whose call has ended.
    Detach(Detach),
    /// End a grant that was never delivered.
    Abandon(Abandon),
    /// End a lease because an operator forces it.
    ForceRelease(ForceRelease),
    /// End a lease, and grant its resources to another owner.
    Transfer(Transfer),
    /// Stop new grants of a resource or a prefix.
    Close(CloseResources),
    /// Allow new grants again after a close.
    Open(OpenResources),
    /// Remove the record of a job.
    RemoveJob(ResourceName),
    /// Tell the table the time of day that a majority has reached, in ms since 1970.
    SetClock(u64),
    /// Read and change keys or znodes, or begin, extend or end one of their sessions.
    Keys(AskKeys),
    /// Begin, keep or end a native session.
    Session(SessionCommand),
    /// A leader begins its term.
    TakeOver,
    /// Change the limits.
    SetPolicy(SetPolicy),
    /// Make every later token larger than a floor.
    RaiseRevision(RaiseRevision),
    /// Allow commands that earlier releases don't know.
    RaiseFeatureLevel(RaiseFeatureLevel),
    /// Change callers, roles, access tokens or the access mode.
    ChangeAccess(ChangeAccess),
    /// Change the access rules and the policy, or neither. The reply is that of the policy if it is refused, and otherwise that of
    /// the access rules.
    Configure(Box<Configure>),
    /// Merge in a part of the state of another leader that served at the same time.
    Merge(Merge),
    /// Change what this cell is or owns in a federation.
    Cell(Box<CellCommand>),
    /// Copy the keys or znodes of another server.
    Import(Box<ImportCommand>),
}

impl Command {
    /// Whether it only extends leases or a session.
    pub const fn is_renewal(&self) -> bool {
        matches!(
            self,
            Self::Renew(_)
                | Self::Session(SessionCommand::Keep(_))
                | Self::Keys(AskKeys {
                    request: KeyRequest::KeepAlive(_)
                        | KeyRequest::Tree(TreeRequest {
                            action: TreeAction::KeepAlive(_) | TreeAction::Resume { .. },
                            ..
                        }),
                    ..
                })
        )
    }

    /// The session that an acquire or a release names.
    pub(crate) const fn session_of_lease(&self) -> Option<&SessionClaim> {
        if let Self::Acquire(Acquire { session, .. }) | Self::Release(Release { session, .. }) = self {
            session.as_ref()
        } else {
            None
        }
    }

    /// The reading of the time of day that it brings along, in ms since 1970.
    pub(crate) fn time_of_day_ms(&self) -> Option<u64> {
        if let Self::Acquire(Acquire { job: Some(start), .. }) = self {
            return Some(start.time_of_day_ms);
        }
        if let Self::Release(Release { report: Some(report), .. }) = self {
            return Some(report.time_of_day_ms);
        }
        if let Self::SetClock(ms) = self { Some(*ms) } else { None }
    }

    /// The feature level at which every member knows this command.
    pub fn feature_level(&self) -> FeatureLevel {
        match self {
            Self::SetClock(_) | Self::Release(Release { report: Some(_), .. }) => FeatureLevel::SCHEDULES,
            Self::Acquire(Acquire { job: Some(start), .. }) => start.feature_level(),
            Self::Acquire(Acquire { lasts: LeaseLasts::UntilReleased, .. }) => FeatureLevel::LASTING_LEASES,
            Self::Acquire(acquire) if acquire.locks.is_of_pool() => FeatureLevel::POOLS,
            Self::RemoveJob(_) => FeatureLevel::JOBS,
            Self::ForceRelease(ForceRelease { handover: Handover::AfterHolder, .. })
            | Self::Session(SessionCommand::Force { handover: Handover::AfterHolder, .. }) => {
                FeatureLevel::HANDOVER
            }
            Self::Session(_)
            | Self::Acquire(Acquire { session: Some(_), .. })
            | Self::Release(Release { session: Some(_), .. }) => FeatureLevel::SESSIONS,
            Self::Cell(command) => command.feature_level(),
            Self::Import(_) => FeatureLevel::IMPORTS,
            Self::Configure(_) => FeatureLevel::CONFIGURE,
            Self::SetPolicy(set) if set.policy.keys_without_end_max.is_some() => FeatureLevel::LASTING_KEYS,
            Self::Keys(AskKeys { request: KeyRequest::Tree(request), .. }) => request.feature_level(),
            Self::Keys(AskKeys { request: KeyRequest::TimeOfDay { .. }, .. }) => FeatureLevel::TIME_OF_DAY,
            Self::Keys(AskKeys { request: KeyRequest::Transact(transaction), .. }) => {
                transaction.feature_level()
            }
            Self::Acquire(_)
            | Self::Renew(_)
            | Self::Release(_)
            | Self::Cancel(_)
            | Self::Detach(_)
            | Self::Abandon(_)
            | Self::ForceRelease(_)
            | Self::Transfer(_)
            | Self::Close(_)
            | Self::Open(_)
            | Self::Keys(_)
            | Self::TakeOver
            | Self::SetPolicy(_)
            | Self::RaiseRevision(_)
            | Self::RaiseFeatureLevel(_)
            | Self::ChangeAccess(_)
            | Self::Merge(_) => FeatureLevel::FIRST,
        }
    }
}

/// Take a resource, or queue for it. The same request id again is the same request, and returns a detached
/// waiter to its place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acquire {
    /// What to lock, and in which mode.
    pub locks: LockSet,
    /// The caller that the request id belongs to.
    pub caller: Caller,
    /// The owner that is shown as the holder.
    pub owner: Owner,
    /// Names the request, so that a retry has one effect.
    pub request_id: RequestId,
    /// Who chose the request id.
    pub request_id_from: RequestIdFrom,
    /// How long the lease lasts; the policy's default if not given.
    pub ttl: Option<Ttl>,
    /// Whether the lease needs renewals.
    pub lasts: LeaseLasts,
    /// What makes it the start of a job. Its locks are exclusive then.
    pub job: Option<Arc<JobStart>>,
    /// What to do when the resource isn't free.
    pub wait: Wait,
    /// How long the resource stays closed should this lease expire or be forced.
    pub lock_delay: LockDelay,
    /// Shown to every client that may read the lock.
    pub metadata: Option<Metadata>,
    /// The id that the lease gets if it is granted. The node that proposes the command draws it from the system's CSPRNG.
    pub lease_id: LeaseId,
    /// The call that waits for the answer.
    pub attempt: Attempt,
    /// The session that the lease belongs to. Its TTL counts in place of `ttl`.
    pub session: Option<SessionClaim>,
}

/// How long a lease lasts that nobody renews.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseLasts {
    ForTtl,
    /// Until its release or its hold limit, for a holder that can't renew, such as Terraform. The acquire has no TTL and no session.
    UntilReleased,
}

impl Acquire {
    /// Hashes resources, mode, TTL, lock-delay, metadata and session. A retry may ask for another wait; the first call's wait
    /// still applies.
    pub(crate) fn fingerprint(&self) -> RetryFingerprint {
        let mode = self.locks.mode();
        let numbers = [
            // An omitted TTL differs from an explicit one of the same length, because the default may change between the
            // calls.
            self.ttl.is_some().into(),
            self.ttl.map_or(0, Ttl::as_ms),
            self.lock_delay.as_ms(),
            self.metadata.is_some().into(),
            mode.name() as u64,
            mode.permits().map_or(0, Permits::count),
            mode.permits().map_or(0, Permits::total),
        ];
        let metadata = self.metadata.as_ref().map(Metadata::as_str);
        let of_lease = if let Some(pool) = self.locks.pool() {
            let terms = RetryFingerprint::hash(numbers, metadata);
            RetryFingerprint::hash([terms.0.get().into(), pool.digest(), self.locks.count() as u64], [])
        } else {
            RetryFingerprint::hash(
                numbers,
                self.locks.resources().iter().map(ResourceName::as_str).chain(metadata),
            )
        };
        self.session
            .map_or(of_lease, |claim| RetryFingerprint::hash([of_lease.0.get().into(), claim.id.get()], []))
    }
}

/// Who chose a request id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestIdFrom {
    /// The client, which can therefore retry with the same id.
    Client,
    /// The server, so the client can't retry with it before it gets the answer.
    Server,
}

/// The proof that a lease belongs to the caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proof {
    LeaseId(LeaseId),
    /// Owner and token, where the policy allows it, and only by the caller that acquired.
    OwnerToken {
        caller: Caller,
        /// The owner of the lease.
        owner: Owner,
        /// The lease's token.
        token: FencingToken,
    },
}

/// Extend leases to their full TTL from now. Each is decided on its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Renew {
    /// The leases, in the order of the answers.
    pub leases: Vec<Renewal>,
}

/// One lease to renew.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Renewal {
    /// A resource that the lease is on.
    pub resource: ResourceName,
    /// The proof that the lease belongs to the caller.
    pub proof: Proof,
    /// The lease's TTL from now on; as before if not given.
    pub ttl: Option<Ttl>,
}

/// End a lease because its holder releases it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Release {
    /// A resource that the lease is on.
    pub resource: ResourceName,
    /// The proof that the lease belongs to the caller.
    pub proof: Proof,
    /// Keeps the lease's resources closed until this long after its grant.
    pub close_for: Option<CloseFor>,
    /// The lease's session, if its holder sends the release. Any other release counts as a loss of the session.
    pub session: Option<SessionClaim>,
    /// From feature level 10, a release with a closing time or a cause has this.
    pub report: Option<Box<ReleaseReport>>,
}

/// When a lease was released, and why the run of a job has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReleaseReport {
    /// The time that the wall clocks of a majority have reached, in ms since 1970.
    pub time_of_day_ms: u64,
    /// In the holder's words, such as `exit code 3`.
    pub cause: Option<Reason>,
}

/// End a lease, and grant its resources to another owner, ahead of any waiters. A transfer with the same lease id, recipient and
/// request id as an earlier one is a retry of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// A resource that the lease is on.
    pub resource: ResourceName,
    /// The id of the lease that is to end.
    pub lease_id: LeaseId,
    /// Names the request, so that a retry gets the same grant.
    pub request_id: RequestId,
    /// The caller that the new lease belongs to and counts for.
    pub to_caller: Caller,
    /// The owner that is shown as the new holder.
    pub to_owner: Owner,
    /// How long the new lease lasts; as the old one if not given.
    pub ttl: Option<Ttl>,
    /// The new lease's id; drawn by the proposer from the system's CSPRNG.
    pub new_lease_id: LeaseId,
}

impl Transfer {
    /// Hashes the new owner and the TTL.
    pub(crate) fn fingerprint(&self) -> RetryFingerprint {
        RetryFingerprint::hash(
            [self.ttl.is_some().into(), self.ttl.map_or(0, Ttl::as_ms)],
            [self.to_owner.as_str()],
        )
    }
}

/// Stop new grants. Holders stay, and waiters keep their places. Repeating the id and scope of an existing closure replaces its
/// reason and its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CloseResources {
    /// The closure's name.
    pub id: ClosureId,
    pub scope: ResourceScope,
    /// The reason, which is reported to refused clients.
    pub reason: Reason,
    /// For how long; until it is opened if not given.
    pub close_for: Option<CloseFor>,
}

/// Allow new grants again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpenResources {
    /// End a closure.
    Closure {
        /// Its name.
        id: ClosureId,
        /// Its scope, for which the caller's right was checked. A closure with another scope stays.
        scope: ResourceScope,
    },
    /// Open a resource that a release has kept closed. A lock-delay isn't ended by this.
    Resource(ResourceName),
}

/// Leave the queue, or make sure that a request that isn't here yet never enters it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cancel {
    /// A resource that the request is for.
    pub resource: ResourceName,
    /// The caller that the request id belongs to.
    pub caller: Caller,
    pub request_id: RequestId,
}

/// Detach a waiter whose call has ended. Changes nothing once the request has a newer attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Detach {
    /// The request that waits.
    pub request: RequestKey,
    /// The call that has ended.
    pub attempt: Attempt,
    /// Whether the client can come back.
    pub departure: Departure,
}

/// How the call of a waiter ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Departure {
    /// The call ended without a response. If the server chose the request id, the client never learned it and can't retry.
    Lost,
    /// The call ended with a response that named the request id and asked the client to call again.
    Answered,
}

/// End a grant whose answer was never sent and that no client asked for within the waiter grace.
///
/// Changes nothing when the request has a newer attempt, the lease was renewed, or another term has begun.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Abandon {
    /// The request that was granted.
    pub request: RequestKey,
    /// The call that ended before its answer.
    pub attempt: Attempt,
}

/// End a lease because an operator forces it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForceRelease {
    /// The resource to free.
    pub resource: ResourceName,
    /// The token of the lease to end, so that the command can't end a later lease.
    pub token: FencingToken,
    /// Why; kept with the event.
    pub reason: Reason,
    pub handover: Handover,
}

/// A request about keys or sessions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AskKeys {
    /// The caller that authentication proved.
    pub caller: Option<CallerName>,
    pub request: KeyRequest,
}

/// Change the limits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetPolicy {
    /// The revision of the policy that this one replaces.
    pub replaces: Revision,
    /// The new limits.
    pub policy: ClusterPolicy,
}

impl SetPolicy {
    /// A change to `policy`, if the policy in force was set at revision `replaces`.
    pub fn new(replaces: Revision, policy: ClusterPolicy) -> Self {
        Self { replaces, policy }
    }
}

/// Make every later revision, and so every later token, larger than a floor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaiseRevision {
    pub floor: Revision,
}

/// Allow commands that earlier releases don't know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaiseFeatureLevel {
    /// The new level; never lower than the one in force.
    pub level: FeatureLevel,
}

/// Change the access rules. All changes are applied, or none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeAccess {
    /// The revision that the access-control state must have for the changes to apply; any revision if not given.
    pub replaces: Option<Revision>,
    /// The changes, in the order in which they are made.
    pub changes: Vec<AccessChange>,
}

/// Change the access rules and the policy, or neither.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Configure {
    pub access: ChangeAccess,
    pub policy: SetPolicy,
}
