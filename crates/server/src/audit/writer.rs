//! The thread that writes the audit log and rotates its files.
//!
//! While writes fail, it keeps retrying, and the queue drops what doesn't fit. The gap is recorded once writing works again. No
//! lock waits for this thread.

use super::files::{Current, free_bytes, on_one_disk, set_apart};
use super::name_index::NameIndex;
use super::ordinary::RunsByFile;
use super::project::Projector;
use super::queue::{AuditInput, MissingRecords, Queue, QueueItem};
use super::reduce::{delete_oldest, delete_surplus};
use super::{AuditSettings, dates, now_ms, tail};
use kunci_types::{AuditKind, LogIndex, NodeId};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::watch;

/// While the queue has more, lines are collected up to this many bytes before they are written.
const BLOCK_BYTES: usize = 128 << 10;
/// How long the writer lets records gather after it has emptied the queue. Each write costs two context switches, which matters
/// at a thousand entries a second.
const GATHER_FOR: Duration = Duration::from_millis(20);
/// How long the writer leaves the processors to the requests that a large entry has held up.
const AFTER_LARGE_ENTRY: Duration = Duration::from_millis(100);
/// How long the writer waits for something to do, at most.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The pause after a failed write.
const AGAIN_AFTER: Duration = Duration::from_millis(250);
/// One of this many failures is logged.
const SAY_EVERY: u64 = 240;
/// The space that the audit log leaves free on the disk of the data directory. With less than half of this free, the node refuses
/// new acquires.
const ROOM_BYTES: u64 = 128 << 20;
/// The bytes written between two checks of the free space.
const LOOK_AT_ROOM_BYTES: u64 = 4 << 20;

pub(super) fn start(
    queue: Arc<Queue>,
    names: NameIndex,
    mut changes: watch::Receiver<AuditSettings>,
) -> io::Result<()> {
    let run = move || {
        let settings = changes.borrow_and_update().clone();
        let projector = Projector::new(settings.renewals);
        let mut writer = AuditWriter {
            queue: Arc::clone(&queue),
            settings,
            changes,
            projector,
            lines: Vec::new(),
            count: 0,
            current: None,
            runs: RunsByFile::new(),
            names,
            began_ms: 0,
            node_id: NodeId::default(),
            cluster_id: String::new(),
            looked_at: 0,
            failures: 0,
        };
        writer.run();
        drop(writer);
        queue.end();
    };
    std::thread::Builder::new().name("audit".to_owned()).spawn(run).map(drop)
}

struct AuditWriter {
    queue: Arc<Queue>,
    settings: AuditSettings,
    changes: watch::Receiver<AuditSettings>,
    projector: Projector,
    /// The lines that are still to be written. The first may be only the rest of a line that was written in part.
    lines: Vec<u8>,
    /// The number of records in `lines`.
    count: u64,
    current: Option<Current>,
    runs: RunsByFile,
    names: NameIndex,
    /// When the current file began.
    began_ms: u64,
    node_id: NodeId,
    cluster_id: String,
    /// The size of the current file at the last check of the free space.
    looked_at: u64,
    /// Consecutive failures.
    failures: u64,
}

impl AuditWriter {
    fn run(&mut self) {
        loop {
            if self.changes.has_changed().unwrap_or(false) {
                self.settings = self.changes.borrow_and_update().clone();
            }
            let mut is_all = true;
            match self.queue.next(if self.lines.is_empty() { LOOK_EVERY } else { Duration::ZERO }) {
                QueueItem::Said(missing, said) => {
                    if self.queue.should_postpone(&said) {
                        self.queue.sleep(AFTER_LARGE_ENTRY);
                    }
                    self.gap_of(missing);
                    self.said(said);
                    if self.lines.len() < BLOCK_BYTES {
                        continue;
                    }
                    is_all = false;
                }
                QueueItem::Missing(missing) => self.gap_of(missing),
                QueueItem::Nothing => {}
                QueueItem::Closed if self.lines.is_empty() => break,
                QueueItem::Closed => {}
            }
            if !self.write() {
                return;
            }
            if is_all {
                self.queue.sleep(GATHER_FOR);
            }
        }
        // No sync is needed here: what a power cut loses is still in the replicated log, and is written again.
    }

    fn said(&mut self, said: AuditInput) {
        match said {
            AuditInput::Begins { node_id, cluster_id, index } => {
                (self.node_id, self.cluster_id) = (node_id, cluster_id);
                self.open_surely();
                if let Some((from, _)) = self.behind(index) {
                    self.gap(
                        "the log goes back only to a snapshot that is newer than the audit log",
                        from,
                        index,
                    );
                }
                self.projector.skip_to((index, u32::MAX));
            }
            AuditInput::Seen(seen) => self.count += self.projector.seen(&mut self.lines, &seen),
            AuditInput::Covered { index } => {
                let mut line = self.projector.own(&mut self.lines, AuditKind::Covered);
                line.number("toIndex", index.get());
                line.end();
                self.projector.skip_to((index, u32::MAX));
                self.write();
                if let Some(Err(error)) = self.current.as_mut().map(Current::sync) {
                    self.failed("sync", &error);
                }
            }
            AuditInput::Skipped { index } => {
                if let Some((from, _)) = self.behind(index) {
                    self.gap("this node was behind, and got the state of another one", from, index);
                }
                self.projector.skip_to((index, u32::MAX));
            }
            // The gap record is written at once, before the gap's end is known, so that a search knows that records are missing.
            AuditInput::Follows { index } => {
                let mut line = self.projector.own(&mut self.lines, AuditKind::Gap);
                line.text(
                    "reason",
                    "another node leads, and audit_as_follower is off: see the leader's audit log",
                );
                line.number("fromIndex", index.get());
                line.end();
                self.count += 1;
            }
            AuditInput::Backup { origin, revision } => {
                self.projector.backup(&mut self.lines, self.node_id, &origin, revision);
                self.count += 1;
            }
            AuditInput::Denied(denied) => {
                let (denied, session) = *denied;
                self.projector.denied(&mut self.lines, self.node_id, &denied, session);
                self.count += 1;
            }
        }
    }

    /// The entries up to `index` that aren't recorded.
    fn behind(&self, index: LogIndex) -> Option<(LogIndex, LogIndex)> {
        let recorded = self.projector.after().map(|(index, _)| index).unwrap_or_default();
        (recorded < index).then_some((recorded.next(), index))
    }

    fn gap(&mut self, why: &str, from: LogIndex, to: LogIndex) {
        let mut line = self.projector.own(&mut self.lines, AuditKind::Gap);
        line.text("reason", why);
        line.number("fromIndex", from.get());
        line.number("toIndex", to.get());
        line.end();
        self.count += 1;
    }

    fn gap_of(&mut self, missing: MissingRecords) {
        if missing.is_nothing() {
            return;
        }
        // After a restart, entries that are already recorded are applied again.
        let recorded = self.projector.after();
        let entries = missing.entries.filter(|(_, to)| recorded.is_none_or(|after| after < (*to, u32::MAX)));
        if missing.entries.is_some() && entries.is_none() {
            return;
        }
        let mut line = self.projector.own(&mut self.lines, AuditKind::Gap);
        let what = if entries.is_some() { "more came" } else { "more requests were refused" };
        line.text("reason", &format!("{what} than could be written"));
        line.number("missing", missing.count);
        if let Some((from, to)) = entries {
            line.number("fromIndex", from.get());
            line.number("toIndex", to.get());
            line.end();
            self.projector.skip_to((to, u32::MAX));
        } else {
            line.end();
        }
        self.count += 1;
    }

    /// Opens the files and finds their end. Retries until that succeeds, or the node stops.
    fn open_surely(&mut self) {
        loop {
            match self.open() {
                Ok(()) => return,
                Err(error) => self.failed("open", &error),
            }
            if self.queue.is_closed() {
                return;
            }
            self.queue.sleep(AGAIN_AFTER);
        }
    }

    fn open(&mut self) -> io::Result<()> {
        let directory = &self.settings.directory;
        let mut current = Current::open(directory)?;
        let left = tail::look(directory, &mut current)?;
        if let Some(other) = left.cluster_id.filter(|of| *of != self.cluster_id) {
            let apart = set_apart(directory, &other)?;
            tracing::warn!(
                directory = %apart.display(),
                "the audit log here was of another cluster: its files are in a directory of their own now, and a new one begins"
            );
            return self.open();
        }
        if let Some(after) = left.after {
            self.projector.skip_to(after);
        }
        self.began_ms = left.began_ms.unwrap_or_else(now_ms);
        let is_new = current.bytes() == 0;
        self.current = Some(current);
        if is_new {
            self.begin_file();
        }
        Ok(())
    }

    /// The first line of a file names its cluster.
    fn begin_file(&mut self) {
        self.began_ms = now_ms();
        let mut first = Vec::new();
        let mut line = self.projector.own(&mut first, AuditKind::Log);
        line.text("clusterId", &self.cluster_id);
        line.number("nodeId", self.node_id.get());
        line.end();
        first.append(&mut self.lines);
        self.lines = first;
    }

    fn put_aside(&mut self) -> io::Result<()> {
        let Some(current) = self.current.take() else { return Ok(()) };
        let when = dates::seconds_text(now_ms() / 1_000);
        self.current = Some(current.put_aside(&when, &mut self.runs)?);
        self.looked_at = 0;
        self.begin_file();
        let AuditSettings { directory, file_bytes_max, total_bytes_max, .. } = &self.settings;
        let reduced = self.settings.reduced_bytes_max();
        let whole = total_bytes_max.saturating_sub(*file_bytes_max).saturating_sub(reduced);
        delete_surplus(directory, &self.runs, whole, reduced)
    }

    /// Writes all lines. False when the node stops and they couldn't be.
    fn write(&mut self) -> bool {
        loop {
            match self.try_write() {
                Ok(()) => {
                    if self.failures > 0 {
                        let directory = self.settings.directory.display();
                        tracing::info!(resolved = "audit_log", %directory, "the audit log is written again");
                    }
                    self.failures = 0;
                    self.queue.note_written();
                    self.queue.counts.written.fetch_add(std::mem::take(&mut self.count), Ordering::Relaxed);
                    return true;
                }
                Err(error) => self.failed("write", &error),
            }
            if self.queue.is_closed() {
                return false;
            }
            self.queue.sleep(AGAIN_AFTER);
        }
    }

    fn try_write(&mut self) -> io::Result<()> {
        self.put_aside_if_due()?;
        if self.lines.is_empty() {
            return Ok(());
        }
        self.look_at_room()?;
        if self.current.is_none() {
            self.current = Some(Current::open(&self.settings.directory)?);
        }
        while let (Some(current), false) = (&mut self.current, self.lines.is_empty()) {
            current.sync_in_time()?;
            let (offset, written) = (current.bytes(), current.write_some(&self.lines)?);
            self.names.note(current.id(), offset, self.lines.split_at(written).0);
            self.lines.drain(..written);
        }
        Ok(())
    }

    /// Rotates the current file if it is too large or too old. It is called between writes, so no line is split.
    fn put_aside_if_due(&mut self) -> io::Result<()> {
        let Some(current) = &self.current else { return Ok(()) };
        // After a failed write the file may end in a partial line, and the rest of the line must go into the same file.
        if self.failures > 0 || current.bytes() == 0 {
            return Ok(());
        }
        let age_ms = now_ms().saturating_sub(self.began_ms);
        let is_old = u128::from(age_ms) >= self.settings.file_age_max.as_millis() && !self.lines.is_empty();
        if current.bytes() >= self.settings.file_bytes_max || is_old {
            self.put_aside()?;
        }
        Ok(())
    }

    /// Leaves free space on the disk of the data directory: first old files are deleted, then writing stops.
    fn look_at_room(&mut self) -> io::Result<()> {
        let bytes = self.current.as_ref().map_or(0, Current::bytes);
        if self.failures == 0 && bytes < self.looked_at + LOOK_AT_ROOM_BYTES && self.looked_at > 0 {
            return Ok(());
        }
        let directory = &self.settings.directory;
        if on_one_disk(directory, &self.settings.data) {
            // The reduced file (selected lines of deleted files) is written before the old files are removed. So it may take only
            // a little of the space that is reserved for the locks.
            let reduced = self.settings.reduced_bytes_max().min(ROOM_BYTES / 4);
            while free_bytes(directory)? < ROOM_BYTES {
                let Some(gone) = delete_oldest(directory, &self.runs, reduced)? else {
                    return Err(io::Error::other("the disk of the data directory is nearly full"));
                };
                tracing::warn!(file = %gone.display(), "the disk is nearly full: the oldest file of the audit log is gone");
            }
        }
        self.looked_at = bytes.max(1);
        Ok(())
    }

    fn failed(&mut self, what: &str, error: &io::Error) {
        if self.failures.is_multiple_of(SAY_EVERY) {
            let directory = self.settings.directory.display();
            tracing::error!(
                condition = "audit_log", %directory, %error,
                "can't {what} the audit log: the locks go on; what doesn't fit in memory meanwhile leaves a gap"
            );
        }
        self.failures += 1;
        self.queue.counts.failures.fetch_add(1, Ordering::Relaxed);
    }
}
