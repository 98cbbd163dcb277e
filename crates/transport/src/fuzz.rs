//! The handshake part of the fuzz target `peer_frame`, built only with `--cfg fuzzing`. No input may make the reader panic.

use crate::handshake::{self, HandshakeAnswer, Hello, Invitation};
use futures::FutureExt as _;
use serde::de::DeserializeOwned;

/// The first bytes of a connection.
pub fn hello(bytes: &[u8]) {
    drop(read::<Hello>(bytes));
}

/// A message of the handshake, with the checksum that random input would never get right.
pub fn sealed_handshake(body: &[u8]) {
    let mut message = b"kunci-p\n".to_vec();
    message.extend((body.len() as u32).to_be_bytes());
    message.extend(crc32fast::hash(body).to_be_bytes());
    message.extend(body);
    if let Some(hello) = read::<Hello>(&message) {
        let _ = hello.common_version();
    }
    if let Some(HandshakeAnswer::Refused(refusal)) = read::<HandshakeAnswer>(&message) {
        assert!(!refusal.text().contains(char::is_control), "it is shown to people");
    }
    drop(read::<Invitation>(&message));
}

fn read<T: DeserializeOwned>(mut bytes: &[u8]) -> Option<T> {
    handshake::read(&mut bytes).now_or_never()?.ok()
}
