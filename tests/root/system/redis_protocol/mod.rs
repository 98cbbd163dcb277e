//! Tests the Redis protocol of real nodes, and compares it with a real Redis.
//!
//! Third-party clients are tested in tests/programs/foreign.
#![expect(
    clippy::unwrap_used,
    clippy::panic,
    reason = "a test fails by a panic, in its helpers too, and says what a server said"
)]

mod access;
mod client;
mod locks;
mod oracle;
mod page;
