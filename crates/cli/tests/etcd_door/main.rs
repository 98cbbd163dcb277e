//! The etcd door of real nodes, by gRPC and by JSON.
//!
//! Owns: the door together with the node, and beside a real etcd. Never: other people's clients; see tests/foreign.
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test that can't go on should fail on the spot")]

mod access;
#[path = "../callers/mod.rs"]
mod callers;
#[path = "../../../etcd/src/tests/client.rs"]
mod client;
#[path = "../console/mod.rs"]
mod console;
mod door;
mod locks;
#[path = "../node/mod.rs"]
mod node;
mod oracle;
mod page;
#[path = "../cluster/support.rs"]
#[expect(dead_code, reason = "the tests of clusters use the rest")]
mod support;
mod tls;
