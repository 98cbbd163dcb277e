//! The Redis door of real nodes.
//!
//! Owns: the door together with the node, and beside a real Redis. Never: other people's clients; see tests/foreign.
#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::print_stderr,
    reason = "a test fails by a panic, in its helpers too, and says what a server said"
)]

mod access;
#[path = "../callers/mod.rs"]
mod callers;
mod client;
#[path = "../console/mod.rs"]
mod console;
mod locks;
#[path = "../node/mod.rs"]
mod node;
mod oracle;
mod page;
#[path = "../../../fence/tests/redis_server/mod.rs"]
#[expect(dead_code, reason = "the tests of the fence use the rest")]
mod redis_server;
#[path = "../cluster/support.rs"]
#[expect(dead_code, reason = "the tests of clusters use the rest")]
mod support;
