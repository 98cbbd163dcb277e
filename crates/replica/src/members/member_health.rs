//! Keeps the latest health report of each member while it is fresh.
//!
//! A report may be a second old, so reports don't decide who leads or votes. Only `quorum/abstention` reads them for an
//! election, to learn that no voter has an entry.

use crate::members::member_report::{MemberReport, MemberReports};
use kunci_types::{LogIndex, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// A report that is older than this is ignored.
const FRESH: Duration = Duration::from_secs(3);

/// The latest reports of the members.
#[derive(Debug, Default)]
pub(crate) struct MemberHealth {
    known: Mutex<HealthReports>,
    /// Whether so many voters have nearly full disks that the others have no quorum. Read by each request.
    are_low: AtomicBool,
}

#[derive(Debug, Default)]
struct HealthReports {
    /// The reports that members sent to this node.
    reports: BTreeMap<NodeId, (MemberReport, Instant)>,
    /// The reports that the leader sent to this node.
    from_leader: Option<(MemberReports, Instant)>,
    /// The applied index in the last report about each member, however old.
    applied: BTreeMap<NodeId, LogIndex>,
}

impl MemberHealth {
    /// Stores a member's report about itself.
    pub(crate) fn note(&self, from: NodeId, report: MemberReport) {
        let mut known = self.known();
        known.applied.insert(from, report.applied_index);
        known.reports.insert(from, (report, kunci_process::now()));
    }

    /// Drops the reports about a member whose process has ended.
    pub(crate) fn forget(&self, node_id: NodeId) {
        let mut known = self.known();
        known.reports.remove(&node_id);
        if let Some((reports, _)) = &mut known.from_leader {
            reports.members.remove(&node_id);
        }
    }

    /// A member's latest report, if it is fresh.
    pub(crate) fn lately(&self, node_id: NodeId) -> Option<MemberReport> {
        let known = self.known();
        known.reports.get(&node_id).filter(|(_, at)| is_fresh(*at)).map(|(report, _)| report.clone())
    }

    /// The last entry that a member is known to have applied.
    pub(crate) fn last_applied(&self, node_id: NodeId) -> LogIndex {
        self.known().applied.get(&node_id).copied().unwrap_or_default()
    }

    /// The fresh reports of all members.
    pub(crate) fn all_lately(&self) -> BTreeMap<NodeId, MemberReport> {
        let mut known = self.known();
        // The report of a removed member expires and is dropped here.
        known.reports.retain(|_, (_, at)| is_fresh(*at));
        known.reports.iter().map(|(id, (report, _))| (*id, report.clone())).collect()
    }

    /// The members' reports that the leader recently sent to this node.
    pub(crate) fn reported_by_leader(&self) -> BTreeMap<NodeId, MemberReport> {
        let known = self.known();
        known
            .from_leader
            .as_ref()
            .filter(|(_, at)| is_fresh(*at))
            .map_or_else(BTreeMap::new, |(reports, _)| reports.members.clone())
    }

    /// Whether so many voters have nearly full disks that the others have no quorum, as of the last report.
    pub(crate) fn are_low(&self) -> bool {
        self.are_low.load(Ordering::Relaxed)
    }

    /// Recomputes `are_low` from the reports of `voters`.
    pub(crate) fn count_low(&self, voters: &BTreeSet<NodeId>) {
        let reports = self.all_lately();
        let low =
            voters.iter().filter(|id| reports.get(*id).is_some_and(|report| report.storage_low)).count();
        self.are_low.store(is_no_quorum_left(voters.len(), low), Ordering::Relaxed);
    }

    pub(crate) fn note_reports(&self, reports: MemberReports) {
        let mut known = self.known();
        known.applied.extend(reports.members.iter().map(|(id, report)| (*id, report.applied_index)));
        known.from_leader = Some((reports, kunci_process::now()));
    }

    fn known(&self) -> MutexGuard<'_, HealthReports> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether the voters that remain without `lacking` of them are no quorum.
pub(crate) fn is_no_quorum_left(voters: usize, lacking: usize) -> bool {
    (voters - lacking) * 2 <= voters
}

fn is_fresh(at: Instant) -> bool {
    kunci_process::now().saturating_duration_since(at) <= FRESH
}
