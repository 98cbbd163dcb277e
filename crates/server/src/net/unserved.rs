//! The error responses for connections that aren't served, each in the connection's own protocol.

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

/// The answer to a connection of this protocol; `text` says what to do.
pub(crate) fn of(protocol: Protocol, why: Unserved, text: &str) -> Vec<u8> {
    let code = match why {
        Unserved::Closed => Code::Invalid,
        Unserved::WithoutTls => Code::TlsRequired,
        Unserved::TooMany => Code::Overloaded,
    };
    match protocol {
        Protocol::Redis => in_redis(why, text),
        Protocol::Http | Protocol::Http2 => unread_refusal(&Problem::new(code, text), ""),
        // A TLS client can't read this, but a person who inspects the connection can.
        Protocol::Native | Protocol::Tls | Protocol::Unknown => {
            let mut line = Vec::new();
            let outcome = Outcome::from(Problem::new(code, text));
            Answer { subject: None, outcome, at: At::default(), tag: None }.write(&mut line);
            line
        }
    }
}

/// ZooKeeper's clients can't show a reason, so it is logged. They take the text for a broken frame, and try another node.
pub(crate) fn in_zookeeper(log: &LogThrottle, text: &str) -> Vec<u8> {
    if let Some(times) = log.times("zookeeper") {
        tracing::warn!(times, "refused a connection that began as ZooKeeper's do: {text}");
    }
    of(Protocol::Unknown, Unserved::Closed, text)
}

/// The response to a connection with an unknown protocol.
pub(crate) fn unknown() -> Vec<u8> {
    let text = "this address speaks HTTP/1.1 and kunci's native protocol (docs/protocol.md); the connection began with neither";
    of(Protocol::Unknown, Unserved::Closed, text)
}

/// The answer to plain text where the node speaks TLS.
pub(crate) fn without_tls(protocol: Protocol) -> Vec<u8> {
    let scheme = if protocol == Protocol::Redis { "rediss" } else { "https" };
    let text = format!(
        "this node speaks TLS with its clients: use {scheme}:// or a client with TLS; nothing was read"
    );
    of(protocol, Unserved::WithoutTls, &text)
}

/// An error of RESP.
pub(crate) fn in_redis(why: Unserved, text: &str) -> Vec<u8> {
    // Clients know Redis' own error text for this, and reconnect.
    let known = if why == Unserved::TooMany { "max number of clients reached: " } else { "" };
    format!("-ERR {known}{text}\r\n").into_bytes()
}

/// gRPC's clients get a response of HTTP/1.1, on which their handshake fails, so they back off or use another node. They can't
/// show the reason, so it is logged.
///
/// A GOAWAY could carry the reason, but the settings before it make a connection look usable. Go's client then sends calls
/// there, and gRPC's C core spins or aborts.
pub(crate) fn in_grpc(log: &LogThrottle, why: Unserved, text: &str) -> Vec<u8> {
    if let Some(times) = log.times("etcd") {
        tracing::warn!(times, "refused a connection that began as those of etcd's clients do: {text}");
    }
    of(Protocol::Http2, why, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_is_in_the_words_of_its_protocol() {
        assert!(without_tls(Protocol::Redis).starts_with(b"-ERR this node speaks TLS"));
        let unknown = String::from_utf8(unknown()).unwrap();
        assert!(unknown.starts_with("E ") && unknown.ends_with('\n'), "{unknown}");
    }
}
