//! Real processes and real faults: nodes in network namespaces of their own, under a recorded workload. Its history must match the
//! log's order and the safety guarantees S1 to S8 of docs/guarantees.md (one holder, growing tokens, and so on).
//!
//! Read `cases` for what is shown, `testbed` for the faults, `workload` for the load and `checks` for what a history must keep to.
//! Everything needs root and Linux. CI runs the tests that aren't ignored, and any number of them can run at once.
#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a test fails by a panic, in its helpers too, and says what it saw"
)]

mod cases;
mod checks;
mod client;
mod clock;
mod long_run;
#[path = "../../bed/namespaces/mod.rs"]
mod testbed;
mod vitals;
mod workload;

/// The seed of all random choices: what `KUNCI_FAULTS_SEED` gives, or else 1.
fn seed() -> u64 {
    std::env::var("KUNCI_FAULTS_SEED").map_or(1, |text| text.parse().expect("KUNCI_FAULTS_SEED is a number"))
}

/// The program of the release that an upgrade begins with.
fn earlier_release() -> std::path::PathBuf {
    std::path::absolute(std::env::var_os("KUNCI_BEFORE").expect("KUNCI_BEFORE names a program")).unwrap()
}
