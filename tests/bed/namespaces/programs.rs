//! The programs that this needs, and the Debian packages that have them.
//!
//! A missing program fails the test with a clear message. No test is skipped.

use std::path::PathBuf;
use std::sync::OnceLock;

/// Program and package.
const PROGRAMS: [(&str, &str); 8] = [
    ("faketime", "faketime"),
    ("ip", "iproute2"),
    ("iptables", "iptables"),
    ("mount", "mount"),
    ("nsenter", "util-linux"),
    ("setpriv", "util-linux"),
    ("strace", "strace"),
    ("tc", "iproute2"),
];

/// The program of the nodes: what `KUNCI_BIN` names, or else the one of this build.
///
/// `cargo xtask system` names an optimised one. Three unoptimised nodes under load use up two slow processors, and a test that
/// compares times then measures the machine.
pub(crate) fn kunci() -> PathBuf {
    kunci_harness::program().into()
}

/// The program that an upgrade begins with: what `KUNCI_BEFORE` names, or else the same one.
pub(crate) fn kunci_before() -> PathBuf {
    std::env::var_os("KUNCI_BEFORE").map_or_else(kunci, PathBuf::from)
}

/// Checks, once per process, that all these programs are installed.
pub(crate) fn find() {
    static FOUND: OnceLock<Result<(), String>> = OnceLock::new();
    if let Err(missing) = FOUND.get_or_init(look) {
        panic!("{missing}");
    }
}

fn look() -> Result<(), String> {
    if !rustix::process::geteuid().is_root() {
        return Err("these tests make network namespaces: run them as root".to_owned());
    }
    let directories: Vec<_> = std::env::var_os("PATH").iter().flat_map(std::env::split_paths).collect();
    let is_missing = |program: &str| !directories.iter().any(|directory| directory.join(program).is_file());
    let mut packages: Vec<_> =
        PROGRAMS.iter().filter(|(program, _)| is_missing(program)).map(|(_, package)| *package).collect();
    if false_time_library().is_none() {
        packages.push("libfaketime");
    }
    packages.dedup();
    if packages.is_empty() {
        return Ok(());
    }
    Err(format!(
        "these tests need programs that aren't installed: run `apt-get install {}`",
        packages.join(" ")
    ))
}

/// The library that `faketime` preloads, wherever this architecture has it.
pub(crate) fn false_time_library() -> Option<PathBuf> {
    let directories = std::fs::read_dir("/usr/lib").ok()?;
    let library = |directory: PathBuf| directory.join("faketime").join("libfaketimeMT.so.1");
    directories.flatten().map(|directory| library(directory.path())).find(|library| library.is_file())
}
