//! Tests of the Redis protocol against a fake node: which requests it sends, and what it does when the node refuses them.
//!
//! The system tests compare its responses with those of a real Redis.

mod clock;
mod connections;
mod decisions;
mod hot;
mod lifetimes;
mod moves;
mod node;
mod redlock;
mod releases;
mod sentinel;
mod tracking;

pub(crate) use node::FakeNode;
