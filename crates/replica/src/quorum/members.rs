//! The membership: adding, replacing and removing members, one change at a time.
//!
//! A new node is a learner until it has caught up; then the leader makes it a voter, or puts it in the place of the one that
//! it replaces (`members/tend.rs`). Node ids are given out once. No member is removed without a request.

mod tend;

use super::Quorum;
use super::metrics::matched;
use super::proposing::{AGAIN_AFTER, puts_off};
use crate::log_answer::Refusal;
use crate::members::membership::Membership;
use crate::members::{Added, ChangeRefused, FOUNDER, Removal, Removed};
use crate::mode::feature_level::check_knows;
use crate::mode::hand_over::HandsOver as _;
use kunci_core::reply::Repeated;
use kunci_process::{sleep, timeout};
use kunci_transport::{Member, NodeAtAddress};
use kunci_types::NodeId;
use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::ChangeMembershipError::{InProgress, UncommittedLeaderLog};
use openraft::errors::ClientWriteError::{ChangeMembershipError, ForwardToLeader};
use openraft::errors::RaftError;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::MutexGuard;

pub(super) use tend::tend;

/// How long a change may take to be committed before its outcome counts as unknown.
const COMMITTED_WITHIN: Duration = Duration::from_secs(10);
/// How long a change waits for the one before it.
const SETTLED_WITHIN: Duration = Duration::from_secs(2);

impl Quorum {
    /// Adds the new node at `peer` as a learner. With `replaces`, it takes the place of that member once it has caught up.
    pub(crate) async fn add(&self, peer: &str, replaces: Option<NodeId>) -> Result<Added, ChangeRefused> {
        let _changing = self.begin_change().await?;
        let membership = self.settled_membership().await?;
        if self.parts.forms_by_itself && membership.members.len() == 1 {
            return Err(ChangeRefused::FormsByItself { address: self.parts.member.address.clone() });
        }
        let known = membership.newest_at(peer);
        // The repeat of a finished replacement goes on as the repeat of an addition: the old member is gone, and the newest is there.
        let is_newest = known == Some(self.ids_used());
        let is_gone =
            |id: &NodeId| (FOUNDER..self.ids_used()).contains(id) && !membership.members.contains_key(id);
        let replaces = replaces.filter(|id| !(is_newest && is_gone(id)));
        if let Some(node_id) = replaces.filter(|id| !membership.voters.contains(id)) {
            return Err(ChangeRefused::NotAMember { node_id });
        }
        let next_id = self.ids_used().next();
        // A node may be in the membership although the message that tells it to join was lost. It keeps the id that it was given.
        let pending =
            known.filter(|id| !membership.voters.contains(id) && matched(&self.metrics(), *id).is_none());
        // A certificate names a node id, so the leader must know which id to expect.
        let named_by = |id| membership.members[&id].certificate_of.unwrap_or(id);
        let named = match known {
            Some(id) if known != replaces || self.shows_certificate(peer, named_by(id)).await => named_by(id),
            Some(_) | None => next_id,
        };
        let member = match self.who(peer, named).await? {
            NodeAtAddress::Node { cluster_id, .. } if cluster_id != self.parts.me.cluster_id => {
                return Err(ChangeRefused::OtherCluster { address: peer.to_owned(), found: cluster_id });
            }
            NodeAtAddress::Node { node_id, .. } => {
                let address = peer.to_owned();
                return match (membership.members.get(&node_id), replaces) {
                    (None, _) => Err(ChangeRefused::WasRemoved { address, node_id }),
                    (Some(member), Some(replaces)) if member.replaces != Some(replaces) => {
                        Err(ChangeRefused::NotNew { address, node_id, replaces })
                    }
                    (Some(_), _) => Ok(Added { node_id, repeated: Repeated::Yes }),
                };
            }
            NodeAtAddress::New { member } => member,
        };
        if let Some(node_id) = pending {
            self.invite(peer, node_id, named).await?;
            return Ok(Added { node_id, repeated: Repeated::Yes });
        }
        if let Some(node_id) = known.filter(|id| Some(*id) != replaces) {
            return Err(ChangeRefused::Emptied { address: peer.to_owned(), node_id });
        }
        if let Some(node_id) = replaces.filter(|_| membership.voters.len() == 1) {
            return Err(ChangeRefused::LastVoter { node_id });
        }
        check_no_learner(&membership)?;
        check_knows(&member, self.parts.feature_level())?;
        if member.peer != peer {
            // The others will use the address that the node says it has.
            self.who(&member.peer, named).await?;
        }
        let member = Member { replaces, certificate_of: (named != next_id).then_some(named), ..member };
        let nodes = BTreeMap::from([(next_id, member)]);
        self.change(ChangeMembers::AddNodes(nodes)).await?;
        if let Err(refused) = self.invite(peer, next_id, named).await {
            // The learner stays, so that a repeat goes on with this id. The node's certificate names it, and the node may
            // have taken it already.
            tracing::warn!(node = next_id.get(), %refused, "a new learner hasn't confirmed that it has joined: repeat the command, or remove it");
            return Err(Refusal::OutcomeUnknown.into());
        }
        tracing::info!(node = next_id.get(), %peer, ?replaces, "took in a new node, as a learner until it has caught up");
        Ok(Added { node_id: next_id, repeated: Repeated::No })
    }

    /// Removes a member, voter or learner.
    pub(crate) async fn remove(&self, node_id: NodeId, removal: Removal) -> Result<Removed, ChangeRefused> {
        let _changing = self.begin_change().await?;
        let membership = self.settled_membership().await?;
        if !membership.members.contains_key(&node_id) {
            let was_one = node_id != NodeId::default() && node_id <= self.ids_used();
            return if was_one {
                Ok(Removed { repeated: Repeated::Yes })
            } else {
                Err(ChangeRefused::NotAMember { node_id })
            };
        }
        let change = if membership.voters.contains(&node_id) {
            let mut voters = membership.voters.clone();
            voters.remove(&node_id);
            self.check_safe(node_id, &voters, removal).await?;
            if node_id == self.parts.me.node_id {
                // A leader that removes itself would end before all members know of it.
                self.hand_over(None).await?;
                return Err(Refusal::NoLeader.into());
            }
            ChangeMembers::RemoveVoters(BTreeSet::from([node_id]))
        } else {
            ChangeMembers::RemoveNodes(BTreeSet::from([node_id]))
        };
        self.change(change).await?;
        tracing::info!(node = node_id.get(), "removed a member");
        Ok(Removed { repeated: Repeated::No })
    }

    async fn check_safe(
        &self,
        node_id: NodeId,
        voters: &BTreeSet<NodeId>,
        removal: Removal,
    ) -> Result<(), ChangeRefused> {
        if voters.is_empty() {
            return Err(ChangeRefused::LastVoter { node_id });
        }
        let mut metrics = self.raft.metrics();
        let is_up = |id: &NodeId| *id == self.parts.me.node_id || self.is_up(&self.metrics(), *id);
        let healthy = || voters.iter().filter(|id| is_up(id)).count();
        // A leader that has just taken over hears of the others one after another.
        let enough = async { while healthy() * 2 <= voters.len() && metrics.changed().await.is_ok() {} };
        if removal == Removal::Forced {
            return Ok(());
        }
        drop(timeout(self.timeouts.member_silent, enough).await);
        match healthy() {
            healthy if healthy * 2 > voters.len() => Ok(()),
            healthy => Err(ChangeRefused::Unsafe { node_id, healthy, voters: voters.len() }),
        }
    }

    async fn begin_change(&self) -> Result<MutexGuard<'_, ()>, ChangeRefused> {
        self.parts.leadership.term.check_served()?;
        let changing = timeout(SETTLED_WITHIN, self.changing.lock()).await;
        changing.map_err(|_| ChangeRefused::InProgress("a change is under way".to_owned()))
    }

    /// The membership, once no change of it is half done.
    async fn settled_membership(&self) -> Result<Membership, ChangeRefused> {
        let mut metrics = self.raft.metrics();
        let settled = async {
            loop {
                let membership = Membership::of(&metrics.borrow_watched());
                if membership.is_committed && !membership.is_joint {
                    return Ok(membership);
                }
                metrics.changed().await.map_err(|_| Refusal::NoLeader)?;
            }
        };
        let half_done = |_| ChangeRefused::InProgress("a change isn't on a quorum's disks yet".to_owned());
        timeout(SETTLED_WITHIN, settled).await.map_err(half_done)?
    }

    /// Whether the node at `address` has the certificate of node `named`. A member that has lost only its data still has its
    /// certificate, and may keep it under its new id.
    async fn shows_certificate(&self, address: &str, named: NodeId) -> bool {
        self.parts.dialer.has_tls() && self.who(address, named).await.is_ok()
    }

    async fn who(&self, address: &str, named: NodeId) -> Result<NodeAtAddress, ChangeRefused> {
        self.parts.dialer.who(address, named).await.map_err(|error| unreachable(address, &error))
    }

    async fn invite(&self, address: &str, node_id: NodeId, named: NodeId) -> Result<(), ChangeRefused> {
        let certificate_of = (named != node_id).then_some(named);
        let Err(error) = self.parts.dialer.invite(address, node_id, certificate_of).await else {
            return Ok(());
        };
        // The node may have joined although its answer was lost, so ask it who it is.
        match self.who(address, named).await {
            Ok(NodeAtAddress::Node { node_id: there, cluster_id, .. })
                if there == node_id && cluster_id == self.parts.me.cluster_id =>
            {
                Ok(())
            }
            Ok(_) | Err(_) => Err(unreachable(address, &error)),
        }
    }

    async fn change(&self, change: ChangeMembers<NodeId, Member>) -> Result<(), ChangeRefused> {
        debug_assert!(self.changing.try_lock().is_err(), "the members change one step at a time");
        if let ChangeMembers::AddNodes(nodes) = &change {
            debug_assert!(
                nodes.keys().all(|id| *id > self.ids_applied()),
                "an id is given out once: {nodes:?}"
            );
        }
        let surely = async {
            loop {
                match self.raft.change_membership(change.clone(), false).await {
                    Err(RaftError::APIError(error))
                        if puts_off(&error) && self.parts.leadership.term.check_served().is_ok() =>
                    {
                        sleep(AGAIN_AFTER).await;
                    }
                    done => return done,
                }
            }
        };
        match timeout(COMMITTED_WITHIN, surely).await {
            Ok(Ok(_)) => Ok(()),
            // With the second error this node has been elected anew, and hasn't taken over yet.
            Ok(Err(RaftError::APIError(
                ForwardToLeader(_) | ChangeMembershipError(UncommittedLeaderLog(_)),
            ))) => Err(Refusal::NoLeader.into()),
            Ok(Err(RaftError::APIError(ChangeMembershipError(error @ InProgress(_))))) => {
                Err(ChangeRefused::InProgress(error.to_string()))
            }
            Ok(Err(error)) => {
                tracing::warn!(%error, "a change of the members failed");
                Err(Refusal::OutcomeUnknown.into())
            }
            Err(_) => Err(Refusal::OutcomeUnknown.into()),
        }
    }
}

fn check_no_learner(membership: &Membership) -> Result<(), ChangeRefused> {
    match membership.learners().next() {
        Some((id, _)) => Err(ChangeRefused::InProgress(format!("node {id} is still catching up"))),
        None => Ok(()),
    }
}

fn unreachable(address: &str, error: &dyn std::fmt::Display) -> ChangeRefused {
    ChangeRefused::Unreachable { address: address.to_owned(), why: error.to_string() }
}
