//! The parts of a replica that both replication modes use.

pub(crate) mod log_length;

use crate::leadership::Leadership;
use crate::leadership::clock_check::ClockCheck;
use crate::members::member_health::MemberHealth;
use crate::members::member_report::MemberReport;
use crate::replica_parts::log_length::LogLength;
use crate::state_machine::{Machine, MachineState};
use crate::storage::disk::DiskHealth;
use crate::storage::snapshot_store::SnapshotStore;
use crate::tasks::BackgroundTasks;
use kunci_process::LogThrottle;
use kunci_transport::{Dialer, LocalNode, Member, PeerConnection, Purpose, Roster};
use kunci_types::NodeId;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// What the replication mode and the callers of one replica share.
pub(crate) struct ReplicaParts {
    pub(crate) me: LocalNode,
    /// How this node is reached, as its settings say.
    pub(crate) member: Member,
    pub(crate) machine: Arc<Machine>,
    pub(crate) leadership: Arc<Leadership>,
    pub(crate) tasks: Arc<BackgroundTasks>,
    pub(crate) roster: Roster,
    pub(crate) dialer: Dialer,
    pub(crate) member_health: Arc<MemberHealth>,
    pub(crate) disk: DiskHealth,
    pub(crate) clocks: ClockCheck,
    pub(crate) snapshots: SnapshotStore,
    pub(crate) log_length: LogLength,
    pub(crate) tokens_follow_clock: bool,
    pub(crate) forms_by_itself: bool,
    pub(crate) large_request_names: usize,
    pub(crate) slow_requests: SlowRequests,
}

impl ReplicaParts {
    /// Whether the disk is nearly full here, or on so many voters that the others have no quorum.
    pub(crate) fn is_storage_low(&self) -> bool {
        self.disk.is_low() || self.member_health.are_low()
    }

    /// This node's health report.
    pub(crate) fn report(&self) -> MemberReport {
        MemberReport {
            member: self.member.clone(),
            applied_index: self.machine.view(MachineState::applied_index),
            storage_low: self.disk.is_low(),
            disk_stuck: self.disk.is_stuck(),
            digest: None,
            last_entry: None,
        }
    }

    pub(crate) async fn connect(&self, node_id: NodeId, purpose: Purpose) -> io::Result<PeerConnection> {
        let member = self.roster.member(node_id);
        let member = member.ok_or_else(|| io::Error::other(format!("node {node_id} is no member")))?;
        self.dialer.connect(node_id, &member.peer, purpose).await.map_err(io::Error::other)
    }
}

/// Which requests are logged as slow.
pub(crate) struct SlowRequests {
    pub(crate) threshold: Duration,
    pub(crate) throttle: LogThrottle,
}

impl SlowRequests {
    pub(crate) fn new(threshold: Duration) -> Self {
        Self { threshold, throttle: LogThrottle::default() }
    }
}
