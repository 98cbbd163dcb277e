//! Gives a test a process of its own, for when it measures or changes the whole process.

use std::process::{Command, Stdio};

const IS_INSIDE: &str = "KUNCI_TEST_OWN_PROCESS";

/// Runs the calling test again in a new process, and fails if it fails there.
///
/// Returns true in that process, where the test goes on, and false in the first one, where it returns.
#[must_use]
pub fn is_in_own_process() -> bool {
    is_in_own_process_under(&[])
}

/// Like [`is_in_own_process`], with these words before the test's program, such as `unshare --net`.
#[must_use]
pub fn is_in_own_process_under(wrapper: &[&str]) -> bool {
    if std::env::var_os(IS_INSIDE).is_some() {
        return true;
    }
    // The test runner names each thread after its test.
    let thread = std::thread::current();
    let mut again = Command::new("env");
    again.args(wrapper).arg(std::env::current_exe().unwrap()).args([
        "--include-ignored",
        "--exact",
        thread.name().unwrap(),
    ]);
    let output = again.env(IS_INSIDE, "1").stdin(Stdio::null()).output().unwrap();
    let said = crate::cluster::words(&output);
    println!("{said}");
    assert!(
        output.status.success() && said.contains("test result: ok. 1 passed"),
        "it failed in its own process"
    );
    false
}
