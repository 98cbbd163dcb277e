//! Applies committed entries to the lock table, and moves its state to and from snapshot files.

pub(crate) mod access_in_force;
pub(crate) mod events;
mod frozen_states;
pub(crate) mod holders;
pub(crate) mod missed_entries;
pub(crate) mod observer;
pub(crate) mod own_entries;
pub(crate) mod pending_calls;
mod snapshot_maker;
pub(crate) mod tickets;

use crate::log_answer::{LogAnswer, Position};
use crate::measures::Measures;
use crate::raft_types::{
    self, EntryBytes, EntryReplies, LogId, Payload, SnapshotMeta, StoredMembership, is_quorum,
};
use crate::state_machine::access_in_force::AccessInForce;
use crate::state_machine::events::Events;
use crate::state_machine::holders::Holders;
use crate::state_machine::missed_entries::MissedEntries;
use crate::state_machine::observer::{ObservedContent, ObservedEntry, Observer};
use crate::state_machine::own_entries::{AppliedHere, OwnEntries};
use crate::state_machine::pending_calls::PendingCalls;
use crate::state_machine::tickets::Tickets;
use crate::storage::directory_error::IF_NO_NODE_STARTS;
use crate::storage::replay::index_of;
use crate::storage::snapshot_store::{SnapshotFile, SnapshotStore};
use frozen_states::FrozenStates;
use kunci_core::cell::Federation;
use kunci_core::command::{Command, Entry};
use kunci_core::reply::AppliedEntry;
use kunci_core::{LockTable, Restore};
use kunci_process::files::work;
use kunci_transport::NodeVersion;
use kunci_types::{LogIndex, NodeId, RaftTerm, ReplicationMode};
pub(crate) use snapshot_maker::SnapshotMaker;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;
use tokio::sync::watch;

/// The state and the receivers of its changes; shared by all tasks.
pub(crate) struct Machine {
    pub(crate) replication: ReplicationMode,
    version: NodeVersion,
    state: RwLock<MachineState>,
    pub(crate) events: Arc<Events>,
    pub(crate) own_entries: OwnEntries,
    pub(crate) pending_calls: Arc<PendingCalls>,
    pub(crate) holders: Holders,
    pub(crate) tickets: Arc<Tickets>,
    pub(crate) observer: Option<Arc<dyn Observer>>,
    pub(crate) measures: Arc<Measures>,
    pub(crate) missed: Arc<MissedEntries>,
    /// The access rules. They are updated before the replies of the entry that changes them are given.
    pub(crate) access: watch::Sender<AccessInForce>,
    /// The view of the federation, updated as the access rules are.
    pub(crate) federation: watch::Sender<Option<Arc<Federation>>>,
    /// Entries up to this one were in the log when this process started. They aren't measured, and this node may have made them.
    log_end_at_start: AtomicU64,
    /// The term in the ids of the entries that this node makes as the leader; 0 before it has led.
    own_term: AtomicU64,
    frozen_states: OnceLock<FrozenStates>,
}

/// The table, and the last log entry that was applied to it.
pub(crate) struct MachineState {
    pub(crate) table: LockTable,
    last: Option<LogId>,
    /// The index of `last`, as clients see it.
    applied_index: LogIndex,
    membership: StoredMembership,
    /// How many steps the last entry took.
    steps: u32,
    /// The largest node id that was ever in a membership. Ids are given out once.
    ids_used: NodeId,
    /// Bytes of the entries applied since the last snapshot.
    unsnapped_bytes: u64,
}

impl MachineState {
    pub(crate) fn applied_index(&self) -> LogIndex {
        self.applied_index
    }

    pub(crate) fn ids_used(&self) -> NodeId {
        self.ids_used
    }

    pub(crate) fn has_applied(&self, entry: LogId) -> bool {
        self.last >= Some(entry)
    }

    /// Whether these nodes are a majority of each set of voters.
    pub(crate) fn is_quorum(&self, nodes: &[NodeId]) -> bool {
        is_quorum(self.membership.membership().get_joint_config(), |voter| nodes.contains(voter))
    }

    /// The place of a node among the members, and their number.
    pub(crate) fn rank_of(&self, node_id: NodeId) -> Option<(u64, u64)> {
        let members = || self.membership.membership().nodes();
        Some((members().position(|(id, _)| *id == node_id)? as u64, members().count() as u64))
    }

    fn apply(&mut self, entry: &Entry) -> AppliedEntry {
        #[cfg(kunci_inject)]
        if let Some(applied) = crate::injected::with(|injected| injected.apply(&mut self.table, entry)) {
            return applied;
        }
        self.table.apply(entry)
    }

    /// Shows an entry to the simulator before it is applied.
    #[cfg(kunci_inject)]
    fn show(&self, id: LogId, index: LogIndex, commands: &[Command], membership: Option<&StoredMembership>) {
        let voters = membership.map(|stored| stored.membership().get_joint_config().clone());
        let entry = crate::injected::EntryToApply {
            term: RaftTerm::new(id.leader_id.term),
            index,
            after: self.applied_index,
            commands,
            table: &self.table,
            voters,
        };
        crate::injected::show(|watching| watching.applies(&entry));
    }

    /// A table that has the entries up to `last` in it, without members.
    fn of(table: LockTable, last: Option<LogId>, replication: ReplicationMode) -> Self {
        Self {
            table,
            last,
            applied_index: last.map(|last| index_of(last, replication)).unwrap_or_default(),
            membership: StoredMembership::default(),
            steps: 0,
            ids_used: NodeId::default(),
            unsnapped_bytes: 0,
        }
    }
}

impl Machine {
    /// Reads the state. No entry is applied meanwhile, so the read must be short.
    pub(crate) fn view<T>(&self, view: impl FnOnce(&MachineState) -> T) -> T {
        view(&self.state())
    }

    /// A view of the table, with its place in the log's order: after all applied entries.
    pub(crate) fn answered<T>(&self, view: impl FnOnce(&LockTable) -> T) -> LogAnswer<T> {
        let state = self.state();
        LogAnswer {
            value: view(&state.table),
            position: Position { index: state.applied_index(), place: state.steps },
            revision: state.table.revision(),
            cluster_time: state.table.now(),
        }
    }

    pub(crate) fn unsnapped_bytes(&self) -> u64 {
        self.state().unsnapped_bytes
    }

    // If applying an entry panics, the replica stops, so a broken state is never read.
    fn state(&self) -> RwLockReadGuard<'_, MachineState> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn state_mut(&self) -> RwLockWriteGuard<'_, MachineState> {
        self.state.write().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn index_of(&self, id: LogId) -> LogIndex {
        index_of(id, self.replication)
    }

    /// Applies the next entry, and notifies the calls that wait for it. After an error the replica must stop.
    pub(crate) fn apply_entry(&self, id: LogId, bytes: &EntryBytes) -> io::Result<EntryReplies> {
        let index = self.index_of(id);
        let (entry, proposer) = self.own_entries.take(bytes).unzip();
        let entry = entry.map_or_else(|| Entry::decode(&bytes.0), Ok);
        let entry = entry.map_err(|error| {
            io::Error::other(format!("read log entry {index}: {error}; {IF_NO_NODE_STARTS}"))
        })?;
        for command in &entry.commands {
            if let Command::RaiseFeatureLevel(raise) = command {
                self.version.check_knows(raise.level)?;
            }
        }
        let began = kunci_process::now();
        let mut state = self.state_mut();
        #[cfg(kunci_inject)]
        state.show(id, index, &entry.commands, None);
        let before = state.table.now();
        debug_assert!(Some(id) > state.last, "entry {id} is applied after {:?}", state.last);
        // The library handles an error better than a panic, and the process must end with a message.
        let applied = catch_unwind(AssertUnwindSafe(|| state.apply(&entry))).map_err(|_| {
            io::Error::other(format!("apply log entry {index}: an invariant is broken (see above)"))
        })?;
        (state.last, state.applied_index) = (Some(id), index);
        #[cfg(kunci_inject)]
        crate::injected::show(|watching| watching.applied(index, &entry.commands, &applied, &state.table));
        state.steps = applied.steps;
        state.unsnapped_bytes += bytes.0.len() as u64;
        let now = state.table.now();
        self.publish(&state.table);
        if let Some(states) = self.frozen_states.get() {
            states.after_entry(index, before, &state.table);
        }
        drop(state);
        let (ended, is_new) =
            (kunci_process::now(), index.get() > self.log_end_at_start.load(Ordering::Relaxed));
        if is_new && !self.missed.contains(index) {
            self.measures.apply.record_time(ended.saturating_duration_since(began));
            self.measures.applied(&applied, bytes.0.len());
        }
        let AppliedEntry { mut replies, answers, events, sessions, moved_away, .. } = applied;
        let is_awaited = proposer.is_some();
        if let Some(proposer) = proposer {
            let waiting = self.pending_calls.register_queued(&entry.commands, &replies);
            drop(proposer.send(AppliedHere { waiting, during: began..ended }));
        }
        self.holders.tell(&events, &sessions);
        self.holders.follow_moved(&moved_away);
        self.events.add(&events, entry.provenance.wall());
        let term = RaftTerm::new(id.leader_id.term);
        self.tickets.note_entry((term, index, now), entry.provenance.tickets(), &replies);
        let is_of_other_leader = is_new && term.get() != self.own_term.load(Ordering::Relaxed);
        match &self.observer {
            Some(observer) if is_of_other_leader && !observer.sees_other_leaders() => {
                observer.left_out(index);
            }
            Some(observer) => {
                let is_needed = is_awaited || !is_of_other_leader;
                let replies = if is_needed { replies.clone() } else { std::mem::take(&mut replies) };
                let what = ObservedContent::Commands { entry, replies, events, sessions };
                observer.applied(ObservedEntry { index, cluster_time: now, what });
            }
            None => {}
        }
        self.pending_calls.answer(index, now, answers);
        Ok(EntryReplies { now, replies })
    }

    fn publish(&self, table: &LockTable) {
        if !self.access.borrow().is_of(table) {
            self.access.send_replace(AccessInForce::of(table));
        }
        if let Some(view) = table.federation()
            && self.federation.borrow().as_ref().is_none_or(|known| !Arc::ptr_eq(known, view))
        {
            self.federation.send_replace(Some(Arc::clone(view)));
        }
    }

    /// From now on the state is frozen each time that cluster time passes a multiple of `every`.
    pub(crate) fn freeze_every(&self, every: Duration) -> &FrozenStates {
        self.frozen_states.get_or_init(|| FrozenStates::new(every))
    }

    /// Notes that the entries up to `log_end` were in the log when this process started.
    pub(crate) fn starts_with(&self, log_end: LogIndex) {
        self.log_end_at_start.store(log_end.get(), Ordering::Relaxed);
    }

    /// Notes that entries whose ids have this term are this node's own. Call this before the node appends the first.
    pub(crate) fn leads_in(&self, term: RaftTerm) {
        self.own_term.store(term.get(), Ordering::Relaxed);
    }

    fn apply_other(&self, id: LogId, membership: Option<StoredMembership>) {
        let mut state = self.state_mut();
        #[cfg(kunci_inject)]
        state.show(id, self.index_of(id), &[], membership.as_ref());
        debug_assert!(Some(id) > state.last, "entry {id} is applied after {:?}", state.last);
        (state.last, state.applied_index) = (Some(id), self.index_of(id));
        state.steps = 0;
        if let Some(membership) = membership {
            let largest = membership.membership().nodes().map(|(id, _)| *id).max().unwrap_or_default();
            state.ids_used = state.ids_used.max(largest);
            if let Some(observer) = &self.observer {
                let (cluster_time, what) = (state.table.now(), ObservedContent::members(&membership));
                observer.applied(ObservedEntry { index: LogIndex::new(id.index), cluster_time, what });
            }
            state.membership = membership;
        }
    }

    /// Replaces the state with another node's table, which has the entries up to `last` in it.
    pub(crate) fn replace(&self, table: LockTable, last: LogId) -> io::Result<()> {
        self.install(MachineState::of(table, Some(last), self.replication))
    }

    /// Leaves a table without records, to which no entry may be applied. A follower takes its records only for guesses, and for
    /// reads that check their revision.
    fn take_records(&self) -> LockTable {
        let table = &mut self.state_mut().table;
        std::mem::replace(table, table.without_records())
    }

    /// Replaces the state with `restored`. After an error the replica must stop.
    fn install(&self, restored: MachineState) -> io::Result<()> {
        self.version.check_knows(restored.table.feature_level())?;
        let (revision, index) = (restored.table.revision(), restored.applied_index());
        self.publish(&restored.table);
        let replaced = std::mem::replace(&mut *self.state_mut(), restored);
        // Freeing a large table takes longer than a heartbeat.
        kunci_process::spawn(async { drop(kunci_process::blocking(|| drop(replaced)).await) });
        self.events.reset(revision);
        self.holders.let_go();
        self.tickets.note_skipped_entries();
        self.measures.snapshots_received.count();
        if let Some(observer) = &self.observer {
            observer.skipped(index);
        }
        Ok(())
    }
}

/// The state with its snapshots.
#[derive(Clone)]
pub struct StateMachine {
    machine: Arc<Machine>,
    pub(crate) snapshots: SnapshotStore,
}

impl StateMachine {
    /// The state of the newest snapshot, or that of a new cluster.
    ///
    /// # Errors
    /// When the snapshot can't be read, or is of a later feature level.
    pub fn open(snapshots: SnapshotStore) -> io::Result<Self> {
        Self::observed(snapshots, ReplicationMode::Quorum, NodeVersion::default(), None)
    }

    /// As [`StateMachine::open`], for any replication mode and release, and with an observer.
    pub(crate) fn observed(
        snapshots: SnapshotStore,
        replication: ReplicationMode,
        version: NodeVersion,
        observer: Option<Arc<dyn Observer>>,
    ) -> io::Result<Self> {
        let state = match snapshots.newest() {
            Some(snapshot) => restore(&snapshot, replication)?,
            None => MachineState::of(LockTable::new(), None, replication),
        };
        version.check_knows(state.table.feature_level())?;
        let events = Events::new(state.table.revision());
        let access = watch::Sender::new(AccessInForce::of(&state.table));
        let federation = watch::Sender::new(state.table.federation().cloned());
        let machine = Arc::new(Machine {
            replication,
            version,
            state: RwLock::new(state),
            events,
            own_entries: OwnEntries::default(),
            pending_calls: Arc::default(),
            holders: Holders::default(),
            tickets: Arc::default(),
            observer,
            measures: Arc::default(),
            missed: Arc::default(),
            access,
            federation,
            log_end_at_start: AtomicU64::new(0),
            own_term: AtomicU64::new(0),
            frozen_states: OnceLock::new(),
        });
        Ok(Self { machine, snapshots })
    }

    pub(crate) fn machine(&self) -> Arc<Machine> {
        Arc::clone(&self.machine)
    }

    /// The last entry that is applied, and the membership at that place.
    pub(crate) fn last_applied(&self) -> (Option<LogId>, StoredMembership) {
        self.machine.view(|state| (state.last, state.membership.clone()))
    }

    /// Applies the next entry of a quorum's log. After an error the replica must stop.
    pub(crate) fn apply_next(&self, entry: raft_types::Entry) -> io::Result<EntryReplies> {
        let membership = match entry.payload {
            Payload::Normal(bytes) => return self.machine.apply_entry(entry.log_id, &bytes),
            Payload::Blank => None,
            Payload::Membership(membership) => Some(StoredMembership::new(Some(entry.log_id), membership)),
        };
        self.machine.apply_other(entry.log_id, membership);
        Ok(EntryReplies::default())
    }

    /// Keeps the snapshot of a quorum's leader, and takes over its state. After an error the replica must stop.
    pub(crate) async fn install(&self, snapshot: SnapshotFile) -> io::Result<()> {
        debug_assert!(
            snapshot.meta().last_log_id >= self.last_applied().0,
            "a snapshot takes back no applied entry"
        );
        let (snapshots, machine) = (self.snapshots.clone(), self.machine());
        let kept = async move {
            let snapshot = snapshots.keep(snapshot).await?;
            drop(machine.take_records());
            restore(&snapshot, ReplicationMode::Quorum)
        };
        self.machine.install(work(self.snapshots.files(), kept).await?)
    }

    /// Freezes the state as it is now, for a snapshot.
    pub(crate) fn snapshot_maker(&self) -> SnapshotMaker {
        // Freezing is O(1): what is applied afterwards copies what it changes.
        let mut state = self.machine.state_mut();
        debug_assert!(
            *state.membership.log_id() <= state.last,
            "the members of a state are those of an applied entry"
        );
        state.unsnapped_bytes = 0;
        if let Some(observer) = &self.machine.observer {
            observer.will_be_skipped(state.applied_index());
        }
        SnapshotMaker {
            measures: Arc::clone(&self.machine.measures),
            meta: SnapshotMeta { last_log_id: state.last, last_membership: state.membership.clone() },
            ids_used: state.ids_used,
            frozen: Some(state.table.snapshot()),
            snapshots: self.snapshots.clone(),
        }
    }
}

fn restore(snapshot: &SnapshotFile, replication: ReplicationMode) -> io::Result<MachineState> {
    let mut restore = Restore::default();
    for chunk in snapshot.chunks()? {
        restore.chunk(&chunk?).map_err(io::Error::other)?;
    }
    let table = restore.finish().map_err(io::Error::other)?;
    #[cfg(kunci_inject)]
    let table = crate::injected::with(|injected| injected.restored(table.clone())).unwrap_or(table);
    let SnapshotMeta { last_log_id, last_membership: membership } = snapshot.meta().clone();
    Ok(MachineState {
        membership,
        ids_used: snapshot.ids_used(),
        ..MachineState::of(table, last_log_id, replication)
    })
}
