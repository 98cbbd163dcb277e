//! Reads the mode that `cargo xtask zombie` asks for, and writes each target's part of the report.

use std::path::PathBuf;

/// Set to any value: run without the fence, and report what is lost.
const WITHOUT_FENCE: &str = "KUNCI_ZOMBIE_WITHOUT_FENCE";
/// A directory that gets one report file for each target.
const REPORT: &str = "KUNCI_ZOMBIE_REPORT";

/// Whether the run is to show what happens without the fence.
pub(crate) fn is_without_fence() -> bool {
    std::env::var_os(WITHOUT_FENCE).is_some()
}

/// Prints a target's report, and also writes it to its file if a directory is set.
pub(crate) fn tell(target: &str, words: &str) {
    print!("{words}");
    if let Some(directory) = std::env::var_os(REPORT).map(PathBuf::from) {
        std::fs::write(directory.join(target), words).unwrap();
    }
}
