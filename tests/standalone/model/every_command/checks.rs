//! What must hold for one table and one entry.

use super::cluster::ModelCluster;
use super::random::NAMES;
use kunci_core::command::{Command, Entry};
use kunci_core::reply::{AppliedEntry, Reply};
use kunci_core::{LockTable, Restore};
use kunci_types::{Origin, ResourceName};

/// Applies an entry, and checks that:
///
/// - the entry's bytes read back the same;
/// - a read gives the same answer as the entry;
/// - the table that was read from the last snapshot gives the same answers and becomes the same;
/// - all invariants hold, and no view of the table panics;
/// - the events have growing revisions.
pub(super) fn apply(cluster: &mut ModelCluster, entry: &Entry) -> AppliedEntry {
    let ModelCluster { table, from_snapshot, due_max, .. } = cluster;
    assert_eq!(Entry::decode(&entry.encode()).as_ref(), Ok(entry), "an entry's bytes read back the same");
    let (read, revision) = (answer_by_read(table, entry), table.revision());

    let applied = table.apply(entry);

    if let Some(read) = read {
        assert_eq!(read, applied.replies[0].value, "a read answers as the entry does");
    }
    table.check();
    assert_eq!(from_snapshot.apply(entry), applied, "a table from a snapshot does the same");
    assert_eq!(from_snapshot.digest(), table.digest(), "a table from a snapshot becomes the same");
    *from_snapshot = through_snapshot(table, *due_max);
    let revisions = applied.events.iter().map(|event| event.revision);
    assert!([revision].into_iter().chain(revisions).is_sorted_by(|a, b| a < b), "revisions grow");
    assert_eq!(applied.replies.len(), entry.commands.len(), "every command has one reply");
    compare_views(table, from_snapshot);
    applied
}

/// The table that a node reads from a snapshot of this one.
pub(super) fn through_snapshot(table: &LockTable, due_max: usize) -> LockTable {
    let chunks: Vec<_> = table.snapshot().chunks().collect();
    let mut read = from_chunks(&chunks);
    assert!(read.snapshot().chunks().eq(chunks), "a snapshot gives the same table");
    read.set_due_max(due_max);
    read
}

/// The table that a restore reads from a backup of this one.
pub(super) fn through_backup(table: &LockTable) -> LockTable {
    from_chunks(&Vec::from_iter(table.snapshot().without_outcomes().chunks()))
}

fn from_chunks(chunks: &[Vec<u8>]) -> LockTable {
    let mut restore = Restore::default();
    chunks.iter().for_each(|chunk| restore.chunk(chunk).unwrap());
    restore.finish().unwrap()
}

fn answer_by_read(table: &LockTable, entry: &Entry) -> Option<Reply> {
    let ([command], view) = (&entry.commands[..], table.seen_at(entry.now)) else { return None };
    let read = view.answer(command, entry.provenance.origin(0))?;
    if let Command::Keys(asked) = command
        && let Some(frozen) = view.freeze_for(&asked.request)
    {
        let origin = Origin { caller: asked.caller.clone(), ..Origin::UNKNOWN };
        assert_eq!(
            frozen.answer(&origin).map(Reply::Keys).as_ref(),
            Some(&read),
            "a frozen state answers alike"
        );
    }
    Some(read)
}

/// Views use the indexes, which a snapshot doesn't have.
fn compare_views(table: &LockTable, from_snapshot: &LockTable) {
    let [own, read] = [table, from_snapshot].map(|table| {
        let view = table.view();
        let queues = NAMES.map(|name| view.queue(&ResourceName::from_log(name)));
        let lists = [view.list("", None, usize::MAX), view.expiring(usize::MAX), view.hot(usize::MAX)];
        let jobs = (view.jobs("", None, usize::MAX, 0), view.time_of_day_ms());
        (queues, lists, jobs, view.sessions(None, usize::MAX), table.state_bytes(), table.next_deadline())
    });
    assert_eq!(own, read, "a table from a snapshot shows the same");
}
