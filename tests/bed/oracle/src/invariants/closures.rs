//! Checks closures, an operator's blocks on new grants: a closed resource is never granted, and only a closed resource is refused
//! with `closed`.

use super::Breach;
use super::facts::{Fact, HistoryFacts};
use super::lifetime::at_least_us;
use crate::history::{AskedScope, Operation, ParsedAnswer, Position, RecordedCall};

/// A call that makes a closure, and all calls that open it again.
struct ClosureCalls<'a> {
    close: &'a RecordedCall,
    /// The earliest time at which the closure can expire, on the clock of the history.
    until_us: u64,
    scope: &'a AskedScope,
    opens: Vec<&'a RecordedCall>,
}

pub(super) fn check(facts: &HistoryFacts<'_>) -> Vec<Breach> {
    let all: Vec<_> = facts.calls().iter().filter_map(|call| ClosureCalls::of(call, facts.calls())).collect();
    let over = |resources: &[&str]| -> Vec<&ClosureCalls<'_>> {
        all.iter().filter(|closure| resources.iter().any(|name| closure.scope.covers(name))).collect()
    };
    let breaches = facts.iter().filter_map(|fact| match &fact.parsed {
        ParsedAnswer::Granted { token, .. } => {
            let closures = over(&facts.lease(*token)?.resources);
            let closure = closures.iter().find(|closure| closure.forbids(*token, fact.call))?;
            let text = format!("{} at {}: token {token} is granted under a closure", fact.resource, fact.at);
            Some(Breach::new("closures", text, &[closure.close, fact.call]))
        }
        ParsedAnswer::Refused(refused) if refused.code == "closed" => {
            let closures = match facts.lease_meant(&fact.call.op) {
                Some(lease) => over(&lease.resources),
                None => over(&[&fact.resource]),
            };
            (!closures.iter().any(|closure| closure.may_be_in_force(fact))).then(|| {
                let text = format!("{} at {}: closed, and by no closure", fact.resource, fact.at);
                Breach::new("closures", text, &[fact.call])
            })
        }
        _ => None,
    });
    breaches.collect()
}

impl<'a> ClosureCalls<'a> {
    fn of(close: &'a RecordedCall, calls: &'a [RecordedCall]) -> Option<Self> {
        let Operation::Close { id, scope, for_ms } = &close.op else { return None };
        let open = Operation::Open { id: id.clone() };
        let until_us = for_ms.map_or(u64::MAX, |for_ms| close.began_us + at_least_us(for_ms));
        Some(Self { close, until_us, scope, opens: calls.iter().filter(|call| call.op == open).collect() })
    }

    /// Whether the closure began before `token` was granted, and can't have ended when that grant was answered.
    fn forbids(&self, token: u64, grant: &RecordedCall) -> bool {
        done_at(self.close).is_some_and(|(_, revision)| revision < token)
            && grant.ended_us < self.until_us
            && !self.opens.iter().any(|open| open.may_precede(grant))
    }

    /// Whether the closure may have been in force for an answer. A close without an answer may take effect at any later time,
    /// also after an open. Expiry is ignored: the cluster's clock may stand still, so no client knows that a closure has expired.
    fn may_be_in_force(&self, fact: &Fact<'_>) -> bool {
        let Some((closed_at, _)) = done_at(self.close) else { return self.close.may_precede(fact.call) };
        let mut opened = self.opens.iter().copied().filter_map(done_at);
        closed_at < fact.at && !opened.any(|(at, _)| closed_at < at && at < fact.at)
    }
}

/// The position and revision of a call that succeeded.
fn done_at(call: &RecordedCall) -> Option<(Position, u64)> {
    let answer = call.answer().filter(|answer| answer.status == 200)?;
    answer.position.zip(answer.body["revision"].as_u64())
}

#[cfg(test)]
mod tests {
    use super::super::script::Script;
    use super::*;
    use crate::history::AskedMode::Shared;

    #[test]
    fn a_grant_within_the_scope_and_time_of_a_closure_is_found() {
        for (resource, ms, breaches) in [("s/1", 400, 1), ("s/1", 500, 0), ("t/1", 400, 0)] {
            let mut script = Script::new();
            script.at(0, 10).closed("s/", Some(500), (10, 0));
            script.at(20, ms).grant_several(("r", resource), 3, (11, 0));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "{resource:?}, {ms:?}");
        }
    }

    #[test]
    fn an_open_whose_answer_was_lost_may_have_ended_it() {
        for (ms, breaches) in [(90, 1), (110, 0)] {
            let mut script = Script::new();
            script.at(0, 10).closed("r", None, (10, 0));
            script.at(100, 105).opened("r", (11, 0));
            script.lose_answer();
            script.at(20, ms).grant("r", "a", 3, (12, 0));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "{ms:?}");
        }
    }

    #[test]
    fn a_holder_is_told_its_grant_again() {
        let mut script = Script::new();
        script.at(0, 10).grant("r", "a", 1, (10, 0));
        script.at(20, 30).closed("r", None, (11, 0));
        script.at(40, 50).grant_again("r", "a", (1, 1), (12, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())), []);
    }

    #[test]
    fn a_refusal_outside_of_a_closure_is_found() {
        for (index, breaches) in [(9, 1), (11, 0), (13, 1)] {
            let mut script = Script::new();
            script.at(0, 10).closed("r", None, (10, 0));
            script.at(20, 30).opened("r", (12, 0));
            script.at(0, 50).try_refused("r", Shared, "closed", (index, 0));

            assert_eq!(check(&HistoryFacts::read(&script.calls())).len(), breaches, "{index:?}");
        }
    }

    #[test]
    fn a_close_whose_answer_was_lost_may_come_after_the_open() {
        let mut script = Script::new();
        script.at(0, 10).closed("r", None, (13, 0));
        script.lose_answer();
        script.at(20, 30).opened("r", (12, 0));
        script.at(40, 50).try_refused("r", Shared, "closed", (14, 0));

        assert_eq!(check(&HistoryFacts::read(&script.calls())), []);
    }
}
