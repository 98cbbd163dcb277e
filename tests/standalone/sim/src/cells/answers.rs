//! Compares the answers of the HTTP clients with the history of all cells: each must have been true at some instant of its call.

use super::ledger::CellLedger;
use super::units::quarter_of;
use crate::report::FederationStep;
use crate::simulation::Simulation;
use kunci_oracle::{Operation, ParsedAnswer, RecordedCall};
use std::collections::BTreeMap;
use std::ops::Range;

/// A broken property, and what was found.
type WrongAnswer = (&'static str, String);

struct AnswerCheck<'a> {
    sim: &'a Simulation,
    ledger: &'a CellLedger,
    /// The token of each lease id.
    tokens: BTreeMap<String, u64>,
    /// When each request was first sent, in µs.
    sent_us: BTreeMap<(&'a str, &'a str), u64>,
    /// The first outcome of each request: a token, or none for a cancel.
    outcomes: BTreeMap<(&'a str, &'a str), Option<u64>>,
}

/// The wrong answers, each with the property that it breaks and a description.
pub(crate) fn wrong_answers<'c>(
    sim: &Simulation,
    calls: &'c [RecordedCall],
) -> Vec<(&'static str, String, &'c RecordedCall)> {
    let ledger = &sim.ledger();
    let mut check = AnswerCheck {
        sim,
        ledger,
        tokens: BTreeMap::new(),
        sent_us: BTreeMap::new(),
        outcomes: BTreeMap::new(),
    };
    calls.iter().filter_map(|call| check.call(call).map(|(property, text)| (property, text, call))).collect()
}

fn during_us(call: &RecordedCall) -> Range<u64> {
    call.began_us..call.ended_us
}

impl<'a> AnswerCheck<'a> {
    fn call(&mut self, call: &'a RecordedCall) -> Option<WrongAnswer> {
        if let Some(request) = call.op.request() {
            self.sent_us.entry(request).or_insert(call.began_us);
        }
        let (answer, resource) = (call.answer()?, call.op.resource().unwrap_or_default());
        let proven = call.op.lease().and_then(|lease| self.tokens.get(lease)).copied();
        let parsed = match ParsedAnswer::read(&call.op, answer) {
            Ok(parsed) => parsed,
            Err(why) => return Some(("every_answer", why)),
        };
        let promised = match &parsed {
            ParsedAnswer::Granted { token, .. } => Some(*token),
            ParsedAnswer::Renewed { .. } => proven,
            _ => None,
        };
        if let Some(early) =
            promised.and_then(|token| self.early_end(call, token, answer.body["remainingMs"].as_u64()?))
        {
            return Some(early);
        }
        match (parsed, &call.op) {
            (ParsedAnswer::Granted { token, lease, .. }, op) => {
                self.tokens.insert(lease, token);
                let untrue = op.resources().find_map(|name| self.untrue(call, name, Some(token)));
                untrue.map(|text| ("cell_one_holder", text)).or(self.second_outcome(call, Some(token)))
            }
            (ParsedAnswer::Cancelled, _) => self.second_outcome(call, None),
            (ParsedAnswer::Renewed { .. } | ParsedAnswer::Released { already: false }, _) => {
                Some(("cell_one_holder", self.untrue(call, resource, Some(proven?))?))
            }
            (ParsedAnswer::Status { held, .. }, _) => {
                let stale = self.untrue(call, resource, held.map(|held| held.token));
                let has_owner = self
                    .ledger
                    .owners
                    .get(&quarter_of(resource))?
                    .iter()
                    .any(|owner| owner.meets(&during_us(call)));
                Some(("cell_reads", stale.or((!has_owner).then(|| format!("no cell owns {resource}")))?))
            }
            (ParsedAnswer::List { locks, is_whole: true }, Operation::List { prefix }) => {
                let shown: BTreeMap<_, _> =
                    locks.into_iter().filter_map(|(name, held)| Some((name, held?.token))).collect();
                let mut names = self.ledger.leases.keys().filter(|name| name.starts_with(prefix));
                Some((
                    "cell_reads",
                    names.find_map(|name| self.untrue(call, name, shown.get(name).copied()))?,
                ))
            }
            (ParsedAnswer::Refused(refused), _) if refused.code == "held" => {
                let resource = answer.body["resource"].as_str().unwrap_or(resource);
                Some(("cell_reads", self.untrue(call, resource, Some(refused.held?.token))?))
            }
            (ParsedAnswer::Refused(refused), _) if matches!(&*refused.code, "lease_ended" | "not_holder") => {
                let (_, lease) = self.ledger.leases.get(resource)?.get(&proven?)?;
                lease
                    .covers(&during_us(call))
                    .then(|| ("cell_keeps_leases", format!("the lease lasts: {lease:?}")))
            }
            (ParsedAnswer::Policy { since, .. }, Operation::ChangePolicy { .. })
                if answer.body["unconfirmedCells"].is_null() =>
            {
                self.policy_lags(call, since)
            }
            _ => None,
        }
    }

    /// A lease lasts as long as it was promised, in whichever cell. A margin covers the rate error of clocks, and rounding.
    fn early_end(&self, call: &RecordedCall, token: u64, remaining_ms: u64) -> Option<WrongAnswer> {
        let lasted_us = self.ledger.expired_us.get(&token)?.saturating_sub(call.began_us);
        (lasted_us + 2_000 < remaining_ms * 999).then(|| {
            (
                "cell_lease_time",
                format!("token {token} was promised {remaining_ms} ms, and expired after {lasted_us} µs"),
            )
        })
    }

    /// Why the resource can't have had the lease or key `shown`, or neither, during the call.
    fn untrue(&self, call: &RecordedCall, resource: &str, shown: Option<u64>) -> Option<String> {
        let leases = self.ledger.leases.get(resource);
        let keys = self.ledger.keys.states(resource, |name| name == resource, &during_us(call));
        if shown.is_some() && keys.iter().flatten().any(|(_, key)| key.token == shown) {
            return None;
        }
        let Some(token) = shown else {
            if keys.iter().all(|state| !state.is_empty()) {
                return Some(format!("{resource} is shown as free, and has the key {keys:?}"));
            }
            let lease = leases?.iter().find(|(_, (_, lease))| lease.covers(&during_us(call)))?;
            return Some(format!("{resource} is shown as free, and has the lease {lease:?}"));
        };
        let lease = leases.and_then(|leases| leases.get(&token));
        lease
            .is_none_or(|(_, lease)| !lease.meets(&during_us(call)))
            .then(|| format!("{resource} is shown with token {token}, whose lease is {lease:?}"))
    }

    /// A request has one outcome within the retry window, unless a cell is lost meanwhile.
    fn second_outcome(&mut self, call: &'a RecordedCall, outcome: Option<u64>) -> Option<WrongAnswer> {
        let request = call.op.request()?;
        let (first, sent_us) = (*self.outcomes.entry(request).or_insert(outcome), self.sent_us[&request]);
        // A margin of a thousandth covers the rate error of a cluster's clock.
        let is_in_window = call.ended_us < sent_us + self.sim.plan().constants.retry_window_ms * 999;
        let mut losses = self.ledger.clusters.values().filter_map(|cluster| cluster.lost_us);
        (first != outcome && is_in_window && !losses.any(|at_us| (sent_us..=call.ended_us).contains(&at_us)))
            .then(|| {
                ("cell_one_effect", format!("a request had the token {first:?}, and now has {outcome:?}"))
            })
    }

    /// A change that all cells have confirmed is in force in each, unless a later one is.
    fn policy_lags(&self, call: &RecordedCall, revision: u64) -> Option<WrongAnswer> {
        self.sim.counts().add_cell_step(FederationStep::PolicyConfirmed);
        let (place, _) = self.ledger.clusters.iter().find(|(_, cluster)| {
            let is_cell = cluster.policies_us.values().any(|at_us| *at_us < call.began_us)
                && cluster.removed_us.or(cluster.lost_us).is_none_or(|at_us| at_us > call.ended_us);
            is_cell && !cluster.policies_us.range(revision..).any(|(_, at_us)| *at_us <= call.ended_us)
        })?;
        Some(("cell_policy", format!("cluster {place} lacks the confirmed policy of revision {revision}")))
    }
}
