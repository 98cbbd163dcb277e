//! Hashes of a request's arguments, which tell a true retry from another request that reuses the request id.
//!
//! The arguments themselves would cost up to 5 KiB for each of millions of remembered requests. A fingerprint only tells a
//! caller that it has used a request id twice; when two collide, the second request gets the first one's answer.

use core::num::NonZeroU32;
use kunci_types::{LockDelay, LockSet, Metadata, Permits, ResourceName};
use twox_hash::XxHash3_64;

/// 32 bits of a hash. Never 0, so that an `Option` of it takes no extra space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RetryFingerprint(pub(crate) NonZeroU32);

impl RetryFingerprint {
    /// For a request that a move has taken out of its session. Its retry names another session, or a TTL.
    pub(crate) fn without_session(
        locks: &LockSet,
        lock_delay: LockDelay,
        metadata: Option<&Metadata>,
    ) -> Self {
        // A lease doesn't know the pool from which it has got its resources.
        if locks.is_of_pool() {
            return Self::hash([lock_delay.as_ms(), locks.count() as u64], metadata.map(Metadata::as_str));
        }
        let permits = locks.mode().permits();
        let numbers = [
            lock_delay.as_ms(),
            locks.mode().name() as u64,
            permits.map_or(0, Permits::count),
            permits.map_or(0, Permits::total),
        ];
        Self::hash(
            numbers,
            locks.resources().iter().map(ResourceName::as_str).chain(metadata.map(Metadata::as_str)),
        )
    }

    pub(crate) fn of_resource(resource: &ResourceName) -> Self {
        Self::hash([], [resource.as_str()])
    }

    pub(crate) fn hash<'a, const N: usize>(
        numbers: [u64; N],
        texts: impl IntoIterator<Item = &'a str>,
    ) -> Self {
        let hash = XxHash3_64::oneshot(numbers.map(u64::to_be_bytes).as_flattened());
        let hash =
            texts.into_iter().fold(hash, |hash, text| XxHash3_64::oneshot_with_seed(hash, text.as_bytes()));
        Self(NonZeroU32::new(hash as u32).unwrap_or(NonZeroU32::MIN))
    }
}
