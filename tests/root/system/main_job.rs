//! Runs examples/twenty-writers.sh: real processes write one file while the node is killed repeatedly.
//!
//! The script must succeed with the lock and fail without it.

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

/// Seconds that the script may take; it needs about ten on two cores.
const SECONDS_MAX: &str = "60";

fn twenty_writers(arguments: &[&str]) -> Output {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../examples/twenty-writers.sh");
    let own = std::env::var_os("PATH").unwrap_or_default();
    let built = PathBuf::from(kunci_harness::program());
    let path = std::iter::once(built.parent().unwrap().to_owned()).chain(std::env::split_paths(&own));
    Command::new("timeout")
        .args(["--kill-after=5", SECONDS_MAX, "bash"])
        .arg(script)
        .args(arguments)
        .env("PATH", std::env::join_paths(path).unwrap())
        .stdin(Stdio::null())
        .output()
        .unwrap()
}

fn words(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

/// On one node that is killed repeatedly, a lock has one holder (guarantee S1), tokens grow (S2), nothing acknowledged is lost
/// (S4), and no request hangs (L2).
#[test]
fn twenty_writers_never_corrupt_their_counter_though_the_node_is_killed() {
    let output = twenty_writers(&[]);

    let words = words(&output);
    assert!(output.status.success(), "{}\n{words}", output.status);
    assert!(words.contains("verdict: exact: 200 appends"), "{words}");
    assert!(words.contains("the node was killed 5 times"), "{words}");
}

/// Without the lock the same job corrupts its file, so the test above can fail.
#[test]
fn without_the_lock_the_same_writers_corrupt_it() {
    let output = twenty_writers(&["--without-lock"]);

    assert_eq!(output.status.code(), Some(1), "{}", words(&output));
    assert!(words(&output).contains("verdict: corrupt"), "{}", words(&output));
}
