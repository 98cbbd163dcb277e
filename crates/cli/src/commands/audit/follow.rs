//! Follows an audit log as it is written, also across rotations of its file.

use crate::exit::{Exit, Failure};
use kunci_server::audit::{AuditFile, CURRENT, files_of};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The pause between two looks at the file.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// The file that the node writes, read from its beginning.
pub(super) struct Following {
    directory: PathBuf,
    file: BufReader<File>,
    inode: u64,
    /// The beginning of a line whose rest isn't written yet.
    line: Vec<u8>,
}

impl Following {
    /// Opens the file that the node writes.
    pub(super) fn begin(directory: &Path) -> io::Result<Self> {
        let file = File::open(directory.join(CURRENT))?;
        let inode = file.metadata()?.ino();
        Ok(Self { directory: directory.to_owned(), file: BufReader::new(file), inode, line: Vec::new() })
    }

    /// The files among `places` other than the followed one.
    pub(super) fn before(&self, places: &[AuditFile]) -> Vec<AuditFile> {
        let is_other =
            |place: &&AuditFile| std::fs::metadata(&place.path).is_ok_and(|data| data.ino() != self.inode);
        places.iter().filter(is_other).cloned().collect()
    }

    /// Passes each line to `show`, and waits for more.
    pub(super) fn run(&mut self, mut show: impl FnMut(&[u8]) -> Result<(), Failure>) -> Result<(), Failure> {
        loop {
            self.read(&mut show)?;
            let now = std::fs::metadata(self.directory.join(CURRENT));
            if now.is_ok_and(|data| data.ino() != self.inode) {
                // The rest of the rotated file comes first.
                self.read(&mut show)?;
                for file in self.next_files().map_err(|error| failed(&error))? {
                    self.inode = file.metadata().map_err(|error| failed(&error))?.ino();
                    self.file = BufReader::new(file);
                    self.line.clear();
                    self.read(&mut show)?;
                }
            }
            std::thread::sleep(LOOK_EVERY);
        }
    }

    fn read(&mut self, show: &mut impl FnMut(&[u8]) -> Result<(), Failure>) -> Result<(), Failure> {
        loop {
            let read = self.file.read_until(b'\n', &mut self.line).map_err(|error| failed(&error))?;
            if read == 0 {
                return Ok(());
            }
            if self.line.pop_if(|last| *last == b'\n').is_some() {
                show(&self.line)?;
                self.line.clear();
            }
        }
    }

    /// The files that are newer than the followed one, oldest first.
    fn next_files(&self) -> io::Result<Vec<File>> {
        let mut next = Vec::new();
        // A reduced file keeps selected records of deleted files. They were shown already, or their files were deleted too early
        // to be read.
        for place in files_of(&self.directory)?.iter().rev().take_while(|place| !place.is_reduced) {
            let Ok(file) = File::open(&place.path) else { continue };
            if file.metadata()?.ino() == self.inode {
                break;
            }
            next.push(file);
        }
        next.reverse();
        Ok(next)
    }
}

fn failed(error: &io::Error) -> Failure {
    Failure::new(Exit::Refused, format!("follow the audit log: {error}"))
}
