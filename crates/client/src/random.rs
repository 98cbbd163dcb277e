//! Draws request ids from the system. There is no generator with a state, which a fork would copy.

use crate::error::{Certainty, Error, ErrorKind, Retry};
use kunci_api::with_lease_id_text;
use kunci_process::fill_random;
use kunci_types::{LeaseId, RequestId};

/// 128 fresh bits: an id is never used for a second request. They are written as a lease id is, in 22 characters, which a
/// `RequestId` holds without an allocation.
pub(crate) fn request_id() -> Result<RequestId, Error> {
    let no_bits = |why: String| {
        let detail = format!("draw a request id: {why}");
        Error::new(ErrorKind::NoRandomness, Certainty::NotApplied, Retry::Anytime, detail)
    };
    let mut bits = [0_u8; 16];
    fill_random(&mut bits).map_err(|error| no_bits(error.to_string()))?;
    with_lease_id_text(&LeaseId::from_bytes(bits), RequestId::parse)
        .map_err(|error| no_bits(error.to_string()))
}
