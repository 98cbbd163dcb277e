//! Makes one attempt of a request, and follows redirects and announcements to the leader.

use super::choice::LinkId;
use super::link::Link;
use super::link_request::{LeaveReason, LinkOutcome};
use super::round::{Timed, late_decision, next_late};
use super::terms::SentInTerm;
use super::{AttemptOutcome, Links, Round};
use crate::network::call_error::CallError;
use crate::protocol::request::Request;
use crate::protocol::response::{Answered, Decision};
use crate::protocol::wire::Transient;
use futures::future::BoxFuture;
use kunci_process::Moment;
use std::time::Duration;

/// The most redirects that one request follows before it pauses.
const REDIRECTS_MAX: usize = 3;

/// The outcome of a try, and a future for its late answer if one may still come.
type TryEnd = (AttemptOutcome, Option<BoxFuture<'static, Option<Timed>>>);

impl Links {
    /// As [`Self::attempt_in_term`], but goes on by itself at each new leader. The caller doesn't learn of the tries that were
    /// left unanswered.
    pub(crate) async fn attempt(
        &self,
        request: &Request,
        within: Option<Duration>,
        round: &mut Round,
    ) -> AttemptOutcome {
        loop {
            match self.attempt_in_term(request, within, round).await {
                AttemptOutcome::Failed(CallError::Overtaken(_)) => {}
                outcome => return outcome,
            }
        }
    }

    /// Tries `request` once: on the best connection that the round hasn't tried, and where its redirects lead. Late
    /// answers to earlier tries of the round count meanwhile. If this is dropped, a request that wasn't sent yet won't
    /// be sent. A new leader ends the attempt with [`CallError::Overtaken`], and begins the round anew.
    pub(crate) async fn attempt_in_term(
        &self,
        request: &Request,
        within: Option<Duration>,
        round: &mut Round,
    ) -> AttemptOutcome {
        let Round { tried, late, refused } = round;
        let mut trying = std::pin::pin!(async {
            self.0.pass_over_silent_servers().await;
            loop {
                if let Some(end) = self.try_next(request, within, tried).await {
                    break end;
                }
            }
        });
        let (tried, slow) = loop {
            tokio::select! {
                biased;
                ended = &mut trying => break ended,
                Some(came) = next_late(late) => match came {
                    // A late refusal is only a fallback: the current attempt may succeed, because the lock may be free by now.
                    Some((Decision::Refused(_) | Decision::Redirected(..), _)) => *refused = came,
                    Some((decision, sent_at)) => return AttemptOutcome::Decided(decision, sent_at),
                    None => {}
                },
            }
        };
        if let Some(slow) = slow {
            late.get_or_insert_default().push(slow);
        }
        if matches!(tried, AttemptOutcome::Failed(CallError::Overtaken(_))) {
            return tried;
        }
        match (tried, refused.take()) {
            (AttemptOutcome::Failed(_) | AttemptOutcome::NoneLeft, Some((decision, sent_at))) => {
                Transient::read(&decision)
                    .map_or(AttemptOutcome::Decided(decision, sent_at), AttemptOutcome::Transient)
            }
            (tried, _) => tried,
        }
    }

    /// Makes one try on the best untried connection. Returns `None` if the request was taken back before it was sent.
    async fn try_next(
        &self,
        request: &Request,
        within: Option<Duration>,
        tried: &mut Vec<LinkId>,
    ) -> Option<TryEnd> {
        let view = &self.0.cluster_view;
        let mut term = view.terms.borrow().largest();
        let Some(mut link) = self.0.pick(tried) else { return Some((AttemptOutcome::NoneLeft, None)) };
        for redirects in 0..=REDIRECTS_MAX {
            let (sent_at, sent) = (self.0.clock.now(), SentInTerm { link: link.id, term });
            let outcome = self.0.call(&link, request, within, sent, tried).await;
            term = view.terms.borrow().largest();
            if term > sent.term && (sent.term.is_some() || matches!(outcome, LinkOutcome::Left(..))) {
                // A node that has redirected the request may lead by now.
                tried.clear();
            }
            let unanswered = |error, late| -> TryEnd {
                let late = late_decision(late, sent_at, sent, view.clone(), link.address.clone());
                (AttemptOutcome::Failed(error), Some(Box::pin(late)))
            };
            let end = match outcome {
                LinkOutcome::Answered(Answered::Decided(decision)) => {
                    (self.record_decision(&link, decision, sent_at, sent), None)
                }
                LinkOutcome::Answered(Answered::Moved(named)) => {
                    if term <= sent.term {
                        tried.push(link.id);
                    }
                    let leader = view.record_redirect(named, sent);
                    let Some(next) = self.0.follow(&leader, tried) else {
                        let circle = format!("redirected in a circle to {leader}");
                        return Some((AttemptOutcome::Transient(Transient::no_leader(circle)), None));
                    };
                    link = next;
                    continue;
                }
                LinkOutcome::Left(LeaveReason::Withdrawn, _) => return None,
                LinkOutcome::Left(LeaveReason::Overtaken, late) => {
                    let why = format!("no answer from {}, and another node leads now", link.address);
                    unanswered(CallError::Overtaken(why.into()), late)
                }
                LinkOutcome::NotYet { why, late } => {
                    view.record_late_answer(&link.address);
                    unanswered(CallError::NoAnswer(why), late)
                }
                LinkOutcome::Failed(error) => {
                    view.forget_leader(&link.address);
                    let failed = match error {
                        // A server was reached, and named a leader that can't be reached.
                        CallError::NotSent(why) if redirects > 0 => AttemptOutcome::Transient(
                            Transient::leader_gone(format!("redirected, and {why}")),
                        ),
                        error => AttemptOutcome::Failed(error),
                    };
                    (failed, None)
                }
            };
            // A decision ends the round, so the usual request needs no list.
            if !matches!(end.0, AttemptOutcome::Decided(..)) {
                tried.push(link.id);
            }
            return Some(end);
        }
        let lost = format!("redirected {REDIRECTS_MAX} times without finding the leader");
        Some((AttemptOutcome::Transient(Transient::no_leader(lost)), None))
    }

    /// Turns an answer into the outcome of a try, and notes what it says about the leader.
    fn record_decision(
        &self,
        link: &Link,
        decision: Decision,
        sent_at: Moment,
        sent: SentInTerm,
    ) -> AttemptOutcome {
        let Some(transient) = Transient::read(&decision) else {
            self.0.cluster_view.set_leader(&link.address, sent);
            return AttemptOutcome::Decided(decision, sent_at);
        };
        if transient.is_no_leader() {
            self.0.cluster_view.forget_leader(&link.address);
        }
        AttemptOutcome::Transient(transient)
    }
}
