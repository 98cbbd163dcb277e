//! Reads the audit log from a byte offset on, in either direction.
//!
//! A `search` continues at a place in the replicated log, which every node knows. A scan's cursor is good only at its node, but it
//! is exact also among records that have no such place, and nothing is read twice.

use super::files::files_of;
use super::name_index::NameIndex;
use super::read::{BLOCK_BYTES, Backward, PlacedRecord, read_line, wall_time_of};
use super::search::SearchFilter;
use super::sieve::LineSieve;
use kunci_api::wire::{AuditRecord, AuditScanBody};
use kunci_types::AuditKind;
use std::fs::File;
use std::io::{self, BufReader, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::{fmt, iter};

/// About the most bytes that one scan reads.
const SCANNED_BYTES_MAX: u64 = 4 << 20;

/// A place between two lines of a node's audit log. The default is its beginning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct AuditCursor {
    /// 0 is the reduced file. The current file has the number that its rotation will give it.
    pub file: u64,
    pub offset: u64,
}

impl AuditCursor {
    /// Reads `<file>.<offset>`.
    pub fn parse(text: &str) -> Option<Self> {
        let (file, offset) = text.split_once('.')?;
        Some(Self { file: file.parse().ok()?, offset: offset.parse().ok()? })
    }
}

impl fmt::Display for AuditCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.file, self.offset)
    }
}

/// Where a scan begins, and its direction.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ScanStart {
    /// It only finds the end of the log.
    End,
    After(AuditCursor),
    Before(AuditCursor),
}

/// A scan of at most one file.
pub(crate) struct AuditScan {
    pub(crate) sought: SearchFilter,
    pub(crate) start: ScanStart,
    /// The most records in the result.
    pub(crate) limit: usize,
}

/// The files by the numbers that cursors have, oldest first.
type NumberedFiles = [(u64, PathBuf)];

impl AuditScan {
    /// Returns a page, and the cursor that is its `next`.
    pub(crate) fn run(
        &self,
        directory: &Path,
        names: &NameIndex,
    ) -> io::Result<(AuditScanBody, AuditCursor)> {
        for _ in 0..3 {
            let (files, mut page) = (numbered_files(directory)?, AuditScanBody::default());
            let next = match self.start {
                ScanStart::End => files.last().map_or(Ok(AuditCursor::default()), end_of),
                ScanStart::After(cursor) => self.forward(&files, cursor, &mut page),
                ScanStart::Before(cursor) => self.backward(&files, names, cursor, &mut page),
            };
            // After a rotation, the current file's name may have opened its successor.
            if numbered_files(directory)? == files {
                return next.map(|next| (AuditScanBody { next: next.to_string(), ..page }, next));
            }
        }
        Err(io::Error::other("its files are rotated faster than they can be read"))
    }

    fn forward(
        &self,
        files: &NumberedFiles,
        from: AuditCursor,
        page: &mut AuditScanBody,
    ) -> io::Result<AuditCursor> {
        let beginning = |(file, _): &(u64, PathBuf)| AuditCursor { file: *file, offset: 0 };
        let later = files.iter().find(|(number, _)| *number > from.file).map(beginning);
        let Some((_, path)) = files.iter().find(|(number, _)| *number == from.file) else {
            // The numbers begin again if all rotated files are removed.
            let next = later.or(files.last().map(beginning)).unwrap_or(from);
            page.records.extend((from.file != 0 && next != from).then(removed_file));
            return Ok(next);
        };
        let mut file = BufReader::with_capacity(BLOCK_BYTES, File::open(path)?);
        let start = file.seek(SeekFrom::Start(from.offset.min(file.get_ref().metadata()?.len())))?;
        let (mut line, mut offset, sieve) = (Vec::new(), start, LineSieve::of(&self.sought));
        while page.records.len() < self.limit && offset - start < SCANNED_BYTES_MAX {
            // The first line gives the page its first time.
            if offset > start {
                offset += sieve.skip(&mut file)?;
            }
            if !read_line(&mut file, &mut line)? {
                return Ok(later.unwrap_or(AuditCursor { offset, ..from }));
            }
            offset += line.len() as u64 + 1;
            self.take(&line, &sieve, page);
        }
        Ok(AuditCursor { offset: file.stream_position()?, ..from })
    }

    fn backward(
        &self,
        files: &NumberedFiles,
        names: &NameIndex,
        from: AuditCursor,
        page: &mut AuditScanBody,
    ) -> io::Result<AuditCursor> {
        if let Some((_, path)) = files.iter().find(|(number, _)| *number == from.file) {
            let file = File::open(path)?;
            let metadata = file.metadata()?;
            let unsought = self.sought.resource.as_ref().map(|name| names.parts_without(name, &metadata));
            let mut unsought = unsought.unwrap_or_default();
            let (start, mut skipped) = (from.offset.min(metadata.len()), 0);
            let (mut lines, sieve) = (Backward::open_file(file, start), LineSieve::of(&self.sought));
            while let Some(PlacedRecord { line, begins, .. }) = lines.next_with_begin()? {
                self.take(line, &sieve, page);
                if page.records.len() >= self.limit || start - begins - skipped >= SCANNED_BYTES_MAX {
                    return Ok(AuditCursor { offset: begins, ..from });
                }
                unsought.truncate(unsought.partition_point(|part| part.start < begins));
                match unsought.last().filter(|part| begins <= part.end) {
                    Some(part) => {
                        skipped += begins - part.start;
                        lines.skip_to(part.start);
                    }
                    None => lines.skip_unsought(&sieve),
                }
            }
        }
        files.iter().rfind(|(number, _)| *number < from.file).map_or(Ok(AuditCursor::default()), end_of)
    }

    fn take(&self, line: &[u8], sieve: &LineSieve, page: &mut AuditScanBody) {
        if sieve.passes(line) {
            page.records.extend(self.sought.read(line));
        }
        match (wall_time_of(line), &mut page.wall_times[..]) {
            (Some(time), [_, last]) => time.clone_into(last),
            (Some(time), _) => page.wall_times.extend(iter::repeat_n(time.to_owned(), 2)),
            (None, _) => {}
        }
    }
}

fn numbered_files(directory: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut last = 0_u64;
    let files = files_of(directory)?.into_iter().map(|file| {
        last = if file.number == u64::MAX { last.saturating_add(1) } else { file.number };
        (if file.is_reduced { 0 } else { last }, file.path)
    });
    Ok(files.collect())
}

/// The cursor after a file's last complete line.
fn end_of((number, path): &(u64, PathBuf)) -> io::Result<AuditCursor> {
    let file = File::open(path)?;
    let bytes = file.metadata()?.len();
    let mut lines = Backward::open_file(file, bytes);
    let unfinished = lines.next_with_begin()?.filter(|last| !last.ended);
    Ok(AuditCursor { file: *number, offset: unfinished.map_or(bytes, |last| last.begins) })
}

fn removed_file() -> AuditRecord {
    AuditRecord {
        kind: AuditKind::Gap.as_str().to_owned(),
        wall_time: crate::wall_clock::in_ms(0),
        reason: Some("a file was removed before it was read".to_owned()),
        ..AuditRecord::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::CURRENT;
    use std::fs;
    use std::ops::Range;

    fn lines(tokens: Range<u64>) -> String {
        let line = |token| {
            format!(
                "{{\"kind\":\"denied\",\"wallTime\":\"2026-01-01T00:00:00.000Z\",\"fencingToken\":{token}}}\n"
            )
        };
        tokens.map(line).collect()
    }

    /// Scans to the end in pages of three. Returns the tokens, with 0 for a gap.
    fn scan(directory: &Path, start: fn(AuditCursor) -> ScanStart, cursor: &mut AuditCursor) -> Vec<u64> {
        let mut tokens = Vec::new();
        loop {
            let (page, next) = AuditScan { sought: SearchFilter::default(), start: start(*cursor), limit: 3 }
                .run(directory, &NameIndex::default())
                .unwrap();
            tokens.extend(page.records.iter().map(|record| record.fencing_token.unwrap_or(0)));
            if std::mem::replace(cursor, next) == *cursor {
                return tokens;
            }
        }
    }

    #[test]
    fn each_record_comes_once_through_unfinished_lines_and_rotations_and_a_removed_file_is_a_gap() {
        let directory = kunci_harness::tempdir();
        let (directory, mut cursor, mut end) =
            (directory.path(), AuditCursor::default(), AuditCursor::default());
        let write = |name: &str, text: &str| fs::write(directory.join(name), text).unwrap();
        write("audit-00000004-reduced.jsonl", &lines(1..3));
        write("audit-00000005-x.jsonl", &lines(3..9));
        write(CURRENT, lines(9..14).trim_end());
        assert_eq!(scan(directory, ScanStart::After, &mut cursor), Vec::from_iter(1..13));
        scan(directory, |_| ScanStart::End, &mut end);
        assert_eq!(end, cursor);

        write("audit-00000006-x.jsonl", &lines(9..15));
        write(CURRENT, &lines(15..17));
        assert_eq!(scan(directory, ScanStart::After, &mut cursor), [13, 14, 15, 16]);
        assert_eq!(scan(directory, ScanStart::Before, &mut end), Vec::from_iter((1..13).rev()));

        write("audit-00000007-reduced.jsonl", &lines(1..20));
        write(CURRENT, &lines(20..21));
        assert_eq!(scan(directory, ScanStart::After, &mut cursor), [0, 20]);
    }
}
