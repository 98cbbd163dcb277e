//! L3: a waiter whose client is gone leaves the queue within the waiter grace.
//!
//! A client is gone when its last call for a request ends. If its connection is cut, its node notices this later. The check uses
//! cluster time, which stands still without a leader. Each new leader treats all waiters as attached (connected) again for a
//! while.

use super::policy::Policies;
use super::{Evidence, Violation, asked_once};
use kunci_core::event::ResourceChange;
use kunci_oracle::{Operation, RecordedCall};
use std::collections::BTreeMap;

/// How long a new leader counts every waiter as attached.
const PRESENCE_MS: u64 = 2_000;
/// How long the client's node, or the leader behind it, may take to notice a closed connection.
const CLOSED_MS: u64 = 1_000;
/// The same for a cut route, where nothing reports the end.
const SILENT_MS: u64 = 20_000;
/// How long TCP may take to retransmit data after a cut route works again.
const MENDED_MS: u64 = 3_000;
/// The time for a commit and the next tick of the clock.
const SLACK_MS: u64 = 1_500;

struct QueueStay<'a> {
    owner: &'a str,
    resource: &'a str,
    /// The revision and the cluster time at which the waiter joined the queue.
    joined: (u64, u64),
    left: Option<(u64, u64)>,
}

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let mut last_calls: BTreeMap<&str, &RecordedCall> = BTreeMap::new();
    for call in case.calls() {
        if let Operation::Acquire { owner, .. } | Operation::Cancel { owner, .. } = &call.op {
            let last = last_calls.entry(owner).or_insert(call);
            if call.ended_us > last.ended_us {
                *last = call;
            }
        }
    }
    let policies = Policies::of(case, &mut Vec::new());
    stays(case)
        .iter()
        .filter_map(|stay| too_long(case, &policies, stay, last_calls.get(stay.owner)?))
        .collect()
}

fn stays<'a>(case: &'a Evidence<'_>) -> Vec<QueueStay<'a>> {
    let known = asked_once::owners_of_one(case);
    let mut stays: BTreeMap<&str, QueueStay<'_>> = BTreeMap::new();
    for (revision, happened) in case.committed.iter() {
        let (owner, resource) = (happened.owner.as_str(), happened.resource.as_str());
        let at = (revision, happened.at_ms);
        match happened.change {
            ResourceChange::Queued if known.contains(owner) => {
                stays.insert(owner, QueueStay { owner, resource, joined: at, left: None });
            }
            ResourceChange::Granted { .. }
            | ResourceChange::TimedOut
            | ResourceChange::Cancelled
            | ResourceChange::Dropped => {
                if let Some(stay) = stays.get_mut(owner) {
                    stay.left.get_or_insert(at);
                }
            }
            _ => {}
        }
    }
    stays.into_values().collect()
}

fn too_long(
    case: &Evidence<'_>,
    policies: &Policies<'_>,
    stay: &QueueStay<'_>,
    last: &RecordedCall,
) -> Option<Violation> {
    let (until, left_ms) = stay.left.unwrap_or((case.committed.last, case.watched.last_ms()));
    let gone_ms = case.watched.cluster_ms_at_most(last.ended_us)?;
    let counted_ms = case.watched.last_take_over_ms(left_ms).unwrap_or(0) + PRESENCE_MS;
    let since_ms = gone_ms.max(stay.joined.1);
    let mut known_ms = since_ms + SILENT_MS;
    if let Some(well) = &case.gathered.well
        && let Some(well_ms) = case.watched.cluster_ms_at_most(well.start)
    {
        known_ms = known_ms.min((since_ms + CLOSED_MS).max(well_ms + MENDED_MS));
    }
    let grace_ms = policies.grace_ms(stay.joined.0, until);
    let most_ms = known_ms.max(counted_ms) + grace_ms + SLACK_MS;
    (left_ms > most_ms && policies.are_known(case.committed, stay.joined.0, until)).then(|| {
        let how = if stay.left.is_some() { "left it" } else { "was still there" };
        let text = format!(
            "{} joined the queue of {} at revision {}, was gone at cluster time {gone_ms} ms at most, and {how} at {left_ms} ms, until {most_ms} ms expected",
            stay.owner, stay.resource, stay.joined.0,
        );
        Violation::new(text, &[last])
    })
}
