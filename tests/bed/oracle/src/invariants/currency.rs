//! Tracks which leases of each resource are current, by going through its facts (the answers about it) in the log's order.
//!
//! Once a lease has ended, or a newer one was the only or the oldest one, no later answer may show it as current. An answer that
//! does breaks S1 (one holder), S3 (only a current lease is renewed or released) or S8 (no stale reads), depending on its
//! operation.

use super::facts::{Fact, HistoryFacts};
use super::leases::GrantedLease;
use crate::history::{AskedMode, ParsedAnswer, RecordedCall};
use std::collections::BTreeMap;

/// An answer that shows a lease as current although it can't be.
pub(super) struct Contradiction<'a> {
    pub(super) fact: Fact<'a>,
    pub(super) because: &'a RecordedCall,
    pub(super) text: String,
}

/// Finds all contradictions in a history.
pub(super) fn contradictions<'a>(facts: &HistoryFacts<'a>) -> Vec<Contradiction<'a>> {
    facts.by_resource().flat_map(|(_, of_one)| walk(facts, &of_one)).collect()
}

/// Each fact of a resource, with the leases that are certainly current at it: an answer before it shows them, and so does
/// one after it.
pub(super) fn with_current_leases<'f, 'a>(
    facts: &'f HistoryFacts<'a>,
    of_one: Vec<&'f Fact<'a>>,
) -> impl Iterator<Item = (&'f Fact<'a>, Vec<&'f GrantedLease<'a>>)> {
    let shown = of_one.iter().enumerate().filter_map(|(index, fact)| Some((facts.current(fact)?, index)));
    let last_shown: BTreeMap<u64, usize> = shown.collect();
    let mut current = BTreeMap::new();
    of_one.into_iter().enumerate().map(move |(index, fact)| {
        current.retain(|token, _| last_shown[token] > index);
        let leases = current.values().copied().collect();
        current.extend(facts.current(fact).and_then(|token| Some((token, facts.lease(token)?))));
        (fact, leases)
    })
}

/// What the facts read so far say about the leases of one resource.
#[derive(Default)]
struct Walk<'a> {
    newest: u64,
    /// All leases with smaller tokens are over.
    oldest: u64,
    oldest_shown_by: Option<&'a RecordedCall>,
    over: BTreeMap<u64, &'a RecordedCall>,
}

fn walk<'a>(facts: &HistoryFacts<'a>, of_one: &[&Fact<'a>]) -> Vec<Contradiction<'a>> {
    let mut walk = Walk::default();
    let mut found = Vec::new();
    for fact in of_one {
        if let Some(token) = facts.current(fact) {
            found.extend(walk.contradicts(fact, token));
            walk.newest = walk.newest.max(token);
        }
        if let Some(oldest) = walk.oldest_by(facts, fact).filter(|oldest| *oldest > walk.oldest) {
            (walk.oldest, walk.oldest_shown_by) = (oldest, Some(fact.call));
        }
        if let Some(token) = ended_by(facts, fact) {
            walk.over.entry(token).or_insert(fact.call);
        }
    }
    found
}

impl<'a> Walk<'a> {
    fn contradicts(&self, fact: &Fact<'a>, token: u64) -> Option<Contradiction<'a>> {
        let contradiction = |because, text| Some(Contradiction { fact: fact.clone(), because, text });
        if let (true, Some(newer)) = (token < self.oldest, self.oldest_shown_by) {
            let text = format!(
                "{} at {}: token {token} is shown as current after the end of all before {}",
                fact.resource, fact.at, self.oldest
            );
            return contradiction(newer, text);
        }
        if let Some(end) = self.over.get(&token) {
            let text =
                format!("{} at {}: token {token} is shown as current after its end", fact.resource, fact.at);
            return contradiction(end, text);
        }
        None
    }

    /// The smallest token that can be current from this fact on.
    fn oldest_by(&self, facts: &HistoryFacts<'_>, fact: &Fact<'_>) -> Option<u64> {
        match &fact.parsed {
            ParsedAnswer::Status { held: None, .. } => Some(self.newest + 1),
            // A status and a `held` error name the resource's oldest lease.
            ParsedAnswer::Status { .. } | ParsedAnswer::Refused(_) => facts.current(fact),
            _ => {
                let lease = facts.lease(facts.current(fact)?)?;
                (lease.mode == AskedMode::Exclusive).then_some(lease.token)
            }
        }
    }
}

/// The token of the lease that this fact shows to have ended.
pub(super) fn ended_by(facts: &HistoryFacts<'_>, fact: &Fact<'_>) -> Option<u64> {
    let meant = facts.lease_meant(&fact.call.op).map(|lease| lease.token);
    match &fact.parsed {
        // Of the calls that get a grant, only a transfer names a lease.
        ParsedAnswer::Released { .. } | ParsedAnswer::Granted { .. } => meant,
        ParsedAnswer::Refused(refused) if refused.code == "lease_ended" => meant.or(refused.token),
        _ => None,
    }
}
