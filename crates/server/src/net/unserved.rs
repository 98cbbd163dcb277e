//! The error responses for connections that aren't served, each in the connection's own protocol.

use super::go_away::GoAway;
use super::streams::{self, ClientStream};
use crate::http_format::response::unread_refusal;
use kunci_api::wire::native::{Answer, At, Outcome};
use kunci_api::wire::{Code, Problem, Protocol};
use kunci_process::LogThrottle;

/// Why a connection isn't served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unserved {
    /// Its protocol is off or unknown.
    Closed,
    /// It came in plain text, and the node speaks TLS.
    WithoutTls,
    /// Its protocol has reached the limit on connections.
    TooMany,
}

/// What a connection that isn't served is told.
pub(crate) enum LastWords {
    /// These bytes, at once.
    Bytes(Vec<u8>),
    /// A frame of HTTP/2, after the connection's first call.
    GoAway(GoAway),
}

impl LastWords {
    /// Sends the words, and closes the connection.
    pub(crate) async fn send(self, stream: &impl ClientStream) {
        match self {
            Self::Bytes(bytes) => streams::refuse(&bytes, stream).await,
            // In a box, because every connection's task would otherwise have room for it.
            Self::GoAway(frame) => Box::pin(frame.send(stream)).await,
        }
    }
}

/// The answer to a connection of this protocol; `text` says what to do.
pub(crate) fn of(protocol: Protocol, why: Unserved, text: &str) -> LastWords {
    let code = match why {
        Unserved::Closed => Code::Invalid,
        Unserved::WithoutTls => Code::TlsRequired,
        Unserved::TooMany => Code::Overloaded,
    };
    match protocol {
        Protocol::Redis => in_redis(why, text),
        Protocol::Http2 => in_http2(why, text),
        Protocol::Http => LastWords::Bytes(unread_refusal(&Problem::new(code, text), "")),
        // A TLS client can't read this, but a person who inspects the connection can.
        Protocol::Native | Protocol::Tls | Protocol::Unknown => {
            let mut line = Vec::new();
            let outcome = Outcome::from(Problem::new(code, text));
            Answer { subject: None, outcome, at: At::default(), tag: None }.write(&mut line);
            LastWords::Bytes(line)
        }
    }
}

/// ZooKeeper's clients can't show a reason, so it is logged. They take the text for a broken frame, and try another node.
pub(crate) fn in_zookeeper(log: &LogThrottle, text: &str) -> LastWords {
    if let Some(times) = log.times("zookeeper") {
        tracing::warn!(times, "refused a connection that began as ZooKeeper's do: {text}");
    }
    of(Protocol::Unknown, Unserved::Closed, text)
}

/// The response to a connection with an unknown protocol.
pub(crate) fn unknown() -> LastWords {
    let text = "this address speaks HTTP/1.1 and kunci's native protocol (docs/protocol.md); the connection began with neither";
    of(Protocol::Unknown, Unserved::Closed, text)
}

/// The answer to plain text where the node speaks TLS.
pub(crate) fn without_tls(protocol: Protocol) -> LastWords {
    let scheme = if protocol == Protocol::Redis { "rediss" } else { "https" };
    let text = format!(
        "this node speaks TLS with its clients: use {scheme}:// or a client with TLS; nothing was read"
    );
    of(protocol, Unserved::WithoutTls, &text)
}

/// An error of RESP.
pub(crate) fn in_redis(why: Unserved, text: &str) -> LastWords {
    // Clients know Redis' own error text for this, and reconnect.
    let known = if why == Unserved::TooMany { "max number of clients reached: " } else { "" };
    LastWords::Bytes(format!("-ERR {known}{text}\r\n").into_bytes())
}

/// A GOAWAY of HTTP/2.
pub(crate) fn in_http2(why: Unserved, text: &str) -> LastWords {
    LastWords::GoAway(GoAway::new(why, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_is_in_the_words_of_its_protocol() {
        let text = |words| match words {
            LastWords::Bytes(bytes) => String::from_utf8(bytes).ok(),
            LastWords::GoAway(_) => None,
        };
        assert_eq!(text(without_tls(Protocol::Http2)), None);
        assert!(text(without_tls(Protocol::Redis)).unwrap().starts_with("-ERR this node speaks TLS"));
        let unknown = text(unknown()).unwrap();
        assert!(unknown.starts_with("E ") && unknown.ends_with('\n'), "{unknown}");
    }
}
