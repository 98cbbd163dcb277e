//! Tests of the commands against real nodes, over the native protocol and over HTTP.
//!
//! Network faults are tested in `command_line`, with a scripted server.
#![expect(clippy::unwrap_used, reason = "a test that can't go on should fail on the spot")]

mod acquire;
mod careful;
mod elect;
mod elect_hooks;
#[cfg(not(portable))]
mod guard;
mod hold_limit;
mod jobs;
mod leftovers;
mod outages;
mod test_server;
mod waiting;
mod wrappers;
