//! Native sessions: one keep extends all leases of a client.
//!
//! A native session has the same record, countdown and failover grace as a session of the etcd protocol, which can't see it. A
//! lease in a session stores only its hold limit as its end, so a keep changes one record.

use crate::records::handover::Handover;
use crate::records::obstacle::OverLimit;
use crate::records::repeated::Repeated;
use kunci_types::{CallerName, Origin, OutOfPolicy, Owner, Reason, SecretHash, SessionFault, SessionId, Ttl};

pub use crate::records::session_record::SessionEnding;

/// The most leases and waiters of one session, together.
pub const SESSION_LEASES_MAX: usize = 100_000;
/// The most waiters of one session: they are all cancelled in one step.
pub const SESSION_WAITERS_MAX: usize = 4_096;
/// The TTL of a session whose client names none, in ms, as far as the policy allows it.
pub(crate) const TTL_MS_DEFAULT: u64 = 10_000;

/// A command about native sessions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionCommand {
    Begin(BeginSession),
    /// Extend a session to its full TTL from now.
    Keep(SessionClaim),
    /// End a session for its holder, which releases its leases.
    End(SessionClaim),
    /// End the sessions with this guard, because their processes have exited.
    EndGuarded(SecretHash),
    /// End a session for an operator.
    Force {
        id: SessionId,
        /// Why; kept with the events of its leases.
        reason: Reason,
        handover: Handover,
    },
}

/// Begin a session. The same secret again is the same request, and keeps the session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BeginSession {
    /// Drawn by the proposer, so that a late repetition can't bring back an ended session under its id.
    pub id: SessionId,
    /// The hash of the client's secret.
    pub secret: SecretHash,
    /// The hash of its guardian's secret.
    pub guard: Option<SecretHash>,
    /// The name that is shown for it.
    pub owner: Owner,
    /// The caller that authentication proved.
    pub caller: Option<CallerName>,
    /// How long it lasts after each keep; 10 s if not given.
    pub ttl: Option<Ttl>,
}

/// A session, and the proof that it is the caller's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionClaim {
    pub id: SessionId,
    /// The hash of the secret that was sent.
    pub secret: SecretHash,
}

/// The answer to a [`SessionCommand`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionReply {
    /// The session has begun, or was kept.
    Kept(KeptSession),
    /// The session is over.
    Ended(Repeated),
    /// This many sessions had the guard, and are over.
    GuardEnded(u64),
    /// The session isn't the caller's, or has ended.
    Fault(SessionFault),
    /// The TTL breaks the policy.
    OutOfPolicy(OutOfPolicy),
    /// There is no room for another session.
    OverLimit(OverLimit),
}

/// A session right after its beginning or a keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeptSession {
    pub id: SessionId,
    /// How long it lasts now, in ms.
    pub remaining_ms: u64,
    /// How long ago it began, in ms.
    pub age_ms: u64,
    /// What its holder may not know of.
    pub losses: Losses,
    /// Whether this answers a beginning that was answered before.
    pub repeated: Repeated,
}

/// What a grant in a session tells its holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GrantInSession {
    pub id: SessionId,
    /// The session's age at which the lease reaches its hold limit, in ms.
    pub end_age_ms: u64,
    /// The session's losses at this answer.
    pub losses: Losses,
}

/// Counts of what can end a lease without its holder. When one changes, the holder lists the session's leases. Both wrap around.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Losses {
    /// The leases that ended other than by the holder's own release.
    pub leases: u32,
    /// The takeovers by a new leader. Only without a quorum can one lose a lease.
    pub takeovers: u32,
}

/// The beginning or the end of a native session, for the audit log and the metrics. It has no revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionChange {
    /// The step of its entry, as in [`Placed`](crate::records::reply::Placed).
    pub place: u32,
    pub id: SessionId,
    pub owner: Owner,
    /// Who began it.
    pub origin: Origin,
    pub ttl: Ttl,
    /// How it ended; `None` when it began.
    pub ending: Option<SessionEnding>,
}
