//! One node's replica, as the rest of kunci uses it: propose, read, watch, leader, members, status.

pub(crate) mod call;
mod cells;
mod feature_level;
pub(crate) mod forwarder_term;
pub(crate) mod keys;
mod open;
mod readings;
mod slow;
pub(crate) mod status;
pub(crate) mod submit;

use crate::lead::{Lead, LeadInTerm};
use crate::leadership::term::LeaderPhase;
use crate::log_answer::{LogAnswer, Refusal};
use crate::members::{Added, ChangeRefused, Removal, Removed};
use crate::replica_parts::ReplicaParts;
use crate::replication::Replication;
use crate::requests::batcher::Batcher;
use crate::state_machine::access_in_force::AccessInForce;
use crate::state_machine::events::{Compacted, Watch};
use crate::state_machine::holders::LeaseEndSender;
use crate::storage::data_directory::DataDirectory;
use crate::storage::log_store::LogWatch;
use forwarder_term::ForwarderTerm;
use futures::future::BoxFuture;
use kunci_core::command::{Command, Proof};
use kunci_core::event::Event;
use kunci_core::key::KeyRequest;
use kunci_core::key::tree::TreeRequest;
use kunci_core::reply::NotHolder;
use kunci_core::session::SessionCommand;
use kunci_core::view::View;
use kunci_core::{FeatureLevel, LockTable, RequestKey};
use kunci_process::BoxedStream;
use kunci_process::timeout;
use kunci_transport::{CallsFrom, ClusterId, EndpointGuard, PeerConnection, Purpose};
use kunci_types::{
    ClusterTime, NodeId, RaftTerm, ReplicationMode, ResourceName, Revision, SessionId, WallTime,
};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// How long a hand-over may take before a stop goes on without it.
const HAND_OVER_WITHIN: Duration = Duration::from_secs(2);

/// One node's replica. Clones share the same state.
#[derive(Clone)]
pub struct Replica {
    pub(crate) parts: Arc<ReplicaParts>,
    pub(crate) replication: Replication,
    pub(crate) batcher: Arc<Batcher>,
    pub(crate) resources: Arc<ReplicaResources>,
}

/// Resources that a replica holds for its callers. Background tasks must not use them.
pub(crate) struct ReplicaResources {
    pub(crate) log: LogWatch,
    pub(crate) calls: Mutex<Option<mpsc::Receiver<CallsFrom>>>,
    /// Accepts connections from other nodes until the replica stops and drops it.
    pub(crate) endpoint: Mutex<Option<EndpointGuard>>,
    /// Held until the replica has stopped, so that no other process opens the directory.
    pub(crate) directory: Mutex<Option<DataDirectory>>,
}

/// Runs a change that may hand leadership over in a task of its own, so that it goes on if its caller disconnects.
async fn run_to_end<T: Send + 'static>(
    change: impl Future<Output = Result<T, ChangeRefused>> + Send + 'static,
) -> Result<T, ChangeRefused> {
    kunci_process::spawn(change).await.unwrap_or_else(|_| Err(Refusal::OutcomeUnknown.into()))
}

impl Replica {
    /// Whether all these commands may be proposed now.
    pub(crate) fn check_proposed(&self, commands: &[Command]) -> Result<(), Refusal> {
        self.parts.leadership.term.check_served()?;
        // Only a command that needs a raised feature level has to read the level in force.
        let level = commands.iter().map(Command::feature_level).max().unwrap_or(FeatureLevel::FIRST);
        if level > FeatureLevel::LOWEST_SERVED && level > self.parts.feature_level() {
            return Err(Refusal::NotEnabled);
        }
        if self.parts.is_storage_low() && commands.iter().any(|command| self.is_new(command)) {
            return Err(Refusal::StorageLow);
        }
        Ok(())
    }

    /// Whether a command creates state that stays for long.
    fn is_new(&self, command: &Command) -> bool {
        self.parts.machine.view(|state| match command {
            Command::Acquire(acquire) => {
                !state.table.remembers(&RequestKey::new(&acquire.caller, &acquire.request_id))
            }
            // A Redis client's release may put a key that only wakes its waiters (a signal). That doesn't count as new state.
            Command::Keys(asked) => {
                let mut locks = asked.request.puts().filter(|put| !put.value.form().is_signal());
                matches!(asked.request, KeyRequest::BeginSession { .. })
                    || asked.request.of_tree().is_some_and(TreeRequest::creates)
                    || locks.any(|put| state.table.view().key(&put.name).is_none())
            }
            Command::Session(command) => matches!(command, SessionCommand::Begin(_)),
            _ => false,
        })
    }

    /// Reads the locks, with every change that was acknowledged before the read began.
    ///
    /// # Errors
    /// When this node can't prove that it leads.
    pub async fn read<T>(&self, view: impl FnOnce(&View<'_>) -> T) -> Result<LogAnswer<T>, Refusal> {
        self.read_with(None, view).await
    }

    /// As [`Self::read`], for a call that another member may have forwarded. The read then begins when that member got the call.
    ///
    /// # Errors
    /// When this node can't prove that it leads.
    pub async fn read_with<T>(
        &self,
        forwarder: Option<ForwarderTerm>,
        view: impl FnOnce(&View<'_>) -> T,
    ) -> Result<LogAnswer<T>, Refusal> {
        if !forwarder.is_some_and(|forwarder| self.is_confirmed_by(forwarder)) {
            self.replication.prove_lead().await?;
        }
        // Between two entries, only the leader's clock shows how much of a lease is left.
        let now = self.parts.leadership.term.now().ok_or(Refusal::NoLeader)?;
        #[cfg(kunci_inject)]
        if let Some(Some(other)) =
            self.parts.machine.view(|state| crate::injected::with(|injected| injected.looks_at(&state.table)))
        {
            return Ok(self.parts.machine.answered(|_| view(&other.seen_at(now))));
        }
        Ok(self.parts.machine.answered(|table| view(&table.seen_at(now))))
    }

    /// Whether this node leads and serves: its state then has every change that was ever acknowledged.
    ///
    /// # Errors
    /// Why it doesn't.
    pub fn check_serves(&self) -> Result<(), Refusal> {
        self.parts.leadership.term.check_served()
    }

    /// Cluster time now. A node that doesn't lead knows only that of its last entry.
    pub fn now(&self) -> ClusterTime {
        let committed = self.parts.machine.view(|state| state.table.now());
        self.parts.leadership.term.now().map_or(committed, |now| now.max(committed))
    }

    /// The access rules as this node knows them, and their changes. Reading them never waits.
    pub fn access(&self) -> watch::Receiver<AccessInForce> {
        self.parts.machine.access.subscribe()
    }

    /// Reads this node's own state, which may be behind. For pages about the node, and for reads that may be stale.
    pub fn local_view<T>(&self, view: impl FnOnce(&LockTable) -> T) -> LogAnswer<T> {
        self.parts.machine.answered(view)
    }

    /// Watches events from after a revision, or from now on.
    ///
    /// # Errors
    /// When events after that revision are no longer kept.
    pub fn watch(&self, after: Option<Revision>) -> Result<Watch, Compacted> {
        self.parts.machine.events.watch(after)
    }

    /// Sends an event to `to` when the lease that `proof` names ends without a release, and drops `to` after any end. Only the
    /// last two listeners of a lease are notified.
    ///
    /// # Errors
    /// When `proof` isn't of a current lease; tells how the proof's lease ended.
    pub fn tell_end(
        &self,
        resource: &ResourceName,
        proof: &Proof,
        to: &LeaseEndSender,
    ) -> Result<(), NotHolder> {
        let machine = &self.parts.machine;
        // Registered while the table is locked, so that no end of the lease is missed.
        machine.view(|state| {
            machine.holders.listen(state.table.proven(resource, proof)?, to);
            Ok(())
        })
    }

    /// As [`Self::tell_end`], for every lease that a native session has or will have. Nothing is sent for an unknown session.
    pub fn tell_ends_in(&self, id: SessionId, to: &LeaseEndSender) {
        let machine = &self.parts.machine;
        machine.view(|state| {
            if state.table.is_session_open(id) {
                machine.holders.listen_to_session(id, to);
            }
        });
    }

    /// The addresses at which the members serve clients, and each change of them.
    pub fn client_addresses(&self) -> watch::Receiver<Vec<String>> {
        self.parts.roster.client_addresses()
    }

    /// The last `limit` kept events of a resource and of the closures (maintenance blocks) that cover it, oldest first.
    pub async fn history(&self, resource: &ResourceName, limit: usize) -> Vec<Event> {
        self.parts.machine.events.history(resource, limit).await
    }

    /// The leader's time of day at the event with this revision, while that event is kept. The audit log has the same time.
    pub fn wall_time_of(&self, revision: Revision) -> Option<WallTime> {
        self.parts.machine.events.wall_time_of(revision)
    }

    pub fn node_id(&self) -> NodeId {
        self.parts.me.node_id
    }

    pub fn cluster_id(&self) -> ClusterId {
        self.parts.me.cluster_id
    }

    /// The newest term that this node knows.
    pub fn term(&self) -> RaftTerm {
        self.replication.term()
    }

    /// The cluster's replication mode.
    pub fn replication(&self) -> ReplicationMode {
        self.parts.machine.replication
    }

    /// How many calls wait on this node.
    pub fn waiting_calls(&self) -> usize {
        self.parts.machine.pending_calls.len()
    }

    /// The current leader, as far as this node knows.
    pub fn lead(&self) -> Lead {
        self.parts.leadership.lead()
    }

    /// Who leads, and each change of it.
    pub fn lead_changes(&self) -> watch::Receiver<Lead> {
        self.parts.leadership.lead_changes()
    }

    /// The leader with its term, and each change of either. It is `None` while no leader is known, and in a priority cluster.
    pub fn term_changes(&self) -> watch::Receiver<Option<LeadInTerm>> {
        self.parts.leadership.term_changes()
    }

    /// Opens a connection to another member, over which clients' calls are forwarded: HTTP/2 from the first byte.
    ///
    /// # Errors
    /// When the member isn't known, can't be reached, or refuses.
    pub async fn open_calls(&self, node_id: NodeId) -> io::Result<BoxedStream> {
        self.parts.connect(node_id, Purpose::Calls).await.map(PeerConnection::into_stream)
    }

    /// Whether the host of a member refuses connections, so that the member has no process. False if the host doesn't respond.
    pub async fn is_refused_by(&self, node_id: NodeId) -> bool {
        let Some(member) = self.parts.roster.member(node_id) else { return false };
        self.parts.dialer.is_refused(&member.peer).await
    }

    /// The connections that other members open to forward calls. `None` when they were taken already.
    pub fn take_calls(&self) -> Option<mpsc::Receiver<CallsFrom>> {
        self.resources.calls.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Notes that a member has forwarded a call. It is then notified of each commit at once, since its clients may wait for
    /// that.
    pub fn note_call_from(&self, node_id: NodeId) {
        self.parts.roster.note_call_from(node_id);
    }

    /// Adds the new node whose peer address is `peer`, a `host:port`. It is a learner until it has caught up, and becomes a
    /// voter by itself then.
    ///
    /// # Errors
    /// When there is no new node there, another change is under way, or this node doesn't lead.
    pub fn add_member<'a>(&'a self, peer: &'a str) -> BoxFuture<'a, Result<Added, ChangeRefused>> {
        Box::pin(async move { self.replication.quorum()?.add(peer, None).await })
    }

    /// Adds the new node at `peer`; once it has caught up, it takes the place of voter `node_id` in one step.
    ///
    /// # Errors
    /// As [`Replica::add_member`], and when there is no such voter.
    pub fn replace_member<'a>(
        &'a self,
        node_id: NodeId,
        peer: &'a str,
    ) -> BoxFuture<'a, Result<Added, ChangeRefused>> {
        Box::pin(async move { self.replication.quorum()?.add(peer, Some(node_id)).await })
    }

    /// Removes a member. A forced removal goes ahead even if the remaining voters aren't known to have a quorum.
    ///
    /// # Errors
    /// When there is no such member, another change is under way, or this node doesn't lead; a leader that is asked to remove
    /// itself hands leadership over and then refuses, so that the caller asks the new leader.
    pub fn remove_member(
        &self,
        node_id: NodeId,
        removal: Removal,
    ) -> BoxFuture<'_, Result<Removed, ChangeRefused>> {
        let replication = self.replication.clone();
        Box::pin(run_to_end(async move { replication.quorum()?.remove(node_id, removal).await }))
    }

    /// Hands leadership over to voter `to`, or to the most suitable one. Returns the new leader.
    ///
    /// # Errors
    /// When this node doesn't lead, or no member can take over; it goes on leading then.
    pub async fn transfer_lead(&self, to: Option<NodeId>) -> Result<NodeId, ChangeRefused> {
        let replication = self.replication.clone();
        run_to_end(async move { replication.hand_over(to).await }).await
    }

    /// Before a graceful stop: if this node leads and another one can, hands leadership over, within 2 s. Calls that
    /// wait here then end with a retriable error.
    pub async fn hand_over(&self) {
        self.replication.leave();
        if self.replication.status().membership.voters.len() < 2 {
            return;
        }
        match timeout(HAND_OVER_WITHIN, self.replication.hand_over(None)).await {
            // Not the leader: there is nothing to give away.
            Ok(Ok(_) | Err(ChangeRefused::Undecided(_))) => {}
            Ok(Err(refused)) => {
                tracing::warn!(%refused, "stopping as the leader: the others will have to elect one");
            }
            Err(_) => tracing::warn!("a hand-over took too long: the others will have to elect a leader"),
        }
    }

    /// Waits until requests are answered, by this node or by a leader that it knows, for at most `within`.
    pub async fn serving(&self, within: Duration) -> bool {
        let mut lead = self.lead_changes();
        let served = lead.wait_for(|lead| !matches!(lead, Lead::Nobody { .. }));
        timeout(within, served).await.is_ok_and(|waited| waited.is_ok())
    }

    /// Waits until the replica has failed, and returns the reason. The process should end then.
    pub async fn failed(&self) -> String {
        self.parts.tasks.failed().await
    }

    /// Makes a snapshot now, in the background. A node that has applied nothing makes none: it may not have voted yet,
    /// and a snapshot beside a log without a vote looks like a lost vote.
    pub async fn trigger_snapshot(&self) {
        self.replication.trigger_snapshot().await;
    }

    /// Stops gracefully: waiting calls end with a retriable error, then the log is closed.
    pub async fn stop(&self) {
        let parts = &self.parts;
        parts.leadership.end_term(LeaderPhase::NotLeading);
        parts.machine.events.close();
        parts.tasks.stopped.cancel();
        drop(self.resources.endpoint.lock().unwrap_or_else(PoisonError::into_inner).take());
        self.replication.stop().await;
        // The directory stays locked until the log's last write, which would damage the log of the next process.
        self.resources.log.close().await;
        drop(self.resources.directory.lock().unwrap_or_else(PoisonError::into_inner).take());
    }
}
