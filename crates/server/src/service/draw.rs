//! Generates lease ids, request ids and attempt numbers.
//!
//! Each value comes straight from the system's CSPRNG, so that a forked or cloned process repeats nothing.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kunci_types::{Attempt, LeaseId, RequestId};

/// The random values of one acquire.
pub(super) struct RandomIds {
    /// The lease's id, should it be granted.
    pub(super) lease_id: LeaseId,
    /// Distinguishes this call from other calls with the same request id.
    pub(super) attempt: Attempt,
    /// Bytes of a request id.
    request_id: [u8; 16],
}

impl RandomIds {
    /// A request id, for a caller that chose none.
    pub(super) fn request_id(&self) -> RequestId {
        request_id_of(&self.request_id)
    }
}

/// Draws a request id.
///
/// # Errors
/// When the system gives no randomness.
pub(crate) fn draw_request_id() -> std::io::Result<RequestId> {
    let mut bytes = [0; 16];
    kunci_process::fill_random(&mut bytes)?;
    Ok(request_id_of(&bytes))
}

fn request_id_of(bytes: &[u8; 16]) -> RequestId {
    // 22 ASCII characters are always a valid request id.
    RequestId::from_log(&URL_SAFE_NO_PAD.encode(bytes))
}

/// Generates the random values of one acquire, with one system call.
///
/// # Errors
/// When the system gives no randomness.
pub(super) fn draw() -> std::io::Result<RandomIds> {
    let mut halves = [[0; 8]; 5];
    kunci_process::fill_random(halves.as_flattened_mut())?;
    let [lease_1, lease_2, request_1, request_2, attempt] = halves;
    Ok(RandomIds {
        lease_id: LeaseId::from_bytes(joined(lease_1, lease_2)),
        attempt: Attempt::new(u64::from_ne_bytes(attempt)),
        request_id: joined(request_1, request_2),
    })
}

fn joined(first: [u8; 8], second: [u8; 8]) -> [u8; 16] {
    let mut whole = [0; 16];
    whole[..8].copy_from_slice(&first);
    whole[8..].copy_from_slice(&second);
    whole
}
