//! Each verb against real nodes, over the native protocol and over HTTP.
//!
//! Owns: the choice of the cluster, equal answers of both protocols, `exec` over the native protocol, the kinds of locks,
//! `elect`, `nc`, and the test server. Never: a verb under network faults; `command_line` has a scripted server for them.
#![expect(clippy::unwrap_used, reason = "a test that can't go on should fail on the spot")]

mod acquire;
mod careful;
mod test_server;
