//! Tests of what whole nodes do for Redis, etcd and ZooKeeper clients. The protocols themselves have their own tests.

#![expect(clippy::unwrap_used, reason = "a test that can't go on should fail on the spot")]
#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]

mod access;
mod batches;
mod cluster;
mod connections;
mod lasting_keys;
mod late_writes;
mod one_table;
mod redis_keys;
pub(crate) mod support;
mod zookeeper;
