//! The bytes of one simulated file: which are on the disk, and which others survive a crash.

use super::Loss;
use crate::randomness::Seeded;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The size that a disk writes completely or not at all.
const SECTOR_BYTES: usize = 512;
/// The step by which a file's length grows when it reaches the disk before its bytes.
const PAGE_BYTES: usize = 4096;
/// Fewer zeros at the end can be the last bytes of a valid checksum. A crash leaves so few only if a file ends right
/// after the beginning of a sector.
const ZEROS_MIN: usize = 4;

/// The bytes of one file, as every process sees them.
#[derive(Debug, Default)]
pub(super) struct Content {
    bytes: Vec<u8>,
    /// The number of bytes at the beginning that are on the disk.
    synced: usize,
    /// The bytes from `synced` to here can be read, but no sync writes them until they are written again.
    marked_clean_to: usize,
    /// The length of the file, if it is more than its bytes: zeros follow them.
    padded_to: usize,
    /// The value of `padded_to` that has reached the disk.
    synced_padded_to: usize,
    /// The content that is still on the disk, while a truncation or an overwrite isn't synced yet.
    before_cut: Option<Vec<u8>>,
    /// Where the last write began.
    last_write: usize,
    /// Whether a crash left an incomplete end or zeros that the product hasn't cut off yet.
    is_torn: bool,
    /// Counts changes and removals of existing bytes.
    rewrites: u64,
    /// The byte ranges of the writes whose bytes are all still there.
    writes: Vec<Range<usize>>,
    /// The first byte that was damaged.
    damaged_at: Option<usize>,
    /// The file's `rewrites` and length when `durable.rs` last recorded all its log entries. It skips the file while they match.
    #[cfg(kunci_inject)]
    pub(super) noted: Option<(u64, usize)>,
}

pub(super) fn lock(file: &Arc<Mutex<Content>>) -> MutexGuard<'_, Content> {
    file.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Content {
    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The length of the file, with its padding.
    pub(super) fn length(&self) -> usize {
        self.bytes.len().max(self.padded_to)
    }

    /// Reads from an offset, the padding too. Returns the number of bytes.
    pub(super) fn read_at(&self, into: &mut [u8], offset: usize) -> usize {
        let count = self.length().saturating_sub(offset).min(into.len());
        let bytes = self.bytes.get(offset..).unwrap_or_default();
        let (of_bytes, of_padding) = into[..count].split_at_mut(count.min(bytes.len()));
        of_bytes.copy_from_slice(&bytes[..of_bytes.len()]);
        of_padding.fill(0);
        count
    }

    pub(super) fn pad(&mut self, length: usize) {
        self.padded_to = length;
    }

    /// Turns the padding into ordinary zero bytes, so that a newly opened handle appends after it.
    pub(super) fn keep_padding(&mut self) {
        self.bytes.resize(self.length(), 0);
    }

    pub(super) fn synced(&self) -> usize {
        self.synced
    }

    #[cfg(kunci_inject)]
    pub(super) fn rewrites(&self) -> u64 {
        self.rewrites
    }

    pub(super) fn is_torn(&self) -> bool {
        self.is_torn
    }

    pub(super) fn is_unsynced(&self) -> bool {
        self.before_cut.is_some() || self.synced < self.bytes.len() || self.padded_to != self.synced_padded_to
    }

    pub(super) fn append(&mut self, bytes: &[u8]) {
        self.last_write = self.bytes.len();
        self.bytes.extend_from_slice(bytes);
        self.writes.push(self.last_write..self.bytes.len());
    }

    /// Overwrites the first bytes. They lie in one sector, so the disk has all of them or none.
    pub(super) fn write_at_start(&mut self, bytes: &[u8]) {
        self.keep_before();
        let rest = self.bytes.split_off(bytes.len().min(self.bytes.len()));
        self.bytes = [bytes, &rest].concat();
        self.synced = self.synced.max(bytes.len());
    }

    fn keep_before(&mut self) {
        if self.before_cut.is_none() {
            self.before_cut = Some(self.bytes[..self.synced].to_vec());
        }
    }

    pub(super) fn cut(&mut self, length: usize) {
        if length < self.synced {
            self.keep_before();
        }
        self.rewrites += 1;
        self.bytes.truncate(length);
        self.padded_to = 0;
        self.synced = self.synced.min(length);
        self.marked_clean_to = self.marked_clean_to.min(length);
        self.last_write = self.last_write.min(length);
        self.is_torn = false;
        self.damaged_at = self.damaged_at.filter(|at| *at < length);
        self.forget_writes();
    }

    /// Records that the first `length` bytes, and every truncation, have reached the disk.
    pub(super) fn sync(&mut self, length: usize) {
        // A failed sync may have left bytes that are never written. Data after them is useless after a crash, so it doesn't count
        // as synced.
        if self.marked_clean_to <= self.synced {
            self.synced = self.synced.max(length.min(self.bytes.len()));
        }
        self.before_cut = None;
        self.synced_padded_to = self.padded_to;
    }

    /// Keeps the unsynced bytes in memory as if they were on the disk, as ext4 and XFS do after a failed sync.
    pub(super) fn mark_unsynced_clean(&mut self) {
        self.marked_clean_to = self.bytes.len();
    }

    pub(super) fn write_again(&mut self, bytes: &[u8], offset: usize) {
        let end = offset + bytes.len();
        assert_eq!(self.bytes.get(offset..end), Some(bytes), "expected the bytes that the file has");
        if offset <= self.synced && end >= self.marked_clean_to {
            self.marked_clean_to = 0;
        }
    }

    /// Drops the unsynced bytes from memory too, as some file systems do after a failed sync.
    pub(super) fn forget_unsynced(&mut self) {
        self.marked_clean_to = 0;
        self.rewrites += 1;
        self.bytes.truncate(self.synced);
        self.last_write = self.last_write.min(self.synced);
        self.forget_writes();
    }

    /// Forgets the writes that aren't on the disk.
    fn forget_writes(&mut self) {
        self.writes.truncate(self.writes.partition_point(|write| write.end <= self.synced));
    }

    /// Crashes the machine. Returns a description of the remaining data.
    pub(super) fn crash(&mut self, loss: Loss, random: &mut Seeded) -> String {
        if self.marked_clean_to > self.synced {
            self.forget_unsynced();
        }
        self.marked_clean_to = 0;
        self.rewrites += 1;
        self.forget_writes();
        let mut is_lost = || loss == Loss::All || loss != Loss::Nothing && random.hits_ppm(500_000);
        if self.padded_to != self.synced_padded_to && is_lost() {
            self.padded_to = self.synced_padded_to;
        }
        if let Some(before) = self.before_cut.take()
            && is_lost()
        {
            self.bytes = before;
            self.settle();
            return "its cut was lost, or what was written over it".to_owned();
        }
        let (from, end) = (self.synced, self.bytes.len());
        let kept = match loss {
            Loss::All => from,
            Loss::Nothing => end,
            Loss::Some => from + random.index(end - from + 1),
            // Keep the data up to a point inside the last write, if that write is long enough to be split.
            Loss::Torn => {
                let first = self.last_write.max(from);
                (first + 1 + random.index((end - first).saturating_sub(1).max(1)))
                    .min(end.saturating_sub(1))
                    .max(from)
            }
        };
        let with_zeros = matches!(loss, Loss::Some | Loss::Torn) && random.hits_ppm(300_000);
        // Only the end of a file can fall within a sector.
        let by_sector = with_zeros || kept < end.min(self.padded_to);
        let kept_whole = if by_sector { (kept / SECTOR_BYTES * SECTOR_BYTES).max(from) } else { kept };
        self.bytes.truncate(kept_whole);
        let mut zeros = 0;
        if with_zeros && kept_whole < end {
            let lengths = [end, end.next_multiple_of(PAGE_BYTES), kept_whole.max(kept)];
            let length = random.pick(&lengths).copied().unwrap_or(end);
            zeros = length.saturating_sub(kept_whole);
            if zeros < ZEROS_MIN {
                zeros = 0;
            }
            self.bytes.resize(kept_whole + zeros, 0);
        }
        let missing = match loss {
            Loss::Some | Loss::Torn if random.hits_ppm(400_000) => self.lose_sectors(from, random),
            _ => 0,
        };
        self.settle();
        self.is_torn = kept_whole < end && (kept_whole > from || zeros > 0) || missing > 0;
        format!(
            "{} of {} unsynced bytes left, {missing} of them lost in between, and {zeros} zeros",
            kept_whole - from,
            end - from
        )
    }

    /// Removes some unsynced sectors, because they reach the disk in any order. Returns the number of bytes.
    fn lose_sectors(&mut self, from: usize, random: &mut Seeded) -> usize {
        let (mut at, mut missing) = (from, 0);
        while at < self.bytes.len() {
            let next = ((at / SECTOR_BYTES + 1) * SECTOR_BYTES).min(self.bytes.len());
            if next - at >= ZEROS_MIN && random.hits_ppm(300_000) {
                self.bytes[at..next].fill(0);
                missing += next - at;
            }
            at = next;
        }
        missing
    }

    fn settle(&mut self) {
        self.synced = self.bytes.len();
        self.synced_padded_to = self.padded_to;
        self.last_write = self.synced;
    }

    /// Flips one bit on the disk. Returns its position.
    pub(super) fn flip(&mut self, random: &mut Seeded) -> usize {
        let bit = random.index(self.synced * 8);
        if let Some(byte) = self.bytes.get(bit / 8) {
            self.overwrite(bit / 8, &[byte ^ (1 << (bit % 8))]);
        }
        bit
    }

    /// Damages bytes on the disk. This doesn't count in `rewrites`, because the old bytes were durable when they were synced.
    pub(super) fn overwrite(&mut self, at: usize, bytes: &[u8]) {
        let old = &mut self.bytes[at..at + bytes.len()];
        let first = old.iter().zip(bytes).position(|(old, new)| old != new).map(|first| at + first);
        self.damaged_at = self.damaged_at.into_iter().chain(first).min();
        old.copy_from_slice(bytes);
    }

    pub(super) fn is_damaged(&self) -> bool {
        self.damaged_at.is_some()
    }

    pub(super) fn ends_in_zeros(&self) -> bool {
        self.bytes.ends_with(&[0; ZEROS_MIN])
    }

    /// The byte range of the last write that is completely on the disk.
    pub(super) fn last_synced_write(&self) -> Option<Range<usize>> {
        self.writes.iter().rev().find(|write| write.end <= self.synced && !write.is_empty()).cloned()
    }

    /// Picks the offset, before `end`, at which a misdirected write of `length` bytes lands: the start of a sector, or of an
    /// earlier write of the same length, so that whole records replace whole records.
    pub(super) fn place_for(&self, length: usize, end: usize, random: &mut Seeded) -> Option<usize> {
        let alike: Vec<_> =
            self.writes.iter().filter(|write| write.len() == length && write.end <= end).collect();
        let of_write = random.pick(&alike).map(|write| write.start).filter(|_| random.below(4) > 0);
        (end > 0).then(|| of_write.unwrap_or_else(|| random.index(end) / SECTOR_BYTES * SECTOR_BYTES))
    }
}
