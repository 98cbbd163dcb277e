//! The etcd door of real nodes, by gRPC and by JSON.
//!
//! Owns: the door together with the node, and beside a real etcd. Never: other people's clients; see tests/foreign.

mod access;
#[path = "../../../crates/compat/src/etcd/tests/client.rs"]
mod client;
mod door;
mod locks;
mod oracle;
mod page;
mod tls;
