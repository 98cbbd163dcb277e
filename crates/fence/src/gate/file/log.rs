//! Appends fencing tokens to the file of a `FileGate`, handles failed writes, and rewrites the file when it has grown long.

use super::OpenError;
use super::directory::{Directory, TokensFile, doing};
use super::frame::{self, Body, Fault, HEADER_BYTES};
use crate::gate::kept::KeptTokens;
use std::io;
use std::os::unix::fs::FileExt as _;

/// The file is rewritten only after this many bytes were appended.
const APPENDED_BYTES_MIN: u64 = 4 << 20;

/// The file operations that a log needs.
pub(super) trait Medium: Send {
    fn write_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()>;
    /// Returns once everything written is on disk, where the next start finds it.
    fn sync(&mut self) -> io::Result<()>;
    fn cut(&mut self, length: u64) -> io::Result<()>;
}

impl Medium for TokensFile {
    fn write_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.file.write_all_at(bytes, offset)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.file.sync_data()?;
        self.check_is_in_place()
    }

    fn cut(&mut self, length: u64) -> io::Result<()> {
        self.file.set_len(length)
    }
}

/// Why records aren't on disk.
#[derive(Debug)]
pub(super) enum AppendError {
    /// The disk is full: nothing has changed, and the next append may succeed.
    Full(io::Error),
    /// It is unknown what reached the disk. A later sync that succeeds proves nothing about earlier pages.
    Unknown(io::Error),
}

/// The tokens' file.
pub(super) struct Log {
    medium: Box<dyn Medium>,
    /// `None` only in tests, which bring a medium of their own.
    directory: Option<Directory>,
    /// Everything before this offset is synced and whole.
    end: u64,
    base_bytes: u64,
    /// The file is rewritten when `end` reaches this.
    anew_at: u64,
}

impl Log {
    /// Reads what the directory holds into `kept`, and gets ready to append.
    pub(super) fn open(directory: Directory, kept: &mut KeptTokens) -> Result<Self, OpenError> {
        let bytes = directory.read()?;
        let path = directory.tokens();
        let found = match bytes.as_deref().map(|bytes| frame::read(bytes, kept)) {
            None => None,
            Some(Ok(contents)) => Some(contents),
            Some(Err(Fault::Version(found))) => return Err(OpenError::Later { path, found }),
            Some(Err(Fault::Damage { at, what })) => return Err(OpenError::Damaged { path, at, what }),
        };
        let length = bytes.as_ref().map_or(0, Vec::len) as u64;
        let is_only_a_base =
            found.is_some_and(|contents| contents.base_end == contents.end && contents.end == length);
        if is_only_a_base {
            return Ok(Self::at(Box::new(directory.open()?), Some(directory), length));
        }
        // The file is rewritten, not synced in place: after a failed sync, the system may return bytes that never
        // reached the disk.
        let bytes = frame::file_of(kept);
        let prepared = directory.prepare(&bytes).map_err(doing("write anew", &path))?;
        let file = directory.put_in_place(prepared).map_err(doing("put in place", &path))?;
        Ok(Self::at(Box::new(file), Some(directory), bytes.len() as u64))
    }

    pub(super) fn at(medium: Box<dyn Medium>, directory: Option<Directory>, end: u64) -> Self {
        let base_bytes = end.saturating_sub(HEADER_BYTES as u64);
        let mut log = Self { medium, directory, end, base_bytes, anew_at: 0 };
        log.anew_at = log.end + log.base_bytes.max(APPENDED_BYTES_MIN);
        log
    }

    /// Puts the records on disk.
    pub(super) fn append(&mut self, body: &Body) -> Result<(), AppendError> {
        let frame = body.frame(self.end);
        if let Err(error) = self.medium.write_at(&frame, self.end) {
            let is_full = matches!(
                error.kind(),
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded | io::ErrorKind::FileTooLarge
            );
            // A partly written frame must never be taken for a record later.
            return match self.medium.cut(self.end) {
                Ok(()) if is_full => Err(AppendError::Full(error)),
                _ => Err(AppendError::Unknown(error)),
            };
        }
        self.medium.sync().map_err(AppendError::Unknown)?;
        self.end += frame.len() as u64;
        Ok(())
    }

    /// Appends a mark: an empty frame that shows that the last frame was synced, so that damage to it isn't taken for an
    /// unfinished write. The next frame overwrites the mark. The mark isn't synced itself, and the gate is safe without
    /// it.
    pub(super) fn mark(&mut self) {
        let mark = Body::default().frame(self.end);
        if self.medium.write_at(&mark, self.end).is_err() {
            let _ = self.medium.cut(self.end);
        }
    }

    /// Whether so much was appended that the file should be rewritten.
    pub(super) fn is_long(&self) -> bool {
        self.directory.is_some() && self.end >= self.anew_at
    }

    /// Replaces the file by a new one with these bytes, and appends to that one from now on.
    pub(super) fn begin_anew(&mut self, bytes: &[u8]) -> Result<(), AppendError> {
        let Some(directory) = &self.directory else { return Ok(()) };
        let prepared = match directory.prepare(bytes) {
            Ok(prepared) => prepared,
            Err(_) => {
                // The old file is still good. Once it has grown as much again, there may be space for a new one.
                self.anew_at = self.end + self.base_bytes.max(APPENDED_BYTES_MIN);
                return Ok(());
            }
        };
        let file = directory.put_in_place(prepared).map_err(AppendError::Unknown)?;
        *self = Self::at(Box::new(file), self.directory.take(), bytes.len() as u64);
        Ok(())
    }
}
