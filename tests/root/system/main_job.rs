//! Runs examples/twenty-writers.sh: real processes write one file while the node is killed repeatedly.
//!
//! The script must succeed with the lock and fail without it.

use crate::shell;
use kunci_harness::cluster::words;
use kunci_harness::{HANG, root, tempdir};
use std::process::{Command, Output};

fn twenty_writers(arguments: &[&str]) -> Output {
    // The script starts a few hundred programs, one after the other.
    let mut script = Command::new("timeout");
    script
        .args(["--kill-after=5", &(5 * HANG).as_secs().to_string(), "bash", "examples/twenty-writers.sh"])
        .args(arguments);
    let memory = tempdir();
    script
        .current_dir(root())
        .env("PATH", shell::search_path())
        .env("TMPDIR", memory.path())
        .output()
        .unwrap()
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
