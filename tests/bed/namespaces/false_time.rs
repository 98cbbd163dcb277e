//! A wall clock that jumps, for one process: `libfaketime`, with monotonic clocks left alone.
//!
//! A file holds the offset of the process's wall clock, and is read again each time the process reads the clock.

use super::programs::false_time_library;
use std::path::{Path, PathBuf};

/// The false wall clock of one process.
#[derive(Clone)]
pub(crate) struct FalseTime {
    file: PathBuf,
}

impl FalseTime {
    /// A clock that has no offset yet.
    pub(crate) fn new(directory: &Path, name: &str) -> Self {
        let clock = Self { file: directory.join(format!("{name}.time")) };
        clock.jump(0);
        clock
    }

    /// Sets the offset in seconds.
    pub(crate) fn jump(&self, seconds: i64) {
        let next = self.file.with_extension("next");
        std::fs::write(&next, format!("{seconds:+}\n")).unwrap();
        std::fs::rename(next, &self.file).unwrap();
    }

    /// The environment variables that make a process use this clock.
    pub(super) fn variables(&self) -> Vec<(&'static str, std::ffi::OsString)> {
        vec![
            ("LD_PRELOAD", false_time_library().unwrap().into()),
            ("FAKETIME_TIMESTAMP_FILE", self.file.clone().into()),
            ("FAKETIME_NO_CACHE", "1".into()),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
            ("FAKETIME_DONT_RESET", "1".into()),
        ]
    }
}
