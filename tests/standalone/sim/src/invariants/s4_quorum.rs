//! S4: nothing is acknowledged before a quorum has it on disk, and acknowledged data is never lost.
//!
//! When the first node applies an entry, which is before any answer, the entry is synced on the disks of a majority of the
//! voters. And every grant and release that was acknowledged to a client is in the committed history.

#[cfg(kunci_inject)]
use super::apply_record::ApplyRecord;
use super::{Evidence, Violation};
#[cfg(kunci_inject)]
use crate::simulation::Simulation;
use kunci_core::event::ResourceChange;
use kunci_oracle::{ParsedAnswer, RecordedCall};
use kunci_types::LogIndex;
#[cfg(kunci_inject)]
use kunci_types::{NodeId, RaftTerm};
#[cfg(kunci_inject)]
use std::collections::BTreeSet;

/// Sets of voters. A majority of each set is needed.
#[cfg(kunci_inject)]
type Voters = Vec<BTreeSet<NodeId>>;

/// Checks that a quorum has an entry on disk when it is first applied.
#[cfg(kunci_inject)]
pub(super) fn check_at_acknowledgement(sim: &Simulation, term: RaftTerm, index: LogIndex) {
    let (disks, memberships) = {
        let watched = sim.watched();
        (watched.disks.clone(), memberships_that_count(&watched, term, index))
    };
    let mut on_disk_of = Vec::new();
    for (node_id, (disk, wipes)) in &disks {
        disk.look_at_log(*wipes, |log| on_disk_of.extend(log.has(term, index).then_some(*node_id)));
    }
    if !has_quorum(&memberships, &on_disk_of) {
        sim.broken("s4_quorum", || {
            format!(
                "entry {index} of term {term} is applied, and it is on the disks of the nodes {on_disk_of:?} alone, of the voters {memberships:?}"
            )
        });
    }
}

/// The memberships whose quorum may commit an entry: the one before it, and each that a leader has proposed after it.
///
/// A leader counts by the newest membership in its log, even before a disk has that. A proposal of an earlier term can't follow the
/// entry in any log. Once a joint membership is committed, a majority of the new voters is enough to keep an entry, because no node
/// can lead without them.
#[cfg(kunci_inject)]
fn memberships_that_count(watched: &ApplyRecord, term: RaftTerm, index: LogIndex) -> Vec<Voters> {
    let mut found = Vec::new();
    if let Some((since, voters)) = watched.memberships.range(..=index).next_back() {
        if *since < index {
            found.extend(voters.last().filter(|_| voters.len() > 1).map(|new| vec![new.clone()]));
        }
        found.push(voters.clone());
    }
    let later = watched.proposed.range((index.next(), term)..).filter(|((_, of), _)| *of >= term);
    found.extend(later.map(|(_, voters)| voters.clone()));
    found
}

#[cfg(kunci_inject)]
fn has_quorum(memberships: &[Voters], on_disk_of: &[NodeId]) -> bool {
    let is_majority = |voters: &BTreeSet<NodeId>| {
        voters.iter().filter(|voter| on_disk_of.contains(voter)).count() > voters.len() / 2
    };
    memberships.iter().any(|sets| sets.iter().all(is_majority))
}

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let mut found = case.breaches_of("S4");
    found.extend(case.calls().iter().filter_map(|call| missing(case, call)));
    found.extend(case.calls().iter().filter_map(|call| too_early(case, call)));
    found
}

/// An answer that came before any node had applied its entry.
fn too_early(case: &Evidence<'_>, call: &RecordedCall) -> Option<Violation> {
    let answer = call.answer()?;
    let at =
        ParsedAnswer::read(&call.op, answer).ok().filter(ParsedAnswer::is_decided).and(answer.position)?;
    let applied_us = case.watched.applied_us(LogIndex::new(at.index))?;
    (call.ended_us < applied_us).then(|| {
        Violation::new(
            format!("entry {} was applied only at {:.3} s", at.index, super::seconds(applied_us)),
            &[call],
        )
    })
}

/// The event in the committed history that differs from a client's answer.
fn missing(case: &Evidence<'_>, call: &RecordedCall) -> Option<Violation> {
    let answer = call.answer()?;
    let parsed = ParsedAnswer::read(&call.op, answer).ok()?;
    let revision = answer.body["revision"].as_u64().unwrap_or(0);
    if parsed.is_decided() && revision > case.committed.last {
        let last = case.committed.last;
        return Some(Violation::new(
            format!("revision {revision} was answered, and the last one is {last}"),
            &[call],
        ));
    }
    let resource = call.op.resource()?;
    match parsed {
        ParsedAnswer::Granted { token, .. } => {
            let lacking = call
                .op
                .resources()
                .find(|resource| matches!(case.committed.grant(token, resource), Some(None)))?;
            Some(Violation::new(format!("token {token} is no committed grant of {lacking}"), &[call]))
        }
        ParsedAnswer::Released { already: false } => (!is_released(case, resource, revision)?)
            .then(|| Violation::new(format!("no committed release of {resource} at {revision}"), &[call])),
        _ => None,
    }
}

/// Whether the command whose last event has this revision released the resource; `None` if events are missing. Such a command has
/// a release event for each resource of the lease, and then the grants to waiters.
fn is_released(case: &Evidence<'_>, resource: &str, revision: u64) -> Option<bool> {
    let mut lease = None;
    for revision in (1..=revision).rev() {
        let Some(happened) = case.committed.at(revision)? else { break };
        match happened.change {
            ResourceChange::Granted { .. } if lease.is_none() => {}
            ResourceChange::Released { token, .. } if lease.is_none_or(|lease| lease == token) => {
                if happened.resource == resource {
                    return Some(true);
                }
                lease = Some(token);
            }
            _ => break,
        }
    }
    Some(false)
}

#[cfg(all(test, kunci_inject))]
mod tests {
    use super::*;

    #[test]
    fn a_fifth_voter_counts_for_the_entries_before_its_proposal_and_for_no_others() {
        let voters = |count| vec![(1..=count).map(NodeId::new).collect()];
        let commits = |proposal: Option<(u64, u64)>, disks: &[u64]| {
            let mut watched = ApplyRecord::default();
            watched.memberships.insert(LogIndex::new(1), voters(4));
            watched.proposed.extend(
                proposal.map(|(index, term)| ((LogIndex::new(index), RaftTerm::new(term)), voters(5))),
            );
            let memberships = memberships_that_count(&watched, RaftTerm::new(2), LogIndex::new(10));
            has_quorum(&memberships, &disks.iter().copied().map(NodeId::new).collect::<Vec<_>>())
        };

        assert!(commits(Some((11, 2)), &[1, 2, 5]));
        assert!(!commits(Some((11, 2)), &[1, 5]));
        for proposal in [None, Some((9, 2)), Some((12, 1))] {
            assert!(!commits(proposal, &[1, 2, 5]), "{proposal:?}");
        }
    }
}
