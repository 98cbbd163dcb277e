//! Applies the retry timeout: decides how long a request is repeated, and builds the final error.
//!
//! It neither sleeps nor sends. Its caller reports each attempt and its time.

use crate::error::{Certainty, Error, ErrorKind, Retry, problem_text};
use crate::links::TWO_CLUSTERS;
use crate::network::call_error::CallError;
use crate::network::tls::is_tls_refusal;
use crate::protocol::wire::{self, Transient};
use kunci_api::wire::Applied;
use kunci_process::Moment;
use std::time::Duration;

/// An attempt that took this long is assumed to have reached a server, and may have waited in a queue.
pub(crate) const WAITED_LONG: Duration = Duration::from_secs(1);

/// The longest pause from an error response to the next try.
const PAUSE_MAX: Duration = Duration::from_secs(1);

const UNREACHABLE: &str = "no server can be reached: ";

/// What is known about the failed attempts of one request that no server has decided yet.
#[derive(Debug)]
pub(crate) struct FailedAttempts {
    limit: Duration,
    failing_since: Option<Moment>,
    alone_since: Option<Moment>,
    certainty: Certainty,
    last: Option<Transient>,
    last_failure: Option<String>,
}

impl FailedAttempts {
    /// Gives up after `limit` with nothing but transient errors.
    pub(crate) fn new(limit: Duration) -> Self {
        Self {
            limit,
            failing_since: None,
            alone_since: None,
            certainty: Certainty::NotApplied,
            last: None,
            last_failure: None,
        }
    }

    pub(crate) fn record_no_answer(&mut self, error: &CallError) {
        if !matches!(error, CallError::NotSent(_)) {
            self.certainty = Certainty::Unknown;
        }
        // A node that is down mustn't hide that the others refuse the client, or that it refuses them.
        if !self.last_failure.as_deref().is_some_and(|why| is_tls_refusal(why) || why.contains(TWO_CLUSTERS))
        {
            self.last_failure = Some(error.to_string());
        }
    }

    pub(crate) fn record_earlier_attempt(&mut self) {
        self.certainty = Certainty::Unknown;
    }

    /// Notes that an attempt was given up because all attempts together have taken `limit`.
    pub(crate) fn record_cut_off(&mut self, limit: Duration) {
        self.certainty = Certainty::Unknown;
        self.last_failure.get_or_insert_with(|| format!("no answer within {limit:?}"));
    }

    /// Notes how long an attempt took. After a long one the request may have waited in the queue, so its outcome is unknown and
    /// the timeouts start again.
    pub(crate) fn record_duration(&mut self, under_way: Duration) {
        if under_way >= WAITED_LONG {
            (self.failing_since, self.alone_since) = (None, None);
            self.certainty = Certainty::Unknown;
        }
    }

    pub(crate) fn record_transient(&mut self, transient: Transient) {
        if transient.problem.applied == Applied::Unknown {
            self.certainty = Certainty::Unknown;
        }
        self.alone_since = None;
        self.last = Some(transient);
    }

    /// Notes a transient error. Returns how long to pause, or the final error when the retry timeout is over.
    pub(crate) fn pause_after_transient(
        &mut self,
        transient: Transient,
        now: Moment,
    ) -> Result<Duration, Error> {
        let since = *self.failing_since.get_or_insert(now);
        // The pause grows with the outage, so that a thousand clients don't disturb the election of a leader with their
        // requests.
        let after = transient.after.max((now.since(since) / 4).min(PAUSE_MAX));
        self.record_transient(transient);
        if now.plus(after).since(since) >= self.limit {
            Err(self.unavailable_error(self.limit))
        } else {
            Ok(after)
        }
    }

    /// Notes that the resource is moving between cells. Returns how long to pause, or the final error once `limit` has passed
    /// since its start.
    pub(crate) fn pause_while_moving(
        &mut self,
        transient: Transient,
        limit: Option<(Moment, Duration)>,
        now: Moment,
    ) -> Result<Duration, Error> {
        let after = transient.after;
        self.failing_since = None;
        self.record_transient(transient);
        let Some((since, limit)) = limit else { return Ok(after) };
        let left = limit.saturating_sub(now.since(since));
        if left.is_zero() { Err(self.unavailable_error(limit)) } else { Ok(after.min(left)) }
    }

    /// Takes over the reason why another request, which this one needs, has reached no server.
    pub(crate) fn record_unreachable(&mut self, error: &Error) {
        self.last_failure = Some(error.to_string().trim_start_matches(UNREACHABLE).to_owned());
    }

    /// Notes that an attempt that began at `tried_at` reached no server.
    pub(crate) fn record_outage(&mut self, tried_at: Moment) {
        self.alone_since.get_or_insert(tried_at);
    }

    /// Every connection has failed. Returns how long to pause, or the error after `limit`.
    pub(crate) fn pause_in_outage(&mut self, limit: Duration, now: Moment) -> Result<Duration, Error> {
        let since = *self.alone_since.get_or_insert(now);
        if now.plus(wire::PAUSE).since(since) >= limit {
            Err(self.unreachable_error())
        } else {
            Ok(wire::PAUSE)
        }
    }

    /// The error when every connection has failed.
    pub(crate) fn unreachable_error(&self) -> Error {
        let why = self.last_failure.as_deref().unwrap_or("there is no connection to try");
        let detail = format!("{UNREACHABLE}{why}");
        Error::new(ErrorKind::Unreachable, self.certainty, Retry::After(Duration::from_secs(1)), detail)
    }

    /// Whether the request may have taken effect so far.
    pub(crate) fn certainty(&self) -> Certainty {
        self.certainty
    }

    pub(crate) fn timeout_error(&self) -> Error {
        if self.last.is_some() { self.unavailable_error(self.limit) } else { self.unreachable_error() }
    }

    fn unavailable_error(&self, limit: Duration) -> Error {
        let no_answer = || Transient::no_leader("no answer that decides");
        let Transient { problem, after, .. } = self.last.clone().unwrap_or_else(no_answer);
        let detail = format!("no decision within {limit:?}: {}", problem_text(&problem));
        let kind = ErrorKind::Unavailable(problem.code);
        Error::new(kind, self.certainty, Retry::After(after), detail).with_problem(*problem)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kunci_api::wire::Code;

    fn at(ms: u64) -> Moment {
        Moment::at(Duration::from_millis(ms))
    }

    /// An unknown outcome is never reported as a failure.
    #[test]
    fn a_request_that_may_have_been_sent_stays_unknown_whatever_came_later() {
        let mut attempts = FailedAttempts::new(Duration::from_secs(5));
        attempts.record_no_answer(&CallError::NoAnswer("cut".into()));
        attempts.record_no_answer(&CallError::NotSent("refused".into()));
        let error = attempts.unreachable_error();
        assert_eq!((error.kind(), error.certainty()), (&ErrorKind::Unreachable, Certainty::Unknown));
        assert_eq!(error.to_string(), "no server can be reached: refused");

        let mut attempts = FailedAttempts::new(Duration::from_secs(5));
        attempts.record_no_answer(&CallError::NotSent("refused".into()));
        assert_eq!(attempts.unreachable_error().certainty(), Certainty::NotApplied);
    }

    #[test]
    fn the_outage_timeout_restarts_whenever_a_server_answers() {
        let mut attempts = FailedAttempts::new(Duration::from_secs(5));
        attempts.record_no_answer(&CallError::NotSent("refused".into()));
        assert!(attempts.pause_in_outage(Duration::ZERO, at(0)).is_err(), "nothing was chosen");
        let second = Duration::from_secs(1);
        for ms in [0, 400, 799] {
            assert_eq!(attempts.pause_in_outage(second, at(ms)).unwrap(), wire::PAUSE);
        }
        attempts.record_transient(Transient::no_leader("none"));
        assert!(attempts.pause_in_outage(second, at(5_000)).is_ok(), "somebody was heard meanwhile");
        let error = attempts.pause_in_outage(second, at(5_800)).unwrap_err();
        assert_eq!((error.kind(), error.certainty()), (&ErrorKind::Unreachable, Certainty::NotApplied));
    }

    /// During a long outage a client asks less often, and still notices the end soon.
    #[test]
    fn the_pause_grows_with_the_time_that_nobody_could_decide() {
        let mut attempts = FailedAttempts::new(Duration::from_secs(60));
        let mut now = Moment::at(Duration::ZERO);
        let mut tries = 0;
        while now < at(60_000) {
            let Ok(pause) = attempts.pause_after_transient(Transient::no_leader("none"), now) else { break };
            assert!(pause >= wire::PAUSE && pause <= PAUSE_MAX, "{pause:?}");
            assert!(pause <= wire::PAUSE.max(now.since(at(0)) / 4), "{pause:?} after {now:?}");
            now = now.plus(pause);
            tries += 1;
        }
        assert!((50..=75).contains(&tries), "{tries}");
    }

    /// A new leader is there within a moment, or after a long time.
    #[test]
    fn a_leader_that_is_gone_is_asked_after_more_often_at_first() {
        let mut attempts = FailedAttempts::new(Duration::from_secs(60));
        let pauses = [0, 50, 100, 400, 2_000]
            .map(|ms| attempts.pause_after_transient(Transient::leader_gone("gone"), at(ms)));
        assert_eq!(pauses.map(|pause| pause.unwrap().as_millis()), [50, 50, 50, 100, 500]);
    }

    #[test]
    fn the_retry_timeout_counts_from_the_first_refusal_and_ends_before_its_limit_would_pass() {
        let mut attempts = FailedAttempts::new(Duration::from_secs(1));
        for ms in [10_000, 10_200, 10_400, 10_600] {
            assert_eq!(
                attempts.pause_after_transient(Transient::no_leader("none"), at(ms)).unwrap(),
                wire::PAUSE
            );
        }
        let error = attempts.pause_after_transient(Transient::no_leader("none"), at(10_800)).unwrap_err();
        assert_eq!(error.kind(), &ErrorKind::Unavailable(Code::NoLeader));
        assert_eq!(error.certainty(), Certainty::NotApplied);
        assert_eq!(error.retry(), Retry::After(wire::PAUSE));
    }
}
