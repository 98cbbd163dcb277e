//! Compares the digests of the members' states, and stops a node that a majority contradicts.
//!
//! Replicas that apply the same entries must be equal. A bug, faulty memory or a release that decides differently can make
//! them diverge, and no checksum would notice. A node never concludes alone that it is wrong.

use super::Quorum;
use crate::members::member_report::{MemberReport, StateDigest};
use crate::storage::data_directory::mark_diverged;
use kunci_process::files::background_work;
use kunci_types::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Computes the digest of the state each time that cluster time passes a multiple of `every`. Ends with the replica.
pub(super) async fn compute_regularly(quorum: Arc<Quorum>, every: Duration) {
    let parts = &quorum.parts;
    let states = parts.machine.freeze_every(every);
    while let Some((index, state)) = parts.tasks.stopped.run_until_cancelled(states.next()).await {
        match background_work(parts.snapshots.files(), async move { Ok(state.digest()) }).await {
            Ok(hash) => drop(quorum.digest.send_replace(Some(StateDigest { index, hash }))),
            Err(error) => tracing::warn!(%error, "could not compute the digest of the state"),
        }
    }
}

/// What the other members' digests say of this node's.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DigestVerdict {
    Equal,
    /// These members have a different digest, but no majority agrees on one.
    Differs(Vec<NodeId>),
    /// These members, a majority, agree on a different digest.
    Diverged(Vec<NodeId>),
}

/// `None` while no other member has reported a digest of the same index.
fn compare(
    mine: StateDigest,
    others: &BTreeMap<NodeId, MemberReport>,
    voters: &BTreeSet<NodeId>,
) -> Option<DigestVerdict> {
    let mut by_hash = BTreeMap::<u128, Vec<NodeId>>::new();
    for (node_id, report) in others {
        if let Some(digest) = report.digest.filter(|digest| digest.index == mine.index) {
            by_hash.entry(digest.hash).or_default().push(*node_id);
        }
    }
    let is_majority = |ids: &[NodeId]| ids.iter().filter(|id| voters.contains(id)).count() * 2 > voters.len();
    let verdicts = by_hash.into_iter().map(|(hash, ids)| match hash == mine.hash {
        true => DigestVerdict::Equal,
        false if is_majority(&ids) => DigestVerdict::Diverged(ids),
        false => DigestVerdict::Differs(ids),
    });
    verdicts.max()
}

impl Quorum {
    /// Compares this node's digest with those in the latest reports, and fails the replica if it is outvoted. `last` is the
    /// comparison that was acted on last.
    pub(super) async fn compare_digests(&self, last: &mut Option<(StateDigest, DigestVerdict)>) {
        let Some(mine) = *self.digest.borrow() else { return };
        let (parts, mut status) = (&self.parts, self.status());
        status.reports.remove(&parts.me.node_id);
        let Some(verdict) = compare(mine, &status.reports, &status.membership.voters) else { return };
        if last.replace((mine, verdict.clone())).is_some_and(|last| last == (mine, verdict.clone())) {
            return;
        }
        let (measures, index) = (&parts.machine.measures, mine.index);
        measures.digests_compared.count();
        match verdict {
            DigestVerdict::Equal => {}
            DigestVerdict::Differs(others) => {
                measures.digests_differed.count();
                tracing::error!(
                    "the state at index {index} differs from that of {}; a node stops by itself once a majority agrees against it",
                    named(&others)
                );
            }
            DigestVerdict::Diverged(others) => {
                let what = format!("its state at index {index} differs from that of {}", named(&others));
                let marked = mark_diverged(parts.snapshots.files(), parts.disk.directory(), what).await;
                parts.tasks.fail(marked.to_string());
            }
        }
    }
}

fn named(nodes: &[NodeId]) -> String {
    nodes.iter().map(|node_id| format!("node {node_id}")).collect::<Vec<_>>().join(" and ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use kunci_types::LogIndex;

    /// The verdict on hash 1 at index 9, in a cluster whose voters are the nodes 1 to `voters`. The others are nodes 2 and on.
    fn compared(voters: u64, others: &[(u64, u128)]) -> Option<DigestVerdict> {
        let digest = |(index, hash)| StateDigest { index: LogIndex::new(index), hash };
        let report = |of: &(u64, u128)| MemberReport { digest: Some(digest(*of)), ..MemberReport::default() };
        let others = (2..).map(NodeId::new).zip(others.iter().map(report)).collect();
        compare(digest((9, 1)), &others, &(1..=voters).map(NodeId::new).collect())
    }

    #[test]
    fn only_a_majority_of_the_voters_that_agrees_outvotes_a_node() {
        let nodes = |ids: &[u64]| ids.iter().copied().map(NodeId::new).collect::<Vec<_>>();
        assert_eq!(compared(3, &[(8, 2), (10, 2)]), None);
        assert_eq!(compared(3, &[(9, 1), (8, 2)]), Some(DigestVerdict::Equal));
        assert_eq!(compared(3, &[(9, 1), (9, 2)]), Some(DigestVerdict::Differs(nodes(&[3]))));
        assert_eq!(compared(3, &[(9, 3), (9, 2)]), Some(DigestVerdict::Differs(nodes(&[3]))));
        assert_eq!(compared(3, &[(9, 2), (9, 2)]), Some(DigestVerdict::Diverged(nodes(&[2, 3]))));
        assert_eq!(compared(5, &[(9, 2), (9, 2)]), Some(DigestVerdict::Differs(nodes(&[2, 3]))));
        // Node 3 is a learner, which has its state from node 2.
        assert_eq!(compared(2, &[(9, 2), (9, 2)]), Some(DigestVerdict::Differs(nodes(&[2, 3]))));
    }
}
