//! Reads the lines of an audit log, forwards and backwards.
//!
//! The length of a line is limited. A file that is rotated during the read is still read.

use super::files::AuditFile;
use super::sieve::LineSieve;
use memchr::{memchr_iter, memrchr};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read as _};
use std::os::unix::fs::FileExt as _;

/// How much is read at a time.
pub(super) const BLOCK_BYTES: usize = 64 << 10;
/// The longest line that is read. It is ample for a resource name (256 bytes) and an owner (128), each six times as long when
/// escaped, or for a policy.
const LINE_BYTES_MAX: usize = 64 << 10;
/// The first fields of a line (kind, times, log position, revision, action and outcome) fit in this many bytes.
const HEAD_BYTES: usize = 256;

/// Reads files from the first line to the last.
pub struct Forward {
    files: Vec<BufReader<File>>,
    sieve: LineSieve,
}

impl Forward {
    /// Opens files, oldest first. One that is gone by now is left out.
    pub fn open(places: &[AuditFile]) -> Self {
        // Opened newest first, so that a file that is rotated meanwhile is found under its old name or its new one.
        let files = places.iter().rev().filter_map(|place| File::open(&place.path).ok());
        Self {
            files: files.map(|file| BufReader::with_capacity(BLOCK_BYTES, file)).collect(),
            sieve: LineSieve::default(),
        }
    }

    /// Leaves out most of the lines that don't pass a sieve.
    #[must_use]
    pub fn through(self, sieve: LineSieve) -> Self {
        Self { sieve, ..self }
    }
}

impl Iterator for Forward {
    type Item = io::Result<Vec<u8>>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut line = Vec::new();
        while let Some(file) = self.files.last_mut() {
            match self.sieve.skip(file).and_then(|_| read_line(file, &mut line)) {
                Ok(true) => return Some(Ok(line)),
                Ok(false) => drop(self.files.pop()),
                Err(error) => return Some(Err(error)),
            }
        }
        None
    }
}

/// Puts the next line into `line`, without its line break; false at the end. An incomplete last line is left out.
pub(super) fn read_line(from: &mut impl BufRead, line: &mut Vec<u8>) -> io::Result<bool> {
    loop {
        line.clear();
        match (from.take(LINE_BYTES_MAX as u64).read_until(b'\n', line)?, line.pop()) {
            (0, _) => return Ok(false),
            (_, Some(b'\n')) => return Ok(true),
            _ => {}
        }
    }
}

/// Reads files from the last line to the first.
pub struct Backward {
    /// The files that are still to be read, the newest last, and how much of each.
    files: Vec<(File, u64)>,
    /// Bytes that were read and not returned yet; the last line is returned next.
    block: Vec<u8>,
    /// The line that was returned last.
    line: Vec<u8>,
    scanned: u64,
    /// The value of `scanned` when the block was last sieved.
    sieved: u64,
}

/// One line and its position.
pub(super) struct PlacedRecord<'a> {
    pub(super) line: &'a [u8],
    /// Where it begins in its file.
    pub(super) begins: u64,
    /// Whether it ends with a line break.
    pub(super) ended: bool,
}

impl Backward {
    /// Opens files, oldest first. One that is gone by now is left out.
    ///
    /// # Errors
    /// When the size of a file can't be read.
    pub fn open(places: &[AuditFile]) -> io::Result<Self> {
        let mut files = Vec::new();
        for place in places.iter().rev() {
            let Ok(file) = File::open(&place.path) else { continue };
            let bytes = file.metadata()?.len();
            files.push((file, bytes));
        }
        files.reverse();
        Ok(Self { files, block: Vec::new(), line: Vec::new(), scanned: 0, sieved: 0 })
    }

    pub(super) fn open_file(file: File, bytes: u64) -> Self {
        Self { files: vec![(file, bytes)], block: Vec::new(), line: Vec::new(), scanned: 0, sieved: 0 }
    }

    /// How many bytes were read so far.
    pub fn scanned(&self) -> u64 {
        self.scanned
    }

    /// The next line towards the beginning, without its end.
    ///
    /// # Errors
    /// When reading a file fails.
    #[expect(clippy::should_implement_trait, reason = "an iterator can't lend its lines")]
    pub fn next(&mut self) -> io::Result<Option<&[u8]>> {
        Ok(self.next_with_begin()?.map(|placed| placed.line))
    }

    /// Skips the rest of the block that was read last, if no line of it passes. Its first whole line is left, so that a reader learns
    /// how far it has come.
    pub fn skip_unsought(&mut self, sieve: &LineSieve) {
        if std::mem::replace(&mut self.sieved, self.scanned) != self.scanned
            && !sieve.passes(&self.block)
            && let Some(end) = memchr_iter(b'\n', &self.block).nth(1)
        {
            self.block.truncate(end + 1);
        }
    }

    /// Skips to the line that ends at an offset of the file that is being read.
    pub(super) fn skip_to(&mut self, offset: u64) {
        if let Some((_, left)) = self.files.last_mut() {
            self.block.truncate(usize::try_from(offset.saturating_sub(*left)).unwrap_or(usize::MAX));
            *left = offset.min(*left);
        }
    }

    /// Like `next`, but also returns where the line begins in its file.
    pub(super) fn next_with_begin(&mut self) -> io::Result<Option<PlacedRecord<'_>>> {
        loop {
            let Some((file, left)) = self.files.last_mut() else { return Ok(None) };
            let ended = self.block.last() == Some(&b'\n');
            let body = self.block.len() - usize::from(ended);
            let begins = self.block.get(..body).and_then(|body| memrchr(b'\n', body));
            let begins = match begins {
                Some(before) => before + 1,
                // A line begins at the start of the file. An overlong line is cut here too.
                None if !self.block.is_empty() && (*left == 0 || body > LINE_BYTES_MAX) => 0,
                None if *left == 0 => {
                    self.files.pop();
                    continue;
                }
                None => {
                    let bytes = (BLOCK_BYTES as u64).min(*left);
                    let mut block = vec![0; usize::try_from(bytes).unwrap_or(BLOCK_BYTES)];
                    file.read_exact_at(&mut block, *left - bytes)?;
                    *left -= bytes;
                    self.scanned += bytes;
                    block.append(&mut self.block);
                    self.block = block;
                    continue;
                }
            };
            self.line.clear();
            self.line.extend(self.block.drain(begins..));
            if ended {
                self.line.pop();
            }
            let begins = *left + begins as u64;
            return Ok(Some(PlacedRecord { line: &self.line, begins, ended }));
        }
    }
}

/// Finds a string field that comes before all variable-length fields of a line, without parsing the line. `name` is everything
/// before the value, such as `"kind":"`.
pub(super) fn text_in_head<'a>(line: &'a [u8], name: &[u8]) -> Option<&'a [u8]> {
    let head = line.get(..line.len().min(HEAD_BYTES))?;
    let begins = head.windows(name.len()).position(|part| part == name)? + name.len();
    let rest = head.get(begins..)?;
    rest.get(..rest.iter().position(|byte| *byte == b'"')?)
}

pub(super) fn wall_time_of(line: &[u8]) -> Option<&str> {
    std::str::from_utf8(text_in_head(line, b"\"wallTime\":\"")?).ok()
}
