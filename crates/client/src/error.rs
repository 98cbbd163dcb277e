//! The client's errors. Each says whether the request took effect, and whether to try again.
//!
//! An unknown outcome is never reported as a failure.

use crate::lease::state::{Ending, Loss, ending};
use kunci_api::wire::{Applied, BEST_EFFORT_FIX, Code, Problem, TOKEN_NOT_IN_FORCE};
use kunci_types::{FencingToken, Quoted, RequestId, ResourceName};
use std::fmt;
use std::time::Duration;

/// Whether a failed request took effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Certainty {
    /// It didn't take effect, and it won't.
    NotApplied,
    /// It may have taken effect, or still may. The client undoes it in the background; if that fails, the lease
    /// expires.
    Unknown,
}

/// Whether to try again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retry {
    /// The same request would fail again.
    Never,
    /// The request may be tried again at any time.
    Anytime,
    /// The request may be tried again after this much time.
    After(Duration),
}

/// What went wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// A name, a time or an address is invalid.
    Invalid,
    /// Another client holds the resource or waits for it, and the request didn't ask to wait.
    Held {
        /// The owner of the oldest current lease.
        holder: String,
        /// The token of that lease, if the server has named it.
        token: Option<FencingToken>,
        /// How long the lease lasts if it isn't renewed.
        remaining: Duration,
        /// How many wait.
        queue_length: u64,
    },
    /// A lock-delay, a job that is done, or [`HeldLock::release_and_stay_closed`](crate::HeldLock::release_and_stay_closed), keeps the
    /// resource closed for this much longer.
    LockDelay(Duration),
    /// An operator has closed the resource.
    ResourceClosed {
        /// The operator's reason.
        reason: String,
        /// How much longer it stays closed; `None` if until an operator opens it.
        remaining: Option<Duration>,
    },
    /// Nobody holds the resource, but an earlier request for several locks waits for it.
    WaitersAhead {
        /// How many wait.
        queue_length: u64,
    },
    /// The job isn't done, and its period or the request's wait is over, so this process no longer stands by.
    StandbyOver,
    /// All attempts of the job's period have failed. The next period begins after this time.
    AttemptsUsed(Duration),
    /// The job has just succeeded by another schedule than this start's. Two jobs may share a name, or the schedule is being changed.
    OtherSchedule,
    /// The job has succeeded, but no server has confirmed that before the lease ended. So the job may run again.
    Unrecorded,
    /// The wait was over before the resource was free.
    TimedOut,
    /// The request was cancelled by its id. With a request id of your own, it may also have been dropped from the queue.
    Cancelled,
    /// The lease has ended. For an acquire: before the caller got the lock.
    LeaseEnded(Ending),
    /// The lock had been lost before it was released or transferred.
    Lost(Loss),
    /// No server could be reached: as many tries as there are connections failed in a row.
    Unreachable,
    /// Servers were reached, but none could decide within the client's retry timeout.
    Unavailable(Code),
    /// A server refused for another reason; its codes are in `docs/errors.md`.
    Refused(Code),
    /// The client is closed, or its background task has ended.
    Closed,
    /// The system gives no random bits.
    NoRandomness,
}

/// An error of a request or a lock.
///
/// [`Error::kind`] says what went wrong, [`Error::certainty`] whether the request took effect, and [`Error::retry`]
/// whether to try again.
///
/// # Common errors
///
/// Every request to a server can fail with these kinds:
///
/// - [`ErrorKind::Unreachable`] if no server can be reached.
/// - [`ErrorKind::Unavailable`] if servers answer but none can decide in time, as during an election or without a
///   quorum.
/// - [`ErrorKind::Refused`] if a server refuses the request, for example with [`Code::Unauthenticated`],
///   [`Code::Forbidden`] or [`Code::RateLimited`].
#[derive(Clone)]
pub struct Error(Box<ErrorDetails>);

#[derive(Clone)]
struct ErrorDetails {
    kind: ErrorKind,
    certainty: Certainty,
    retry: Retry,
    detail: String,
    /// The error response that it comes from.
    problem: Option<Box<Problem>>,
    /// The acquire or transfer that failed.
    request_id: Option<RequestId>,
    /// The cell that owns the resource, if a redirect has named it and it can't be reached.
    unreachable_cell: Option<String>,
}

impl Error {
    pub(crate) fn new(
        kind: ErrorKind,
        certainty: Certainty,
        retry: Retry,
        detail: impl Into<String>,
    ) -> Self {
        Self(Box::new(ErrorDetails {
            kind,
            certainty,
            retry,
            detail: detail.into(),
            problem: None,
            request_id: None,
            unreachable_cell: None,
        }))
    }

    pub(crate) fn with_problem(mut self, problem: Problem) -> Self {
        self.0.problem = Some(Box::new(problem));
        self
    }

    pub(crate) fn of_request(mut self, request_id: Option<RequestId>) -> Self {
        self.0.request_id = request_id;
        self
    }

    /// Names the cell that owns the resource as the one that can't be reached.
    pub(crate) fn of_cell(mut self, cell: &str) -> Self {
        self.0.detail = format!("{}; the resource is in cell {}", self.0.detail, Quoted(cell));
        self.0.unreachable_cell = Some(cell.to_owned());
        self
    }

    /// Marks the error of a request that changes nothing.
    pub(crate) fn not_applied(mut self) -> Self {
        self.0.certainty = Certainty::NotApplied;
        self
    }

    /// Marks the outcome as unknown, because an earlier attempt of the request may have taken effect.
    pub(crate) fn unknown(mut self) -> Self {
        self.0.certainty = Certainty::Unknown;
        self
    }

    /// Makes this end of a wait that of a job's standby.
    pub(crate) fn standby_over(mut self) -> Self {
        self.0.detail = "the job isn't done, and the time to stand by is over".to_owned();
        self.0.kind = ErrorKind::StandbyOver;
        self.0.problem.get_or_insert_with(|| Problem::timed_out().into());
        self
    }

    /// Makes this error of a release the reason why a job's success isn't recorded.
    pub(crate) fn unrecorded(mut self, job: &ResourceName) -> Self {
        self.0.detail = format!(
            "the job {job} has succeeded, but that couldn't be recorded, so it may run again: {self}"
        );
        (self.0.kind, self.0.retry) = (ErrorKind::Unrecorded, Retry::Never);
        self
    }

    pub(crate) fn problem(&self) -> Option<&Problem> {
        self.0.problem.as_deref()
    }

    pub(crate) fn request_id(&self) -> Option<&RequestId> {
        self.0.request_id.as_ref()
    }

    pub(crate) fn unreachable_cell(&self) -> Option<&str> {
        self.0.unreachable_cell.as_deref()
    }

    /// What went wrong.
    pub fn kind(&self) -> &ErrorKind {
        &self.0.kind
    }

    /// Whether the request failed because the resource is held, closed or waited for, or because a job that isn't done can't run here.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// match client.lock("orders/42").try_acquire().await {
    ///     Err(error) if error.is_not_free() => println!("skipped: {error}"),
    ///     acquired => acquired?.release().await?,
    /// }
    /// # Ok(()) }
    /// ```
    pub fn is_not_free(&self) -> bool {
        use ErrorKind::{AttemptsUsed, Held, LockDelay, ResourceClosed, StandbyOver, WaitersAhead};
        matches!(
            self.kind(),
            Held { .. }
                | LockDelay(_)
                | ResourceClosed { .. }
                | WaitersAhead { .. }
                | AttemptsUsed(_)
                | StandbyOver
        )
    }

    /// Whether no server could be reached, or none could decide for now.
    pub(crate) fn is_temporary(&self) -> bool {
        use ErrorKind::{Refused, Unavailable, Unreachable};
        matches!(self.kind(), Unreachable | Unavailable(_) | Refused(Code::RateLimited))
    }

    /// Whether the resource isn't free because its job is done, or its last holder has
    /// [left it closed](crate::HeldLock::release_and_stay_closed).
    pub fn is_done(&self) -> bool {
        self.problem().is_some_and(Problem::is_done)
    }

    /// The server's error code, as in `docs/errors.md`; `None` if the error doesn't come from a server.
    pub fn code(&self) -> Option<Code> {
        self.problem().map(|problem| problem.code)
    }

    /// Whether the request took effect nevertheless.
    pub fn certainty(&self) -> Certainty {
        self.0.certainty
    }

    /// Whether to try again. Each try is a new request; the client has already repeated this one as often as it made
    /// sense.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// let lock = loop {
    ///     match client.lock("orders/42").acquire().await {
    ///         Ok(lock) => break lock,
    ///         Err(error) => match error.retry() {
    ///             Retry::After(pause) => tokio::time::sleep(pause).await,
    ///             Retry::Anytime => {}
    ///             Retry::Never => return Err(error),
    ///         },
    ///     }
    /// };
    /// # Ok(()) }
    /// ```
    pub fn retry(&self) -> Retry {
        self.0.retry
    }

    pub(crate) fn invalid(why: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Invalid, Certainty::NotApplied, Retry::Never, why.to_string())
    }

    pub(crate) fn closed(certainty: Certainty) -> Self {
        let detail = "the client is closed: connect again";
        Self::new(ErrorKind::Closed, certainty, Retry::Never, detail)
    }

    pub(crate) fn no_thread(why: impl fmt::Display) -> Self {
        let detail = format!("start the thread that renews locks: {why}");
        Self::new(ErrorKind::Unreachable, Certainty::NotApplied, Retry::Anytime, detail)
    }

    pub(crate) fn timed_out() -> Self {
        let detail = "the wait is over; ask with a longer wait";
        Self::new(ErrorKind::TimedOut, Certainty::NotApplied, Retry::Anytime, detail)
    }

    pub(crate) fn lost(loss: Loss, certainty: Certainty) -> Self {
        Self::new(ErrorKind::Lost(loss), certainty, Retry::Never, loss.to_string())
    }

    pub(crate) fn lease_ended(ending: Ending) -> Self {
        let detail = format!("the lease ended before it could be handed out: {ending}");
        Self::new(ErrorKind::LeaseEnded(ending), Certainty::NotApplied, Retry::Anytime, detail)
    }

    /// A server's error response.
    pub(crate) fn refused(problem: Problem) -> Self {
        let certainty = match problem.applied {
            Applied::No => Certainty::NotApplied,
            Applied::Unknown => Certainty::Unknown,
        };
        let kind = ErrorKind::of(&problem);
        let retry = match (&kind, problem.retry_after_ms) {
            (ErrorKind::Held { .. } | ErrorKind::WaitersAhead { .. } | ErrorKind::TimedOut, _) => {
                Retry::Anytime
            }
            (ErrorKind::Cancelled | ErrorKind::LeaseEnded(_), _) => Retry::Anytime,
            (ErrorKind::LockDelay(delay) | ErrorKind::AttemptsUsed(delay), _) => Retry::After(*delay),
            (ErrorKind::ResourceClosed { remaining, .. }, _) => {
                remaining.map_or(Retry::Anytime, Retry::After)
            }
            (_, Some(ms)) => Retry::After(Duration::from_millis(ms)),
            (_, None) => Retry::Never,
        };
        let detail = match &kind {
            ErrorKind::Invalid | ErrorKind::Refused(_) => {
                format!("{}: {}", problem.code.as_str(), problem_text(&problem))
            }
            _ => problem_text(&problem),
        };
        Self::new(kind, certainty, retry, detail).with_problem(problem)
    }

    /// The lock was granted, but then no server answered for as long as the lease lasts.
    pub(crate) fn lost_touch() -> Self {
        let detail = "the lock was granted, and no server has answered since";
        Self::new(ErrorKind::Unreachable, Certainty::Unknown, Retry::Anytime, detail)
    }

    /// An answer of the right kind that can't be read.
    pub(crate) fn unreadable(why: impl fmt::Display) -> Self {
        let kind = ErrorKind::Refused(Code::OutcomeUnknown);
        Self::new(kind, Certainty::Unknown, Retry::Anytime, why.to_string())
    }

    /// An answer that doesn't fit the request, whose outcome is then unknown.
    pub(crate) fn unexpected_response() -> Self {
        let detail =
            "the server answered something else than what was asked; check that client and server fit";
        Self::new(ErrorKind::Refused(Code::OutcomeUnknown), Certainty::Unknown, Retry::Anytime, detail)
    }
}

impl ErrorKind {
    fn of(problem: &Problem) -> Self {
        let remaining = Duration::from_millis(problem.remaining_ms.unwrap_or_default());
        match problem.code {
            Code::Held => Self::Held {
                holder: problem.holder.clone().unwrap_or_default(),
                token: problem.fencing_token.and_then(|token| FencingToken::presented(token).ok()),
                remaining,
                queue_length: problem.queue_length.unwrap_or_default(),
            },
            Code::LockDelay => Self::LockDelay(remaining),
            Code::AttemptsUsed => Self::AttemptsUsed(remaining),
            Code::OtherSchedule => Self::OtherSchedule,
            Code::Closed => Self::ResourceClosed {
                reason: problem.reason.clone().unwrap_or_default(),
                remaining: problem.remaining_ms.map(Duration::from_millis),
            },
            Code::WaitersAhead => {
                Self::WaitersAhead { queue_length: problem.queue_length.unwrap_or_default() }
            }
            Code::TimedOut => Self::TimedOut,
            Code::Cancelled => Self::Cancelled,
            Code::LeaseEnded | Code::NotHolder => {
                Self::LeaseEnded(ending(problem).unwrap_or(Ending::Unknown))
            }
            Code::Invalid | Code::OutOfPolicy => Self::Invalid,
            code => Self::Refused(code),
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.detail)
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ErrorDetails { kind, certainty, retry, detail, .. } = &*self.0;
        let mut shown = f.debug_struct("Error");
        shown.field("kind", kind).field("certainty", certainty).field("retry", retry);
        shown.field("detail", detail).finish()
    }
}

impl std::error::Error for Error {}

/// Whether the client has sent no access token, and runs under a wrapper that has one.
fn is_token_withheld(problem: &Problem) -> bool {
    !problem.detail.contains(TOKEN_NOT_IN_FORCE) && std::env::var_os("KUNCI_ACCESS_WITHHELD").is_some()
}

pub(crate) fn problem_text(problem: &Problem) -> String {
    match problem.code {
        Code::TlsRequired => {
            "the node speaks TLS; name its cluster's authority with --ca (KUNCI_CA_FILE)".to_owned()
        }
        Code::BestEffort => format!("{}; {BEST_EFFORT_FIX} ClientBuilder::best_effort(true)", problem.detail),
        Code::Unauthenticated if is_token_withheld(problem) => format!(
            "{}; the `exec` or `elect` of kunci around this program keeps its access token to itself: give it \
             --pass-access-token",
            problem.detail
        ),
        code if problem.detail.is_empty() => code.as_str().to_owned(),
        _ => problem.detail.clone(),
    }
}
