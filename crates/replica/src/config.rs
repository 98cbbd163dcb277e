//! The configuration of a replica, and the errors of opening one.

use crate::state_machine::observer::Observer;
use crate::storage::data_directory::DirectoryError;
use crate::storage::log_store::LogOptions;
use crate::token_clock::{self, WrongClock};
use kunci_core::LARGE_REQUEST_NAMES;
use kunci_process::TaskThread;
use kunci_transport::{ClusterId, Member, Peers, TlsError};
use kunci_types::{NodeId, ReplicationMode, Revision};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The configuration of a replica.
#[derive(Clone, Debug)]
pub struct ReplicaConfig {
    /// The data directory.
    pub data: PathBuf,
    /// The addresses of this node, for the membership.
    pub member: Member,
    /// The replication mode. A data directory keeps its mode for life.
    pub replication: ReplicationSettings,
    /// Whether a new cluster's tokens begin at the wall clock, and a lone voter continues there at each start.
    pub tokens_follow_clock: bool,
    /// Whether the node would form a new cluster after the loss of its data. A cluster of only this node takes in no other.
    pub forms_by_itself: bool,
    /// The interval of a leader's heartbeats.
    pub heartbeat: Duration,
    /// The least time without a leader before a node stands for election; at most twice that.
    pub election: Duration,
    /// A snapshot is made once the log has grown by this many bytes, and by as many as the last snapshot has.
    pub snapshot_every_bytes: u64,
    /// Entries that stay in the log behind a snapshot, so that a member that was away for a moment needs no snapshot.
    pub entries_kept: u64,
    /// The fewest entries that one purge removes, at least one. Each purge writes a record to the log.
    pub entries_purged_min: u64,
    /// The most commands that wait to be proposed, without renewals. The default is about ten seconds of work at 6,000
    /// commands a second.
    pub queued_commands_max: usize,
    /// A request that takes this long to be decided is logged, with the time of each stage.
    pub slow_request: Duration,
    /// A request about keys is large if it looks at this many names; at most [`LARGE_REQUEST_NAMES`].
    pub large_request_names: usize,
    /// How commands are gathered into entries.
    pub batch: BatchLimits,
    /// The members of a quorum compare digests of their states at this interval of cluster time. It must be the same on all
    /// members, and at least 3 s, so that their reports have time to reach each other.
    pub digest_every: Duration,
    /// How the log uses memory and disk.
    pub log: LogOptions,
    /// The observer of applied entries.
    pub observer: Option<Arc<dyn Observer>>,
    /// Where the batcher, the replication and the state machine run.
    pub thread: TaskThread,
}

impl ReplicaConfig {
    /// The usual settings for a node with this data directory.
    pub fn new(data: impl Into<PathBuf>, member: Member) -> Self {
        Self {
            data: data.into(),
            member,
            replication: ReplicationSettings::Quorum,
            tokens_follow_clock: false,
            forms_by_itself: false,
            heartbeat: Duration::from_millis(50),
            election: Duration::from_millis(200),
            snapshot_every_bytes: 64 << 20,
            entries_kept: 1_000,
            entries_purged_min: 1_024,
            queued_commands_max: 65_536,
            slow_request: Duration::from_millis(250),
            large_request_names: LARGE_REQUEST_NAMES,
            batch: BatchLimits::default(),
            digest_every: Duration::from_secs(60),
            log: LogOptions::default(),
            observer: None,
            thread: TaskThread::default(),
        }
    }

    /// Sets the election timeout, and the heartbeat to a quarter of it. A longer timeout means longer round trips, so it also lets
    /// more commands be in flight.
    #[must_use]
    pub fn with_election_timeout(self, election: Duration) -> Self {
        let times = (election.div_duration_f64(self.election) as usize).clamp(1, 4);
        let batch = BatchLimits {
            entry_weight_max: self.batch.entry_weight_max * times,
            weight_in_flight: self.batch.weight_in_flight * times,
            ..self.batch
        };
        Self { election, heartbeat: election / 4, batch, ..self }
    }

    /// The revision at which a cluster begins that is formed now, with this floor from the operator.
    ///
    /// # Errors
    /// When its tokens are to begin at the clock, that can't be right, and there is no floor.
    pub fn floor_of_new_cluster(&self, given: Option<Revision>) -> Result<Option<Revision>, OpenError> {
        match self.tokens_follow_clock.then(token_clock::revision).transpose() {
            Ok(at_clock) => Ok(given.max(at_clock)),
            Err(wrong) => Ok(Some(given.ok_or(wrong)?)),
        }
    }

    /// This node's id in a priority cluster; `None` in a quorum, whose leader gives the ids.
    pub(crate) fn id_by_peers(&self) -> Result<Option<NodeId>, OpenError> {
        let Some(peers) = self.replication.peers() else { return Ok(None) };
        let missing = || OpenError::NotAmongPeers { peer: self.member.peer.clone(), peers: peers.clone() };
        peers.id_of(&self.member.peer).map(Some).ok_or_else(missing)
    }
}

/// The bounds of a leader's entries. Each is at least 1.
#[derive(Clone, Copy, Debug)]
pub struct BatchLimits {
    /// The weight of one entry's commands, where each lease to renew and each resource to acquire counts as one.
    pub entry_weight_max: usize,
    /// The most entries in flight: enough to keep disk and network busy, and few enough that waiting commands form batches.
    pub entries_in_flight: usize,
    /// No entry is formed while those in flight weigh this much. A renewal can overtake a backlog in the batcher, but not in the
    /// log.
    pub weight_in_flight: usize,
    /// The most leases whose renewals wait to be proposed. They have a bound of their own, so that a flood of acquires can't
    /// cost a live holder its lease.
    pub renewals_waiting_max: usize,
}

impl Default for BatchLimits {
    fn default() -> Self {
        Self {
            entry_weight_max: 512,
            entries_in_flight: 4,
            weight_in_flight: 1_024,
            renewals_waiting_max: 262_144,
        }
    }
}

/// The replication mode, with its settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicationSettings {
    /// A majority of the nodes commits each entry.
    Quorum,
    /// The first live node in `peers` leads.
    Priority(PrioritySettings),
}

/// The settings of a node of a priority cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrioritySettings {
    /// All nodes. This one is among them, by [`Member::peer`].
    pub peers: Peers,
    /// How long a node that comes earlier in `peers` must have been in sync before it gets the lead; `None` for never.
    pub preempt_after: Option<Duration>,
    /// How long an entry may wait before it is written to disk. No answer waits for that.
    pub flush_every: Duration,
}

impl ReplicationSettings {
    /// The name of the mode.
    pub fn name(&self) -> ReplicationMode {
        match self {
            Self::Quorum => ReplicationMode::Quorum,
            Self::Priority(_) => ReplicationMode::Priority,
        }
    }

    /// The nodes of a priority cluster.
    pub fn peers(&self) -> Option<&Peers> {
        match self {
            Self::Quorum => None,
            Self::Priority(settings) => Some(&settings.peers),
        }
    }
}

impl PrioritySettings {
    /// The usual settings for these nodes.
    pub fn new(peers: Peers) -> Self {
        Self { peers, preempt_after: Some(Duration::from_secs(10)), flush_every: Duration::from_millis(50) }
    }
}

/// Why a replica doesn't open.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The data directory can't be used.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The data directory belongs to a node already, so a new one can't use it.
    #[error(
        "data directory {} holds node {node_id} of cluster {cluster_id} already; start it as it is, or give the new node \
         an empty directory", directory.display()
    )]
    Occupied {
        directory: PathBuf,
        /// The node that the directory belongs to.
        node_id: NodeId,
        cluster_id: ClusterId,
    },
    /// The data directory belongs to a cluster with the other replication mode.
    #[error(
        "data directory {} belongs to a cluster with replication mode {}, and this node is started with {}; a cluster keeps its replication mode: \
         correct --replication, or restore a backup into a new cluster", directory.display(), found.as_str(), expected.as_str()
    )]
    OtherReplicationMode {
        directory: PathBuf,
        /// The directory's replication mode.
        found: ReplicationMode,
        /// The replication mode in the settings.
        expected: ReplicationMode,
    },
    /// The node has another place in `peers` than when it joined.
    #[error(
        "data directory {} holds node {found}, and --peers has this node in place {place}; a node keeps its place: correct --peers, \
         with - for a node that has left", directory.display()
    )]
    OtherPlace {
        directory: PathBuf,
        /// The node that the directory belongs to.
        found: NodeId,
        /// The place in `peers`.
        place: NodeId,
    },
    /// `peers` doesn't have this node.
    #[error(
        "this node's peer address {peer} isn't in --peers {peers}; add it, or spell --advertise-peer as it is there"
    )]
    NotAmongPeers {
        /// Its peer address.
        peer: String,
        /// The list.
        peers: Peers,
    },
    /// A new cluster has nothing by which to choose its first token.
    #[error(
        "{0}; the fencing tokens of a new cluster begin at the clock, so set the clock; if it is right, form the cluster with \
         --token-floor and the time in microseconds since 1970, at a node that was started with --wait-for-cluster"
    )]
    Clock(#[from] WrongClock),
    /// The state can't be read from the snapshot.
    #[error("restore the state from the newest snapshot: {0}")]
    State(std::io::Error),
    /// The certificate of this node isn't for its id.
    #[error(transparent)]
    Certificate(#[from] TlsError),
    /// Replication failed to start.
    #[error("start the replica: {0}")]
    Start(String),
}
