//! Tests the path from an applied entry, through the observer and the audit log's queue, to the thread that writes.

use crate::denied::Denied;
use crate::explore::{finds, holds};
use crate::log_answer::Refusal;
use crate::node::{beside, renew};
use crate::observer::{ObservedContent, ObservedEntry, Observer};
use crate::queue::{AuditInput, MissingRecords, Queue, QueueItem};
use crate::races;
use crate::replica::Replica;
use kunci_core::command::Command;
use kunci_core::reply::Reply;
use kunci_transport::ClusterId;
use kunci_types::{ClusterTime, LogIndex, NodeId, Origin};
use shuttle::thread;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Feeds the queue in the same way as the product's `Audit`.
impl Observer for Queue {
    fn applied(&self, seen: ObservedEntry) {
        self.push_seen(seen);
    }

    fn refused(&self, _: &Command, origin: &Origin, _: Option<Refusal>) {
        self.push_denied(Denied { origin: origin.clone() }, None);
    }

    fn sees_other_leaders(&self) -> bool {
        true
    }

    fn left_out(&self, _: LogIndex) {}
    fn begins(&self, _: NodeId, _: ClusterId, _: LogIndex, _: LogIndex) {}
    fn will_be_skipped(&self, _: LogIndex) {}
    fn skipped(&self, _: LogIndex) {}
    fn answered(&self, _: &Command, _: &Origin, _: &Reply) {}
}

/// What the writer has taken from the queue.
#[derive(Debug, Default)]
struct Written {
    /// The entries that have an audit line, or that a line reports as missing, in the order of those lines.
    entries: Vec<u64>,
    lines: u64,
    missing: u64,
}

impl Written {
    /// Takes from the queue as the writer does, until the queue is closed or `records` are written or missing.
    fn from(queue: &Queue, records: u64) -> Self {
        let mut written = Self::default();
        while written.lines + written.missing < records {
            match queue.next(Duration::MAX) {
                QueueItem::Said(missing, input) => {
                    written.gap(missing);
                    written.lines += 1;
                    if let AuditInput::Seen(seen) = input {
                        written.entries.push(seen.index.get());
                    }
                }
                QueueItem::Missing(missing) => written.gap(missing),
                QueueItem::Nothing => {}
                QueueItem::Closed => break,
            }
        }
        written
    }

    fn gap(&mut self, missing: MissingRecords) {
        self.missing += missing.count;
        self.entries.extend(missing.entries.into_iter().flat_map(|(first, last)| first.get()..=last.get()));
    }
}

fn writer(queue: &Arc<Queue>, records: u64) -> thread::JoinHandle<Written> {
    let queue = Arc::clone(queue);
    thread::spawn(move || Written::from(&queue, records))
}

fn entry(index: u64) -> ObservedEntry {
    let what = ObservedContent::Members { voters: Vec::new(), learners: BTreeSet::new() };
    ObservedEntry { index: LogIndex::new(index), cluster_time: ClusterTime::START, what }
}

async fn entries_and_refusals_overflow_the_queue() {
    let queue = Arc::new(Queue::holding(1));
    let (writer, refusing) = (writer(&queue, u64::MAX), Arc::clone(&queue));

    let refusals = thread::spawn(move || {
        (0..2).for_each(|_| refusing.push_denied(Denied { origin: Origin::UNKNOWN }, None));
    });
    (1..=4).for_each(|index| queue.push_seen(entry(index)));
    refusals.join().unwrap();
    queue.close();

    let written = writer.join().unwrap();
    assert_eq!(written.entries, [1, 2, 3, 4], "a line or a gap is lost or misplaced");
    assert_eq!(written.lines + written.missing, 6, "a line or a gap is lost or misplaced");
    assert_eq!((queue.counts.missing.load(Ordering::Relaxed), queue.weight()), (written.missing, 0));
}

#[test]
fn each_record_has_a_line_or_a_gap_in_its_place() {
    holds(entries_and_refusals_overflow_the_queue);
}

#[test]
fn a_misplaced_gap_is_found() {
    finds(&races::GAP_TAKEN_LATE, "lost or misplaced", entries_and_refusals_overflow_the_queue);
}

/// Nobody closes the queue, so only the entries wake the writer.
async fn two_callers_cause_entries() {
    let queue = Arc::new(Queue::default());
    let replica = Replica::leading(Some(Arc::clone(&queue) as _)).await;
    replica.grant(1).await;

    let other = beside(&replica, async |replica| replica.propose(renew(1)).await.unwrap().position.index);
    let writer = writer(&queue, 3);
    let index = replica.propose(renew(1)).await.unwrap().position.index.min(other.await.unwrap());

    assert_eq!(writer.join().unwrap().entries, [1, 2, index.get()]);
}

#[test]
fn the_writer_is_woken_for_the_applied_entries_in_their_order() {
    holds(two_callers_cause_entries);
}

#[test]
fn a_lost_wake_up_of_the_writer_is_found() {
    finds(&races::WRITER_SLEEPS_LATE, "deadlock", two_callers_cause_entries);
}

#[test]
fn a_starting_node_that_waits_for_room_loses_no_entry_without_a_gap() {
    holds(async || {
        let queue = Arc::new(Queue::holding(1));
        queue.starts_with(LogIndex::new(3));
        let writer = writer(&queue, 4);

        (1..=4).for_each(|index| queue.push_seen(entry(index)));

        assert_eq!(writer.join().unwrap().entries, [1, 2, 3, 4]);
    });
}

#[test]
fn a_stop_wakes_a_writer_that_pauses_and_leaves_it_what_waits() {
    holds(async || {
        let queue = Arc::new(Queue::default());
        let pausing = Arc::clone(&queue);
        let writer = thread::spawn(move || {
            pausing.sleep(Duration::MAX);
            Written::from(&pausing, u64::MAX)
        });

        queue.push_seen(entry(1));
        queue.close();

        assert_eq!(writer.join().unwrap().entries, [1]);
    });
}
