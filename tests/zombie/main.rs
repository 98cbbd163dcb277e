//! Tests fencing on real servers: a worker that was stopped for longer than its lease wakes up and writes late. With the fence
//! its write is refused and the data is intact; without it, the newer holder's work is lost.
//!
//! Read `round` for what happens, `readers` for the same with shared locks, `target` for what a protected resource shows of
//! itself, and one file for each of them. `cargo xtask zombie` runs it; it needs no root, and the programs that the targets start.
#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a test fails by a panic, in its helpers too; a worker reports to the test on stderr"
)]

mod cluster;
mod file;
mod postgres;
mod proxy;
mod readers;
mod redis;
mod report;
mod round;
mod run;
mod target;
mod worker;
