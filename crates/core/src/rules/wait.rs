//! Ends or detaches a waiter without a grant. The caller must then serve its queues, since it may have blocked later waiters.

use crate::records::event::{ResourceChange, Span, SpanOf};
use crate::records::feature_level::FeatureLevel;
use crate::records::head::ReturnPeriod;
use crate::records::job::JobRefusal;
use crate::records::outcome::{OutcomeRecord, RequestEnd};
use crate::records::past::PastTime;
use crate::records::reply::{AcquireRefusal, AcquireReply, Repeated, WaitEnd};
use crate::records::request::{Attachment, RequestRecord, Returnable, Waiter};
use crate::rules::effects::Effects;
use crate::state::store::RequestState;
use crate::state::table::LockTable;
use alloc::boxed::Box;
use kunci_types::{ClusterTime, Revision, SessionEnd, SessionFault};

/// How long every waiter counts as attached after a leader change or a move, in ms.
const RETURN_PERIOD_MS: u64 = 2_000;

/// Why a wait ends without a grant.
#[derive(Clone, Copy)]
pub(crate) enum WaitFailure<'a> {
    TimedOut,
    Cancelled,
    Dropped,
    SessionEnded(SessionEnd),
    /// The request is forgotten, so that another cell can take it.
    Moving,
    /// A standby has nothing left to do. Unless its job is done at feature level 10, it is forgotten, so its retry is decided by how
    /// the job stands then.
    Job(&'a JobRefusal),
}

impl WaitFailure<'_> {
    /// How time has ended a wait by `now`, if it has.
    pub(crate) fn by_time(waiter: &Waiter, now: ClusterTime) -> Option<Self> {
        (waiter.due() <= now).then_some(if waiter.until <= now { Self::TimedOut } else { Self::Dropped })
    }
}

impl LockTable {
    pub(crate) fn put_waiter(&mut self, waiter: Waiter) {
        let request = waiter.terms.request.clone();
        self.store.set_request(&request, RequestState::Current(RequestRecord::Waiting(Box::new(waiter))));
    }

    /// Takes a waiter out of its queues without a grant, remembers that, and answers its open call.
    pub(crate) fn end_wait(&mut self, effects: &mut Effects, waiter: &Waiter, failure: WaitFailure<'_>) {
        let (now, terms) = (self.now(), &waiter.terms);
        let (change, how, end) = match failure {
            WaitFailure::TimedOut => (ResourceChange::TimedOut, WaitEnd::TimedOut, RequestEnd::TimedOut),
            WaitFailure::Job(JobRefusal::Done { .. }) if self.feature_level() >= FeatureLevel::SCHEDULES => {
                (ResourceChange::Cancelled, WaitEnd::Cancelled, RequestEnd::JobDone)
            }
            WaitFailure::Cancelled | WaitFailure::SessionEnded(_) | WaitFailure::Job(_) => {
                (ResourceChange::Cancelled, WaitEnd::Cancelled, RequestEnd::Cancelled)
            }
            WaitFailure::Dropped | WaitFailure::Moving => {
                (ResourceChange::Dropped, WaitEnd::Dropped, RequestEnd::Cancelled)
            }
        };
        self.add_events(
            effects,
            terms,
            &change,
            Some(Span { ms: PastTime(waiter.since).age_ms(now), of: SpanOf::Wait(how) }),
        );
        let state = match (waiter.returnable, waiter.attempt()) {
            _ if matches!(failure, WaitFailure::Moving | WaitFailure::Job(_))
                && end != RequestEnd::JobDone =>
            {
                RequestState::Forgotten
            }
            (Returnable::No, None) => RequestState::Forgotten,
            (Returnable::Yes, _) | (_, Some(_)) => RequestState::Ended(OutcomeRecord::of(terms, now, end)),
        };
        self.store.set_request(&terms.request, state);
        if let Some(attempt) = waiter.attempt() {
            let refusal = match failure {
                WaitFailure::SessionEnded(how) => AcquireRefusal::Session(SessionFault::Ended(how)),
                WaitFailure::Moving => AcquireRefusal::Moving,
                WaitFailure::Job(refusal) => AcquireRefusal::Job(refusal.clone()),
                WaitFailure::TimedOut | WaitFailure::Cancelled | WaitFailure::Dropped => {
                    end.refusal(Repeated::No)
                }
            };
            effects.answer(attempt, AcquireReply::Refused(refusal), self.head.revision);
        }
    }

    /// Gives the clients of all waiters time to call again.
    pub(crate) fn begin_return_period(&mut self) {
        let period = ReturnPeriod {
            until: self.now().plus_ms(RETURN_PERIOD_MS),
            seen: (ClusterTime::START, Revision::ZERO),
        };
        self.head.return_period = (!self.store.index().waits.is_empty()).then_some(period);
    }

    /// Marks a waiter as detached: it keeps its place for the waiter grace and is passed over meanwhile. A waiter whose
    /// client can't call again leaves the queue at once.
    pub(crate) fn detach_waiter(&mut self, effects: &mut Effects, waiter: &Waiter) {
        let until = self.now().plus_ms(self.head.policy.waiter_grace_ms);
        let waiter = Waiter { attachment: Attachment::Detached { until }, ..waiter.clone() };
        match waiter.returnable {
            Returnable::Yes => self.put_waiter(waiter),
            Returnable::No => self.end_wait(effects, &waiter, WaitFailure::Dropped),
        }
    }
}
