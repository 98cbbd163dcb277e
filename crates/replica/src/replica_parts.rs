//! The parts of one replica that are the same under both agreements: everything that its tasks and its callers share.
//!
//! Owns: the parts, and the few questions about them that many ask. Never: who leads, or the order of entries; see `agreement`.

use crate::clock_check::ClockCheck;
use crate::data_folder::DataFolder;
use crate::disk::DiskHealth;
use crate::lead::Lead;
use crate::log_store::LogWatch;
use crate::member_health::MemberHealth;
use crate::member_report::MemberReport;
use crate::raft_types::Member;
use crate::snapshot_store::SnapshotStore;
use crate::state_machine::{Machine, MachineState};
use crate::term::LeaderTerm;
use crate::transport::{CallsFrom, Dialer, EndpointGuard, LocalNode, PeerConnection, Purpose, Roster};
use kunci_types::{NodeId, Revision};
use std::io;
use std::sync::{Arc, Mutex};
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// What the tasks and the callers of one replica share.
pub(crate) struct ReplicaParts {
    pub(crate) me: LocalNode,
    /// How this node is reached, as its settings say.
    pub(crate) member: Member,
    pub(crate) machine: Arc<Machine>,
    pub(crate) term: Arc<LeaderTerm>,
    /// Asks the batcher for an entry that carries the time, with or without commands.
    pub(crate) time_is_due: Notify,
    pub(crate) roster: Roster,
    pub(crate) dialer: Dialer,
    pub(crate) member_health: Arc<MemberHealth>,
    pub(crate) disk: DiskHealth,
    pub(crate) clocks: ClockCheck,
    pub(crate) log_watch: LogWatch,
    pub(crate) snapshots: SnapshotStore,
    pub(crate) lead: watch::Sender<Lead>,
    /// Told once, when the replica can't go on.
    pub(crate) failed: watch::Sender<Option<String>>,
    /// Cancelled when the replica stops.
    pub(crate) stopped: CancellationToken,
    /// Every token of the cluster is larger than this.
    pub(crate) token_floor: Revision,
    pub(crate) snapshot_every_bytes: u64,
    pub(crate) entries_kept: u64,
    pub(crate) entries_purged_min: u64,
    /// Held while leadership is given away: there is one try at a time.
    pub(crate) handing_over: tokio::sync::Mutex<()>,
    pub(crate) calls: Mutex<Option<mpsc::Receiver<CallsFrom>>>,
    /// Held until the replica has stopped: other nodes are let in meanwhile.
    pub(crate) endpoint: Mutex<Option<EndpointGuard>>,
    /// Held until the replica has stopped, so that no other process takes the folder.
    pub(crate) folder: Mutex<Option<DataFolder>>,
}

impl ReplicaParts {
    /// Whether the disk is nearly full here, or on so many voters that the others have no quorum.
    pub(crate) fn is_storage_low(&self) -> bool {
        self.disk.is_low() || self.member_health.are_low()
    }

    /// How this node is.
    pub(crate) fn report(&self) -> MemberReport {
        MemberReport {
            member: self.member.clone(),
            applied_index: self.machine.view(MachineState::applied_index),
            storage_low: self.disk.is_low(),
            disk_stuck: self.disk.is_stuck(),
            digest: None,
        }
    }

    pub(crate) async fn connect(&self, node_id: NodeId, purpose: Purpose) -> io::Result<PeerConnection> {
        let member = self.roster.member(node_id);
        let member = member.ok_or_else(|| io::Error::other(format!("node {node_id} is no member")))?;
        self.dialer.connect(node_id, &member.peer, purpose).await.map_err(io::Error::other)
    }

    /// Starts a duty that lasts as long as the replica. If it ends earlier, the replica fails, since it would run only
    /// in part.
    pub(crate) fn take_up(
        self: &Arc<Self>,
        duty: &'static str,
        work: impl Future<Output = ()> + Send + 'static,
    ) -> JoinHandle<()> {
        let parts = Arc::clone(self);
        kunci_process::spawn(async move {
            work.await;
            if !parts.stopped.is_cancelled() {
                parts.fail(format!("{duty} has ended by itself"));
            }
        })
    }

    /// Marks the replica as failed. The first reason counts.
    pub(crate) fn fail(&self, why: String) {
        self.failed.send_if_modified(|failed| {
            let is_first = failed.is_none();
            failed.get_or_insert(why);
            is_first
        });
    }

    /// Fails the replica when the log can't be written any more, also when no call waits for a write.
    pub(crate) async fn watch_log(&self) {
        tokio::select! {
            biased;
            () = self.stopped.cancelled() => {}
            why = self.log_watch.failed() => self.fail(why),
        }
    }
}
