//! Draws random bits from the system's secure source, or from a simulated host.
//!
//! Outside a simulation no generator state is kept, because a fork or a cloned machine would repeat its numbers.

use crate::process::current;
use std::io;

/// Fills `bytes` with random bits. Outside a simulation they are fit for secrets.
///
/// # Errors
/// An I/O error if the system's random source fails.
pub fn fill_random(bytes: &mut [u8]) -> io::Result<()> {
    let simulated =
        current::look(|process| process.host().randomness.as_ref().map(|source| source.fill(bytes)));
    match simulated.flatten() {
        Some(()) => Ok(()),
        #[expect(clippy::disallowed_methods, reason = "the one place that asks the system for random bits")]
        None => getrandom::fill(bytes).map_err(io::Error::other),
    }
}

/// 64 random bits, as of [`fill_random`].
///
/// # Errors
/// An I/O error if the system's random source fails.
pub fn random_u64() -> io::Result<u64> {
    let mut bytes = [0; 8];
    fill_random(&mut bytes)?;
    Ok(u64::from_le_bytes(bytes))
}
