//! The rules that every history must keep, with one file for each guarantee.
//!
//! The checks use only the clients' calls and answers, and never the state of a server.

mod closures;
mod currency;
mod epochs;
mod facts;
mod falsified;
mod leases;
mod lifetime;
mod linear;
mod log_order;
mod replay;
mod s10_access;
mod s1_one_holder;
mod s2_tokens;
mod s3_proof;
mod s4_durable;
mod s5_one_effect;
mod s6_order;
mod s7_lease_time;
mod s8_reads;
#[cfg(test)]
mod script;
mod timing;

pub use falsified::{Falsification, falsify};
pub use s7_lease_time::ClockStep;
pub use s10_access::check_access;
pub use timing::{HandOver, hand_overs};

use crate::history::{ParsedAnswer, RecordedCall};
use facts::HistoryFacts;
use std::fmt;

/// A breach of a rule in a history.
#[derive(Clone, Debug, PartialEq)]
pub struct Breach {
    /// The rule's name: a guarantee of docs/guarantees.md, or a rule about the history itself.
    pub rule: &'static str,
    /// A description of the breach.
    pub text: String,
    /// The numbers of the calls that show it.
    pub calls: Vec<u64>,
}

impl Breach {
    fn new(rule: &'static str, text: impl Into<String>, calls: &[&RecordedCall]) -> Self {
        Self { rule, text: text.into(), calls: calls.iter().map(|call| call.number).collect() }
    }
}

impl fmt::Display for Breach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} (calls {:?})", self.rule, self.text, self.calls)
    }
}

/// The figures of a history.
#[derive(Clone, Copy, Debug, Default)]
pub struct Summary {
    pub calls: usize,
    /// Calls that were answered.
    pub answered: usize,
    /// Calls that may have taken effect without an answer.
    pub unknown: usize,
    /// Leases that clients got as an answer.
    pub grants: usize,
    /// Grants of shared leases or permits that joined other holders of the resource.
    pub joined: usize,
    /// Grants of several resources in one lease.
    pub several: usize,
    /// Grants that came from a transfer.
    pub transfers: usize,
    /// Calls that made a closure.
    pub closures: usize,
    /// Waiters that were seen in a queue and later granted, so that their order could be checked.
    pub followed: usize,
    /// The longest time from the expiry of a lease to the next waiter's grant, in ms. L1 (a dead holder's lock is passed on in
    /// time) bounds it.
    pub hand_over_ms: u64,
    /// Resources whose calls were searched for a linearizable order.
    pub searched: usize,
    /// Resources for which the search gave up.
    pub given_up: usize,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { calls, answered, unknown, grants, followed, hand_over_ms, searched, given_up, .. } = self;
        let Self { joined, several, transfers, closures, .. } = self;
        write!(f, "{calls} calls, {answered} answered, {unknown} unknown; {grants} grants, ")?;
        write!(f, "{joined} beside others, {several} of several, {transfers} by transfer; ")?;
        write!(f, "{closures} closures; ")?;
        write!(
            f,
            "{followed} waiters followed; lapsed leases reached the next in {hand_over_ms} ms at most; "
        )?;
        write!(f, "{searched} resources searched for an order, {given_up} given up")
    }
}

/// Checks all rules, and searches a sample of the resources for a linearizable order. The seed chooses the sample.
#[must_use]
pub fn check_history(calls: &[RecordedCall], seed: u64) -> (Summary, Vec<Breach>) {
    let facts = HistoryFacts::read(calls);
    let mut breaches = breaches(&facts);
    let search = linear::search(&facts, seed);
    breaches.extend(search.breaches);
    let summary = Summary { searched: search.searched, given_up: search.given_up, ..summary(calls, &facts) };
    (summary, breaches)
}

/// Checks all rules that use the log positions of the answers. It skips the linearizability search, which may give up without a
/// result. `clock_steps` are the steps ahead that the cluster's time of day has made.
#[must_use]
pub fn check_in_order(calls: &[RecordedCall], clock_steps: &[ClockStep]) -> (Summary, Vec<Breach>) {
    let mut facts = HistoryFacts::read(calls);
    facts.clock_steps = clock_steps;
    (summary(calls, &facts), breaches(&facts))
}

fn summary(calls: &[RecordedCall], facts: &HistoryFacts<'_>) -> Summary {
    Summary {
        calls: calls.len(),
        answered: calls.iter().filter(|call| call.answer().is_some()).count(),
        unknown: calls.iter().filter(|call| call.may_have_applied() && call.answer().is_none()).count(),
        grants: facts.leases().count(),
        joined: facts.leases().filter(|lease| lease.epoch != lease.token).count(),
        several: facts.leases().filter(|lease| lease.resources.len() > 1).count(),
        transfers: facts.leases().filter(|lease| lease.is_from_transfer).count(),
        closures: facts.iter().filter(|fact| fact.parsed == ParsedAnswer::Closed).count(),
        hand_over_ms: timing::of_facts(facts).iter().map(|found| found.delay_ms).max().unwrap_or_default(),
        followed: s6_order::followed_count(facts),
        searched: 0,
        given_up: 0,
    }
}

/// The breaches of all rules except linearizability.
fn breaches(facts: &HistoryFacts<'_>) -> Vec<Breach> {
    let checks = [
        facts::unreadable,
        log_order::check,
        replay::check,
        s1_one_holder::check,
        s2_tokens::check,
        s3_proof::check,
        s4_durable::check,
        s5_one_effect::check,
        s6_order::check,
        s7_lease_time::check,
        s8_reads::check,
        epochs::check,
        closures::check,
    ];
    checks.iter().flat_map(|check| check(facts)).collect()
}
