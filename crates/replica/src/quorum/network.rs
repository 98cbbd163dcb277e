//! Carries the consensus library's messages over the transport's `append`, `ask` and `snapshot` connections.

mod address;
mod client;
mod frames;
#[cfg(fuzzing)]
pub(crate) mod fuzz;
#[cfg(test)]
pub(crate) mod kept;
mod messages;
mod overdue;
mod raft_server;
mod server;
mod snapshot_link;
mod stored;
#[cfg(test)]
mod tests;

pub(super) use client::{PeerNetworks, PeerRequests};
pub(super) use overdue::OverdueEntries;
pub(super) use raft_server::RaftServer;
pub(super) use server::serve as serve_raft;
pub(super) use stored::StoredEntries;
