//! Reads a priority node's log at the start, and writes its entries, its snapshots, and the number of the largest block (range of
//! fencing tokens) that it knows of.
//!
//! Each of the three has its own task, so that none waits for another. Only the write of a block is ever awaited; no answer
//! waits for the disk.

use super::Priority;
use super::block::Block;
use super::history::Unwritten;
use crate::raft_types::{Entry, LogId, Payload, Vote};
use crate::replica_parts::ReplicaParts;
use crate::storage::log_store::LogStore;
use kunci_types::LogIndex;
use std::io;

/// How much of the log is read at a time.
const READ_BYTES: u64 = 1 << 20;

/// Applies the log's entries that follow the snapshot, and returns the id of the last entry that the state then has.
pub(super) async fn replay(parts: &ReplicaParts, log: &LogStore) -> io::Result<Option<LogId>> {
    let mut last = covered(parts);
    // A snapshot can reach the disk before the log entries that it covers.
    if let Some(covered) = last.filter(|covered| log.last().is_ok_and(|last| last < Some(*covered))) {
        log.forget_upto(covered)?;
    }
    while last < log.last()? {
        let next = last.map_or(0, |last| last.index + 1);
        let entries = log.read(next, u64::MAX, READ_BYTES).await?;
        if entries.first().map(|first| first.log_id.index) != Some(next) {
            return Err(io::Error::other(format!("read the log: its record {next} is missing")));
        }
        for Entry { log_id, payload } in entries {
            let Payload::Normal(bytes) = payload else {
                return Err(io::Error::other(format!(
                    "read the log: entry {} is one of a quorum",
                    log_id.index
                )));
            };
            parts.machine.apply_entry(log_id, &bytes)?;
            last = Some(log_id);
        }
        tokio::task::yield_now().await;
    }
    Ok(last)
}

/// The largest block that this node knows of, with its state at `index`. It is on disk when this returns.
pub(super) async fn heard_at_start(
    parts: &ReplicaParts,
    log: &LogStore,
    index: LogIndex,
) -> io::Result<Block> {
    let written = log.vote()?.map(|vote| Block(vote.leader_id.term));
    let heard = written
        .unwrap_or(Block(0))
        .max(Block::of_index(index))
        .max(Block::of_revision(parts.leadership.token_floor));
    let heard = if log.has_lost_end() { heard.after_loss() } else { heard };
    if written < Some(heard) {
        log.write_vote(Vote::new(heard.0, parts.me.node_id)).await?;
    }
    Ok(heard)
}

/// The last entry in the newest snapshot.
fn covered(parts: &ReplicaParts) -> Option<LogId> {
    parts.snapshots.newest()?.meta().last_log_id
}

impl Priority {
    /// Writes each block that this node hears of or takes, until the replica stops.
    pub(super) async fn record_blocks(&self, log: LogStore) -> io::Result<()> {
        let mut heard = self.heard.subscribe();
        loop {
            let block: Block = *heard.borrow_and_update();
            if block > self.signals().on_disk {
                log.write_vote(Vote::new(block.0, self.parts.me.node_id)).await?;
                self.signals().on_disk = block;
                self.facts_changed.notify_one();
            }
            if self.until_stopped(heard.changed()).await.is_none() {
                return Ok(());
            }
        }
    }

    /// Writes the entries of each `flush_every` together, and the last ones when the replica stops.
    pub(super) async fn record_entries(&self, log: LogStore) -> io::Result<()> {
        loop {
            let gathered = self.until_stopped(async {
                self.history.has_unwritten.notified().await;
                kunci_process::sleep(self.settings.flush_every).await;
            });
            let is_last = gathered.await.is_none();
            self.write_unwritten(&log).await?;
            if is_last {
                return Ok(());
            }
            let upto = self.parts.log_length.purge_upto(log.purged()?, covered(&self.parts).min(log.last()?));
            if let Some(last) = upto.map(|upto| log.id_at(upto)).transpose()?.flatten() {
                log.forget_upto(last)?;
            }
        }
    }

    pub(super) async fn write_unwritten(&self, log: &LogStore) -> io::Result<()> {
        let Unwritten { state, entries, .. } = self.history.take_unwritten();
        if let Some((last, mut state)) = state {
            state.write().await?;
            log.forget_upto(last)?;
        }
        let entries =
            entries.into_iter().map(|(log_id, bytes)| Entry { log_id, payload: Payload::Normal(bytes) });
        log.write_entries_synced(entries.collect()).await
    }

    /// Writes a snapshot each time one is asked for, until the replica stops.
    pub(super) async fn record_snapshots(&self) -> io::Result<()> {
        while self.until_stopped(self.snapshot_is_due.notified()).await.is_some() {
            if let Some(mut state) = self.history.snapshot_maker() {
                state.write().await?;
            }
        }
        Ok(())
    }
}
