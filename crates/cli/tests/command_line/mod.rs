//! The binary against a scripted server: exit codes, output, and `exec` during faults.
//!
//! Other tests use a real node.
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test fails by a panic, in its helpers too")]

mod acquire;
mod exec_codes;
mod exec_messages;
mod exec_signals;
mod exec_terminal;
mod mistakes;
mod secrets;
mod settings;
mod verbs;
mod version;
mod watch;
