//! The health of the members: their latest reports.
//!
//! Owns: keeping them while they are fresh. Never: decides who leads or votes; a
//! report may be a second old. Only `quorum/abstention` reads them for an election, to learn that no voter has an entry.

use crate::members::member_report::{MemberReport, MemberReports};
use kunci_types::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// A member that wasn't heard of for this long isn't counted on.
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
    /// What each told this node.
    reports: BTreeMap<NodeId, (MemberReport, Instant)>,
    /// What the leader told this node.
    from_leader: Option<(MemberReports, Instant)>,
}

impl MemberHealth {
    /// Takes what a member says of itself.
    pub(crate) fn note(&self, from: NodeId, report: MemberReport) {
        self.known().reports.insert(from, (report, kunci_process::now()));
    }

    /// Drops the reports about a member whose process has ended.
    pub(crate) fn forget(&self, node_id: NodeId) {
        let mut known = self.known();
        known.reports.remove(&node_id);
        if let Some((reports, _)) = &mut known.from_leader {
            reports.members.remove(&node_id);
        }
    }

    /// What a member told this node lately.
    pub(crate) fn lately(&self, node_id: NodeId) -> Option<MemberReport> {
        let known = self.known();
        known.reports.get(&node_id).filter(|(_, at)| is_fresh(*at)).map(|(report, _)| report.clone())
    }

    /// What every member told this node lately.
    pub(crate) fn all_lately(&self) -> BTreeMap<NodeId, MemberReport> {
        let mut known = self.known();
        // A member that was removed ages and goes.
        known.reports.retain(|_, (_, at)| is_fresh(*at));
        known.reports.iter().map(|(id, (report, _))| (*id, report.clone())).collect()
    }

    /// What the leader told this node lately of each member.
    pub(crate) fn told(&self) -> BTreeMap<NodeId, MemberReport> {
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

    /// Counts whose disk is nearly full among `voters`.
    pub(crate) fn count_low(&self, voters: &BTreeSet<NodeId>) {
        let reports = self.all_lately();
        let low =
            voters.iter().filter(|id| reports.get(*id).is_some_and(|report| report.storage_low)).count();
        self.are_low.store((voters.len() - low) * 2 <= voters.len(), Ordering::Relaxed);
    }

    pub(crate) fn note_reports(&self, reports: MemberReports) {
        self.known().from_leader = Some((reports, kunci_process::now()));
    }

    fn known(&self) -> MutexGuard<'_, HealthReports> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_fresh(at: Instant) -> bool {
    kunci_process::now().saturating_duration_since(at) <= FRESH
}
