//! Real processes and real faults: three nodes in network namespaces of their own, under a recorded workload. Its history must
//! match the log's order and the safety guarantees S1 to S8 of docs/guarantees.md (one holder, growing tokens, and so on).
//!
//! Read `cases` for what is shown, `testbed` for the faults, `workload` for the load and `checks` for what a history
//! must keep to. Everything needs root and Linux, and the programs in `testbed/programs.rs`; nothing is skipped.
#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a test fails by a panic, in its helpers too, and says what it measured"
)]

mod cases;
mod checks;
mod client;
mod clock;
mod long_run;
mod run;
mod store;
#[path = "../../bed/namespaces/mod.rs"]
mod testbed;
mod vitals;
mod workload;
