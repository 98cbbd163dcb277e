//! Quorum replication: starts the consensus library and the background tasks around it.

mod abstention;
mod digests;
mod hand_over;
mod leader;
mod log;
mod lost_entries;
mod members;
mod metrics;
pub(crate) mod network;
mod proposing;
mod reads;
mod reports;
mod settings;
mod state_machine;
mod succession;
mod timeouts;
mod token_floor;

use crate::lead::Lead;
use crate::members::FOUNDER;
use crate::members::member_report::StateDigest;
use crate::members::membership::Membership;
use crate::mode::{ReplicationInputs, ReplicationStatus};
use crate::raft_types::{LogId, TypeConfig};
use crate::replica_parts::ReplicaParts;
use crate::state_machine::{MachineState, StateMachine};
use abstention::Abstention;
use kunci_types::{LogIndex, NodeId, NodeRole, RaftTerm};
use network::{OverdueEntries, PeerNetworks, PeerRequests, RaftServer, StoredEntries, serve_raft};
use openraft::async_runtime::WatchReceiver;
use openraft::{RaftMetrics, ServerState};
use std::collections::BTreeMap;
use std::sync::Arc;
use timeouts::QuorumTimeouts;
use tokio::sync::{Mutex, mpsc, watch};

/// A snapshot as the library passes it around: what it covers, and a handle to its file.
type Snapshot = openraft::alias::SnapshotOf<TypeConfig, crate::storage::snapshot_store::SnapshotFile>;

pub(crate) use proposing::AppendedEntry;

pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;

/// This node as a member of a quorum.
pub(crate) struct Quorum {
    parts: Arc<ReplicaParts>,
    pub(crate) raft: Raft,
    peer_requests: PeerRequests,
    overdue: OverdueEntries,
    stored: StoredEntries,
    /// The limits on clients' requests bound its length.
    reads: mpsc::UnboundedSender<reads::WaitingRead>,
    timeouts: QuorumTimeouts,
    /// Held while a change of the members is under way: there is one at a time.
    changing: Mutex<()>,
    /// The latest digest of this node's state.
    digest: watch::Sender<Option<StateDigest>>,
}

impl Quorum {
    /// Starts the library and the background tasks.
    pub(crate) async fn start(inputs: ReplicationInputs<'_>) -> Result<Arc<Self>, String> {
        let ReplicationInputs { parts, config, log, state_machine, incoming, .. } = inputs;
        let node_id = parts.me.node_id;
        log.set_member(node_id).map_err(|error| error.to_string())?;
        let abstention = Abstention::until(log.lost_entry().map_err(|error| error.to_string())?);
        let settings = settings::settings(config, parts.me)?;
        let settings = Arc::new(openraft::Config { enable_elect: !abstention.is_on(), ..settings });
        let peer_requests = PeerRequests::new(parts.dialer.clone());
        let timeouts = QuorumTimeouts::new(config.election);
        let networks = PeerNetworks::new(parts.dialer.clone(), peer_requests.clone(), timeouts.member_silent);
        let (overdue, stored) = (networks.overdue.clone(), networks.stored.clone());
        // This future is many kilobytes large and runs once. It is boxed, so that it doesn't enlarge every future that opens a
        // replica.
        let raft = Box::pin(Raft::new(node_id, settings, networks, log, state_machine)).await;
        let raft = raft.map_err(|error| error.to_string())?;
        begin(&raft, &parts).await?;
        let (member_health, lead) = (Arc::clone(&parts.member_health), parts.leadership.lead_changes());
        let on_report =
            Arc::new(move |from, report| reports::answer(&member_health, &lead, node_id, from, report));
        let host = RaftServer::new(
            raft.clone(),
            parts.snapshots.clone(),
            parts.dialer.clone(),
            Arc::clone(&parts.member_health),
            abstention.clone(),
            on_report,
            Arc::clone(&parts.machine.missed),
        );

        let (reads, waiting_reads) = mpsc::unbounded_channel();
        let quorum = Arc::new(Self {
            parts,
            raft,
            peer_requests,
            overdue,
            stored,
            reads,
            timeouts,
            changing: Mutex::default(),
            digest: watch::Sender::new(None),
        });
        let parts = &quorum.parts;
        parts.tasks.spawn(
            "serving other members",
            incoming.dispatch(move |connection| serve_raft(host.clone(), connection)),
        );
        parts.tasks.spawn("following who leads", leader::watch(Arc::clone(&quorum)));
        parts.tasks.spawn("confirming reads", reads::confirm_in_rounds(Arc::clone(&quorum), waiting_reads));
        parts.tasks.spawn("tending the members", members::tend(Arc::clone(&quorum)));
        parts.tasks.spawn("telling how this node is", reports::report_regularly(Arc::clone(&quorum)));
        parts
            .tasks
            .spawn("computing digests", digests::compute_regularly(Arc::clone(&quorum), config.digest_every));
        let (abstaining, stopped) = (Arc::clone(&quorum), parts.tasks.stopped.clone());
        kunci_process::spawn(async move {
            stopped.run_until_cancelled(abstention::abstain(&abstaining, &abstention)).await
        });
        Ok(quorum)
    }

    pub(crate) fn metrics(&self) -> RaftMetrics<TypeConfig> {
        self.raft.metrics().borrow_watched().clone()
    }

    pub(crate) fn term(&self) -> RaftTerm {
        RaftTerm::new(self.raft.metrics().borrow_watched().current_term)
    }

    /// The last entry of this node's log.
    fn last_entry(&self) -> Option<LogId> {
        self.raft.data_metrics().borrow_watched().last_log
    }

    pub(crate) fn membership(&self) -> Membership {
        Membership::of(&self.metrics())
    }

    pub(crate) fn status(&self) -> ReplicationStatus {
        let (metrics, health) = (self.metrics(), &self.parts.member_health);
        ReplicationStatus {
            role: match metrics.state {
                ServerState::Leader => NodeRole::Leader,
                ServerState::Candidate => NodeRole::Candidate,
                ServerState::Learner => NodeRole::Learner,
                ServerState::Follower | ServerState::Shutdown => NodeRole::Follower,
            },
            term: RaftTerm::new(metrics.current_term),
            membership: Membership::of(&metrics),
            reports: if self.parts.leadership.lead() == Lead::Here {
                health.all_lately()
            } else {
                health.reported_by_leader()
            },
            ids_used: self.ids_used(),
            last_index: metrics.last_log_index.map(LogIndex::new),
            committed_index: metrics
                .local_committed
                .max(metrics.cluster_committed)
                .map(|last| LogIndex::new(last.index)),
            blocks_today: 0,
        }
    }

    /// The largest node id that was ever given out, as far as it is applied here.
    fn ids_applied(&self) -> NodeId {
        self.parts.machine.view(MachineState::ids_used)
    }

    /// The largest node id that was ever given out; at a leader also by an addition that isn't applied yet.
    fn ids_used(&self) -> NodeId {
        let applied = self.ids_applied();
        let members = self.membership().members;
        applied.max(members.keys().next_back().copied().unwrap_or_default())
    }

    pub(crate) async fn trigger_snapshot(&self) {
        if self.metrics().last_applied.is_some() {
            // A failure shows in the library's running state.
            drop(self.raft.trigger().snapshot().await);
        }
    }

    pub(crate) async fn stop(&self) {
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(%error, "the replica didn't stop in good order");
        }
    }
}

/// Initializes the log if this node founds a new cluster. A node that is the only voter stands for election at once.
async fn begin(raft: &Raft, parts: &ReplicaParts) -> Result<(), String> {
    let me = parts.me;
    let failed = |error: &dyn std::fmt::Display| error.to_string();
    if raft.is_initialized().await.map_err(|error| failed(&error))? {
        if raft.voter_ids().eq([me.node_id]) {
            raft.trigger().elect(false).await.map_err(|error| failed(&error))?;
        }
        return Ok(());
    }
    // A node that joined gets its first entries from the leader; only the founder initializes its log.
    if me.node_id == FOUNDER {
        let members = BTreeMap::from([(me.node_id, parts.member.clone())]);
        raft.initialize(members).await.map_err(|error| failed(&error))?;
    }
    Ok(())
}
