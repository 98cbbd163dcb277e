//! The in-memory index of a log: its ends, the position of each entry, and a bounded cache of the newest entries. It also
//! checks which record may follow.

use super::record::{LogEnds, Record};
use crate::raft_types::{Entry, LogId};
use std::collections::VecDeque;
use std::io;

/// The approximate memory that a cached entry takes beyond the bytes of its record.
const CACHED_ENTRY_BYTES: u64 = 128;

/// Where the record of an entry is.
#[derive(Clone, Copy, Debug)]
pub(super) struct EntryPlace {
    pub(super) id: LogId,
    /// The record's byte offset in the log, counted over all files, also removed ones.
    pub(super) start: u64,
    pub(super) end: u64,
}

impl EntryPlace {
    fn cached_bytes(&self) -> u64 {
        CACHED_ENTRY_BYTES + self.end - self.start
    }
}

/// The result of all records so far.
#[derive(Default)]
pub(super) struct LogContent {
    pub(super) ends: LogEnds,
    /// The position of each entry that is neither purged nor truncated, without a gap.
    places: VecDeque<EntryPlace>,
    /// The cached entries, which are those of the last positions.
    cached: VecDeque<Entry>,
    cached_bytes: u64,
}

impl LogContent {
    /// Refuses a record that can't follow those before it.
    pub(super) fn check(&self, record: &Record) -> io::Result<()> {
        let LogEnds { vote, last, committed, .. } = self.ends;
        let why = match record {
            Record::Vote(found) if Some(found) < vote.as_ref() => {
                format!("vote {found} is less than the saved one")
            }
            Record::Entry(Entry { log_id, .. })
                if last.is_some_and(|last| {
                    *log_id <= last || last.index.checked_add(1) != Some(log_id.index)
                }) =>
            {
                format!("entry {log_id} doesn't follow the last one")
            }
            Record::Commit(found) if Some(*found) < committed || Some(*found) > last => {
                format!("entry {found} can't be the last committed one")
            }
            Record::TruncateAfter(kept) if *kept < committed => {
                "an entry that is committed can't be taken back".to_owned()
            }
            _ => return Ok(()),
        };
        Err(io::Error::new(io::ErrorKind::InvalidInput, why))
    }

    /// Applies a record that has passed [`Self::check`], and has the bytes from `start` to `end` in the log.
    pub(super) fn apply(&mut self, record: Record, start: u64, end: u64) {
        match record {
            Record::Vote(vote) => self.ends.vote = Some(vote),
            Record::Entry(entry) => {
                let place = EntryPlace { id: entry.log_id, start, end };
                debug_assert!(
                    self.places
                        .back()
                        .is_none_or(|last| last.id.index + 1 == place.id.index && last.end <= start),
                    "places have no gap, and follow the files"
                );
                self.ends.last = Some(place.id);
                self.cached_bytes += place.cached_bytes();
                self.places.push_back(place);
                self.cached.push_back(entry);
            }
            Record::Commit(id) => self.ends.committed = Some(id),
            Record::TruncateAfter(kept) => self.end_at(self.ends.last.min(kept)),
            Record::PurgeUpto(id) => {
                while self.places.front().is_some_and(|first| first.id.index <= id.index) {
                    if self.cached.len() == self.places.len() {
                        self.evict_one();
                    }
                    self.places.pop_front();
                }
                self.ends.purged = self.ends.purged.max(Some(id));
                self.end_at(self.ends.last.max(self.ends.purged));
            }
            Record::Checkpoint(ends) => {
                self.ends = ends;
                self.end_at(ends.last);
            }
        }
    }

    /// Makes `last` the last entry, and drops the positions and cached entries after it: all of them, if `last` isn't in
    /// `places`.
    fn end_at(&mut self, last: Option<LogId>) {
        self.ends.last = last;
        while let Some(place) = self.places.pop_back_if(|place| Some(place.id) != last) {
            if self.cached.pop_back().is_some() {
                self.cached_bytes -= place.cached_bytes();
            }
        }
    }

    /// Drops the oldest entries from memory until the rest take at most `bytes_max`. Those that end behind `written` stay,
    /// since they can't be read from a file yet.
    pub(super) fn evict(&mut self, bytes_max: u64, written: u64) {
        while self.cached_bytes > bytes_max && self.places[self.uncached()].end <= written {
            self.evict_one();
        }
    }

    fn evict_one(&mut self) {
        self.cached_bytes -= self.places[self.uncached()].cached_bytes();
        self.cached.pop_front();
    }

    fn uncached(&self) -> usize {
        self.places.len() - self.cached.len()
    }

    /// The id of the entry at an index: one that is there, or the last that was purged.
    pub(super) fn id_at(&self, index: u64) -> Option<LogId> {
        let found = self.places.get(self.before(index)).map(|place| place.id);
        found.into_iter().chain(self.ends.purged).find(|id| id.index == index)
    }

    /// How many entries in `places` come before an index.
    fn before(&self, index: u64) -> usize {
        let first = self.places.front().map_or(0, |first| first.id.index);
        usize::try_from(index.saturating_sub(first)).unwrap_or(usize::MAX).min(self.places.len())
    }

    /// The entries from `from` until before `until`, stopping at the one that reaches `bytes_max`. Returns the positions of those
    /// that must be read from files, and then the cached ones.
    pub(super) fn range(&self, from: u64, until: u64, bytes_max: u64) -> (Vec<EntryPlace>, Vec<Entry>) {
        let (mut in_files, mut cached, mut bytes) = (Vec::new(), Vec::new(), 0);
        for at in self.before(from)..self.before(until) {
            match at.checked_sub(self.uncached()) {
                Some(at) => cached.push(self.cached[at].clone()),
                None => in_files.push(self.places[at]),
            }
            bytes += self.places[at].cached_bytes();
            if bytes >= bytes_max {
                break;
            }
        }
        (in_files, cached)
    }

    /// Applies all records of a file that begins at `start` in the log. Returns how many they were, or the place in the file
    /// of the first one that is refused.
    pub(super) fn replay(&mut self, bytes: &[u8], start: u64) -> Result<usize, (u64, io::Error)> {
        let (mut at, mut records) = (0, 0);
        while at < bytes.len() {
            let (record, length) = Record::decode(&bytes[at..]).map_err(|error| (at as u64, error))?;
            self.check(&record).map_err(|error| (at as u64, error))?;
            self.apply(record, start + at as u64, start + (at + length) as u64);
            (at, records) = (at + length, records + 1);
        }
        Ok(records)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft_types::Payload;

    /// Entries 0 to 9 of term 1, each with a record of 72 bytes: 200 in memory.
    fn ten_entries() -> LogContent {
        let mut content = LogContent::default();
        for index in 0..10 {
            let entry = Entry { log_id: LogId::new_term_index(1, index), payload: Payload::Blank };
            content.apply(Record::Entry(entry), index * 72, (index + 1) * 72);
        }
        content
    }

    fn in_files_and_cached(content: &LogContent) -> (usize, usize) {
        let (in_files, cached) = content.range(0, u64::MAX, u64::MAX);
        (in_files.len(), cached.len())
    }

    #[test]
    fn memory_is_bounded_but_keeps_what_no_file_has_yet() {
        let mut content = ten_entries();
        content.evict(600, 4 * 72);
        assert_eq!(in_files_and_cached(&content), (4, 6));
        content.evict(600, 10 * 72);
        assert_eq!(in_files_and_cached(&content), (7, 3));
        content.apply(Record::TruncateAfter(Some(LogId::new_term_index(1, 4))), 720, 750);
        assert_eq!((in_files_and_cached(&content), content.cached_bytes), ((5, 0), 0));
    }

    /// A snapshot of a later leader replaces entries that were never committed.
    #[test]
    fn a_purge_in_a_later_term_leaves_no_entry_of_an_earlier_one() {
        let mut content = ten_entries();
        let purged = LogId::new_term_index(2, 4);
        content.apply(Record::PurgeUpto(purged), 720, 750);
        assert_eq!((in_files_and_cached(&content), content.ends.last), ((0, 0), Some(purged)));
        assert_eq!((content.id_at(4), content.id_at(5)), (Some(purged), None));
    }
}
