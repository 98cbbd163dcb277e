//! Whole nodes with the doors for Redis and etcd: what the node does for them. Their protocols have tests of their own.

#![expect(clippy::unwrap_used, reason = "a test that can't go on should fail on the spot")]
#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]

mod access;
mod cluster;
mod connections;
mod one_table;
mod support;
