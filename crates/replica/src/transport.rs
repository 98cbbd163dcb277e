//! Connections between members, and their purposes.
//!
//! Owns: the peer protocol. A connection begins with a handshake (`handshake.rs`) that says who calls whom, in which
//! cluster, and for which purpose; then come frames (`frame.rs`), except for calls, which are HTTP/2. Never: decides
//! who is a member (the roster says that), or anything about a lock.

mod calls;
mod dial;
mod endpoint;
mod frame;
#[cfg(fuzzing)]
pub(crate) mod fuzz;
mod handshake;
#[cfg(test)]
pub(crate) mod kept;
mod raft_client;
mod raft_frames;
mod raft_server;
#[cfg(test)]
mod raft_tests;
mod roster;
mod snapshot_link;
mod streams;
#[cfg(test)]
mod testing;
mod tls;

pub use calls::CallsFrom;
pub use endpoint::{Invited, PeerEndpoint};
pub use tls::{PeerSecurity, PeerTls, TlsError};

pub(crate) use calls::IncomingConnections;
pub(crate) use dial::{DialError, Dialer, NodeAtAddress};
pub(crate) use endpoint::{EndpointGuard, Incoming};
pub(crate) use frame::{BODY_BYTES_MAX, Frame, Frames, PeerConnection};
pub(crate) use handshake::{Purpose, RefusalCode};
pub(crate) use raft_client::{PeerNetworks, PeerRequests};
pub(crate) use raft_server::{RaftServer, serve as serve_raft};
pub(crate) use roster::{LocalNode, Roster};
