//! Reports a member that has come back without entries that it had stored, such as from an old copy of its data directory.

use super::Quorum;
use super::metrics::matched;
use crate::members::member_report::MemberReports;
use kunci_types::{LogIndex, NodeId};
use openraft::async_runtime::WatchReceiver;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// How long `kunci doctor` shows a loss, unless its member is removed earlier.
const SHOWN_FOR: Duration = Duration::from_secs(3_600);
/// A disk that hasn't been stuck for this long has synced what was written before.
const SYNCED_AFTER: Duration = Duration::from_secs(2);
/// The same, by the reports that the leader passes on. It repeats the last one of a dead member for 3 s.
const SYNCED_AFTER_IF_PASSED_ON: Duration = Duration::from_secs(5);

/// The members whose loss is shown, and since when.
pub(super) type ShownLosses = BTreeMap<NodeId, Instant>;

impl Quorum {
    /// Notes what the members have acknowledged to this node, if it leads.
    pub(super) fn note_acknowledged(&self) {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let Some(committed) = metrics.local_committed else { return };
        for member in metrics.replication.iter().flat_map(BTreeMap::keys) {
            if let Some(matched) = matched(&metrics, *member) {
                self.stored.note_acknowledged(*member, matched.min(LogIndex::new(committed.index)));
            }
        }
    }

    /// Notes what the leader says of the members, for the time when this node leads.
    pub(super) fn note_applied(&self, reports: &MemberReports) {
        for (member, report) in &reports.members {
            let is_leader = reports.leader == Some(*member);
            let settled_after = if is_leader { SYNCED_AFTER } else { SYNCED_AFTER_IF_PASSED_ON };
            self.stored.note_report(*member, report, settled_after);
        }
    }

    /// Logs and counts the new losses.
    pub(super) fn report_lost_entries(&self, shown: &mut ShownLosses) {
        let is_member = |node_id| self.parts.roster.member(node_id).is_some();
        for (node_id, index) in self.stored.take_losses(is_member) {
            self.parts.machine.measures.member_log_losses.count();
            shown.insert(node_id, kunci_process::now());
            tracing::error!(
                condition = "old_data",
                "node {node_id} had stored the log up to entry {index}, and has come back with less: it was started from an old \
                 copy of its data directory, or its disk loses writes"
            );
        }
        let was_shown = !shown.is_empty();
        shown.retain(|node_id, at| is_member(*node_id) && kunci_process::since(*at) < SHOWN_FOR);
        if was_shown && shown.is_empty() {
            tracing::info!(resolved = "old_data", "no member has come back with old data in the last hour");
        }
    }
}
