//! Linearizability: a search for an order of all calls on a resource in which a single lock would have given these
//! answers, by stateright's tester, over samples.
//!
//! The search doesn't use the log positions of answers, so it is independent of the other checks, which do. A call without an
//! answer may have taken effect at any later time, or never. The model has no time: a lease without an acknowledged release may
//! expire at any moment. The model is one exclusive lock, so resources that were used in any other way aren't searched.

use super::Breach;
use super::facts::HistoryFacts;
use crate::history::{Operation, ParsedAnswer, RecordedCall};
use crate::random::Random;
use stateright::semantics::{ConsistencyTester as _, LinearizabilityTester, SequentialSpec};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::rc::Rc;

/// Resources with more calls aren't searched: the search is exponential.
const CALLS_MAX: usize = 45;
/// Resources with fewer calls aren't worth a search.
const CALLS_MIN: usize = 3;
/// The most resources that are searched.
const SAMPLES: usize = 30;
/// Steps that the search may take for one resource before it gives up.
const STEPS_MAX: u64 = 20_000;

/// The result of the search.
pub(super) struct Search {
    pub(super) breaches: Vec<Breach>,
    pub(super) searched: usize,
    pub(super) given_up: usize,
}

/// Searches a sample of the resources for a linearizable order. The seed chooses the sample.
pub(super) fn search(facts: &HistoryFacts<'_>, seed: u64) -> Search {
    let mut by_resource: BTreeMap<&str, Vec<&RecordedCall>> = BTreeMap::new();
    for call in facts.calls() {
        if let Some(resource) = call.op.resource().filter(|_| !matches!(call.op, Operation::Queue { .. })) {
            by_resource.entry(resource).or_default().push(call);
        }
    }
    let mixed = facts.mixed();
    by_resource.retain(|resource, _| !mixed.contains(resource));
    let mut samples: Vec<_> =
        by_resource.into_iter().filter(|(_, calls)| (CALLS_MIN..=CALLS_MAX).contains(&calls.len())).collect();
    let mut random = Random::new(seed, 77);
    samples.sort_by_cached_key(|_| random.bits());
    let mut search = Search { breaches: Vec::new(), searched: 0, given_up: 0 };
    for (resource, calls) in samples.into_iter().take(SAMPLES) {
        match is_linearizable(facts, &calls) {
            Some(true) => search.searched += 1,
            Some(false) => {
                let text =
                    format!("{resource}: no order of its {} calls explains their answers", calls.len());
                search.breaches.push(Breach::new("linearizability", text, &calls));
            }
            None => search.given_up += 1,
        }
    }
    search
}

/// Whether one lock could have given these answers; `None` when the search took too long.
fn is_linearizable(facts: &HistoryFacts<'_>, calls: &[&RecordedCall]) -> Option<bool> {
    let lock = LockModel {
        holder: Holder::Nobody,
        newest: 0,
        may_lapse: Rc::new(may_lapse(facts, calls)),
        steps: Rc::new(Cell::new(0)),
    };
    let mut tester = LinearizabilityTester::new(lock);
    let mut events = Vec::new();
    for call in calls {
        let Some((asked, parsed)) = as_lock_call(facts, call) else { continue };
        if parsed.is_none() && matches!(asked, LockCall::Renew(_) | LockCall::Look) {
            continue; // Whether it took effect makes no difference.
        }
        events.push((call.began_us, 1, call.number, CallEvent::Asked(asked)));
        if let Some(parsed) = parsed {
            events.push((call.ended_us, 0, call.number, CallEvent::Answered(parsed)));
        }
    }
    events.sort_by_key(|(at, kind, number, _)| (*at, *kind, *number));
    for (_, _, number, event) in events {
        // Each call is a thread of its own; the order of a client's calls follows from their times.
        match event {
            CallEvent::Asked(asked) => drop(tester.on_invoke(number, asked)),
            CallEvent::Answered(parsed) => drop(tester.on_return(number, parsed)),
        }
    }
    // The tester can't be stopped early, so a silent panic in the model ends the search and is caught here.
    catch_unwind(AssertUnwindSafe(|| tester.is_consistent())).ok()
}

enum CallEvent {
    Asked(LockCall),
    Answered(LockAnswer),
}

/// A call, as the model of a lock sees it.
#[derive(Clone, Debug, PartialEq)]
enum LockCall {
    Acquire,
    Renew(u64),
    Release(u64),
    Look,
}

/// An answer of the model.
#[derive(Clone, Copy, Debug, PartialEq)]
enum LockAnswer {
    /// This token is current.
    Current(u64),
    /// This token was current, and this call ends its lease.
    Ended(u64),
    /// This token isn't current.
    NotCurrent(u64),
    Free,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Holder {
    Nobody,
    /// An unknown holder: the lock was granted, but the answer was lost.
    Somebody,
    Token(u64),
}

#[derive(Clone, Debug)]
struct LockModel {
    holder: Holder,
    newest: u64,
    may_lapse: Rc<BTreeSet<u64>>,
    steps: Rc<Cell<u64>>,
}

impl LockModel {
    /// Counts a step, and ends the search when there are too many.
    fn step(&self) {
        self.steps.set(self.steps.get() + 1);
        if self.steps.get() > STEPS_MAX {
            resume_unwind(Box::new("too many steps"));
        }
    }

    /// Whether the lock may be free.
    fn may_be_free(&self) -> bool {
        match self.holder {
            Holder::Nobody | Holder::Somebody => true,
            Holder::Token(token) => self.may_lapse.contains(&token),
        }
    }

    fn try_make_current(&mut self, token: u64) -> bool {
        let is_new = token > self.newest;
        let fits = match self.holder {
            Holder::Token(holder) => holder == token || (is_new && self.may_lapse.contains(&holder)),
            Holder::Somebody | Holder::Nobody => is_new,
        };
        if fits {
            (self.holder, self.newest) = (Holder::Token(token), self.newest.max(token));
        }
        fits
    }
}

impl SequentialSpec for LockModel {
    type Op = LockCall;
    type Ret = LockAnswer;

    /// Used only for calls without an answer: the effect that they may have.
    fn invoke(&mut self, op: &LockCall) -> LockAnswer {
        self.step();
        match op {
            LockCall::Acquire if self.may_be_free() => self.holder = Holder::Somebody,
            LockCall::Release(token) if self.holder == Holder::Token(*token) => self.holder = Holder::Nobody,
            _ => {}
        }
        LockAnswer::Free
    }

    fn is_valid_step(&mut self, op: &LockCall, parsed: &LockAnswer) -> bool {
        self.step();
        match (op, parsed) {
            // Only a grant makes a token current. Other calls may show one whose grant was never answered.
            (LockCall::Acquire, LockAnswer::Current(token)) => self.try_make_current(*token),
            (_, LockAnswer::Current(token)) => self.holder != Holder::Nobody && self.try_make_current(*token),
            (_, LockAnswer::Ended(token)) => {
                let was = self.try_make_current(*token);
                self.holder = Holder::Nobody;
                was
            }
            (_, LockAnswer::NotCurrent(token)) => {
                if self.holder == Holder::Token(*token) {
                    let may_lapse = self.may_lapse.contains(token);
                    self.holder = Holder::Nobody;
                    return may_lapse;
                }
                true
            }
            (_, LockAnswer::Free) => {
                let free = self.may_be_free();
                self.holder = Holder::Nobody;
                free
            }
        }
    }
}

/// Tokens of leases without an acknowledged release. These may expire at any moment.
fn may_lapse(facts: &HistoryFacts<'_>, calls: &[&RecordedCall]) -> BTreeSet<u64> {
    let mut tokens: BTreeSet<u64> =
        calls.iter().filter_map(|call| as_lock_call(facts, call)?.1).filter_map(token_of).collect();
    for call in calls {
        if let Some((_, Some(LockAnswer::Ended(token)))) = as_lock_call(facts, call) {
            tokens.remove(&token);
        }
    }
    tokens
}

fn token_of(heard: LockAnswer) -> Option<u64> {
    match heard {
        LockAnswer::Current(token) | LockAnswer::Ended(token) | LockAnswer::NotCurrent(token) => Some(token),
        LockAnswer::Free => None,
    }
}

/// Leaves out calls that tell nothing about the holder, and calls that certainly had no effect.
fn as_lock_call(facts: &HistoryFacts<'_>, call: &RecordedCall) -> Option<(LockCall, Option<LockAnswer>)> {
    let asked = match &call.op {
        Operation::Acquire { .. } | Operation::Cancel { .. } => LockCall::Acquire,
        Operation::Renew { .. } => LockCall::Renew(facts.lease_meant(&call.op)?.token),
        Operation::Release { .. } => LockCall::Release(facts.lease_meant(&call.op)?.token),
        Operation::Status { .. } => LockCall::Look,
        Operation::Queue { .. }
        | Operation::Transfer { .. }
        | Operation::Close { .. }
        | Operation::Open { .. }
        | Operation::List { .. }
        | Operation::Policy
        | Operation::ChangePolicy { .. } => return None,
    };
    let parsed = call
        .answer()
        .and_then(|answer| ParsedAnswer::read(&call.op, answer).ok())
        .filter(ParsedAnswer::is_decided);
    let Some(parsed) = parsed else {
        return (call.may_have_applied() && !matches!(call.op, Operation::Cancel { .. }))
            .then_some((asked, None));
    };
    let heard = match parsed {
        ParsedAnswer::Granted { token, .. } => LockAnswer::Current(token),
        ParsedAnswer::Renewed { .. } => LockAnswer::Current(facts.lease_meant(&call.op)?.token),
        ParsedAnswer::Released { already } => {
            let token = facts.lease_meant(&call.op)?.token;
            if already { LockAnswer::NotCurrent(token) } else { LockAnswer::Ended(token) }
        }
        ParsedAnswer::Status { held: Some(held), .. } => LockAnswer::Current(held.token),
        ParsedAnswer::Status { held: None, .. } => LockAnswer::Free,
        ParsedAnswer::Refused(refused) if refused.code == "held" => {
            // The error changes nothing, so it is a read of the lock.
            return Some((LockCall::Look, Some(LockAnswer::Current(refused.held?.token))));
        }
        ParsedAnswer::Refused(refused) if refused.code == "lease_ended" => {
            let meant = facts.lease_meant(&call.op).map(|lease| lease.token);
            return Some((LockCall::Look, Some(LockAnswer::NotCurrent(meant.or(refused.token)?))));
        }
        // The request still waits. It may be granted later, as if its answer were lost.
        ParsedAnswer::Queued { .. } => return Some((asked, None)),
        _ => return None,
    };
    Some((asked, Some(heard)))
}

#[cfg(test)]
mod tests {
    use super::super::script::Script;
    use super::*;

    fn breaches(script: &Script) -> usize {
        let calls = script.calls();
        let search = search(&HistoryFacts::read(&calls), 1);
        assert_eq!(search.given_up, 0);
        search.breaches.len()
    }

    #[test]
    fn two_holders_at_once_have_no_order() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 1, (10, 0));
        script.at(20, 30).grant("r", "b", 2, (11, 0));
        script.at(40, 50).released("r", 1, 3, (12, 0));

        assert_eq!(breaches(&script), 1);
    }

    #[test]
    fn a_stale_read_has_no_order() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 1, (10, 0));
        script.at(20, 30).released("r", 1, 2, (11, 0));
        script.at(40, 50).status_held("r", "a", 1, (12, 0));

        assert_eq!(breaches(&script), 1);
    }

    #[test]
    fn a_grant_below_an_earlier_token_has_no_order() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 5, (10, 0));
        script.at(20, 30).released("r", 5, 6, (11, 0));
        script.at(40, 50).grant("r", "b", 4, (12, 0));

        assert_eq!(breaches(&script), 1);
    }

    #[test]
    fn concurrent_calls_expired_leases_and_lost_responses_are_linearizable() {
        let mut script = Script::new();
        script.at(0, 10).acquire_unknown("r", "a", 1);
        script.at(20, 30).status_held("r", "a", 1, (10, 0));
        script.at(35, 60).grant_after_wait("r", "b", 3, (12, 0));
        script.at(40, 50).release_unknown("r", 3);
        script.at(70, 80).grant("r", "c", 5, (13, 0));
        script.at(75, 90).status_held("r", "b", 3, (14, 0));

        assert_eq!(breaches(&script), 0);
    }
}
