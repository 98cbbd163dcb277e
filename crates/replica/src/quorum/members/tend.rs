//! The membership changes that a leader makes by itself: it promotes learners, finishes a change whose leader died, and
//! records members' new addresses.

use crate::leadership::term::LeaderPhase;
use crate::members::membership::Membership;
use crate::mode::hand_over::{HandsOver as _, Preference};
use crate::quorum::Quorum;
use crate::quorum::metrics::matched;
use kunci_transport::Member;
use kunci_types::{LogIndex, NodeId};
use openraft::ChangeMembers;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How often a leader checks whether a membership change is due.
const TEND_EVERY: Duration = Duration::from_millis(250);
/// A learner that lacks at most this many entries has caught up.
const CAUGHT_UP_LAG: u64 = 10;

impl Quorum {
    /// The next change to make, if any: finish a half-done change, promote a learner that has caught up, or record a member's new
    /// address.
    fn due_change(&self) -> Option<ChangeMembers<NodeId, Member>> {
        let membership = self.membership();
        if !membership.is_committed {
            return None;
        }
        if membership.is_joint {
            // A replacement takes two steps, and the leader that began this one died between them.
            return Some(ChangeMembers::ReplaceAllVoters(membership.voters));
        }
        self.due_promotion(&membership).or_else(|| self.due_move(&membership))
    }

    fn due_promotion(&self, membership: &Membership) -> Option<ChangeMembers<NodeId, Member>> {
        let metrics = self.metrics();
        let last = LogIndex::new(metrics.last_log_index?);
        let has_caught_up = |id: NodeId| {
            let lacks = matched(&metrics, id).map(|matched| matched.lag_behind(last));
            lacks.is_some_and(|lacks| lacks <= CAUGHT_UP_LAG) && self.parts.member_health.lately(id).is_some()
        };
        let (id, member) = membership.learners().find(|(id, _)| has_caught_up(*id))?;
        let mut voters = membership.voters.clone();
        voters.insert(id);
        if let Some(replaced) = member.replaces {
            voters.remove(&replaced);
        }
        tracing::info!(node = id.get(), replaces = ?member.replaces, "a learner has caught up: it becomes a voter");
        let done = BTreeMap::from([(id, Member { replaces: None, ..member.clone() })]);
        Some(ChangeMembers::Batch(vec![
            ChangeMembers::SetNodes(done),
            ChangeMembers::ReplaceAllVoters(voters),
        ]))
    }

    fn due_move(&self, membership: &Membership) -> Option<ChangeMembers<NodeId, Member>> {
        let moved = |(id, member): (&NodeId, &Member)| {
            let said = if *id == self.parts.me.node_id {
                self.parts.member.clone()
            } else {
                self.parts.member_health.lately(*id)?.member
            };
            let now = Member { replaces: member.replaces, certificate_of: member.certificate_of, ..said };
            (now != *member).then_some((*id, now))
        };
        let (id, now) = membership.members.iter().find_map(moved)?;
        tracing::info!(node = id.get(), peer = %now.peer, address = %now.address, "a member is reached elsewhere now, or is described otherwise");
        Some(ChangeMembers::SetNodes(BTreeMap::from([(id, now)])))
    }

    async fn tend_once(&self) {
        let Ok(_changing) = self.changing.try_lock() else { return };
        let Some(change) = self.due_change() else { return };
        let leaves = matches!(&change, ChangeMembers::Batch(changes)
            if changes.iter().any(|change| matches!(change, ChangeMembers::ReplaceAllVoters(voters) if !voters.contains(&self.parts.me.node_id))));
        // A leader that is being replaced hands leadership over, and the next leader makes the change.
        let done = if leaves { self.hand_over(None).await.map(drop) } else { self.change(change).await };
        if let Err(refused) = done {
            tracing::warn!(%refused, "a change of the members is due and can't be made now");
        }
    }
}

/// Makes the due membership changes while this node leads, until the replica ends.
pub(crate) async fn tend(quorum: Arc<Quorum>) {
    let parts = &quorum.parts;
    let mut every = kunci_process::interval(TEND_EVERY);
    let mut preference = Preference::default();
    loop {
        tokio::select! {
            biased;
            () = parts.tasks.stopped.cancelled() => return,
            _ = every.tick() => {}
        }
        preference.follow(&*quorum).await;
        if parts.leadership.term.phase() == LeaderPhase::Serving {
            quorum.tend_once().await;
        }
    }
}
