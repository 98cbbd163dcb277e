//! Tests with several nodes as processes on one machine: `kunci cluster`, `kunci dev-cluster`, TLS and clean stops.
//!
//! Faults of networks and disks are tested in tests/root/faults.
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test that can't go on should fail on the spot")]

mod client_fixture;
mod client_readme;
mod data;
mod dev;
mod exec;
mod job_views;
mod kept;
mod on_call;
mod salvage;
mod secrets;
mod secure_page;
mod sessions;
mod systemd;
mod tls;
mod tokens;
mod tracing;
