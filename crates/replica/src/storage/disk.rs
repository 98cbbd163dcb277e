//! Monitors this node's disk: whether syncs finish in time, and whether enough space is free.

use crate::measures::{Histogram, of_syncs};
use kunci_process::files::{Files, work};
use std::collections::VecDeque;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// Below this much free space new acquires are refused, so that renewals, releases and expiries can go on.
pub(crate) const RESERVE_BYTES: u64 = 64 << 20;
/// After this time without an end of a sync the disk counts as stuck.
pub(crate) const SYNC_MAX: Duration = Duration::from_secs(1);
/// A shorter sync explains no slow request, and isn't remembered.
const SLOW_SYNC: Duration = Duration::from_millis(5);
/// How many slow syncs are remembered.
const SLOW_SYNCS_MAX: usize = 256;

/// The syncs that haven't ended yet, oldest first. Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct Syncs {
    begun: Arc<Mutex<VecDeque<Instant>>>,
    /// The last slow syncs that have ended, oldest first.
    slow: Arc<Mutex<VecDeque<Range<Instant>>>>,
    took: Arc<Histogram>,
}

impl Default for Syncs {
    fn default() -> Self {
        Self { begun: Arc::default(), slow: Arc::default(), took: Arc::new(of_syncs()) }
    }
}

impl Syncs {
    /// Notes the beginning of a sync.
    pub(crate) fn begin(&self) {
        self.begun().push_back(kunci_process::now());
    }

    /// Notes the end of the oldest sync; they end in the order in which they began.
    pub(crate) fn end(&self) {
        // Locked to the end, so that `during` finds the sync in one of the two lists.
        let (mut all_begun, now) = (self.begun(), kunci_process::now());
        let Some(begun) = all_begun.pop_front() else { return };
        let took = now.saturating_duration_since(begun);
        self.took.record_time(took);
        if took >= SLOW_SYNC {
            let mut slow = self.slow.lock().unwrap_or_else(PoisonError::into_inner);
            if slow.len() == SLOW_SYNCS_MAX {
                slow.pop_front();
            }
            slow.push_back(begun..now);
        }
    }

    /// For how much of `span` a slow or unfinished sync was in progress.
    fn during(&self, span: &Range<Instant>) -> Duration {
        let (begun, slow) = (self.begun(), self.slow.lock().unwrap_or_else(PoisonError::into_inner));
        let unfinished = begun.front().map(|begun| *begun..span.end);
        let (mut counted_to, mut total) = (span.start, Duration::ZERO);
        for sync in slow.iter().cloned().chain(unfinished) {
            let end = sync.end.min(span.end);
            total += end.saturating_duration_since(sync.start.max(counted_to));
            counted_to = counted_to.max(end);
        }
        total
    }

    /// How long ended syncs took, in µs.
    pub(crate) fn took(&self) -> &Histogram {
        &self.took
    }

    /// How long the oldest one has taken so far.
    fn longest(&self) -> Duration {
        let oldest = self.begun().front().copied();
        oldest.map_or(Duration::ZERO, |begun| kunci_process::now().saturating_duration_since(begun))
    }

    fn begun(&self) -> MutexGuard<'_, VecDeque<Instant>> {
        self.begun.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The disk under the data directory. Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct DiskHealth {
    files: Arc<dyn Files>,
    directory: PathBuf,
    syncs: Syncs,
    is_low: Arc<AtomicBool>,
    free_bytes: Arc<AtomicU64>,
}

impl DiskHealth {
    pub(crate) fn new(files: Arc<dyn Files>, directory: PathBuf, syncs: Syncs) -> Self {
        let disk = Self { files, directory, syncs, is_low: Arc::default(), free_bytes: Arc::default() };
        disk.note_free(disk.files.free_bytes(&disk.directory));
        disk
    }

    /// Reads the free space, and logs when it falls below the reserve or rises above it again.
    pub(crate) async fn look(&self) {
        let disk = self.clone();
        self.note_free(work(&self.files, async move { disk.files.free_bytes(&disk.directory) }).await);
    }

    fn note_free(&self, free: std::io::Result<u64>) {
        let free = match free {
            Ok(free) => free,
            Err(error) => {
                tracing::warn!(directory = %self.directory.display(), %error, "can't see how much disk space is free");
                return;
            }
        };
        self.free_bytes.store(free, Ordering::Relaxed);
        let is_low = free < RESERVE_BYTES;
        if self.is_low.swap(is_low, Ordering::Relaxed) != is_low {
            let (directory, free_mib) = (self.directory.display(), free >> 20);
            if is_low {
                tracing::error!(
                    condition = "disk_full", %directory, free_mib,
                    "the disk is nearly full: while this node leads new acquires are refused until there is more room"
                );
            } else {
                tracing::info!(resolved = "disk_full", %directory, free_mib, "there is room on the disk again");
            }
        }
    }

    /// The data directory.
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Whether there was less free space than the reserve at the last look.
    pub(crate) fn is_low(&self) -> bool {
        self.is_low.load(Ordering::Relaxed)
    }

    /// The free space at the last look.
    pub(crate) fn free_bytes(&self) -> u64 {
        self.free_bytes.load(Ordering::Relaxed)
    }

    /// How long syncs took, in µs.
    pub(crate) fn syncs_took(&self) -> &Histogram {
        self.syncs.took()
    }

    /// For how much of `span` the disk was syncing the log. Short syncs are left out.
    pub(crate) fn syncing_during(&self, span: &Range<Instant>) -> Duration {
        self.syncs.during(span)
    }

    /// Whether a sync has taken too long.
    pub(crate) fn is_stuck(&self) -> bool {
        self.syncs.longest() > SYNC_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_sync_that_takes_long_is_seen_until_it_ends() {
        let syncs = Syncs::default();
        let disk = DiskHealth::new(kunci_process::files::current(), PathBuf::from("."), syncs.clone());
        syncs.begin();
        tokio::time::advance(Duration::from_millis(600)).await;
        syncs.begin();
        assert!(!disk.is_stuck());
        tokio::time::advance(Duration::from_millis(600)).await;
        assert!(disk.is_stuck());
        syncs.end();
        assert!(!disk.is_stuck());
    }

    #[tokio::test(start_paused = true)]
    async fn time_in_which_syncs_overlap_counts_once() {
        let (syncs, start, ms) = (Syncs::default(), kunci_process::now(), Duration::from_millis);
        // Syncs from 0 to 200 ms and from 100 to 300 ms, and one that begins at 400 ms and doesn't end.
        for step in [Syncs::begin, Syncs::begin, Syncs::end, Syncs::end, Syncs::begin] {
            step(&syncs);
            tokio::time::advance(ms(100)).await;
        }
        assert_eq!(syncs.during(&(start + ms(50)..start + ms(470))), ms(320));
    }
}
