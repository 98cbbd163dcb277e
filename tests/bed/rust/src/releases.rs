//! The directories in `tests/upgrade`, each of which has what one release wrote.

use std::path::PathBuf;

const STOPPED: &str = "stopped";

fn root() -> PathBuf {
    crate::root().join("tests/upgrade")
}

/// The directory of each release.
pub fn all() -> Vec<PathBuf> {
    let entries = std::fs::read_dir(root()).unwrap().map(|entry| entry.unwrap().path());
    let releases: Vec<_> = entries.filter(|path| path.is_dir() && !path.ends_with(STOPPED)).collect();
    assert!(!releases.is_empty(), "no release is kept");
    releases
}

/// A data directory with which an earlier release panics at each start.
pub fn stopped(name: &str) -> PathBuf {
    root().join(STOPPED).join(name)
}

/// The directory to write this build's sample to, if `KEEP_RELEASE` names one.
pub fn to_write() -> Option<PathBuf> {
    let release = root().join(std::env::var_os("KEEP_RELEASE")?);
    for directory in ["entries", "frames"] {
        std::fs::create_dir_all(release.join(directory)).unwrap();
    }
    Some(release)
}
