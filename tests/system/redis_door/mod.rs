//! The Redis door of real nodes.
//!
//! Owns: the door together with the node, and beside a real Redis. Never: other people's clients; see tests/foreign.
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
