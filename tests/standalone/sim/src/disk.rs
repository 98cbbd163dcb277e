//! Simulated disks: files in memory that lose unsynced data at a crash.
//!
//! The product writes and reads its own bytes here, also damaged ones.
//!
//! The seed decides what a crash of the machine leaves, within the limits of real file systems:
//! - of a file, everything that was synced, and any prefix of what was written later, of which any sector may be missing; or its
//!   length reached the disk before its last sectors did. What is missing is zeros;
//! - of a directory, its changes up to some point, in their order; different directories are independent, and so are a file's
//!   name and its bytes.
//!
//! When only a process dies, the page cache stays: everything that it wrote is still there, synced or not. After a
//! failed sync the unsynced bytes are gone, or can be read although no later sync writes them.

mod content;
mod damage;
mod directory_tree;
#[cfg(kunci_inject)]
mod durable;
mod mount;

use crate::randomness::Seeded;
use directory_tree::DirectoryTree;
#[cfg(kunci_inject)]
pub(crate) use durable::Durable;
use kunci_process::files::Files;
use mount::Mount;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::watch;

/// How long a sync usually takes, in microseconds. The clock of a run counts milliseconds, so less than half of one takes no
/// time.
const SYNC_US: (u64, u64) = (100, 3_000);

/// One node's disk. It outlives the node's processes. A clone is another handle to the same.
#[derive(Clone)]
pub struct Disk {
    shared: Arc<DiskShared>,
}

struct DiskShared {
    state: Mutex<SimDiskState>,
    /// The number of writes to each part, in the order of `DataPart`.
    written: watch::Sender<[u64; 3]>,
    hangs: watch::Sender<bool>,
}

struct SimDiskState {
    random: Seeded,
    names: DirectoryTree,
    /// The newest mount. Older ones can't reach the disk any more.
    mount: u64,
    /// The locked file, and the mount that holds the lock.
    locked: Option<(PathBuf, u64)>,
    /// The size in bytes; `None` means unlimited.
    room: Option<u64>,
    sync_us: (u64, u64),
    fails: bool,
    /// How many of a million reads fail.
    failing_reads_ppm: u32,
    counts: DiskCounts,
    wipes: usize,
    /// All log data that was ever on the disk, with a new record for each time that it was emptied.
    #[cfg(kunci_inject)]
    durable: Vec<Durable>,
}

/// Counts of a disk's operations so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskCounts {
    /// Syncs that ended, well or not.
    pub syncs: u64,
    /// Failed syncs, without those of snapshots: a snapshot that can't be synced is thrown away, and the log still has
    /// all its data.
    pub failed_syncs: u64,
    pub failed_reads: u64,
    /// Those of the log.
    pub failed_log_reads: u64,
    /// Writes that found no room.
    pub full_writes: u64,
    /// Files whose unsynced end was cut in the middle or has zeros after a crash.
    pub torn_files: u64,
    /// Log files that were begun after the first one.
    pub log_files_begun: u64,
    /// Files of the log that were removed because nothing in them was needed any more.
    pub log_files_purged: u64,
}

/// A part of a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataPart {
    /// The log and the vote.
    Log,
    /// The snapshots, also a half written one.
    Snapshots,
    /// The node's identity.
    Identity,
}

impl DataPart {
    fn of(path: &Path) -> Self {
        match path.extension().and_then(std::ffi::OsStr::to_str) {
            Some("wal") => Self::Log,
            _ if path.parent().is_some_and(|directory| directory.ends_with("snapshots")) => Self::Snapshots,
            _ => Self::Identity,
        }
    }
}

/// How much unsynced data a crash loses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// All of it.
    All,
    /// Nothing, because the data had reached the disk by chance.
    Nothing,
    /// The seed decides for each file and directory.
    Some,
    /// The last write to the log is cut in the middle. The seed decides about the rest.
    Torn,
}

impl Disk {
    /// An empty disk.
    pub fn new(random: Seeded) -> Self {
        let state = SimDiskState {
            random,
            names: DirectoryTree::default(),
            mount: 0,
            locked: None,
            room: None,
            sync_us: SYNC_US,
            fails: false,
            failing_reads_ppm: 0,
            counts: DiskCounts::default(),
            wipes: 0,
            #[cfg(kunci_inject)]
            durable: vec![Durable::default()],
        };
        let (written, hangs) = (watch::Sender::new([0; 3]), watch::Sender::new(false));
        Self { shared: Arc::new(DiskShared { state: Mutex::new(state), written, hangs }) }
    }

    /// Gives the disk to a new process of the node. Older processes can't reach it any more.
    pub fn mount(&self) -> impl Files + use<> {
        self.cut();
        let number = self.state().mount;
        Mount::new(self.clone(), number)
    }

    /// Takes the disk away from its process, which is about to die. All written data stays.
    pub fn cut(&self) {
        let mut state = self.state();
        state.mount += 1;
        state.locked = None;
    }

    /// Crashes the machine: the process loses the disk, and the seed decides which unsynced data is lost. Faults of the
    /// disk itself stay. Returns a description of the loss for the trace.
    pub fn lose_power(&self, loss: Loss) -> String {
        self.cut();
        self.state().lose_power(loss)
    }

    /// Empties the disk and ends its faults, as for a new machine.
    pub fn wipe(&self) {
        self.cut();
        let mut state = self.state();
        state.names = DirectoryTree::default();
        state.wipes += 1;
        #[cfg(kunci_inject)]
        state.durable.push(Durable::default());
        (state.room, state.sync_us, state.fails, state.failing_reads_ppm) = (None, SYNC_US, false, 0);
        drop(state);
        self.set_hanging(false);
    }

    /// How long a sync takes from now on; `None`: as usual.
    pub fn set_sync_time(&self, between: Option<(Duration, Duration)>) {
        let micros = |duration: Duration| u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        self.state().sync_us = between.map_or(SYNC_US, |(least, most)| (micros(least), micros(most)));
    }

    /// Whether syncs never end, until this is called again.
    pub fn set_hanging(&self, hangs: bool) {
        self.shared.hangs.send_replace(hangs);
    }

    /// Whether syncs fail with an I/O error.
    pub fn set_failing(&self, fails: bool) {
        self.state().fails = fails;
    }

    /// How many of a million reads fail with an I/O error from now on.
    pub fn set_failing_reads(&self, ppm: u32) {
        self.state().failing_reads_ppm = ppm;
    }

    /// Limits the free space to `bytes`; `None` removes the limit.
    pub fn set_room(&self, bytes: Option<u64>) {
        let mut state = self.state();
        state.room = bytes.map(|free| state.names.bytes().saturating_add(free));
    }

    /// Flips one bit of that part of the disk, while the node runs or afterwards. Returns a description of the bit; `None` if
    /// nothing can be damaged, because the part is empty or has a torn end, where damage can't be distinguished from a crash.
    pub fn flip_bit(&self, part: DataPart) -> Option<String> {
        self.state().flip_bit(part)
    }

    /// Moves the last synced write of the log onto older data of the log or of a snapshot, as if the disk had put it there.
    /// Returns a description; `None` as for [`Disk::flip_bit`].
    pub fn misdirect_write(&self) -> Option<String> {
        self.state().misdirect_write()
    }

    /// Whether a file of that part is still damaged. A log that ends in zeros doesn't count: the node assumes that the last
    /// entries were lost, starts, and abstains from elections until it has them again.
    pub fn has_damage(&self, part: DataPart) -> bool {
        self.state().has_damage(part)
    }

    /// Waits until the part has a write that isn't synced yet.
    pub async fn written(&self, part: DataPart) {
        let mut written = self.shared.written.subscribe();
        let before = written.borrow_and_update()[part as usize];
        // The sender lives as long as this handle.
        drop(written.wait_for(|written| written[part as usize] > before).await);
    }

    /// The counts of its operations so far.
    pub fn counts(&self) -> DiskCounts {
        self.state().counts
    }

    /// Every file with its content, by name.
    pub fn files(&self) -> Vec<(PathBuf, Vec<u8>)> {
        let state = self.state();
        state.names.files().map(|(path, file)| (path.clone(), content::lock(file).bytes().to_vec())).collect()
    }

    /// The number of times that it was emptied.
    pub(crate) fn wipes(&self) -> usize {
        self.state().wipes
    }

    /// Calls `look` with all log data that was on the disk after it had been emptied this many times.
    #[cfg(kunci_inject)]
    pub(crate) fn look_at_log<R>(&self, wipes: usize, look: impl FnOnce(&Durable) -> R) -> Option<R> {
        let mut state = self.state();
        state.note_log();
        state.durable.get(wipes).map(look)
    }

    /// Bytes of all files.
    pub fn bytes(&self) -> u64 {
        self.state().names.bytes()
    }

    fn state(&self) -> MutexGuard<'_, SimDiskState> {
        self.shared.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn note_write(&self, part: DataPart) {
        self.shared.written.send_modify(|written| written[part as usize] += 1);
    }
}

impl SimDiskState {
    /// Records the log data that is on the disk now.
    #[cfg(kunci_inject)]
    fn note_log(&mut self) {
        if let Some(durable) = self.durable.last_mut() {
            durable.note(&self.names);
        }
    }

    /// The files of the log by name, which is also by age.
    fn log_files(&self) -> impl Iterator<Item = &PathBuf> {
        self.names.files().map(|(path, _)| path).filter(|path| DataPart::of(path) == DataPart::Log)
    }

    fn lose_power(&mut self, loss: Loss) -> String {
        let loss = match loss {
            Loss::Some => {
                *self.random.pick(&[Loss::All, Loss::Nothing, Loss::Some, Loss::Some]).unwrap_or(&loss)
            }
            chosen => chosen,
        };
        let last_log = self.names.files().filter(|(path, _)| DataPart::of(path) == DataPart::Log).last();
        let last_log = last_log.map(|(_, file)| Arc::clone(file));
        let mut lost = Vec::new();
        for (path, file) in self.names.all_files() {
            let mut content = content::lock(&file);
            if !content.is_unsynced() {
                continue;
            }
            let is_last_log = last_log.as_ref().is_some_and(|last| Arc::ptr_eq(last, &file));
            let tail = match (loss, is_last_log) {
                (Loss::Torn, true) => Loss::Torn,
                (Loss::Torn, false) => Loss::Some,
                (other, _) => other,
            };
            let what = content.crash(tail, &mut self.random);
            self.counts.torn_files += u64::from(content.is_torn());
            lost.push(format!("{}: {what}", path.display()));
        }
        lost.extend(self.names.crash(loss, &mut self.random));
        if lost.is_empty() { "nothing was unsynced".to_owned() } else { lost.join("; ") }
    }
}
