//! Connections between members, and their purposes.
//!
//! Owns: the peer protocol. A connection begins with a handshake (`handshake.rs`) that says who calls whom, in which
//! cluster, and for which purpose; then come frames (`frame.rs`), except for calls, which are HTTP/2. Never: decides
//! who is a member (the roster says that), or knows what a frame means.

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
pub use cluster_id::ClusterId;
pub use dial::{DialError, DialStep, Dialer, NodeAtAddress};
pub use endpoint::{EndpointGuard, Incoming, Invited, PeerEndpoint};
pub use frame::{BODY_BYTES_MAX, Frame, FrameReader, FrameWriter, Frames, PeerConnection};
pub use handshake::{Purpose, RefusalCode};
pub use member::Member;
pub use peers::{InvalidPeers, PEERS_MAX, Peers};
pub use roster::{LocalNode, Roster, RosterStatus};
pub use tls::{PeerSecurity, PeerTls, TlsError};
pub use version::NodeVersion;
