//! The messages and encoding of the handshake that begins every connection between nodes.
//!
//! ```text
//! "kunci-p\n"   length of body u32   crc32 of body u32   body: JSON
//! ```
//!
//! Integers are big-endian. The caller says [`Hello`], and nothing more before it has its [`HandshakeAnswer`]. These few bytes
//! are all that any two releases must understand of each other: a reader skips fields it doesn't know, and a field that comes
//! later has a default.

use crate::cluster_id::ClusterId;
use crate::member::Member;
use crate::peers::Peers;
use crate::roster::LocalNode;
use kunci_types::NodeId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::io;
use std::ops::RangeInclusive;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// The versions of what comes after the handshake that this release speaks.
pub(crate) const VERSIONS: RangeInclusive<u16> = 1..=1;
/// Begins every message; no TLS record and no HTTP request begins so.
const MAGIC: [u8; 8] = *b"kunci-p\n";
/// The first bytes of TLS records: of an alert and of a handshake.
const FIRST_BYTES_OF_TLS: RangeInclusive<u8> = 0x15..=0x16;
/// The most bytes of a body: a member's addresses are names of hosts, and a refusal is a sentence or two.
const BODY_BYTES_MAX: usize = 4096;
/// The most characters of a text for people, so that any text fits.
const TEXT_CHARS_MAX: usize = 512;

/// What a connection is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Purpose {
    /// Raft: streams of entries.
    Append,
    /// Raft: single requests with one response each, such as votes and a member's health report to the leader.
    Ask,
    /// Raft: a snapshot.
    Snapshot,
    /// Priority cluster: the called node reports its state repeatedly.
    Standing,
    /// Priority cluster: the called node sends its log entries.
    Follow,
    /// Priority cluster: the caller has stepped down as leader, and sends its lock holders to be merged.
    Merge,
    /// HTTP/2 after the handshake: calls of clients, forwarded to the leader.
    Calls,
    /// As [`Self::Calls`], from a node of another cell of the federation. Such a node has no other purpose.
    Cell,
    /// Asks which node is there, and may invite a new one.
    Identify,
}

impl Purpose {
    const ALL: [Self; 9] = [
        Self::Append,
        Self::Ask,
        Self::Snapshot,
        Self::Standing,
        Self::Follow,
        Self::Merge,
        Self::Calls,
        Self::Cell,
        Self::Identify,
    ];

    /// `None` for a purpose of another release.
    pub(crate) fn from_word(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|purpose| purpose.word() == word)
    }

    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Append => "append",
            Self::Ask => "ask",
            Self::Snapshot => "snapshot",
            Self::Standing => "standing",
            Self::Follow => "follow",
            Self::Merge => "merge",
            Self::Calls => "calls",
            Self::Cell => "cell",
            Self::Identify => "identify",
        }
    }
}

impl fmt::Display for Purpose {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}

/// Why a node isn't let in. The text beside it is for people.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RefusalCode {
    /// No common version of the protocol, or a purpose that only one side knows.
    Version,
    /// The caller belongs to another cluster.
    OtherCluster,
    /// The caller wants another node than this one.
    WrongNode,
    /// The caller is no member any more.
    Removed,
    /// The node called belongs to no cluster yet.
    NoCluster,
    /// The called node was invited to a cluster, but already belongs to one.
    HasCluster,
    /// Too many connections, or the node is just accepting an invitation.
    Busy,
    /// The caller's certificate isn't that of the node it says it is, or only one side has TLS.
    Certificate,
    /// Anything else, and any code of a newer release.
    Other,
}

impl RefusalCode {
    const ALL: [Self; 9] = [
        Self::Version,
        Self::OtherCluster,
        Self::WrongNode,
        Self::Removed,
        Self::NoCluster,
        Self::HasCluster,
        Self::Busy,
        Self::Certificate,
        Self::Other,
    ];

    fn from_word(word: &str) -> Self {
        Self::ALL.into_iter().find(|code| code.word() == word).unwrap_or(Self::Other)
    }

    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Version => "version",
            Self::OtherCluster => "other_cluster",
            Self::WrongNode => "wrong_node",
            Self::Removed => "removed",
            Self::NoCluster => "no_cluster",
            Self::HasCluster => "has_cluster",
            Self::Busy => "busy",
            Self::Certificate => "certificate",
            Self::Other => "other",
        }
    }
}

/// A node of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeIdentity {
    #[serde(with = "as_text")]
    pub(crate) cluster_id: ClusterId,
    pub(crate) node_id: NodeId,
}

impl From<LocalNode> for NodeIdentity {
    fn from(me: LocalNode) -> Self {
        Self { cluster_id: me.cluster_id, node_id: me.node_id }
    }
}

impl fmt::Display for NodeIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {} of cluster {}", self.node_id, self.cluster_id)
    }
}

/// What the caller says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hello {
    pub(crate) version_min: u16,
    pub(crate) version_max: u16,
    /// A string, so that the purpose of a newer release can be read, and refused.
    pub(crate) purpose: String,
    pub(crate) caller: NodeIdentity,
    /// The node that it wants; `None` when it asks who is there.
    #[serde(default)]
    pub(crate) to: Option<NodeId>,
    /// The caller's setting `peers`, the nodes of its priority cluster; `None` in a quorum cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) peers: Option<Peers>,
    /// The earlier member whose certificate the caller shows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) certificate_of: Option<NodeId>,
}

impl Hello {
    pub(crate) fn new(me: LocalNode, to: Option<NodeId>, purpose: Purpose) -> Self {
        Self {
            version_min: *VERSIONS.start(),
            version_max: *VERSIONS.end(),
            purpose: purpose.word().to_owned(),
            caller: me.into(),
            to,
            peers: None,
            certificate_of: None,
        }
    }

    /// The newest version that both sides speak.
    pub(crate) fn common_version(&self) -> Option<u16> {
        let newest = self.version_max.min(*VERSIONS.end());
        (newest >= self.version_min && VERSIONS.contains(&newest)).then_some(newest)
    }
}

/// The called node's answer to a `Hello` or an `Invitation`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "answer", rename_all = "snake_case")]
pub(crate) enum HandshakeAnswer {
    Welcome(HandshakeWelcome),
    Refused(HandshakeRefusal),
}

/// The caller is let in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HandshakeWelcome {
    pub(crate) version: u16,
    /// Who answers; `None` when it belongs to no cluster.
    #[serde(default)]
    pub(crate) place: Option<NodeIdentity>,
    /// How it is reached. Only for [`Purpose::Identify`].
    #[serde(default)]
    pub(crate) member: Option<Member>,
}

/// The caller isn't let in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HandshakeRefusal {
    code: String,
    text: String,
}

impl HandshakeRefusal {
    pub(crate) fn new(code: RefusalCode, text: impl AsRef<str>) -> Self {
        Self { code: code.word().to_owned(), text: text.as_ref().chars().take(TEXT_CHARS_MAX).collect() }
    }

    pub(crate) fn code(&self) -> RefusalCode {
        RefusalCode::from_word(&self.code)
    }

    /// The message for people. It is untrusted input, so only a bounded line of it is shown.
    pub(crate) fn text(&self) -> String {
        let printable = |c: char| if c.is_control() { ' ' } else { c };
        self.text.chars().take(TEXT_CHARS_MAX).map(printable).collect()
    }
}

/// Gives a node without a cluster its place in one. Follows the welcome for [`Purpose::Identify`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Invitation {
    pub(crate) place: NodeIdentity,
    /// The earlier member whose certificate the node keeps.
    #[serde(default)]
    pub(crate) certificate_of: Option<NodeId>,
}

/// Why a message can't be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unreadable {
    #[error("the connection ended within the handshake: {0}")]
    Ended(#[from] io::Error),
    #[error("it doesn't speak kunci's peer protocol: it begins with {0:?}")]
    Foreign(String),
    #[error("it talks TLS")]
    Tls,
    #[error("a message of the handshake says it has {0} bytes, expected at most {BODY_BYTES_MAX}")]
    TooLong(usize),
    #[error("a message of the handshake is damaged: its checksum is another")]
    Damaged,
    #[error("a message of the handshake can't be read: {}", .0.escape_debug())]
    Content(String),
}

/// Reads one message, and not a byte more. The caller bounds the time.
pub(crate) async fn read<T: DeserializeOwned>(from: &mut (impl AsyncRead + Unpin)) -> Result<T, Unreadable> {
    let mut magic = [0; MAGIC.len()];
    let mut so_far = 0;
    // Check the magic bytes as they arrive: a client of another protocol may send fewer bytes and then wait.
    while so_far < magic.len() {
        let read = from.read(&mut magic[so_far..]).await?;
        so_far += read;
        if magic[..so_far] != MAGIC[..so_far] {
            return Err(foreign(&magic[..so_far]));
        }
        if read == 0 {
            return Err(Unreadable::Ended(io::ErrorKind::UnexpectedEof.into()));
        }
    }
    let length = from.read_u32().await? as usize;
    let checksum = from.read_u32().await?;
    if length > BODY_BYTES_MAX {
        return Err(Unreadable::TooLong(length));
    }
    let mut body = vec![0; length];
    from.read_exact(&mut body).await?;
    if crc32fast::hash(&body) != checksum {
        return Err(Unreadable::Damaged);
    }
    serde_json::from_slice(&body)
        .map_err(|error| Unreadable::Content(error.to_string().chars().take(TEXT_CHARS_MAX).collect()))
}

/// Writes one message and sends it. The caller bounds the time.
pub(crate) async fn write<T: Serialize>(to: &mut (impl AsyncWrite + Unpin), message: &T) -> io::Result<()> {
    let body = serde_json::to_vec(message)?;
    if body.len() > BODY_BYTES_MAX {
        let what =
            format!("a message of the handshake has {} bytes, expected at most {BODY_BYTES_MAX}", body.len());
        return Err(io::Error::new(io::ErrorKind::InvalidInput, what));
    }
    let mut bytes = Vec::with_capacity(MAGIC.len() + 8 + body.len());
    bytes.extend(MAGIC);
    bytes.extend(u32::try_from(body.len()).unwrap_or(u32::MAX).to_be_bytes());
    bytes.extend(crc32fast::hash(&body).to_be_bytes());
    bytes.extend(body);
    to.write_all(&bytes).await?;
    to.flush().await
}

/// Whether a connection that begins with this byte speaks the peer protocol without TLS.
pub(crate) fn begins_plain(first: u8) -> bool {
    first == MAGIC[0]
}

fn foreign(bytes: &[u8]) -> Unreadable {
    if bytes.first().is_some_and(|first| FIRST_BYTES_OF_TLS.contains(first)) {
        return Unreadable::Tls;
    }
    Unreadable::Foreign(String::from_utf8_lossy(bytes).into_owned())
}

/// Serializes a cluster id as hex text, the form in which it is shown everywhere else.
mod as_text {
    use crate::cluster_id::ClusterId;
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(id: &ClusterId, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(id)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<ClusterId, D::Error> {
        String::deserialize(from)?.parse().map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests;
