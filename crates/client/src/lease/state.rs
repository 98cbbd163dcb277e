//! The three states of a lock at its holder, and the reasons for a loss.

use kunci_api::wire::{Code, Problem};
use kunci_process::Moment;
use kunci_types::{LeaseEnd, SessionFault};
use std::fmt;
use std::time::Duration;

/// Whether a lock is held.
///
/// ```text
///              no renewal gets through               own deadline passed,
///   ┌──────┐ ─────────────────────────► ┌───────────┐ or the server says so ┌──────┐
///   │ held │                            │ uncertain │ ────────────────────► │ lost │
///   └──────┘ ◄───────────────────────── └───────────┘                       └──────┘
///       │      a renewal is answered                                           ▲
///       └──────────────────────────────────────────────────────────────────────┘
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// Held: no client that it excludes can have been granted the resource.
    Held,
    /// Still held, but renewals don't get through: start no new work.
    Uncertain,
    /// No longer held, and never again. Another client may hold the resource.
    Lost,
}

/// How a lease ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ending {
    /// Its holder released it.
    Released,
    /// Its time ran out.
    Expired,
    /// An operator ended it.
    Forced,
    /// The server ended it, because its grant reached no client in time.
    Abandoned,
    /// It was transferred to another holder.
    Transferred,
    /// The server doesn't know it: it ended long ago, or belongs to another cluster.
    Unknown,
}

impl Ending {
    /// Whether the lock may stay closed until its holder releases it. A session's keep reveals a forced lease only as unknown.
    pub(crate) fn may_await_release(self) -> bool {
        matches!(self, Self::Forced | Self::Unknown)
    }

    /// Reads the reason that comes with an error response: how a lease ended, or its session.
    pub(crate) fn read(reason: Option<&str>) -> Self {
        let with_session = || match SessionFault::parse(reason?)? {
            SessionFault::Ended(how) => Some(how.of_leases()),
            SessionFault::WrongSecret | SessionFault::Unknown => None,
        };
        match reason.and_then(LeaseEnd::parse).or_else(with_session) {
            Some(LeaseEnd::Released) => Self::Released,
            Some(LeaseEnd::Expired) => Self::Expired,
            Some(LeaseEnd::Forced) => Self::Forced,
            Some(LeaseEnd::Abandoned) => Self::Abandoned,
            Some(LeaseEnd::Transferred) => Self::Transferred,
            None => Self::Unknown,
        }
    }
}

impl fmt::Display for Ending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Released => "it was released",
            Self::Expired => "it has expired",
            Self::Forced => "an operator ended it",
            Self::Abandoned => "it was ended because its grant had reached nobody in time",
            Self::Transferred => "it was transferred",
            Self::Unknown => "the server doesn't know it",
        })
    }
}

/// A lease that ended without a release by its holder, as the server reports it unasked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaseEnded {
    /// The grant token, which differs from the epoch for a shared lock.
    pub(crate) token: u64,
    pub(crate) how: Ending,
}

/// Why a lock was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Loss {
    /// The client's own deadline passed without a renewal. Another client may hold the lock by now.
    #[error("the lock is lost: no renewal was answered before its deadline")]
    Deadline,
    /// The lease reached the policy's limit on how long a lock may be held in total, as its last renewals had announced.
    #[error("the lock is lost: the policy's limit on holding it is reached")]
    HoldLimit,
    /// The server said that the lease has ended.
    #[error("the lock is lost: {0}")]
    Ended(Ending),
    /// It isn't renewed any more, because the task that renews has ended, as in a panic.
    #[error("the lock is lost: the runtime that renewed it is gone")]
    ClientGone,
    /// A fence has refused its token. Only [`Loss::from_sqlstate`] gives this; the lock's state doesn't change.
    #[error("the lock is lost: a fence has admitted a newer token")]
    Fenced,
}

impl Loss {
    /// The loss that an error of `kunci.admit` in PostgreSQL, MySQL or MariaDB stands for, if any.
    ///
    /// ```
    /// use kunci_client::Loss;
    ///
    /// assert_eq!(Loss::from_sqlstate("KF001"), Some(Loss::Fenced));
    /// assert_eq!(Loss::from_sqlstate("40001"), None); // retry the transaction
    /// ```
    pub fn from_sqlstate(sqlstate: &str) -> Option<Self> {
        (sqlstate == "KF001").then_some(Self::Fenced)
    }
}

/// All facts about one lease, from which its state is computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaseFacts {
    /// When it counts as lost.
    pub(crate) deadline: Moment,
    /// When it becomes uncertain by time alone; `None` for a final lease.
    pub(crate) doubt_at: Option<Moment>,
    pub(crate) failing: bool,
    /// The total-hold limit is near: no renewal extends it, unless the limit is raised.
    pub(crate) is_final: bool,
    /// Whether the deadline comes from that limit. Unless the lease is final, a renewal may still find the limit raised.
    pub(crate) ends_at_limit: bool,
    /// How many requests waited for the resource at the last renewal.
    pub(crate) queue_length: u64,
    pub(crate) lost: Option<Loss>,
}

impl LeaseFacts {
    pub(crate) fn loss_at(&self, now: Moment) -> Option<Loss> {
        let at_deadline = if self.ends_at_limit { Loss::HoldLimit } else { Loss::Deadline };
        self.lost.or((now >= self.deadline).then_some(at_deadline))
    }

    pub(crate) fn state_at(&self, now: Moment) -> State {
        if self.loss_at(now).is_some() {
            State::Lost
        } else if self.failing || self.doubt_at.is_some_and(|at| now >= at) {
            State::Uncertain
        } else {
            State::Held
        }
    }

    /// How long the lock is still certainly held; zero once it is lost.
    pub(crate) fn remaining_at(&self, now: Moment) -> Duration {
        match self.loss_at(now) {
            Some(_) => Duration::ZERO,
            None => self.deadline.since(now),
        }
    }
}

/// How the leases of a session ended, when an error response says that the session is over.
pub(crate) fn session_ending(problem: &Problem) -> Option<Ending> {
    SessionFault::parse(problem.reason.as_deref()?).and(ending(problem))
}

/// How a lease ended, when an error response says that it has.
pub(crate) fn ending(problem: &Problem) -> Option<Ending> {
    match problem.code {
        Code::LeaseEnded => Some(Ending::read(problem.reason.as_deref())),
        Code::NotHolder => Some(Ending::Unknown),
        _ => None,
    }
}
