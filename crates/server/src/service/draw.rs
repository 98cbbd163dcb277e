//! Generates lease ids, request ids, session ids and attempt numbers.
//!
//! The values of one batch come from one call of the system's CSPRNG. None is kept for later, so that a forked or cloned process
//! repeats nothing.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kunci_types::{Attempt, LeaseId, RequestId, SessionId};
use std::io;

/// The bytes of a lease id, and of a request id before it is encoded.
pub(super) const ID_BYTES: usize = 16;
pub(super) const ATTEMPT_BYTES: usize = 8;
pub(super) const SESSION_ID_BYTES: usize = 8;

/// Random bytes, of which each is used once.
pub(super) struct RandomBlock(Vec<u8>);

impl RandomBlock {
    /// Draws this many bytes.
    ///
    /// # Errors
    /// When the system gives no randomness.
    pub(super) fn draw(count: usize) -> io::Result<Self> {
        let mut bytes = vec![0; count];
        if count > 0 {
            kunci_process::fill_random(&mut bytes)?;
        }
        Ok(Self(bytes))
    }

    pub(super) fn lease_id(&mut self) -> LeaseId {
        LeaseId::from_bytes(self.take())
    }

    pub(super) fn attempt(&mut self) -> Attempt {
        Attempt::new(u64::from_ne_bytes(self.take()))
    }

    /// The highest bit is set, so that every id has 16 digits.
    pub(super) fn session_id(&mut self) -> SessionId {
        SessionId::with_highest_bit(u64::from_ne_bytes(self.take()))
    }

    pub(super) fn request_id(&mut self) -> RequestId {
        let mut text = [0; 22];
        // 16 bytes are always 22 ASCII characters, which are a valid request id.
        let _ = URL_SAFE_NO_PAD.encode_slice(self.take::<ID_BYTES>(), &mut text);
        RequestId::from_log(str::from_utf8(&text).unwrap_or_default())
    }

    fn take<const N: usize>(&mut self) -> [u8; N] {
        assert!(self.0.len() >= N, "a secret would not be random, because too few bytes were drawn");
        let (rest, mut bytes) = (self.0.len() - N, [0; N]);
        bytes.copy_from_slice(&self.0[rest..]);
        self.0.truncate(rest);
        bytes
    }
}

/// Draws a request id.
///
/// # Errors
/// When the system gives no randomness.
pub(crate) fn draw_request_id() -> io::Result<RequestId> {
    Ok(RandomBlock::draw(ID_BYTES)?.request_id())
}
