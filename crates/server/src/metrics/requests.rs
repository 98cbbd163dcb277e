//! Histograms of request durations, by operation and outcome. Recording a request takes no lock and no map look-up.

use kunci_api::wire::Code;
use kunci_replica::measures::{Histogram, LATENCY_US};
use std::array::from_fn;
use std::time::Duration;

/// The requested operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestOperation {
    Acquire,
    /// A renewal.
    Renew,
    /// One call about many renewals.
    RenewMany,
    /// A keep of a session.
    Keep,
    Release,
    Cancel,
    Transfer,
    /// A forced release.
    ForceRelease,
    /// A read of locks.
    Read,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestOutcome {
    /// The caller holds the resource.
    Granted,
    /// The acquire is still queued, and the client will call again.
    Queued,
    /// It took effect, or was read.
    Done,
    /// The resource wasn't available, and the client didn't want to wait.
    Refused,
    /// The acquire reached its wait timeout.
    TimedOut,
    /// It was cancelled, or a newer call gets the answer.
    Cancelled,
    /// The caller doesn't hold the lease.
    Lost,
    /// A limit was reached.
    Limited,
    /// No node can serve the request.
    Unavailable,
    /// The client was sent to the leader.
    Moved,
    /// The request was wrong.
    Rejected,
    /// It may have taken effect.
    Unknown,
    /// The client went away before its answer.
    Gone,
}

impl RequestOperation {
    pub(super) const ALL: [Self; 9] = [
        Self::Acquire,
        Self::Renew,
        Self::RenewMany,
        Self::Keep,
        Self::Release,
        Self::Cancel,
        Self::Transfer,
        Self::ForceRelease,
        Self::Read,
    ];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Acquire => "acquire",
            Self::Renew => "renew",
            Self::RenewMany => "renew_many",
            Self::Keep => "keep",
            Self::Release => "release",
            Self::Cancel => "cancel",
            Self::Transfer => "transfer",
            Self::ForceRelease => "force_release",
            Self::Read => "read",
        }
    }
}

impl RequestOutcome {
    pub(super) const ALL: [Self; 13] = [
        Self::Granted,
        Self::Queued,
        Self::Done,
        Self::Refused,
        Self::TimedOut,
        Self::Cancelled,
        Self::Lost,
        Self::Limited,
        Self::Unavailable,
        Self::Moved,
        Self::Rejected,
        Self::Unknown,
        Self::Gone,
    ];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Granted => "granted",
            Self::Queued => "queued",
            Self::Done => "done",
            Self::Refused => "refused",
            Self::TimedOut => "timed_out",
            Self::Cancelled => "cancelled",
            Self::Lost => "lost",
            Self::Limited => "limited",
            Self::Unavailable => "unavailable",
            Self::Moved => "moved",
            Self::Rejected => "rejected",
            Self::Unknown => "unknown",
            Self::Gone => "gone",
        }
    }

    /// The outcome for an error with this code.
    pub(crate) const fn refused(code: Code) -> Self {
        match code {
            Code::Held
            | Code::LockDelay
            | Code::Closed
            | Code::WaitersAhead
            | Code::Done
            | Code::AttemptsUsed
            | Code::OtherSchedule => Self::Refused,
            Code::TimedOut => Self::TimedOut,
            Code::Cancelled | Code::Superseded => Self::Cancelled,
            Code::LeaseEnded | Code::NotHolder => Self::Lost,
            Code::OverLimit | Code::RateLimited | Code::Overloaded | Code::StorageLow => Self::Limited,
            Code::NoQuorum | Code::NoLeader | Code::NotEnabled | Code::PeerUnreachable => Self::Unavailable,
            Code::OutcomeUnknown => Self::Unknown,
            Code::Invalid
            | Code::TlsRequired
            | Code::HostNotAllowed
            | Code::Unauthenticated
            | Code::Forbidden
            | Code::AccessChanged
            | Code::LastAdmin
            | Code::NotFound
            | Code::MethodNotAllowed
            | Code::TooSlow
            | Code::RequestIdReused
            | Code::OtherMode
            | Code::BestEffort
            | Code::ClosureIdTaken
            | Code::PolicyChanged
            | Code::ChangeInProgress
            | Code::UnsafeChange
            | Code::AlreadyFormed
            | Code::OtherCluster
            | Code::NotReady
            | Code::VersionTooOld
            | Code::UnknownNode
            | Code::Compacted
            | Code::OtherHistory
            | Code::TooLarge
            | Code::UnsupportedMediaType
            | Code::OutOfPolicy => Self::Rejected,
        }
    }
}

/// How long the requests of one protocol took.
#[derive(Debug)]
pub(crate) struct Requests {
    /// By operation, then outcome, in the order of `ALL`.
    took: [[Histogram; RequestOutcome::ALL.len()]; RequestOperation::ALL.len()],
}

impl Default for Requests {
    fn default() -> Self {
        Self { took: from_fn(|_| from_fn(|_| Histogram::new(&LATENCY_US))) }
    }
}

impl Requests {
    /// Records a request that has ended.
    #[expect(
        clippy::as_conversions,
        reason = "the place of a word in its list, which is as long as its table"
    )]
    pub(crate) fn record(&self, op: RequestOperation, outcome: RequestOutcome, took: Duration) {
        if let Some(histogram) = self.took.get(op as usize).and_then(|of| of.get(outcome as usize)) {
            histogram.record_time(took);
        }
    }

    /// Every operation with every outcome.
    pub(super) fn all(&self) -> impl Iterator<Item = (RequestOperation, RequestOutcome, &Histogram)> {
        RequestOperation::ALL.into_iter().zip(&self.took).flat_map(|(op, of)| {
            RequestOutcome::ALL.into_iter().zip(of).map(move |(outcome, histogram)| (op, outcome, histogram))
        })
    }

    /// The histograms that are shown. Each takes many lines, so these are only the usual outcomes and those that have occurred.
    pub(super) fn shown(&self) -> impl Iterator<Item = (RequestOperation, RequestOutcome, &Histogram)> {
        self.all().filter(|(op, outcome, histogram)| is_usual(*op, *outcome) || !histogram.is_empty())
    }
}

/// Whether the series exists from the start, so that Prometheus sees its first increase.
fn is_usual(op: RequestOperation, outcome: RequestOutcome) -> bool {
    match op {
        RequestOperation::Acquire => {
            matches!(
                outcome,
                RequestOutcome::Granted
                    | RequestOutcome::Refused
                    | RequestOutcome::TimedOut
                    | RequestOutcome::Unknown
            )
        }
        RequestOperation::Renew | RequestOperation::Release => {
            matches!(outcome, RequestOutcome::Done | RequestOutcome::Lost | RequestOutcome::Unknown)
        }
        RequestOperation::RenewMany
        | RequestOperation::Cancel
        | RequestOperation::Transfer
        | RequestOperation::ForceRelease
        | RequestOperation::Keep
        | RequestOperation::Read => outcome == RequestOutcome::Done,
    }
}
