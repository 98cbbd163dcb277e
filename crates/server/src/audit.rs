//! The audit log: who acquired, renewed, released and was denied which lock, as JSON lines in files of this node.
//!
//! The records come from the committed log, and from the requests that this node refused by itself. The audit log never delays a
//! lock, and never contains a lease id, a request id, a secret or metadata. Where records are missing, a gap record says so.
//!
//! `Audit` receives each applied entry and puts it in the `queue`. The `writer` thread lets `project` make lines of it, and
//! appends those to the `files`. `search` and `scan` serve queries.

mod dates;
mod denial_budget;
mod denied;
mod files;
mod held;
mod line;
mod name_index;
mod ordinary;
mod outcome;
mod project;
mod queue;
mod queued_key;
mod read;
mod reduce;
mod scan;
mod search;
mod sieve;
mod subject;
mod tail;
#[cfg(test)]
mod tests;
mod writer;

pub use crate::wall_clock::now_ms;
pub use dates::time_ms;
pub use files::{AuditFile, CURRENT, files_of};
pub use held::{AuditedLease, Doubt, HeldAt, HolderSearch};
pub use line::fingerprint;
pub(crate) use name_index::NameIndex;
pub(crate) use outcome::code_of_limit;
pub use read::{Backward, Forward};
pub use scan::AuditCursor;
pub(crate) use scan::{AuditScan, ScanStart};
pub(crate) use search::Search;
pub use search::SearchFilter;
pub use sieve::LineSieve;

use kunci_core::command::Command;
use kunci_core::reply::Reply;
use kunci_replica::data_directory::DirectoryLock;
use kunci_replica::{ClusterId, ObservedEntry, Observer, Refusal};
use kunci_types::{LogIndex, NodeId, Origin};
use queue::{AuditInput, Queue};
use std::fmt;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;

pub(crate) use denied::Denied;
pub(crate) use outcome::Action;

/// How the audit log is kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditSettings {
    /// The directory that the files are in.
    pub directory: PathBuf,
    /// The data directory, for which room is left if it is on the same disk.
    pub data: PathBuf,
    /// Whether renewals are recorded.
    pub renewals: Renewals,
    /// Whether a follower records the entries too.
    pub leaders: Leaders,
    /// A file is rotated once it has this many bytes.
    pub file_bytes_max: u64,
    /// A file is also rotated once it is this old.
    pub file_age_max: Duration,
    /// All files together have at most this many bytes; the oldest are deleted.
    pub total_bytes_max: u64,
}

impl AuditSettings {
    /// The most bytes kept of deleted files, in the reduced file (their selected lines). That file is rewritten at each deletion,
    /// so it has to be smaller than a regular one.
    fn reduced_bytes_max(&self) -> u64 {
        self.file_bytes_max / 2
    }
}

/// Whether renewals are recorded. They are most of the events, and seldom searched for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Renewals {
    /// Each renewal gets a record.
    Recorded,
    /// Only denied renewals get a record.
    LeftOut,
}

/// The leaders whose entries a node records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leaders {
    /// Every leader, so each node has the records of the whole cluster.
    All,
    /// Only this node. A gap record stands for the entries of other leaders.
    ThisNode,
}

/// Counts of recorded and missing events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AuditCounts {
    /// Records written since the start.
    pub written: u64,
    /// An upper bound on the records that were lost since the start.
    pub missing: u64,
    /// Commands and events that wait in the queue to be written.
    pub waiting: u64,
    /// Times that a write failed since the start.
    pub failures: u64,
}

/// One node's audit log. Clones share their state.
#[derive(Clone)]
pub struct Audit {
    queue: Arc<Queue>,
    names: NameIndex,
    settings: watch::Sender<AuditSettings>,
    leaders: Leaders,
    /// Whether the last entry was left out, so that its gap record covers the next one too.
    is_in_gap: Arc<AtomicBool>,
}

impl Audit {
    /// Starts the thread that writes. Nothing is opened before the replica begins.
    ///
    /// # Errors
    /// When the system has no thread left.
    pub fn start(settings: AuditSettings) -> io::Result<Self> {
        Self::with_queue(Arc::default(), settings)
    }

    fn with_queue(queue: Arc<Queue>, settings: AuditSettings) -> io::Result<Self> {
        let leaders = settings.leaders;
        let audit = Self {
            queue,
            names: NameIndex::default(),
            settings: watch::Sender::new(settings),
            leaders,
            is_in_gap: Arc::default(),
        };
        writer::start(Arc::clone(&audit.queue), audit.names(), audit.settings.subscribe())?;
        Ok(audit)
    }

    /// Takes the limits of the files from `new`. Surplus files are deleted at the next rotation.
    pub(crate) fn change_limits(&self, new: &AuditSettings) {
        self.settings.send_modify(|settings| {
            settings.file_bytes_max = new.file_bytes_max;
            settings.file_age_max = new.file_age_max;
            settings.total_bytes_max = new.total_bytes_max;
        });
    }

    /// Records a request that this node denied without an entry in the replicated log.
    pub(crate) fn denied(&self, denied: Denied) {
        self.queue.push_denied(denied, None);
    }

    /// Records a request for a lock that isn't available now. Clients poll, so not all of them are recorded.
    pub(crate) fn refused_try(&self, denied: Denied) {
        self.queue.push_refused_try(denied, None);
    }

    /// Records that a client is being sent a backup of this revision.
    pub(crate) fn backup(&self, origin: Origin, revision: u64) {
        self.queue.push_backup(origin, revision);
    }

    /// Waits at most `within` for the writer to write what is queued. Nothing is accepted after that.
    pub async fn stop(&self, within: Duration) {
        self.queue.close();
        wait_until(within, || self.queue.is_over()).await;
    }

    /// Waits at most `within` until the files have all that this node has applied by now.
    pub(crate) async fn flush(&self, within: Duration) {
        wait_until(within, self.queue.mark()).await;
    }

    /// The directory that the files are in.
    pub fn directory(&self) -> PathBuf {
        self.settings.borrow().directory.clone()
    }

    /// The resources that the newest lines are about.
    pub(crate) fn names(&self) -> NameIndex {
        self.names.clone()
    }

    /// Counts of recorded and missing events.
    pub fn counts(&self) -> AuditCounts {
        let counts = &self.queue.counts;
        AuditCounts {
            written: counts.written.load(Ordering::Relaxed),
            missing: counts.missing.load(Ordering::Relaxed),
            waiting: self.queue.weight() as u64,
            failures: counts.failures.load(Ordering::Relaxed),
        }
    }
}

/// Polls, because the writer is a thread and not a task.
async fn wait_until(within: Duration, is_done: impl Fn() -> bool) {
    let polling = async move {
        while !is_done() {
            kunci_process::sleep(Duration::from_millis(5)).await;
        }
    };
    drop(kunci_process::timeout(within, polling).await);
}

impl fmt::Debug for Audit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Audit").field("directory", &self.directory()).finish_non_exhaustive()
    }
}

impl Observer for Audit {
    fn shares_lock(&self, lock: DirectoryLock) {
        self.queue.keep_until_end(lock);
    }

    fn begins(&self, node_id: NodeId, cluster_id: ClusterId, index: LogIndex, log_end: LogIndex) {
        self.queue.starts_with(log_end);
        self.queue.push_always(AuditInput::Begins { node_id, cluster_id: cluster_id.to_string(), index });
    }

    fn applied(&self, seen: ObservedEntry) {
        self.is_in_gap.store(false, Ordering::Relaxed);
        self.queue.push_seen(seen);
    }

    fn sees_other_leaders(&self) -> bool {
        self.leaders == Leaders::All
    }

    fn left_out(&self, index: LogIndex) {
        if !self.is_in_gap.swap(true, Ordering::Relaxed) {
            self.queue.push_always(AuditInput::Follows { index });
        }
    }

    fn will_be_skipped(&self, index: LogIndex) {
        self.queue.push_always(AuditInput::Covered { index });
    }

    fn skipped(&self, index: LogIndex) {
        self.queue.push_always(AuditInput::Skipped { index });
    }

    fn answered(&self, command: &Command, origin: &Origin, reply: &Reply) {
        if let Some((denied, session)) = denied::answered(command, origin, reply) {
            self.queue.push_refused_try(denied, session);
        }
    }

    fn refused(&self, command: &Command, origin: &Origin, why: Option<Refusal>) {
        if let Some((denied, session)) = denied::refused(command, origin, why) {
            self.queue.push_denied(denied, session);
        }
    }
}
