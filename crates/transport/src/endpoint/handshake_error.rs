//! The reasons why a handshake failed, with their texts for the log and for the peer. A text always fits in one message.

use crate::handshake::{self, HandshakeAnswer, HandshakeRefusal, RefusalCode, Unreadable};
use kunci_process::BoxedStream;
use std::fmt;
use std::io;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

/// Why a handshake failed.
pub(super) enum HandshakeError {
    Refused(HandshakeRefusal),
    Unreadable(Unreadable),
    Tls(String),
    Broken(io::Error),
}

impl HandshakeError {
    /// The kind of the failure, by which warnings are limited.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Refused(refusal) => refusal.code().word(),
            Self::Unreadable(_) => "unreadable",
            Self::Tls(_) => "tls",
            Self::Broken(_) => "broken",
        }
    }

    /// Whether this failure is normal while a node joins: the leader calls the node as soon as it is a member, which is
    /// shortly before the node itself knows that.
    pub(super) fn is_of_joining(&self) -> bool {
        matches!(self, Self::Refused(refusal) if refusal.code() == RefusalCode::NoCluster)
    }

    /// Sends the reason to the peer, if the peer can read it.
    pub(super) async fn tell(&self, mut stream: BoxedStream) -> io::Result<()> {
        let refusal = match self {
            Self::Refused(refusal) => refusal.clone(),
            // The peer's TLS library sees that these bytes aren't TLS, which is all that it needs to know.
            Self::Unreadable(Unreadable::Tls) => {
                HandshakeRefusal::new(RefusalCode::Certificate, self.to_string())
            }
            Self::Unreadable(Unreadable::TooLong(_) | Unreadable::Damaged | Unreadable::Content(_)) => {
                HandshakeRefusal::new(RefusalCode::Other, self.to_string())
            }
            Self::Unreadable(Unreadable::Ended(_) | Unreadable::Foreign(_)) | Self::Broken(_) => {
                return Ok(());
            }
            // The TLS library has already sent an alert.
            Self::Tls(_) => return end(stream).await,
        };
        handshake::write(&mut stream, &HandshakeAnswer::Refused(refusal)).await?;
        end(stream).await
    }
}

impl fmt::Display for HandshakeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(refusal) => f.write_str(&refusal.text()),
            Self::Unreadable(Unreadable::Tls) => f.write_str(
                "it talks TLS and the peer address of this node doesn't: give this node --peer-ca, --peer-cert and \
                 --peer-key too",
            ),
            Self::Unreadable(unreadable) => write!(f, "{unreadable}"),
            Self::Tls(text) => f.write_str(text),
            Self::Broken(error) => write!(f, "{error}"),
        }
    }
}

/// Shuts down the writing half, and reads until the peer closes. Closing with unread bytes could discard the last message
/// before the peer reads it. The caller bounds the time.
pub(super) async fn end(mut stream: BoxedStream) -> io::Result<()> {
    stream.shutdown().await?;
    let mut unread = [0; 4096];
    while stream.read(&mut unread).await? > 0 {}
    Ok(())
}
