//! Applies the entries of a priority node in order, keeps them for followers and queues them for the disk.
//!
//! A node applies either its own entries or another node's, never both at once. Nothing here waits for a follower or a disk.
//!
//! Only one leader ever makes the entries of a block (a range of indexes and tokens that belongs to one node), so two nodes that
//! have the same index have the same state.

use super::block::{Block, BlockUse};
use crate::log_answer::Refusal;
use crate::mode::WrittenEntry;
use crate::raft_types::{EntryBytes, EntryReplies, LogId};
use crate::replica_parts::ReplicaParts;
use crate::state_machine::{SnapshotMaker, StateMachine};
use kunci_core::{LockTable, Snapshot};
use kunci_process::Moment;
use kunci_types::{LogIndex, RaftTerm};
use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{Notify, mpsc};

/// A follower that is this many bytes behind gets the whole state instead.
const LAG_BYTES_MAX: i64 = 4 << 20;
/// The node fails when this many bytes wait for its disk. It has tried to hand leadership over long before that.
const UNWRITTEN_BYTES_MAX: i64 = 256 << 20;
/// What an entry takes in memory beside its bytes.
const ENTRY_OVERHEAD_BYTES: i64 = 64;

/// An entry with its index.
pub(super) type IndexedEntry = (LogIndex, EntryBytes);

pub(super) struct NodeHistory {
    parts: Arc<ReplicaParts>,
    state_machine: StateMachine,
    inner: Mutex<HistoryEnd>,
    /// Notified when there is something for the disk.
    pub(super) has_unwritten: Notify,
}

#[derive(Default)]
struct HistoryEnd {
    index: LogIndex,
    /// The log's own index for its next record.
    next_record: u64,
    /// While this node leads: the time at which it must stop appending, unless the task in `leader.rs` runs and extends it.
    leads_until: Option<Moment>,
    /// The last entries, up to `LAG_BYTES_MAX`, and the index before them.
    recent: VecDeque<IndexedEntry>,
    recent_bytes: i64,
    before_recent: LogIndex,
    followers: Vec<(mpsc::UnboundedSender<IndexedEntry>, Arc<AtomicI64>)>,
    unwritten: Unwritten,
}

/// What must be written to disk, in this order.
#[derive(Default)]
pub(super) struct Unwritten {
    /// A state that has replaced all earlier entries.
    pub(super) state: Option<(LogId, SnapshotMaker)>,
    pub(super) entries: Vec<(LogId, EntryBytes)>,
    bytes: i64,
}

/// What a follower lacks.
pub(super) enum Lacking {
    Entries(Vec<IndexedEntry>),
    State(LogIndex, Box<Snapshot>),
}

/// The stream of new entries for one follower. It ends when the follower is too far behind, or this node's state is replaced.
pub(super) struct EntryFeed {
    pub(super) entries: mpsc::UnboundedReceiver<IndexedEntry>,
    lag_bytes: Arc<AtomicI64>,
}

impl EntryFeed {
    /// Lets the follower lag by this many bytes more, or less if it is negative.
    pub(super) fn allow(&self, bytes: i64) {
        self.lag_bytes.fetch_sub(bytes, Ordering::Relaxed);
    }
}

/// The bytes that an entry or a chunk of this length counts for.
pub(super) fn weight(length: usize) -> i64 {
    i64::try_from(length).unwrap_or(i64::MAX).saturating_add(ENTRY_OVERHEAD_BYTES)
}

impl NodeHistory {
    /// The history of a node whose state and log both end with the entry `last`.
    pub(super) fn new(parts: Arc<ReplicaParts>, state_machine: StateMachine, last: Option<LogId>) -> Self {
        let index = last.map(|last| parts.machine.index_of(last)).unwrap_or_default();
        let next_record = last.map_or(0, |last| last.index + 1);
        let inner =
            Mutex::new(HistoryEnd { index, next_record, before_recent: index, ..HistoryEnd::default() });
        Self { parts, state_machine, inner, has_unwritten: Notify::new() }
    }

    /// Lets this node append as the leader until `until`, a time of `kunci_process::boot_now`. `None` ends that.
    pub(super) fn lead_until(&self, until: Option<Moment>) {
        self.end().leads_until = until;
    }

    /// Whether this node leads. After a stall it doesn't, although it may not have noticed yet.
    pub(super) fn leads(&self) -> bool {
        self.end().leads()
    }

    /// Applies an entry that this node has made as the leader. `begins` names a new block of tokens, if the entry is its first.
    pub(super) fn append(&self, entry: EntryBytes, begins: Option<Block>) -> Result<WrittenEntry, Refusal> {
        let mut end = self.end();
        let index = begins.map_or(end.index.next(), Block::first_index);
        let is_used_up = || {
            self.parts.machine.view(|state| BlockUse::at(end.index, state.table.revision())) == BlockUse::All
        };
        // What is appended after the stop would never reach the disk.
        if !end.leads()
            || self.parts.tasks.stopped.is_cancelled()
            || index <= end.index
            || (begins.is_none() && is_used_up())
        {
            return Err(Refusal::NoLeader);
        }
        // A priority cluster stores an entry's index in the term field of the entry's id.
        self.parts.machine.leads_in(RaftTerm::new(index.get()));
        let replies = self.apply(&mut end, index, entry).map_err(|_| Refusal::OutcomeUnknown)?;
        Ok(WrittenEntry { index, replies })
    }

    /// Applies an entry of another node.
    pub(super) fn follow(&self, index: LogIndex, entry: EntryBytes) -> io::Result<()> {
        let mut end = self.end();
        let begins_block = index == Block::of_index(index).first_index();
        end.check_follows(index, begins_block || index == end.index.next())?;
        self.apply(&mut end, index, entry).map(drop)
    }

    /// Replaces the state by a newer one, which has the entries up to `index` in it.
    pub(super) fn replace(&self, index: LogIndex, table: LockTable) -> io::Result<()> {
        let mut end = self.end();
        end.check_follows(index, true)?;
        let id = LogId::new_term_index(index.get(), end.next_record);
        self.parts
            .machine
            .replace(table, id)
            .inspect_err(|error| self.parts.tasks.fail(error.to_string()))?;
        let unwritten =
            Unwritten { state: Some((id, self.state_machine.snapshot_maker())), ..Unwritten::default() };
        *end = HistoryEnd {
            index,
            next_record: id.index + 1,
            before_recent: index,
            unwritten,
            ..HistoryEnd::default()
        };
        self.has_unwritten.notify_one();
        Ok(())
    }

    /// What a follower with the entries up to `index` lacks, and all that follows; `None` if it is ahead of this node.
    pub(super) fn feed(&self, index: LogIndex) -> Option<(Lacking, EntryFeed)> {
        let mut end = self.end();
        if index > end.index {
            return None;
        }
        let known = end.recent.partition_point(|(recent, _)| *recent <= index);
        let last_known = known
            .checked_sub(1)
            .and_then(|at| end.recent.get(at))
            .map_or(end.before_recent, |(index, _)| *index);
        let lacking = if last_known == index {
            Lacking::Entries(end.recent.range(known..).cloned().collect())
        } else {
            Lacking::State(end.index, Box::new(self.parts.machine.view(|state| state.table.snapshot())))
        };
        let ((sender, entries), lag_bytes) = (mpsc::unbounded_channel(), Arc::<AtomicI64>::default());
        end.followers.retain(|(follower, _)| !follower.is_closed());
        end.followers.push((sender, Arc::clone(&lag_bytes)));
        Some((lacking, EntryFeed { entries, lag_bytes }))
    }

    pub(super) fn take_unwritten(&self) -> Unwritten {
        std::mem::take(&mut self.end().unwritten)
    }

    /// Freezes the state as it is now, for a snapshot; `None` without a state.
    pub(super) fn snapshot_maker(&self) -> Option<SnapshotMaker> {
        (self.end().index > LogIndex::default()).then(|| self.state_machine.snapshot_maker())
    }

    /// Fails the replica if the entry can't be applied.
    fn apply(&self, end: &mut HistoryEnd, index: LogIndex, entry: EntryBytes) -> io::Result<EntryReplies> {
        let id = LogId::new_term_index(index.get(), end.next_record);
        let applied = self.parts.machine.apply_entry(id, &entry);
        let replies = applied.inspect_err(|error| {
            end.leads_until = None;
            self.parts.tasks.fail(error.to_string());
        })?;
        (end.index, end.next_record) = (index, id.index + 1);
        let bytes = weight(entry.0.len());
        end.followers.retain(|(follower, lag_bytes)| {
            lag_bytes.fetch_add(bytes, Ordering::Relaxed) < LAG_BYTES_MAX
                && follower.send((index, entry.clone())).is_ok()
        });
        if end.unwritten.entries.is_empty() {
            self.has_unwritten.notify_one();
        }
        end.unwritten.entries.push((id, entry.clone()));
        end.unwritten.bytes += bytes;
        if end.unwritten.bytes > UNWRITTEN_BYTES_MAX {
            self.parts
                .tasks
                .fail(format!("more than {} MiB of the log wait for the disk", UNWRITTEN_BYTES_MAX >> 20));
        }
        end.keep_recent(index, entry);
        Ok(replies)
    }

    fn end(&self) -> MutexGuard<'_, HistoryEnd> {
        // A panic while this mutex is held ends the process, so poisoning can be ignored.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl HistoryEnd {
    fn leads(&self) -> bool {
        self.leads_until.is_some_and(|until| kunci_process::boot_now() < until)
    }

    fn check_follows(&self, index: LogIndex, fits: bool) -> io::Result<()> {
        if fits && index > self.index && self.leads_until.is_none() {
            return Ok(());
        }
        Err(io::Error::other(format!("entry {index} can't follow this node's entry {}", self.index)))
    }

    fn keep_recent(&mut self, index: LogIndex, entry: EntryBytes) {
        self.recent_bytes += weight(entry.0.len());
        self.recent.push_back((index, entry));
        while self.recent_bytes > LAG_BYTES_MAX
            && let Some((oldest, entry)) = self.recent.pop_front()
        {
            self.recent_bytes -= weight(entry.0.len());
            self.before_recent = oldest;
        }
    }
}
