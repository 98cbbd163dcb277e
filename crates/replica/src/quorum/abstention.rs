//! Stops a member that lost the end of its log from electing a leader that lacks those entries.
//!
//! The lost entries may have been acknowledged, so the member votes as if it still had them. It refuses every candidate with a
//! shorter log, itself included. The log remembers the id of the last lost entry across restarts, and the restriction never
//! times out.

use super::Quorum;
use crate::members::member_report::MemberReport;
use crate::raft_types::LogId;
use kunci_types::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The interval between two checks of the logs.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// The entry that a candidate's log must reach, while this node's own log doesn't. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Abstention(Arc<Mutex<Option<LogId>>>);

impl Abstention {
    /// The restriction for a node whose log has lost the entries up to `lost`.
    pub(super) fn until(lost: Option<LogId>) -> Self {
        Self(Arc::new(Mutex::new(lost)))
    }

    /// Whether this node refuses some candidates, and doesn't stand for election itself.
    pub(crate) fn is_on(&self) -> bool {
        self.needed().is_some()
    }

    /// Whether this node refuses a candidate whose log ends with `last`.
    pub(crate) fn refuses(&self, last: Option<LogId>) -> bool {
        last < *self.needed()
    }

    fn needed(&self) -> MutexGuard<'_, Option<LogId>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns when this node's log again has every lost entry that any voter still has. The node may then stand for election.
pub(super) async fn abstain(quorum: &Quorum, abstention: &Abstention) {
    let Some(mut needed) = *abstention.needed() else { return };
    while quorum.last_entry() < Some(needed) {
        let longest = longest_log(&quorum.raft.voter_ids().collect(), &quorum.reports_with_own());
        if let Some(longest) = longest.filter(|longest| *longest < needed) {
            tracing::error!(
                lost_index = needed.index,
                kept_index = longest.index,
                "no voter has the lost end of the log: the cluster goes on with the longest log that is left, and what was \
                 acknowledged last may be lost"
            );
            needed = longest;
            *abstention.needed() = Some(needed);
        } else {
            kunci_process::sleep(LOOK_EVERY).await;
        }
    }
    tracing::info!("the log has all of its lost end that is left: this node stands for election again");
    *abstention.needed() = None;
    quorum.raft.runtime_config().elect(true);
}

impl Quorum {
    fn reports_with_own(&self) -> BTreeMap<NodeId, MemberReport> {
        let mut reports = self.parts.member_health.all_lately();
        reports.insert(self.parts.me.node_id, self.report());
        reports
    }
}

/// The last entry of the longest log, if every voter has reported. A silent one may have a longer log.
fn longest_log(voters: &BTreeSet<NodeId>, reports: &BTreeMap<NodeId, MemberReport>) -> Option<LogId> {
    voters.iter().try_fold(None, |longest, voter| Some(reports.get(voter)?.last_entry.max(longest)))?
}
