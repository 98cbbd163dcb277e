//! Turns a history into facts, which are answers in the log's order.
//!
//! Answers without a place in that order (no leader, no quorum, unknown outcome) and calls without an answer aren't facts, but
//! they may explain some.

use super::leases::{GrantedLease, GrantedLeases};
use super::{Breach, ClockStep};
use crate::history::{AskedMode, Operation, ParsedAnswer, Position, RecordedCall};
use std::collections::{BTreeMap, BTreeSet};

/// One answer about one resource, with its position in the log. An answer about a lease is a fact for each of its resources.
#[derive(Clone, Debug)]
pub(super) struct Fact<'a> {
    pub(super) at: Position,
    pub(super) revision: u64,
    pub(super) call: &'a RecordedCall,
    pub(super) resource: String,
    pub(super) parsed: ParsedAnswer,
}

/// All facts of a history, with its calls and the leases that were granted.
pub(super) struct HistoryFacts<'a> {
    calls: &'a [RecordedCall],
    facts: Vec<Fact<'a>>,
    by_resource: BTreeMap<String, Vec<usize>>,
    leases: GrantedLeases<'a>,
    unreadable: Vec<Breach>,
    pub(super) clock_steps: &'a [ClockStep],
}

impl<'a> HistoryFacts<'a> {
    pub(super) fn read(calls: &'a [RecordedCall]) -> Self {
        let mut facts = Self {
            calls,
            facts: Vec::new(),
            by_resource: BTreeMap::new(),
            leases: GrantedLeases::default(),
            unreadable: Vec::new(),
            clock_steps: &[],
        };
        let touched: BTreeSet<&str> = calls.iter().flat_map(|call| call.op.resources()).collect();
        calls.iter().for_each(|call| facts.take(call, &touched));
        // At the same log position, the end of a lease comes before the grants that follow from it.
        facts.facts.sort_by_key(|fact| (fact.at, rank(&fact.parsed), fact.call.number));
        facts.leases = GrantedLeases::read(calls, &facts.facts);
        facts.index();
        facts
    }

    fn take(&mut self, call: &'a RecordedCall, touched: &BTreeSet<&str>) {
        let Some(answer) = call.answer() else { return };
        let parsed = match ParsedAnswer::read(&call.op, answer) {
            Ok(parsed) if parsed.is_decided() => parsed,
            Ok(_) => return,
            Err(text) => return self.unreadable.push(Breach::new("an answer", text, &[call])),
        };
        let (Some(at), Some(revision)) = (answer.position, answer.body["revision"].as_u64()) else {
            let text = "an answer without a position or revision";
            return self.unreadable.push(Breach::new("an answer", text, &[call]));
        };
        let mut add = |resource: &str, parsed: ParsedAnswer| {
            self.facts.push(Fact { at, revision, call, resource: resource.to_owned(), parsed });
        };
        match (&call.op, parsed) {
            (Operation::List { prefix }, ParsedAnswer::List { locks, is_whole }) => {
                let listed: BTreeMap<_, _> = locks.into_iter().collect();
                let here = touched.iter().filter(|name| name.starts_with(prefix.as_str()));
                // A resource that is missing in a complete list is free.
                for resource in here.filter(|name| is_whole || listed.contains_key(**name)) {
                    let held = listed.get(*resource).cloned().flatten();
                    add(resource, ParsedAnswer::Status { held, queue_length: 0 });
                }
            }
            (Operation::Acquire { resource, .. }, parsed @ ParsedAnswer::Refused(_)) => {
                // A refused acquire of several locks is a fact about the resource that blocked it.
                add(answer.body["resource"].as_str().unwrap_or(resource), parsed);
            }
            (op, parsed) => add(op.resource().unwrap_or_default(), parsed),
        }
    }

    fn index(&mut self) {
        for (index, fact) in self.facts.iter().enumerate() {
            let lease = match fact.parsed {
                ParsedAnswer::Granted { token, .. } => self.leases.by_token.get(&token),
                _ => self.leases.meant(&fact.call.op),
            };
            let of_lease = lease.into_iter().flat_map(|lease| lease.resources.iter().copied());
            for resource in of_lease.filter(|other| *other != fact.resource).chain([fact.resource.as_str()]) {
                self.by_resource.entry(resource.to_owned()).or_default().push(index);
            }
        }
    }

    /// The resources that weren't only used as a plain exclusive lock: they were asked for as shared, with permits or together
    /// with others, or were transferred or closed.
    pub(super) fn mixed(&self) -> BTreeSet<&str> {
        let mut mixed = BTreeSet::new();
        for call in self.calls {
            match &call.op {
                Operation::Acquire { mode: AskedMode::Exclusive, also, .. } if also.is_empty() => {}
                Operation::Acquire { .. }
                | Operation::Transfer { .. }
                | Operation::Release { close_ms: 1.., .. } => mixed.extend(call.op.resources()),
                Operation::Close { scope, .. } => {
                    mixed.extend(
                        self.by_resource.keys().map(String::as_str).filter(|name| scope.covers(name)),
                    );
                }
                _ => {}
            }
        }
        mixed
    }

    pub(super) fn calls(&self) -> &'a [RecordedCall] {
        self.calls
    }

    /// All facts, in the log's order.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Fact<'a>> {
        self.facts.iter()
    }

    /// The facts of each resource, in the log's order.
    pub(super) fn by_resource(&self) -> impl Iterator<Item = (&str, Vec<&Fact<'a>>)> {
        self.by_resource.iter().map(|(resource, indexes)| {
            (resource.as_str(), indexes.iter().map(|index| &self.facts[*index]).collect())
        })
    }

    /// The facts of one resource, in the log's order.
    pub(super) fn of(&self, resource: &str) -> impl Iterator<Item = &Fact<'a>> {
        let indexes = self.by_resource.get(resource).map_or(&[][..], Vec::as_slice);
        indexes.iter().map(|index| &self.facts[*index])
    }

    /// The facts of each request, in the log's order.
    pub(super) fn by_request(&self) -> BTreeMap<(&str, &str), Vec<&Fact<'a>>> {
        let mut requests: BTreeMap<(&str, &str), Vec<&Fact<'a>>> = BTreeMap::new();
        for fact in &self.facts {
            if let Some(key) = fact.call.op.request() {
                requests.entry(key).or_default().push(fact);
            }
        }
        requests
    }

    /// All granted leases, in order of token.
    pub(super) fn leases(&self) -> impl Iterator<Item = &GrantedLease<'a>> {
        self.leases.by_token.values()
    }

    pub(super) fn lease(&self, token: u64) -> Option<&GrantedLease<'a>> {
        self.leases.by_token.get(&token)
    }

    /// The lease that a renewal, release or transfer names.
    pub(super) fn lease_meant(&self, op: &Operation) -> Option<&GrantedLease<'a>> {
        self.leases.meant(op)
    }

    /// The token of the lease that a fact shows as current at its log position.
    pub(super) fn current(&self, fact: &Fact<'_>) -> Option<u64> {
        match &fact.parsed {
            ParsedAnswer::Granted { token, .. } => Some(*token),
            ParsedAnswer::Renewed { .. } | ParsedAnswer::Released { already: false } => {
                self.lease_meant(&fact.call.op).map(|lease| lease.token)
            }
            ParsedAnswer::Status { held: Some(held), .. } => Some(held.token),
            ParsedAnswer::Refused(refused) if refused.code == "held" => {
                refused.held.as_ref().map(|held| held.token)
            }
            _ => None,
        }
    }
}

/// Answers that can't be parsed.
pub(super) fn unreadable(facts: &HistoryFacts<'_>) -> Vec<Breach> {
    facts.unreadable.clone()
}

fn rank(parsed: &ParsedAnswer) -> (u8, u64) {
    match parsed {
        ParsedAnswer::Released { .. } => (0, 0),
        ParsedAnswer::Granted { token, .. } => (1, *token),
        _ => (2, 0),
    }
}
