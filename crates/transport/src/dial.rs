//! Connects to another node and performs the handshake, within a time limit and without retries.
//!
//! The caller sends a hello, and the called node admits it with a welcome. An invitation gives a node without a cluster its
//! cluster id and node id.

use crate::cluster_id::ClusterId;
use crate::frame::PeerConnection;
use crate::handshake::{
    self, HandshakeAnswer, HandshakeWelcome, Hello, Invitation, NodeIdentity, Purpose, RefusalCode,
    Unreadable, VERSIONS,
};
use crate::member::Member;
use crate::roster::{LocalNode, Roster};
use crate::streams;
use crate::tls::PeerSecurity;
use kunci_process::{BoxedStream, Network, timeout_after_lookup, timeout_at};
use kunci_types::NodeId;
use std::fmt;
use std::io;
use std::time::Duration;
use tokio::time::Instant;

/// The time limit from the first packet to the welcome: several round trips between far zones, and much less than a
/// caller waits.
const CONNECT_WITHIN: Duration = Duration::from_secs(1);
/// How long to wait for a node to accept an invitation. It creates its data directory first.
const ACCEPT_WITHIN: Duration = Duration::from_secs(10);

/// Connects to other nodes. Clones share the same state.
#[derive(Clone)]
pub struct Dialer {
    network: Network,
    security: PeerSecurity,
    me: LocalNode,
    roster: Roster,
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the dialer of {}", NodeIdentity::from(self.me))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeAtAddress {
    /// A node of no cluster.
    New {
        /// What it says of itself.
        member: Member,
    },
    /// A node of a cluster, this one or another.
    Node {
        cluster_id: ClusterId,
        /// Its id there.
        node_id: NodeId,
        /// What it says of itself.
        member: Member,
    },
}

/// Why there is no connection.
#[derive(Debug, thiserror::Error)]
pub enum DialError {
    /// No process answers there, or it closed the connection.
    #[error("{doing} {address}: {error}")]
    Broken {
        /// The address that was called.
        address: String,
        /// The step that failed.
        doing: DialStep,
        /// The system's error.
        error: io::Error,
    },
    /// No answer came in time.
    #[error("{doing} {address}: no answer in time")]
    Slow {
        /// The address that was called.
        address: String,
        /// The step that failed.
        doing: DialStep,
    },
    /// The certificates don't match, or only one side uses TLS.
    #[error("{address}: {text}")]
    Tls {
        /// The address that was called.
        address: String,
        /// What is wrong, for people.
        text: String,
    },
    /// The address isn't the peer address of a node, or not of the node that was called.
    #[error("{address}: {text}")]
    Stranger {
        /// The address that was called.
        address: String,
        /// What is wrong, for people.
        text: String,
    },
    /// The node refused.
    #[error("{address} refuses: {text}")]
    Refused {
        /// The address that was called.
        address: String,
        /// The reason, for programs.
        code: RefusalCode,
        /// What is wrong, for people.
        text: String,
    },
}

/// The step of a connection attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DialStep {
    /// Opening the connection.
    Connect,
    /// The handshake of TLS.
    AgreeOnTls,
    /// The handshake of the peer protocol.
    ShakeHands,
    /// Inviting a new node.
    Invite,
}

impl fmt::Display for DialStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Connect => "connect to",
            Self::AgreeOnTls => "agree on TLS with",
            Self::ShakeHands => "shake hands with",
            Self::Invite => "invite the node at",
        })
    }
}

impl Dialer {
    /// Calls as the node `me`.
    pub fn new(network: Network, security: PeerSecurity, me: LocalNode, roster: Roster) -> Self {
        Self { network, security, me, roster }
    }

    /// Which node calls.
    pub fn me(&self) -> LocalNode {
        self.me
    }

    /// The members as this node knows them.
    pub fn roster(&self) -> &Roster {
        &self.roster
    }

    /// Connects to member `to` at `address`, a `host:port`, and performs the handshake, within 1 s in all.
    ///
    /// # Errors
    /// After an error, nothing but the handshake was sent. If the other node says that this one was removed, that is recorded
    /// in the roster.
    pub async fn connect(
        &self,
        to: NodeId,
        address: &str,
        purpose: Purpose,
    ) -> Result<PeerConnection, DialError> {
        let expected = NodeIdentity { cluster_id: self.me.cluster_id, node_id: to };
        self.connect_to(expected, self.roster.id_in_certificate(to), address, purpose).await
    }

    /// Connects to a node of another cell, within 1 s. With TLS, its certificate must name the id `named`.
    ///
    /// # Errors
    /// After an error, nothing but the handshake was sent.
    pub async fn connect_cell(
        &self,
        to: LocalNode,
        named: NodeId,
        address: &str,
    ) -> Result<PeerConnection, DialError> {
        self.connect_to(to.into(), named, address, Purpose::Cell).await
    }

    async fn connect_to(
        &self,
        expected: NodeIdentity,
        named: NodeId,
        address: &str,
        purpose: Purpose,
    ) -> Result<PeerConnection, DialError> {
        let mut call = DialAttempt { dialer: self, address, until: kunci_process::now() + CONNECT_WITHIN };
        let (stream, welcome) = call.shake(named, &self.hello(Some(expected.node_id), purpose)).await?;
        match welcome.place {
            Some(place) if place == expected => Ok(PeerConnection::over(stream)),
            Some(place) => Err(call.stranger(format!("{place} answers, expected {expected}"))),
            None => Err(call.stranger(format!("a node of no cluster answers, expected {expected}"))),
        }
    }

    fn hello(&self, to: Option<NodeId>, purpose: Purpose) -> Hello {
        let certificate_of = self.security.id_in_certificate().filter(|named| *named != self.me.node_id);
        Hello { peers: self.roster.peers().cloned(), certificate_of, ..Hello::new(self.me, to, purpose) }
    }

    /// Whether nodes prove by certificates who they are.
    pub fn has_tls(&self) -> bool {
        matches!(self.security, PeerSecurity::Tls(_))
    }

    /// Whether the host at `address` refuses the connection, so that no process listens there. False if the host doesn't
    /// respond.
    pub async fn is_refused(&self, address: &str) -> bool {
        let until = kunci_process::now() + CONNECT_WITHIN;
        match timeout_at(until, self.network.connect(address)).await {
            Ok(Err(error)) => error.kind() == io::ErrorKind::ConnectionRefused,
            Ok(Ok(_)) | Err(_) => false,
        }
    }

    /// Asks the node at `address` who it is, within 1 s. With TLS, its certificate must name the id `named`.
    ///
    /// # Errors
    /// When the node can't be identified.
    pub async fn who(&self, address: &str, named: NodeId) -> Result<NodeAtAddress, DialError> {
        let mut call = DialAttempt { dialer: self, address, until: kunci_process::now() + CONNECT_WITHIN };
        let (_, welcome) = call.shake(named, &self.hello(None, Purpose::Identify)).await?;
        match (welcome.place, welcome.member) {
            (None, Some(member)) => Ok(NodeAtAddress::New { member }),
            (Some(NodeIdentity { cluster_id, node_id }), Some(member)) => {
                Ok(NodeAtAddress::Node { cluster_id, node_id, member })
            }
            (_, None) => Err(call.stranger("it doesn't say how it is reached".to_owned())),
        }
    }

    /// Invites the node at `address` into this cluster as `node_id`. Returns once that node has stored its id, within 11 s. With
    /// TLS, its certificate must name `certificate_of`, or else its new id.
    ///
    /// # Errors
    /// Unless the node refused, it may have accepted the invitation. Only asking it again who it is shows that.
    pub async fn invite(
        &self,
        address: &str,
        node_id: NodeId,
        certificate_of: Option<NodeId>,
    ) -> Result<(), DialError> {
        let mut call = DialAttempt { dialer: self, address, until: kunci_process::now() + CONNECT_WITHIN };
        let named = certificate_of.unwrap_or(node_id);
        let (mut stream, welcome) = call.shake(named, &self.hello(None, Purpose::Identify)).await?;
        if let Some(place) = welcome.place {
            return Err(call.refused(RefusalCode::HasCluster, format!("it is {place} already")));
        }
        call.until = kunci_process::now() + ACCEPT_WITHIN;
        let place = NodeIdentity { cluster_id: self.me.cluster_id, node_id };
        call.exchange(DialStep::Invite, &mut stream, &Invitation { place, certificate_of }).await?;
        Ok(())
    }
}

/// One try to connect.
struct DialAttempt<'a> {
    dialer: &'a Dialer,
    address: &'a str,
    until: Instant,
}

impl DialAttempt<'_> {
    /// Connects, says `hello`, and waits for the welcome. With TLS, the other's certificate must name the id `named`.
    async fn shake(
        &mut self,
        named: NodeId,
        hello: &Hello,
    ) -> Result<(BoxedStream, HandshakeWelcome), DialError> {
        let connecting = streams::connect(&self.dialer.network, self.address);
        let connected = timeout_after_lookup(CONNECT_WITHIN, connecting).await;
        let plain = connected.map_err(|_| self.slow(DialStep::Connect))?;
        // Even after a slow DNS lookup, leave time for the handshake.
        self.until = self.until.max(kunci_process::now() + CONNECT_WITHIN / 2);
        let plain = plain.map_err(|error| self.broken(DialStep::Connect, error))?;
        let mut stream = match &self.dialer.security {
            PeerSecurity::Plain => plain,
            PeerSecurity::Tls(tls) => {
                let agreed = self.in_time(DialStep::AgreeOnTls, tls.connect(plain, named)).await?;
                agreed.map_err(|error| self.broken(DialStep::AgreeOnTls, error))?
            }
        };
        let welcome = self.exchange(DialStep::ShakeHands, &mut stream, hello).await?;
        if !VERSIONS.contains(&welcome.version) {
            let (found, ours) = (welcome.version, VERSIONS);
            return Err(
                self.stranger(format!("it chose version {found} of the peer protocol, expected {ours:?}"))
            );
        }
        Ok((stream, welcome))
    }

    /// Sends a message and reads the answer, which must be a welcome.
    async fn exchange<T: serde::Serialize>(
        &self,
        doing: DialStep,
        stream: &mut BoxedStream,
        message: &T,
    ) -> Result<HandshakeWelcome, DialError> {
        // The other side may have sent its reason and closed before reading anything. Its answer matters more than this write
        // error.
        let written = self.in_time(doing, handshake::write(stream, message)).await?;
        match self.in_time(doing, handshake::read(stream)).await? {
            Ok(HandshakeAnswer::Welcome(welcome)) => Ok(welcome),
            Ok(HandshakeAnswer::Refused(refusal)) => Err(self.refused(refusal.code(), refusal.text())),
            Err(Unreadable::Ended(error)) => {
                // A TLS error from the read explains more than a failed write does.
                let error = if error.get_ref().is_some() { error } else { written.err().unwrap_or(error) };
                Err(self.broken(doing, error))
            }
            Err(Unreadable::Tls) => Err(self.tls(
                "it talks TLS and this node doesn't: give this node --peer-ca, --peer-cert and --peer-key too"
                    .to_owned(),
            )),
            Err(other) => Err(self.stranger(other.to_string())),
        }
    }

    async fn in_time<T>(&self, doing: DialStep, future: impl Future<Output = T>) -> Result<T, DialError> {
        timeout_at(self.until, future).await.map_err(|_| self.slow(doing))
    }

    fn slow(&self, doing: DialStep) -> DialError {
        DialError::Slow { address: self.address.to_owned(), doing }
    }

    fn broken(&self, doing: DialStep, error: io::Error) -> DialError {
        let explained = match &self.dialer.security {
            PeerSecurity::Plain => None,
            PeerSecurity::Tls(tls) => tls.explain_as_caller(&error),
        };
        match explained {
            Some(text) => self.tls(text),
            None => DialError::Broken { address: self.address.to_owned(), doing, error },
        }
    }

    fn tls(&self, text: String) -> DialError {
        DialError::Tls { address: self.address.to_owned(), text }
    }

    fn stranger(&self, text: String) -> DialError {
        DialError::Stranger { address: self.address.to_owned(), text }
    }

    fn refused(&self, code: RefusalCode, text: String) -> DialError {
        if code == RefusalCode::Removed {
            self.dialer.roster.note_removed();
        }
        DialError::Refused { address: self.address.to_owned(), code, text }
    }
}
