//! Tracks the runs of ordinary lines in an audit file. An ordinary line is a grant, a release or a renewal, and a run is a
//! sequence of such lines.
//!
//! They are nearly all lines of a busy node. When old files are reduced to selected lines, only the newest ordinary line is kept.
//! So the writer notes where the runs are, and the reduction skips them. The notes are only in memory: a file from before a
//! restart is read whole.

use super::line::is_of_kind;
use kunci_types::AuditKind;
use std::collections::HashMap;
use std::ops::Range;
use std::path::PathBuf;

/// A shorter run isn't worth a seek. So the runs take at most 16 bytes of memory for 64 KiB of files.
const RUN_BYTES_MIN: u64 = 64 << 10;

/// The runs of the files that this process rotated.
pub(super) type RunsByFile = HashMap<PathBuf, OrdinaryRuns>;

/// Whether the line is a grant, a release or a renewal.
pub(super) fn is_ordinary(line: &[u8]) -> bool {
    [AuditKind::Granted, AuditKind::Released, AuditKind::Renewed].iter().any(|kind| is_of_kind(line, *kind))
}

/// The runs of ordinary lines in one file.
#[derive(Debug, Default)]
pub(super) struct OrdinaryRuns {
    /// The byte range of each run. It leaves out the run's last line, which may be the newest one and then has to be kept.
    runs: Vec<Range<u64>>,
    /// Where the last ordinary line ends.
    ordinary_end: u64,
    /// Where the last whole line ends.
    line_end: u64,
    /// The length of the file, as its writer knows it.
    file_bytes: u64,
}

impl OrdinaryRuns {
    /// Notes bytes that were written at `offset`, the end of the file. A line that was written in parts is in no run.
    pub(super) fn note(&mut self, offset: u64, bytes: &[u8]) {
        let mut begin = 0;
        for end in memchr::memchr_iter(b'\n', bytes) {
            let line = offset + begin as u64..offset + end as u64 + 1;
            if line.start == self.line_end && bytes.get(begin..end).is_some_and(is_ordinary) {
                self.add(&line);
            }
            (self.line_end, begin) = (line.end, end + 1);
        }
        self.file_bytes = offset + bytes.len() as u64;
    }

    fn add(&mut self, line: &Range<u64>) {
        match self.runs.last_mut() {
            Some(run) if self.ordinary_end == line.start => run.end = line.start,
            Some(run) if run.end - run.start < RUN_BYTES_MIN => *run = line.start..line.start,
            _ => self.runs.push(line.start..line.start),
        }
        self.ordinary_end = line.end;
    }

    /// The byte ranges between the runs, in order. They contain all other lines, and the newest ordinary one. If the file's
    /// length isn't what its writer left, somebody else has changed it, and the whole file is returned as one range.
    pub(super) fn parts_to_read(&self, file_bytes: u64) -> impl Iterator<Item = Range<u64>> {
        let runs = if file_bytes == self.file_bytes { self.runs.as_slice() } else { &[] };
        let begins = [0].into_iter().chain(runs.iter().map(|run| run.end));
        let ends = runs.iter().map(|run| run.start).chain([file_bytes]);
        begins.zip(ends).map(|(begin, end)| begin..end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(kind: &str, count: usize) -> String {
        (0..count)
            .map(|at| format!("{{\"kind\":\"{kind}\",\"at\":\"{at}.0\",\"x\":\"{:200}\"}}\n", ""))
            .collect()
    }

    /// The runs that are noted when the text is written in pieces of `write_bytes`.
    fn noted(text: &str, write_bytes: usize) -> OrdinaryRuns {
        let mut runs = OrdinaryRuns::default();
        for (offset, bytes) in (0..).step_by(write_bytes).zip(text.as_bytes().chunks(write_bytes)) {
            runs.note(offset, bytes);
        }
        runs
    }

    fn read(runs: &OrdinaryRuns, text: &str) -> String {
        runs.parts_to_read(text.len() as u64)
            .map(|part| &text[part.start as usize..part.end as usize])
            .collect()
    }

    #[test]
    fn of_a_long_run_only_the_last_line_is_read_and_a_short_one_takes_no_memory() {
        let (long, short) = (lines("granted", 1_000), lines("released", 10) + &lines("denied", 1));
        let text =
            [lines("log", 1), long.clone(), lines("forced", 1), short.repeat(50), long.clone()].concat();

        let runs = noted(&text, text.len());

        let last = long.split_inclusive('\n').next_back().unwrap();
        assert_eq!(read(&runs, &text), text.replace(&long, last));
        assert_eq!(runs.runs.len(), 2);
    }

    #[test]
    fn whole_lines_are_read_and_no_other_kind_is_skipped_wherever_a_write_ends() {
        // If a write ends in the middle of this line, the rest looks like an ordinary line.
        let tricky = "{\"kind\":\"policyChanged\",\"policy\":{\"kind\":\"granted\"}}\n";
        let text =
            [lines("granted", 400), tricky.to_owned(), lines("renewed", 400), lines("forced", 1)].concat();
        let others = |text: &str| -> Vec<String> {
            text.lines().filter(|line| !is_ordinary(line.as_bytes())).map(str::to_owned).collect()
        };
        let begin = text.find(tricky).unwrap();

        for write_bytes in (begin - 2..begin + tricky.len() + 2).chain([1, 7, 4_096]) {
            let read = read(&noted(&text, write_bytes), &text);
            assert_eq!(others(&read), others(&text), "{write_bytes}");
        }
    }

    #[test]
    fn a_file_that_somebody_else_changed_is_read_whole() {
        let text = lines("granted", 1_000);
        let changed = lines("forced", 1) + &text;
        assert_eq!(read(&noted(&text, text.len()), &changed), changed);
    }
}
