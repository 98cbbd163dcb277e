//! Tests fencing on real servers: a worker that was stopped for longer than its lease wakes up and writes late. With the fence
//! its write is refused and the data is intact; without it, the newer holder's work is lost.
//!
//! `round` has the steps of one such trial, `readers` the same with shared locks, `moves` the same across two cells, `growth`
//! while cells are added and removed, and `target` the traits of a protected resource. Each kind of resource has its own file.
//! `without_the_fence` is the control. With `--nocapture` the tests show their reports.
//! They need the servers' programs, but not root.
#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a test fails by a panic, in its helpers too; a worker reports to the test on stderr"
)]

mod file;
mod growth;
mod moves;
mod mysql;
mod postgres;
mod proxy;
mod readers;
mod redis;
mod round;
mod run;
mod target;
mod without_the_fence;
mod worker;
