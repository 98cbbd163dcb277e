//! The answers to connections whose protocol isn't served here, each in its protocol's own words.

use crate::http::unread_refusal;
use kunci_api::native::{Answer, At, Outcome};
use kunci_api::{Code, Problem, Protocol};

/// The answer to a connection with a protocol that this node doesn't speak, or in plain text where it speaks TLS.
pub(super) fn refusal(protocol: Protocol) -> Vec<u8> {
    const SPOKEN: &str = "this address speaks HTTP/1.1 and kunci's native protocol (docs/protocol.md)";
    match protocol {
        Protocol::Redis => format!("-ERR {SPOKEN}, and not Redis' protocol\r\n").into_bytes(),
        Protocol::Http2 => http2_refusal(&format!("{SPOKEN}, and not HTTP/2")),
        Protocol::Http => unread_refusal(&tls_required(), ""),
        Protocol::Native => line(tls_required()),
        // A client of TLS can't read this, but who looks at the connection can.
        Protocol::Tls | Protocol::Unknown => {
            line(Problem::new(Code::Invalid, format!("{SPOKEN}; the connection began with neither")))
        }
    }
}

fn tls_required() -> Problem {
    let detail = "this node speaks TLS with its clients: use https:// or a client with TLS; nothing was read";
    Problem::new(Code::TlsRequired, detail)
}

fn line(problem: Problem) -> Vec<u8> {
    let mut line = Vec::new();
    let outcome = Outcome::from(problem);
    Answer { subject: None, outcome, at: At::default(), tag: None }.write(&mut line);
    line
}

/// The shortest answer that HTTP/2 knows: empty settings, and a GOAWAY that names HTTP/1.1 as the way. RFC 9113, sections 6.5
/// and 6.8.
fn http2_refusal(why: &str) -> Vec<u8> {
    const SETTINGS: [u8; 9] = [0, 0, 0, 4, 0, 0, 0, 0, 0];
    const GOAWAY: u8 = 7;
    const HTTP_1_1_REQUIRED: u8 = 0xd;
    // The last stream that was served, which is none, and the error's number stand before the words.
    let length = u8::try_from(8 + why.len()).unwrap_or(u8::MAX);
    let mut frames = SETTINGS.to_vec();
    frames.extend([0, 0, length, GOAWAY, 0, 0, 0, 0, 0]);
    frames.extend([0, 0, 0, 0, 0, 0, 0, HTTP_1_1_REQUIRED]);
    frames.extend(why.bytes().take(usize::from(length) - 8));
    frames
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_is_in_the_words_of_its_protocol() {
        let http2 = refusal(Protocol::Http2);
        let length = usize::from(http2[11]);
        assert_eq!((http2[12], http2.len()), (7, 9 + 9 + length));
        assert!(refusal(Protocol::Redis).starts_with(b"-ERR this address speaks HTTP/1.1"));
        let unknown = String::from_utf8(refusal(Protocol::Unknown)).unwrap();
        assert!(unknown.starts_with("E ") && unknown.ends_with('\n'), "{unknown}");
    }
}
