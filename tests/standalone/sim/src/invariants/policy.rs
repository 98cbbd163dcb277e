//! Limits are replicated: a change names the policy that it replaces, clients read the policy in force, and every
//! request is decided by it.
//!
//! A change is an event with its own revision, so an answer's revision shows which policy decided it. A policy whose values no
//! client ever read isn't checked.

use super::committed::CommittedHistory;
use super::replayed::wrong_grants;
use super::{Evidence, Violation, asked_once};
use kunci_core::event::ResourceChange;
use kunci_oracle::{Operation, ParsedAnswer, RecordedCall};
use serde_json::Value;
use std::collections::BTreeMap;

/// The default waiter grace in ms, which is also the longest that any client of a run sets.
const WAITER_GRACE_MS: u64 = 10_000;

/// Every policy that a client read, by the revision at which it was set.
pub(super) struct Policies<'a> {
    shown: BTreeMap<u64, (Value, &'a RecordedCall)>,
    /// The revisions of all policy changes, as the nodes reported them.
    changes: Vec<u64>,
}

/// The limits of one policy that the clients of a run can reach.
#[derive(Clone, Copy)]
struct Limits {
    ttl_ms: (u64, u64),
    wait_ms: u64,
    delay_ms: u64,
    waiters: u64,
    holders: u64,
    grace_ms: u64,
}

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let mut found = Vec::new();
    let policies = Policies::of(case, &mut found);
    found.extend(case.calls().iter().filter_map(|call| wrong_policy(case, &policies, call)));
    if !policies.changes.is_empty() {
        found.extend(wrongly_decided(case, &policies));
        found.extend(too_many_wait(case, &policies));
        found.extend(too_many_hold(case, &policies));
    }
    found
}

impl<'a> Policies<'a> {
    pub(super) fn of(case: &'a Evidence<'_>, found: &mut Vec<Violation>) -> Self {
        let mut shown: BTreeMap<u64, (Value, &RecordedCall)> = BTreeMap::new();
        for call in case.calls() {
            let Some(answer) = call.answer() else { continue };
            let Ok(ParsedAnswer::Policy { since, limits }) = ParsedAnswer::read(&call.op, answer) else {
                continue;
            };
            match shown.get(&since) {
                Some((before, first)) if *before != limits => {
                    let text = format!("the policy since revision {since} is shown as two");
                    found.push(Violation::new(text, &[first, call]));
                }
                Some(_) => {}
                None => drop(shown.insert(since, (limits, call))),
            }
        }
        Self { shown, changes: case.committed.policy_changes().collect() }
    }

    /// The revision at which the policy in force at `revision` was set.
    fn since(&self, revision: u64) -> u64 {
        let after = self.changes.partition_point(|change| *change <= revision);
        after.checked_sub(1).and_then(|last| self.changes.get(last).copied()).unwrap_or(0)
    }

    /// Whether the policies in force from one revision to another are known. A gap in the recorded events may hide a change.
    pub(super) fn are_known(&self, committed: &CommittedHistory, from: u64, to: u64) -> bool {
        committed.is_whole(self.since(from).max(1), to)
    }

    /// The limits in force from one revision to another; `None` if no client read one of the policies.
    fn between(&self, from: u64, to: u64) -> Option<Vec<Limits>> {
        let changes = self.changes.iter().copied().filter(|change| *change > from && *change <= to);
        std::iter::once(self.since(from)).chain(changes).map(|since| self.limits(since)).collect()
    }

    /// The longest waiter grace from one revision to another.
    pub(super) fn grace_ms(&self, from: u64, to: u64) -> u64 {
        let known =
            self.between(from, to).and_then(|limits| limits.iter().map(|limits| limits.grace_ms).max());
        known.unwrap_or(WAITER_GRACE_MS)
    }

    /// How many leases a resource may have at a revision. If no client read that policy, this is 1, which every policy allows.
    pub(super) fn holders_max(&self, revision: u64) -> u64 {
        self.limits(self.since(revision)).map_or(1, |limits| limits.holders)
    }

    fn limits(&self, since: u64) -> Option<Limits> {
        if since == 0 {
            let usual = kunci_types::ClusterPolicy::of_new_cluster();
            return Some(Limits {
                ttl_ms: (usual.ttl_ms_min, usual.ttl_ms_max),
                wait_ms: usual.wait_ms_max,
                delay_ms: usual.lock_delay_ms_max,
                waiters: usual.waiters_per_resource_max,
                holders: usual.holders_per_resource_max,
                grace_ms: usual.waiter_grace_ms,
            });
        }
        let (limits, _) = self.shown.get(&since)?;
        let of = |name: &str| limits[name].as_u64();
        Some(Limits {
            ttl_ms: (of("ttlMsMin")?, of("ttlMsMax")?),
            wait_ms: of("waitMsMax")?,
            delay_ms: of("lockDelayMsMax")?,
            waiters: of("waitersPerResourceMax")?,
            holders: of("holdersPerResourceMax")?,
            grace_ms: of("waiterGraceMs")?,
        })
    }
}

impl Limits {
    fn allow(&self, op: &Operation, limits_waits: bool) -> bool {
        let Operation::Acquire { ttl_ms, wait_ms, delay_ms, .. } = op else { return true };
        (self.ttl_ms.0..=self.ttl_ms.1).contains(ttl_ms)
            && (!limits_waits || *wait_ms <= self.wait_ms)
            && *delay_ms <= self.delay_ms
    }
}

/// A client reads another policy than the one in force, or replaces another one than it named.
fn wrong_policy(case: &Evidence<'_>, policies: &Policies<'_>, call: &RecordedCall) -> Option<Violation> {
    let answer = call.answer()?;
    let ParsedAnswer::Policy { since, .. } = ParsedAnswer::read(&call.op, answer).ok()? else { return None };
    let revision = answer.body["revision"].as_u64()?;
    if policies.are_known(case.committed, since.min(revision), revision) && policies.since(revision) != since
    {
        let is = policies.since(revision);
        let text =
            format!("at revision {revision} the policy of {since} is shown, and that of {is} is in force");
        return Some(Violation::new(text, &[call]));
    }
    let Operation::ChangePolicy { replaces, policy } = &call.op else { return None };
    let before = policies.since(since.saturating_sub(1));
    if policies.are_known(case.committed, *replaces, since) && before != *replaces {
        let text = format!("a change of the policy of {replaces} has replaced that of {before}");
        return Some(Violation::new(text, &[call]));
    }
    let shown = &answer.body["policy"];
    let lacks = policy.as_object()?.iter().find(|(name, value)| shown[name.as_str()] != **value)?;
    Some(Violation::new(format!("a change came to nothing: {lacks:?}"), &[call]))
}

/// A request is decided by a policy that wasn't in force during its call.
fn wrongly_decided(case: &Evidence<'_>, policies: &Policies<'_>) -> Vec<Violation> {
    let mut requests: BTreeMap<(&str, &str), u32> = BTreeMap::new();
    for call in case.calls() {
        if let Operation::Acquire { owner, request, .. } | Operation::Cancel { owner, request, .. } = &call.op
        {
            *requests.entry((owner, request)).or_default() += 1;
        }
    }
    let mut by_end: Vec<(u64, u64)> = case.calls().iter().filter_map(answered).collect();
    by_end.sort_unstable();
    // The revision that had certainly been reached when a call began.
    let mut reached = 0;
    for (_, revision) in &mut by_end {
        reached = (*revision).max(reached);
        *revision = reached;
    }
    let plan = case.plan;
    let decided = case.calls().iter().filter_map(|call| {
        let Operation::Acquire { owner, request, .. } = &call.op else { return None };
        let is_only = requests.get(&(owner.as_str(), request.as_str())) == Some(&1);
        let answer = call.answer().filter(|_| is_only)?;
        let parsed = ParsedAnswer::read(&call.op, answer).ok().filter(ParsedAnswer::is_decided)?;
        let (_, until) = answered(call)?;
        let before = by_end.partition_point(|(ended_us, _)| *ended_us < call.began_us);
        let from =
            before.checked_sub(1).and_then(|last| by_end.get(last)).map_or(0, |(_, revision)| *revision);
        if !policies.are_known(case.committed, from, until) {
            return None;
        }
        let limits = policies.between(from, until)?;
        let refused = matches!(&parsed, ParsedAnswer::Refused(refused) if refused.code == "out_of_policy");
        let is_timed_out = matches!(&parsed, ParsedAnswer::Refused(refused) if refused.code == "timed_out");
        // Only a cluster with old data is at a feature level that limits waits, and an upgrade raises it at some time.
        if refused && limits.iter().all(|limits| limits.allow(&call.op, plan.has_old_data)) {
            return Some(Violation::new("refused as out of policy, and every policy allowed it", &[call]));
        }
        // A node may time out a request before it is proposed, and then no policy decided it.
        if !refused
            && !is_timed_out
            && !limits.iter().any(|limits| limits.allow(&call.op, plan.always_limits_waits()))
        {
            return Some(Violation::new("taken, though no policy allowed it", &[call]));
        }
        None
    });
    decided.collect()
}

/// The end of a call, and the revision of its answer.
fn answered(call: &RecordedCall) -> Option<(u64, u64)> {
    let answer = call.answer()?;
    let parsed = ParsedAnswer::read(&call.op, answer).ok()?;
    parsed.is_decided().then_some((call.ended_us, answer.body["revision"].as_u64()?))
}

/// A resource gets more holders than the policy allows. A transfer adds none.
fn too_many_hold(case: &Evidence<'_>, policies: &Policies<'_>) -> Vec<Violation> {
    wrong_grants(case, |grant| {
        let most = policies.limits(policies.since(grant.token))?.holders;
        let others = grant.resource.holdings_at_least(grant.event.at_ms).count() as u64;
        (others >= most && !grant.resource.is_in_transfer && !grant.locks.is_after_gap)
            .then(|| format!("as number {}, of {most} at most", others + 1))
    })
}

/// A resource has more waiters than the policy allowed when the last one came.
fn too_many_wait(case: &Evidence<'_>, policies: &Policies<'_>) -> Vec<Violation> {
    let known = asked_once::owners_of_one(case);
    let mut queues: BTreeMap<&str, BTreeMap<&str, u64>> = BTreeMap::new();
    let mut found = Vec::new();
    for (revision, happened) in case.committed.iter().filter(|(_, one)| known.contains(one.owner.as_str())) {
        let queue = queues.entry(&happened.resource).or_default();
        match happened.change {
            ResourceChange::Queued => {
                queue.insert(&happened.owner, revision);
                let first = queue.values().min().copied().unwrap_or(revision);
                let most = policies.limits(policies.since(revision)).map(|limits| limits.waiters);
                if most.is_some_and(|most| queue.len() as u64 > most)
                    && policies.are_known(case.committed, first, revision)
                {
                    let text = format!(
                        "{} of {} is queued at revision {revision} as number {}, of {most:?} at most",
                        happened.owner,
                        happened.resource,
                        queue.len()
                    );
                    found.push(Violation::new(text, &[]));
                }
            }
            ResourceChange::Granted { .. }
            | ResourceChange::TimedOut
            | ResourceChange::Cancelled
            | ResourceChange::Dropped => {
                queue.remove(happened.owner.as_str());
            }
            _ => {}
        }
    }
    found
}
