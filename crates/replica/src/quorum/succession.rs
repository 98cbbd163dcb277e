//! Starts an election at once when the leader's process has ended.
//!
//! This file distinguishes an ended leader from an unreachable or slow one, and sets the order in which members stand for
//! election. The library runs the election itself, with all its safety rules.
//!
//! A silent leader may still run, so its followers wait for an election timeout before they vote for another, and for
//! one more before they stand for election. When a process has ended, its system closes its connections and refuses new
//! ones. A follower that sees both knows within a round trip what silence would tell after half a second.
//!
//! One member can be wrong, for instance behind a firewall that refuses connections to the leader. It first asks
//! whether a quorum would vote for it (pre-vote), and the others, who still hear the leader, would not.

use super::Raft;
use super::abstention::Abstention;
use crate::members::member_health::MemberHealth;
use crate::raft_types::Vote;
use kunci_transport::Dialer;
use kunci_types::NodeId;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::TransferLeaderRequest;
use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// The delay from the leader's end until the first member stands for election. The others must have noticed the end by then, or
/// they wouldn't vote. In percent of the heartbeat interval, which grows with the distance between the members.
const SEEN_BY_ALL_PERCENT: u32 = 40;
/// The time until the next member stands for election, in case the first one is behind with its log, or has ended too.
const TURN_PERCENT: u32 = 120;
/// An ending process may still accept connections for a moment, because its sockets are closed one after the other. These are
/// the pauses between the tries, in ms.
const LOOK_AGAIN_AFTER_MS: [u64; 3] = [20, 60, 180];

/// Begins elections when the leader's process has ended. Clones share the same state.
#[derive(Clone)]
pub(crate) struct Succession {
    raft: Raft,
    dialer: Dialer,
    abstention: Abstention,
    health: Arc<MemberHealth>,
    /// Held while checking whether the leader has ended, so that its several connections, which close together, cause one check
    /// at a time.
    looking: Arc<Mutex<()>>,
}

impl Succession {
    pub(crate) fn new(raft: Raft, dialer: Dialer, abstention: Abstention, health: Arc<MemberHealth>) -> Self {
        Self { raft, dialer, abstention, health, looking: Arc::default() }
    }

    /// Handles the end of a member's connection. If that member leads and its process has ended too, this node stands
    /// for election when it is its turn, and may vote for the others at once.
    pub(crate) async fn connection_ended(&self, from: NodeId) {
        let Ok(_one_at_a_time) = self.looking.try_lock() else { return };
        let Some(vote) = self.vote_of_leader(from) else { return };
        let Some(turn) = self.turn(from) else { return };
        if !self.is_gone(from).await {
            return;
        }
        self.health.forget(from);
        tracing::warn!(
            leader = from.get(),
            "the process of the leader has ended; electing another without waiting for it"
        );
        // In the library this message means that the leader gives up its leadership. Without a successor in it, it only
        // ends the followers' waiting time.
        let given_up = TransferLeaderRequest::new(vote, from, None);
        if self.raft.handle_transfer_leader(given_up).await.is_err() {
            return;
        }
        let heartbeat = Duration::from_millis(self.raft.config().heartbeat_interval);
        kunci_process::sleep(heartbeat * (SEEN_BY_ALL_PERCENT + TURN_PERCENT * turn) / 100).await;
        if self.vote_of_leader(from) == Some(vote) && !self.abstention.is_on() {
            // Fails if the library has ended, or this node has voted for another one meanwhile. Nothing is left to do
            // then.
            let _ = self.raft.trigger().elect(true).await;
        }
    }

    /// Handles the end of the connection that carries a member's reports. If its process has ended too, the leader stops
    /// showing it as healthy at once.
    pub(crate) async fn reports_ended(&self, from: NodeId) {
        let leads = self.vote_of_leader(self.dialer.me().node_id).is_some();
        if leads && self.health.lately(from).is_some() && self.is_gone(from).await {
            self.health.forget(from);
        }
    }

    /// The vote by which `node_id` leads, as far as this node knows.
    fn vote_of_leader(&self, node_id: NodeId) -> Option<Vote> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        (metrics.current_leader == Some(node_id)).then_some(metrics.vote)
    }

    /// How many voters stand for election before this node if `leader` has ended; `None` for a node without a vote.
    /// Members with a higher priority stand first.
    fn turn(&self, leader: NodeId) -> Option<u32> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let priority = |id: NodeId| membership.get_node(&id).map_or(0, |member| member.priority);
        let mut voters: Vec<NodeId> = membership.voter_ids().filter(|id| *id != leader).collect();
        voters.sort_by_key(|id| (Reverse(priority(*id)), *id));
        let place = voters.iter().position(|id| *id == self.dialer.me().node_id)?;
        u32::try_from(place).ok()
    }

    async fn is_gone(&self, node_id: NodeId) -> bool {
        let Some(member) = self.dialer.roster().member(node_id) else { return false };
        for pause_ms in LOOK_AGAIN_AFTER_MS {
            if self.dialer.is_refused(&member.peer).await {
                return true;
            }
            kunci_process::sleep(Duration::from_millis(pause_ms)).await;
        }
        self.dialer.is_refused(&member.peer).await
    }
}
