//! Tests the Redis protocol of real nodes, and compares it with a real Redis.
//!
//! Third-party clients are tested in tests/programs/foreign.

mod access;
mod client;
mod contention;
mod locks;
mod oracle;
mod page;
