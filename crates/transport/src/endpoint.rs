//! The peer endpoint: accepts connections of other members, and invitations for a node without a cluster.
//!
//! With an invitation, a member gives such a node its cluster id and node id.

mod called_node;
mod connection_limit;
mod handshake_error;
mod handshake_server;
mod handshakes;
mod peeked_stream;
mod stray_calls;
#[cfg(test)]
mod tests;
mod throttled_log;

use crate::cluster_id::ClusterId;
use crate::dial::Dialer;
use crate::frame::PeerConnection;
use crate::handshake::Purpose;
use crate::member::Member;
use crate::peers::Peers;
use crate::roster::{LocalNode, Roster};
use crate::tls::{PeerSecurity, TlsError};
use called_node::{CalledNode, MemberNode};
use connection_limit::ConnectionLimit;
use handshake_server::HandshakeServer;
use kunci_process::{Listener, Network};
use kunci_types::NodeId;
use std::net::SocketAddr;
use std::sync::Arc;
pub use stray_calls::{StrayCall, StrayCalls};
use throttled_log::ThrottledLog;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::AbortHandle;
use tokio_util::sync::CancellationToken;

/// Accepts connections of other nodes, and connects to them.
pub struct PeerEndpoint {
    listener: Listener,
    network: Network,
    security: PeerSecurity,
    stray_calls: watch::Sender<Option<StrayCall>>,
}

/// A connection whose handshake is over.
pub struct Incoming {
    /// The node at the other end.
    pub from: NodeId,
    /// What the connection is for.
    pub purpose: Purpose,
    pub connection: PeerConnection,
}

/// An invitation that this node has received: the cluster that it is to join, and its id there.
#[derive(Debug)]
pub struct Invited {
    pub cluster_id: ClusterId,
    /// The id that this node gets in it.
    pub node_id: NodeId,
    /// The earlier member whose certificate this node keeps.
    pub certificate_of: Option<NodeId>,
    accepted: oneshot::Sender<()>,
}

impl Invited {
    /// Notifies the inviter that the new identity is stored.
    pub fn accept(self) {
        // The inviter may have timed out already.
        self.accepted.send(()).ok();
    }
}

/// Keeps the endpoint open. Dropping it closes the endpoint and all connections that it accepted.
#[derive(Debug)]
pub struct EndpointGuard {
    taking: AbortHandle,
    closed: CancellationToken,
}

impl Drop for EndpointGuard {
    fn drop(&mut self) {
        self.closed.cancel();
        self.taking.abort();
    }
}

impl PeerEndpoint {
    /// An endpoint that accepts at `listener`, and connects on the same network.
    pub fn new(listener: Listener, security: PeerSecurity) -> Self {
        // Remember resolved names, so that members find each other while DNS is down. A stale address is safe, since the
        // handshake checks who answers.
        let network = listener.network().clone().remembering_names();
        Self { network, listener, security, stray_calls: watch::Sender::new(None) }
    }

    /// Where it listens.
    pub fn local_address(&self) -> SocketAddr {
        self.listener.address()
    }

    /// A dialer with this endpoint's network and security.
    pub fn dialer(&self, me: LocalNode, roster: Roster) -> Dialer {
        Dialer::new(self.network.clone(), self.security.clone(), me, roster)
    }

    /// How its connections are protected.
    pub fn security(&self) -> &PeerSecurity {
        &self.security
    }

    /// The calls for a member of another cluster that reach this endpoint from now on. All are refused.
    pub fn stray_calls(&self) -> StrayCalls {
        StrayCalls(self.stray_calls.subscribe())
    }

    /// Checks that the certificate, if there is one, names `node_id`.
    ///
    /// # Errors
    /// When it is for another name.
    pub fn check_is_for(&self, node_id: NodeId) -> Result<(), TlsError> {
        self.security.check_is_for(node_id)
    }

    /// Waits for an invitation, on a node without a cluster. Meanwhile it tells callers who it is, and refuses everything else.
    /// `me` has this node's addresses, and `peers` is set if it is to join a priority cluster. Dropping the future accepts no
    /// invitation.
    pub async fn invitation(&mut self, me: &Member, peers: Option<&Peers>) -> Invited {
        let (invitations, mut invited) = mpsc::channel(1);
        let host = CalledNode::New { member: me.clone(), peers: peers.cloned(), invitations };
        let (security, stray_calls) = (self.security.clone(), self.stray_calls.clone());
        let handshake_server = HandshakeServer { security, host, stray_calls, log: ThrottledLog::default() };
        tokio::select! {
            biased;
            never = handshakes::run(&mut self.listener, Arc::new(handshake_server)) => match never {},
            Some(invited) = invited.recv() => invited,
        }
    }

    /// Accepts connections until the guard is dropped, and sends each to `to` after a successful handshake. `member` describes
    /// this node as long as the roster has no entry for it.
    pub fn open(
        self,
        me: LocalNode,
        roster: Roster,
        member: Member,
        to: mpsc::Sender<Incoming>,
    ) -> EndpointGuard {
        let Self { mut listener, security, stray_calls, .. } = self;
        let closed = CancellationToken::new();
        let (places, cell_places) = (ConnectionLimit::default(), ConnectionLimit::of_cells());
        let host = CalledNode::Node(MemberNode {
            me,
            roster,
            member,
            to,
            places,
            cell_places,
            closed: closed.clone(),
        });
        let handshake_server =
            Arc::new(HandshakeServer { security, host, stray_calls, log: ThrottledLog::default() });
        let taking =
            kunci_process::spawn(
                async move { match handshakes::run(&mut listener, handshake_server).await {} },
            );
        EndpointGuard { taking: taking.abort_handle(), closed }
    }
}
