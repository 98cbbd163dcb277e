//! Several nodes as processes on one machine: what an operator does with them, and what the clients see of it.
//!
//! Owns: `kunci cluster`, `kunci dev-cluster`, and stopping in good order. Never: faults of networks and disks; see
//! tests/faults.
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test that can't go on should fail on the spot")]

mod client_fixture;
mod client_readme;
mod data;
mod dev;
mod exec;
mod kept;
mod secrets;
mod secure_page;
mod systemd;
mod tls;
mod tracing;
