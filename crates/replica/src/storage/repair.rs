//! Repairs the data directory of a stopped node: cuts an unfinished last record, and reports it.
//!
//! It never removes a complete record, even a damaged one, because that may have been acknowledged. An ordinary start makes
//! the same cut; this lets an operator see it first.

use crate::storage::data_directory::{DataDirectory, DirectoryError};
use crate::storage::log_store::UnfinishedEnd;
use crate::storage::log_store::scan::LogScan;
use kunci_process::files::{self, at_once};
use std::fmt;
use std::path::Path;

/// What `repair` found and did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RepairReport {
    /// Files of the log that were read.
    pub files: usize,
    /// Whole records that were found, and stay.
    pub records: u64,
    /// What was cut; empty if the log was sound.
    pub cut: Vec<UnfinishedEnd>,
}

impl fmt::Display for RepairReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "read {} log files with {} whole records", self.files, self.records)?;
        for end in &self.cut {
            let file = end.file.display();
            if end.whole_bytes == 0 {
                write!(f, "; removed {file}, which held no whole record ({} bytes)", end.cut_bytes)?;
            } else {
                write!(
                    f,
                    "; cut {} bytes of an unfinished record behind byte {} of {file}",
                    end.cut_bytes, end.whole_bytes
                )?;
            }
        }
        if self.cut.is_empty() { write!(f, "; nothing to repair") } else { Ok(()) }
    }
}

/// Cuts an unfinished last record of the log in the data directory at `path`. Fails, and changes nothing, if a node runs on
/// the directory or if the log is damaged beyond that.
pub fn repair(path: &Path) -> Result<RepairReport, DirectoryError> {
    let files = &*files::current();
    let directory = DataDirectory::open_existing(path)?;
    let log_directory = directory.log_directory();
    if !files.exists(&log_directory) {
        return Ok(RepairReport { files: 0, records: 0, cut: Vec::new() });
    }
    let scan = LogScan::of(files, &log_directory)?;
    at_once(scan.cut_unfinished(files, &log_directory))?;
    Ok(RepairReport { files: scan.files, records: scan.records, cut: scan.unfinished })
}
