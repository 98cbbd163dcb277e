//! What all connections of one client know about the cluster: its id and its leader.
//!
//! A server of another cluster is refused while a server of the client's own cluster is connected.

use super::conversation::Welcome;
use crate::state::LeaseEnded;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use tokio::sync::mpsc;

/// The most reports of ended leases that wait for the task that renews leases. If a report is dropped, the lease's next renewal
/// shows the end.
const ENDED_MAX: usize = 1_024;

#[derive(Debug, Default)]
pub(super) struct ClusterView {
    facts: Mutex<KnownCluster>,
    /// The receiver of reports about ended leases.
    keeper: OnceLock<mpsc::Sender<LeaseEnded>>,
}

#[derive(Debug, Default)]
struct KnownCluster {
    cluster: Option<String>,
    leader: Option<Arc<str>>,
    /// Late answers of the leader since the last one that came in time.
    late: u32,
    /// The number of connections that are up.
    up: usize,
}

impl ClusterView {
    fn facts(&self) -> MutexGuard<'_, KnownCluster> {
        self.facts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a receiver for reports about ended leases. Only the first receiver gets them.
    pub(super) fn ended(&self) -> mpsc::Receiver<LeaseEnded> {
        let (keeper, ended) = mpsc::channel(ENDED_MAX);
        // A second receiver gets nothing.
        let _ = self.keeper.set(keeper);
        ended
    }

    /// A server reported that a lease has ended.
    pub(super) fn has_ended(&self, ended: LeaseEnded) {
        if let Some(keeper) = self.keeper.get() {
            let _ = keeper.try_send(ended);
        }
    }

    /// Notes the cluster that the server at `address` names in its welcome, which is the answer to the client's hello.
    ///
    /// # Errors
    /// When it belongs to another cluster than the connected servers, because its locks are other locks.
    pub(super) fn welcomed(&self, address: &str, welcome: Welcome) -> Result<(), String> {
        let mut facts = self.facts();
        let Some(found) = welcome.cluster else {
            return Err("the node belongs to no cluster yet".to_owned());
        };
        if let Some(cluster) = facts.cluster.as_ref().filter(|cluster| **cluster != found) {
            if facts.up > 0 {
                tracing::warn!(%address, %cluster, %found, "left out a server of another cluster");
                return Err(format!("it belongs to cluster {found}, the others to {cluster}"));
            }
            tracing::warn!(%address, %cluster, %found, "the addresses lead to another cluster than before");
            facts.leader = None;
        }
        facts.cluster = Some(found);
        if let Some(leader) = welcome.leader {
            facts.leader = Some(leader.into());
        }
        Ok(())
    }

    /// Notes the cluster of a server that answered over HTTP, which has no welcome.
    pub(super) fn is_of(&self, found: String) {
        let mut facts = self.facts();
        if let Some(cluster) = facts.cluster.as_ref().filter(|cluster| **cluster != found) {
            tracing::warn!(%cluster, %found, "the addresses lead to another cluster than before");
        }
        if facts.cluster.as_ref() != Some(&found) {
            facts.cluster = Some(found);
        }
    }

    pub(super) fn up(&self) {
        self.facts().up += 1;
    }

    /// A connection to `address` has ended, and the leader there may be gone too.
    pub(super) fn down(&self, address: &str) {
        let mut facts = self.facts();
        facts.up = facts.up.saturating_sub(1);
        facts.leader.take_if(|leader| **leader == *address);
    }

    pub(super) fn leader(&self) -> Option<Arc<str>> {
        self.facts().leader.clone()
    }

    pub(super) fn leads(&self, address: &str) {
        let mut facts = self.facts();
        facts.late = 0;
        if facts.leader.as_deref() != Some(address) {
            facts.leader = Some(address.into());
        }
    }

    /// The node that counted as the leader doesn't lead.
    pub(super) fn leads_no_more(&self, address: &str) {
        self.facts().leader.take_if(|leader| **leader == *address);
    }

    /// An answer of this node is late. After two late answers, it no longer counts as the leader.
    pub(super) fn is_late(&self, address: &str) {
        let mut facts = self.facts();
        if facts.leader.as_deref() == Some(address) {
            facts.late += 1;
            if facts.late >= 2 {
                (facts.leader, facts.late) = (None, 0);
            }
        }
    }

    pub(super) fn cluster(&self) -> Option<String> {
        self.facts().cluster.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(cluster: &str) -> Welcome {
        Welcome { cluster: Some(cluster.to_owned()), leader: Some("b:1".to_owned()) }
    }

    /// A rebuilt cluster under the same addresses counts as a new one, and two clusters are never mixed.
    #[test]
    fn a_server_of_another_cluster_is_left_out_while_one_of_ours_is_connected() {
        let cluster_view = ClusterView::default();
        cluster_view.welcomed("a:1", of("one")).unwrap();
        cluster_view.up();
        let refused = cluster_view.welcomed("b:1", of("two")).unwrap_err();
        assert!(refused.contains("two") && refused.contains("one"), "{refused}");
        assert_eq!(cluster_view.cluster().as_deref(), Some("one"));

        cluster_view.down("a:1");
        cluster_view.welcomed("b:1", of("two")).unwrap();
        assert_eq!(cluster_view.cluster().as_deref(), Some("two"));
    }

    #[test]
    fn a_leader_is_known_until_its_connection_breaks_or_it_says_otherwise() {
        let cluster_view = ClusterView::default();
        cluster_view.welcomed("a:1", of("one")).unwrap();
        assert_eq!(cluster_view.leader().as_deref(), Some("b:1"));
        cluster_view.down("a:1");
        assert_eq!(cluster_view.leader().as_deref(), Some("b:1"));
        cluster_view.down("b:1");
        assert_eq!(cluster_view.leader(), None);
        cluster_view.leads("a:1");
        cluster_view.leads_no_more("a:1");
        assert_eq!(cluster_view.leader(), None);
    }

    #[test]
    fn a_leader_whose_answers_are_late_is_forgotten_unless_they_come() {
        let cluster_view = ClusterView::default();
        cluster_view.leads("a:1");
        for _ in 0..9 {
            cluster_view.is_late("a:1");
            cluster_view.is_late("b:1");
            assert_eq!(cluster_view.leader().as_deref(), Some("a:1"));
            cluster_view.leads("a:1");
        }
        cluster_view.is_late("a:1");
        cluster_view.is_late("a:1");
        assert_eq!(cluster_view.leader(), None);
    }
}
