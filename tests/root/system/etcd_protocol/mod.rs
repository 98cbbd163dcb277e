//! Tests the etcd protocol of real nodes, by gRPC and by JSON, and compares it with a real etcd.
//!
//! Third-party clients are tested in tests/programs/foreign.

mod access;
mod calls;
#[path = "../../../../crates/compat/src/etcd/tests/client.rs"]
mod client;
mod locks;
mod oracle;
mod page;
mod tls;
