//! The bounded queue between the replica and the writer of the audit log.
//!
//! Events that don't fit are counted, and a gap record in their place says how many are missing. Adding to the queue waits for
//! space only while a node starts.

use super::denial_budget::DenialBudget;
use super::denied::{Denied, DeniedInSession};
use kunci_replica::data_directory::DirectoryLock;
use kunci_replica::{ObservedContent, ObservedEntry};
use kunci_types::{LogIndex, NodeId, Origin, SessionId};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The most commands and events in the queue: about two seconds' worth at full speed, at about 500 bytes each.
const WEIGHT_MAX: usize = 131_072;
/// The total time that a starting node may wait for space in the queue. It replays its log faster than the log was written, and
/// no call is delayed by the wait.
const REPLAY_WAIT_MAX: Duration = Duration::from_secs(2);
/// The interval between checks for free space in the queue.
const ROOM_EVERY: Duration = Duration::from_millis(1);
/// An entry of this weight takes long to apply, and about as long to record.
const LARGE_ENTRY_WEIGHT: usize = 8_192;

/// An input of the writer.
#[derive(Debug)]
pub(super) enum AuditInput {
    Begins { node_id: NodeId, cluster_id: String, index: LogIndex },
    Seen(Box<ObservedEntry>),
    Covered { index: LogIndex },
    Skipped { index: LogIndex },
    Follows { index: LogIndex },
    Denied(Box<DeniedInSession>),
    Backup { origin: Origin, revision: u64 },
}

/// The records that are missing at one place.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct MissingRecords {
    /// An upper bound on their number: the commands and events that were dropped.
    pub(super) count: u64,
    /// The first and the last log entry whose records are missing.
    pub(super) entries: Option<(LogIndex, LogIndex)>,
}

impl MissingRecords {
    pub(super) fn is_nothing(self) -> bool {
        self == Self::default()
    }

    fn entry(&mut self, index: LogIndex, count: usize) {
        self.count += count as u64;
        self.entries = Some((self.entries.map_or(index, |(first, _)| first), index));
    }
}

/// The queue, and what has been counted.
#[derive(Debug)]
pub(super) struct Queue {
    waiting: Mutex<WaitingRecords>,
    changed: Condvar,
    pub(super) counts: Counts,
}

impl Default for Queue {
    fn default() -> Self {
        Self::holding(WEIGHT_MAX)
    }
}

/// Counts since the start.
#[derive(Debug, Default)]
pub(super) struct Counts {
    pub(super) written: AtomicU64,
    pub(super) missing: AtomicU64,
    pub(super) failures: AtomicU64,
}

#[derive(Debug, Default)]
struct WaitingRecords {
    /// Each input, with the records that are missing before it.
    said: VecDeque<(MissingRecords, AuditInput)>,
    /// How many inputs have ever been added, and how many of them are in the files.
    added: u64,
    written: u64,
    weight: usize,
    weight_max: usize,
    missing: MissingRecords,
    denied: DenialBudget,
    /// Refused non-waiting acquires have their own budget, so that polling clients don't displace records of denied access.
    tries: DenialBudget,
    /// While the node starts: the last entry that may wait for space, and the total waiting time that is left.
    starting: Option<(LogIndex, Duration)>,
    phase: QueuePhase,
    /// The lock of the data directory, which the audit log may be in.
    lock: Option<DirectoryLock>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum QueuePhase {
    #[default]
    Open,
    /// Nothing more is accepted.
    Closed,
    /// Closed, and everything is written.
    Over,
}

/// The next item for the writer.
#[derive(Debug)]
pub(super) enum QueueItem {
    /// An input, and the records that are missing before it.
    Said(MissingRecords, AuditInput),
    /// The queue is empty, and these records are missing.
    Missing(MissingRecords),
    /// Nothing came in time.
    Nothing,
    /// Nothing will come any more.
    Closed,
}

impl Queue {
    /// A queue with this capacity.
    pub(super) fn holding(weight_max: usize) -> Self {
        let waiting = Mutex::new(WaitingRecords { weight_max, ..WaitingRecords::default() });
        Self { waiting, changed: Condvar::new(), counts: Counts::default() }
    }

    /// Adds a rare input, even if the queue is full.
    pub(super) fn push_always(&self, said: AuditInput) {
        debug_assert!(
            !matches!(said, AuditInput::Seen(_) | AuditInput::Denied(_) | AuditInput::Backup { .. }),
            "a record passes the bound"
        );
        self.push(said, 0);
    }

    /// Notes that the starting node replays its log up to `log_end`. Those entries may wait for space in the queue.
    pub(super) fn starts_with(&self, log_end: LogIndex) {
        self.waiting().starting = Some((log_end, REPLAY_WAIT_MAX));
    }

    pub(super) fn push_seen(&self, seen: ObservedEntry) {
        let weight = weight_of(&seen);
        if weight > 0 {
            self.wait_for_room(seen.index, weight);
            self.push(AuditInput::Seen(Box::new(seen)), weight);
        }
    }

    /// Waits for space in the queue, but only while a starting node replays its log, and for at most `REPLAY_WAIT_MAX` in all.
    fn wait_for_room(&self, index: LogIndex, weight: usize) {
        loop {
            let mut waiting = self.waiting();
            let Some((log_end, left)) = waiting.starting else { return };
            if waiting.weight + weight <= waiting.weight_max || waiting.phase != QueuePhase::Open {
                return;
            }
            let Some(less) = left.checked_sub(ROOM_EVERY).filter(|_| index <= log_end) else {
                waiting.starting = None;
                return;
            };
            waiting.starting = Some((log_end, less));
            drop(waiting);
            std::thread::sleep(ROOM_EVERY);
        }
    }

    pub(super) fn push_denied(&self, denied: Denied, session: Option<SessionId>) {
        let now = kunci_process::now();
        let mut waiting = self.waiting();
        if !waiting.denied.take(&denied.origin, now) {
            waiting.missing.count += 1;
            self.counts.missing.fetch_add(1, Ordering::Relaxed);
            return;
        }
        drop(waiting);
        self.push(AuditInput::Denied(Box::new((denied, session))), 1);
    }

    /// Queues the record of a refused non-waiting acquire. Polling is ordinary use, so those beyond the budget are dropped
    /// without a gap record, which would make it uncertain who held a lock.
    pub(super) fn push_refused_try(&self, denied: Denied, session: Option<SessionId>) {
        let has_room = self.waiting().tries.take(&denied.origin, kunci_process::now());
        if has_room {
            self.push(AuditInput::Denied(Box::new((denied, session))), 1);
        }
    }

    pub(super) fn push_backup(&self, origin: Origin, revision: u64) {
        self.push(AuditInput::Backup { origin, revision }, 1);
    }

    fn push(&self, said: AuditInput, weight: usize) {
        let mut waiting = self.waiting();
        if waiting.phase != QueuePhase::Open {
            return;
        }
        if weight > 0 && waiting.weight + weight > waiting.weight_max {
            match &said {
                AuditInput::Seen(seen) => waiting.missing.entry(seen.index, weight),
                _ => waiting.missing.count += 1,
            }
            self.counts.missing.fetch_add(weight as u64, Ordering::Relaxed);
            return;
        }
        waiting.weight += weight;
        let missing = std::mem::take(&mut waiting.missing);
        waiting.said.push_back((missing, said));
        waiting.added += 1;
        // The writer empties the queue before it sleeps again, so only the first item needs to wake it.
        if waiting.said.len() == 1 {
            self.changed.notify_one();
        }
    }

    /// The next item; waits for it for at most `within`.
    pub(super) fn next(&self, within: Duration) -> QueueItem {
        let mut waiting = self.waiting();
        if waiting.said.is_empty() && waiting.phase == QueuePhase::Open && waiting.missing.is_nothing() {
            waiting = self.changed.wait_timeout(waiting, within).unwrap_or_else(PoisonError::into_inner).0;
        }
        if let Some((missing, said)) = waiting.said.pop_front() {
            if let AuditInput::Seen(seen) = &said {
                waiting.weight = waiting.weight.saturating_sub(weight_of(seen));
            } else if let AuditInput::Denied(_) | AuditInput::Backup { .. } = &said {
                waiting.weight = waiting.weight.saturating_sub(1);
            }
            return QueueItem::Said(missing, said);
        }
        debug_assert_eq!(waiting.weight, 0, "an empty queue has lost room");
        let missing = std::mem::take(&mut waiting.missing);
        match (missing.is_nothing(), waiting.phase) {
            (false, _) => QueueItem::Missing(missing),
            (true, QueuePhase::Open) => QueueItem::Nothing,
            (true, QueuePhase::Closed | QueuePhase::Over) => QueueItem::Closed,
        }
    }

    /// Notes that the inputs which the writer has taken are in the files.
    pub(super) fn note_written(&self) {
        let mut waiting = self.waiting();
        waiting.written = waiting.added - waiting.said.len() as u64;
    }

    /// Returns a test of whether all inputs that were added by now are in the files.
    pub(super) fn mark(&self) -> impl Fn() -> bool {
        let added = self.waiting().added;
        move || self.waiting().written >= added
    }

    /// Whether the input is a large entry, and the writer has time to spare.
    pub(super) fn should_postpone(&self, input: &AuditInput) -> bool {
        matches!(input, AuditInput::Seen(seen) if weight_of(seen) >= LARGE_ENTRY_WEIGHT)
            && self.weight() < LARGE_ENTRY_WEIGHT
    }

    /// Sleeps, unless or until the queue is closed.
    pub(super) fn sleep(&self, time: Duration) {
        let waiting = self.waiting();
        let is_open = |waiting: &mut WaitingRecords| waiting.phase == QueuePhase::Open;
        drop(self.changed.wait_timeout_while(waiting, time, is_open));
    }

    pub(super) fn close(&self) {
        let mut waiting = self.waiting();
        if waiting.phase == QueuePhase::Open {
            waiting.phase = QueuePhase::Closed;
        }
        self.changed.notify_all();
    }

    pub(super) fn is_closed(&self) -> bool {
        self.waiting().phase != QueuePhase::Open
    }

    /// Keeps the data directory locked until the writer has ended.
    pub(super) fn keep_until_end(&self, lock: DirectoryLock) {
        let mut waiting = self.waiting();
        waiting.lock = Some(lock).filter(|_| waiting.phase != QueuePhase::Over);
    }

    pub(super) fn end(&self) {
        let mut waiting = self.waiting();
        (waiting.phase, waiting.lock) = (QueuePhase::Over, None);
    }

    pub(super) fn is_over(&self) -> bool {
        self.waiting().phase == QueuePhase::Over
    }

    pub(super) fn weight(&self) -> usize {
        self.waiting().weight
    }

    fn waiting(&self) -> MutexGuard<'_, WaitingRecords> {
        // The state is consistent between any two operations, so a poisoned lock does no harm.
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The weight of an entry: its commands and changes. Each makes at most one record, except a renewal of many leases.
fn weight_of(seen: &ObservedEntry) -> usize {
    match &seen.what {
        ObservedContent::Commands { entry, events, sessions, .. } => {
            entry.commands.len().max(events.len() + sessions.len())
        }
        ObservedContent::Members { .. } => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::super::denial_budget::PER_CLIENT_MAX;
    use super::*;
    use kunci_core::command::{Command, Entry};
    use kunci_types::{ClusterTime, Origin};
    use std::collections::BTreeSet;

    fn members(index: LogIndex) -> ObservedEntry {
        let what = ObservedContent::Members { voters: Vec::new(), learners: BTreeSet::new() };
        ObservedEntry { index, cluster_time: ClusterTime::START, what }
    }

    fn next(queue: &Queue) -> QueueItem {
        queue.next(Duration::ZERO)
    }

    #[test]
    fn only_a_large_entry_without_a_backlog_is_postponed() {
        let of_weight = |weight| {
            let entry = Entry::new(ClusterTime::START, vec![Command::TakeOver; weight]);
            let what = ObservedContent::Commands { entry, replies: vec![], events: vec![], sessions: vec![] };
            ObservedEntry { what, ..members(LogIndex::new(1)) }
        };
        let queue = Queue::default();
        let postpones = |weight| queue.should_postpone(&AuditInput::Seen(Box::new(of_weight(weight))));
        assert_eq!([LARGE_ENTRY_WEIGHT - 1, LARGE_ENTRY_WEIGHT].map(postpones), [false, true]);
        queue.push_seen(of_weight(LARGE_ENTRY_WEIGHT));
        assert!(!postpones(LARGE_ENTRY_WEIGHT));
    }

    #[test]
    fn records_dropped_by_a_full_queue_are_reported_as_a_gap_at_their_position() {
        let queue = Queue::holding(2);
        for index in 1..=5 {
            queue.push_seen(members(LogIndex::new(index)));
        }
        assert!(
            matches!(next(&queue), QueueItem::Said(missing, AuditInput::Seen(seen)) if missing.is_nothing() && seen.index == LogIndex::new(1))
        );
        queue.push_seen(members(LogIndex::new(6)));
        assert!(
            matches!(next(&queue), QueueItem::Said(missing, AuditInput::Seen(seen)) if missing.is_nothing() && seen.index == LogIndex::new(2))
        );
        let lost = MissingRecords { count: 3, entries: Some((LogIndex::new(3), LogIndex::new(5))) };
        assert!(
            matches!(next(&queue), QueueItem::Said(missing, AuditInput::Seen(seen)) if missing == lost && seen.index == LogIndex::new(6))
        );
        assert!(matches!(next(&queue), QueueItem::Nothing));
    }

    /// The queue is full, and the starting node replays its log up to entry 2.
    #[test]
    fn only_entries_replayed_at_startup_wait_for_room_in_the_queue() {
        let queue = Queue::holding(1);
        queue.starts_with(LogIndex::new(2));
        queue.push_seen(members(LogIndex::new(1)));
        let began = kunci_process::now();
        queue.push_seen(members(LogIndex::new(2)));
        assert!(began.elapsed() >= REPLAY_WAIT_MAX, "entry 2 waits");
        queue.starts_with(LogIndex::new(2));
        let began = kunci_process::now();
        queue.push_seen(members(LogIndex::new(3)));
        assert!(began.elapsed() < REPLAY_WAIT_MAX / 2, "entry 3 waits for nothing");
    }

    #[test]
    fn records_dropped_just_before_the_queue_closes_are_reported_as_a_gap() {
        let queue = Queue::holding(1);
        queue.push_seen(members(LogIndex::new(1)));
        queue.push_seen(members(LogIndex::new(2)));
        queue.close();
        assert!(matches!(next(&queue), QueueItem::Said(..)));
        let lost = MissingRecords { count: 1, entries: Some((LogIndex::new(2), LogIndex::new(2))) };
        assert!(matches!(next(&queue), QueueItem::Missing(missing) if missing == lost));
        assert!(matches!(next(&queue), QueueItem::Closed));
    }

    #[test]
    fn a_flood_of_refusals_is_recorded_in_part_and_counted() {
        let queue = Queue::default();
        for _ in 0..PER_CLIENT_MAX + 7 {
            let denied = Denied {
                access_token: None,
                reason: None,
                action: super::super::outcome::Action::Acquire,
                outcome: "overloaded",
                resource: None,
                owner: None,
                token: None,
                lease_id: None,
                origin: Origin::UNKNOWN,
            };
            queue.push_denied(denied, None);
        }
        queue.push_seen(members(LogIndex::new(1)));
        let mut denied = 0;
        loop {
            match next(&queue) {
                QueueItem::Said(_, AuditInput::Denied(_)) => denied += 1,
                QueueItem::Said(missing, AuditInput::Seen(_)) => {
                    break assert_eq!(missing, MissingRecords { count: 7, entries: None });
                }
                other => panic!("{other:?}"),
            }
        }
        assert_eq!(denied, PER_CLIENT_MAX);
    }
}
