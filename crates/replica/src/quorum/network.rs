//! The consensus library's messages, over the connections of the transport.
//!
//! Owns: the frames of the purposes append, ask and snapshot, and both their ends. Never: the handshake, TLS, or who is let in.

mod client;
mod confirmations;
mod frames;
#[cfg(fuzzing)]
pub(crate) mod fuzz;
#[cfg(test)]
pub(crate) mod kept;
mod server;
mod snapshot_link;
#[cfg(test)]
mod tests;

pub(super) use client::{PeerNetworks, PeerRequests};
pub(super) use confirmations::Confirmations;
pub(super) use server::{RaftServer, serve as serve_raft};
