//! Observes the nodes while they apply their log.
//!
//! The nodes report through `injected.rs`, so a simulator that was built without `--cfg kunci_inject` sees nothing here.

use super::priority::Lineages;
use super::sessions::SessionLedger;
use super::time_of_day::TimeOfDayRecord;
#[cfg(kunci_inject)]
use super::{one_leader, s4_quorum};
#[cfg(kunci_inject)]
use crate::disk::Disk;
#[cfg(kunci_inject)]
use crate::simulation::Simulation;
#[cfg(kunci_inject)]
use crate::workload::{LARGE_TABLE, now_us};
#[cfg(kunci_inject)]
use kunci_core::{LockTable, command::Command, event::EventKind, reply::AppliedEntry};
#[cfg(kunci_inject)]
use kunci_replica::injected::{self, EntryToApply, Watching};
use kunci_types::LogIndex;
#[cfg(kunci_inject)]
use kunci_types::{NodeId, RaftTerm};
use std::collections::BTreeMap;
#[cfg(kunci_inject)]
use std::collections::BTreeSet;

/// The observations so far.
#[derive(Default)]
pub(crate) struct ApplyRecord {
    /// The term of the entry that was applied at each index.
    #[cfg(kunci_inject)]
    terms: BTreeMap<LogIndex, RaftTerm>,
    /// The memberships that were applied, as sets of voters. A majority of each set is needed.
    #[cfg(kunci_inject)]
    pub(super) memberships: BTreeMap<LogIndex, Vec<BTreeSet<NodeId>>>,
    /// The memberships that leaders have proposed, by index and term.
    #[cfg(kunci_inject)]
    pub(super) proposed: BTreeMap<(LogIndex, RaftTerm), Vec<BTreeSet<NodeId>>>,
    /// The disk of every node so far, and how often it had been emptied before.
    #[cfg(kunci_inject)]
    pub(super) disks: BTreeMap<NodeId, (Disk, usize)>,
    /// The leader of each term of the consensus library.
    #[cfg(kunci_inject)]
    pub(crate) leaders: BTreeMap<RaftTerm, NodeId>,
    /// When each lease expires after its last renewal, in cluster time, by token.
    ends_ms: BTreeMap<u64, u64>,
    /// When the entry of each index was first applied, in µs of simulated time.
    applied_us: BTreeMap<LogIndex, u64>,
    /// For each entry, when it was first applied: the simulation's time in µs, and the cluster time just before the entry in ms.
    times: Vec<(u64, u64)>,
    /// The revision before each of those entries.
    revisions: Vec<u64>,
    /// The revision of each raise of the tokens, with the first revision that it has skipped.
    pub(super) raises: BTreeMap<u64, u64>,
    /// When leaders took over, in cluster time.
    take_overs_ms: Vec<u64>,
    #[cfg(kunci_inject)]
    take_overs: u64,
    /// The entries of a priority cluster, which form no single log.
    pub(super) lineages: Lineages,
    /// The native sessions of a quorum cluster.
    pub(crate) sessions: SessionLedger,
    pub(super) time_of_day: TimeOfDayRecord,
}

impl ApplyRecord {
    /// When a lease expired, in cluster time.
    pub(super) fn end_ms(&self, token: u64) -> Option<u64> {
        self.ends_ms.get(&token).copied()
    }

    /// When the entry of an index was first applied, in µs of simulated time.
    pub(super) fn applied_us(&self, index: LogIndex) -> Option<u64> {
        self.applied_us.get(&index).copied()
    }

    /// The latest possible cluster time at a moment of simulated time.
    pub(super) fn cluster_ms_at_most(&self, at_us: u64) -> Option<u64> {
        let after = self.times.partition_point(|(seen_us, _)| *seen_us < at_us);
        // Each element has the cluster time before its entry, so the entry's own time is in the next element.
        self.times.get(after + 1).map(|(_, ms)| *ms)
    }

    /// The revision reached by all entries that were applied before a moment of simulated time. The outer `None` says that
    /// nothing was observed; the inner one that no entry followed.
    pub(super) fn revision_before(&self, at_us: u64) -> Option<Option<u64>> {
        let next = self.times.partition_point(|(seen_us, _)| *seen_us < at_us);
        (!self.times.is_empty()).then(|| self.revisions.get(next).copied())
    }

    /// The last cluster time that was seen.
    pub(super) fn last_ms(&self) -> u64 {
        self.times.last().map_or(0, |(_, ms)| *ms)
    }

    /// The cluster time of the last change of leader at or before `ms`.
    pub(super) fn last_take_over_ms(&self, ms: u64) -> Option<u64> {
        let after = self.take_overs_ms.partition_point(|at_ms| *at_ms <= ms);
        self.take_overs_ms.get(after.checked_sub(1)?).copied()
    }
}

/// Adds a node of the cluster.
#[cfg(kunci_inject)]
pub(crate) fn entered(sim: &Simulation, name: &str, node_id: NodeId) {
    if let Some(disk) = sim.with_machine(name, |machine| machine.disk.clone()) {
        let wipes = disk.wipes();
        let mut watched = sim.watched();
        watched.disks.insert(node_id, (disk, wipes));
        // The first membership of a restored cluster is in no entry.
        watched.memberships.entry(LogIndex::default()).or_insert_with(|| vec![[node_id].into()]);
    }
}

/// Observes every node of a run, until it is dropped.
#[cfg(kunci_inject)]
pub(crate) struct WatcherGuard;

#[cfg(kunci_inject)]
impl WatcherGuard {
    pub(crate) fn at(sim: &Simulation) -> Self {
        injected::watch(Some(std::rc::Rc::new(ApplyWatcher { sim: sim.clone() })));
        Self
    }
}

#[cfg(kunci_inject)]
impl Drop for WatcherGuard {
    fn drop(&mut self) {
        injected::watch(None);
    }
}

#[cfg(kunci_inject)]
struct ApplyWatcher {
    sim: Simulation,
}

#[cfg(kunci_inject)]
impl ApplyWatcher {
    /// The cluster of the node that calls.
    fn cluster(&self) -> Simulation {
        let letter = kunci_process::Process::current().and_then(|process| process.name().chars().next());
        let found = self.sim.clusters().into_iter().rfind(|cluster| Some(cluster.letter()) == letter);
        found.unwrap_or_else(|| self.sim.clone())
    }
}

#[cfg(kunci_inject)]
impl Watching for ApplyWatcher {
    fn applies(&self, entry: &EntryToApply<'_>) {
        let sim = &self.cluster();
        if sim.plan().priority.is_some() {
            return super::priority::check_entry(sim, entry);
        }
        let EntryToApply { term, index, .. } = *entry;
        let mut watched = sim.watched();
        if let Some(before) = watched.terms.get(&index).copied() {
            drop(watched);
            if before != term {
                sim.broken("s1_one_history", || {
                    format!("entry {index} is one of term {term}, and was one of term {before} elsewhere")
                });
            }
            return;
        }
        watched.take_note(entry, sim.began().elapsed().as_micros() as u64);
        drop(watched);
        s4_quorum::check_at_acknowledgement(sim, term, index);
    }

    fn applied(&self, index: LogIndex, commands: &[Command], results: &AppliedEntry, table: &LockTable) {
        let sim = &self.cluster();
        sim.watched().note_raises(results);
        if sim.plan().priority.is_none() {
            sim.watched().time_of_day.take_note(index, commands, results, table, now_us(sim));
        }
        if sim.plan().cells.is_some() {
            sim.ledger().check_entry(sim, index, results, table);
        }
        if sim.plan().has_jobs {
            sim.jobs().check_entry(sim, index, commands, results, table);
        }
        if sim.plan().has_pools {
            sim.pools().check_entry(sim, index, commands, results, table);
        }
        if sim.plan().sessions.is_some() && sim.plan().priority.is_none() {
            sim.watched().sessions.check_entry(sim, index, commands, results, table);
        }
    }

    fn appends_membership(&self, term: RaftTerm, index: LogIndex, voters: &[BTreeSet<NodeId>]) {
        self.cluster().watched().proposed.insert((index, term), voters.to_vec());
    }

    fn leads(&self, term: RaftTerm, node_id: NodeId) {
        one_leader::check(&self.cluster(), term, node_id);
    }
}

#[cfg(kunci_inject)]
impl ApplyRecord {
    /// The first node that applies an entry calls this right after [`Self::take_note`]. Later calls change nothing.
    fn note_raises(&mut self, results: &AppliedEntry) {
        let mut before = self.revisions.last().copied().unwrap_or(0);
        for event in &results.events {
            if event.kind == EventKind::RevisionRaised {
                self.raises.entry(event.revision.get()).or_insert(before + 1);
            }
            before = event.revision.get();
        }
    }

    fn take_note(&mut self, entry: &EntryToApply<'_>, now_us: u64) {
        let table = entry.table;
        self.terms.insert(entry.index, entry.term);
        if let Some(voters) = &entry.voters {
            self.memberships.insert(entry.index, voters.clone());
        }
        let now_ms = table.now().as_ms();
        self.times.push((now_us, now_ms));
        self.revisions.push(table.revision().get());
        self.applied_us.insert(entry.index, now_us);
        if table.take_overs() > self.take_overs {
            self.take_overs = table.take_overs();
            self.take_overs_ms.push(now_ms);
        }
        // Skip the thousands of locks of `workload/large_table.rs`: nobody waits for them, so no check needs their expiry.
        for resource in table.held().into_iter().filter(|name| !name.as_str().starts_with(LARGE_TABLE)) {
            for grant in table.leases(&resource) {
                self.ends_ms.insert(grant.token.get(), now_ms + grant.remaining_ms);
            }
        }
    }
}
