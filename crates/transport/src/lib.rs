//! The peer protocol: connections between the members of a cluster.
//!
//! A connection begins with a handshake (`handshake.rs`) that says who calls whom, in which cluster, and for which purpose.
//! Frames (`frame.rs`) follow, except on connections for forwarded calls, which use HTTP/2. This crate doesn't interpret the
//! frames.

#![cfg_attr(
    test,
    expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")
)]

mod calls;
mod cluster_id;
mod dial;
mod endpoint;
mod frame;
#[cfg(fuzzing)]
pub mod fuzz;
mod handshake;
mod member;
mod peers;
mod roster;
mod streams;
#[cfg(test)]
mod testing;
mod tls;
mod version;

pub use calls::{CallsFrom, IncomingConnections};
pub use cluster_id::{ClusterId, random_cluster_id};
pub use dial::{DialError, DialStep, Dialer, NodeAtAddress};
pub use endpoint::{EndpointGuard, Incoming, Invited, PeerEndpoint, StrayCall, StrayCalls};
pub use frame::{BODY_BYTES_MAX, Frame, FrameReader, FrameWriter, Frames, PeerConnection};
pub use handshake::{Purpose, RefusalCode};
pub use member::Member;
pub use peers::{InvalidPeers, PEERS_MAX, Peers};
pub use roster::{LocalNode, Roster, RosterStatus};
pub use tls::{PeerSecurity, PeerTls, TlsError};
pub use version::NodeVersion;
