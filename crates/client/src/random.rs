//! Draws request ids and jitter from the system. There is no generator with a state, which a fork would copy.

use crate::error::{Certainty, Error, ErrorKind, Retry};
use kunci_process::fill_random;
use kunci_types::RequestId;

/// 128 fresh bits: an id is never used for a second request.
pub(crate) fn request_id() -> Result<RequestId, Error> {
    let no_bits = |why: String| {
        let detail = format!("draw a request id: {why}");
        Error::new(ErrorKind::NoRandomness, Certainty::NotApplied, Retry::Anytime, detail)
    };
    let mut bits = [0_u8; 16];
    fill_random(&mut bits).map_err(|error| no_bits(error.to_string()))?;
    let text = format!("{:032x}", u128::from_be_bytes(bits));
    RequestId::parse(&text).map_err(|error| no_bits(error.to_string()))
}

/// A random number from 0 to 1,000, to spread renewals over time. Without random bits they aren't spread.
pub(crate) fn jitter() -> u32 {
    let mut bits = [0_u8; 4];
    fill_random(&mut bits).map_or(0, |()| u32::from_le_bytes(bits) % 1_001)
}
