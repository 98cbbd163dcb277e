//! Hashes of a request's arguments, which tell a true retry from another request that reuses the request id.
//!
//! The arguments themselves would cost up to 5 KiB for each of millions of remembered requests. A fingerprint only tells a
//! caller that it has used a request id twice; when two collide, the second request gets the first one's answer.

use crate::records::command::{Acquire, Transfer};
use core::num::NonZeroU32;
use kunci_types::{LockDelay, LockSet, Metadata, Permits, ResourceName, Ttl};
use twox_hash::XxHash3_64;

/// 32 bits of a hash. Never 0, so that an `Option` of it takes no extra space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RetryFingerprint(pub(crate) NonZeroU32);

impl RetryFingerprint {
    /// Hashes resources, mode, TTL, lock-delay, metadata and session. A retry may ask for another wait; the first call's wait
    /// still applies.
    pub(crate) fn of_acquire(acquire: &Acquire) -> Self {
        let mode = acquire.locks.mode();
        let numbers = [
            // An omitted TTL differs from an explicit one of the same length, because the default may change between the
            // calls.
            acquire.ttl.is_some().into(),
            acquire.ttl.map_or(0, Ttl::as_ms),
            acquire.lock_delay.as_ms(),
            acquire.metadata.is_some().into(),
            mode.name() as u64,
            mode.permits().map_or(0, Permits::count),
            mode.permits().map_or(0, Permits::total),
        ];
        let names = acquire.locks.resources().iter().map(ResourceName::as_str);
        let of_lease = Self::of(numbers, names.chain(acquire.metadata.as_ref().map(Metadata::as_str)));
        acquire.session.map_or(of_lease, |claim| Self::of([of_lease.0.get().into(), claim.id.get()], []))
    }

    /// For a request that a move has taken out of its session. Its retry names another session, or a TTL.
    pub(crate) fn without_session(
        locks: &LockSet,
        lock_delay: LockDelay,
        metadata: Option<&Metadata>,
    ) -> Self {
        let permits = locks.mode().permits();
        let numbers = [
            lock_delay.as_ms(),
            locks.mode().name() as u64,
            permits.map_or(0, Permits::count),
            permits.map_or(0, Permits::total),
        ];
        Self::of(
            numbers,
            locks.resources().iter().map(ResourceName::as_str).chain(metadata.map(Metadata::as_str)),
        )
    }

    /// Hashes the new owner and the TTL.
    pub(crate) fn of_transfer(transfer: &Transfer) -> Self {
        Self::of(
            [transfer.ttl.is_some().into(), transfer.ttl.map_or(0, Ttl::as_ms)],
            [transfer.to_owner.as_str()],
        )
    }

    pub(crate) fn of_resource(resource: &ResourceName) -> Self {
        Self::of([], [resource.as_str()])
    }

    fn of<'a, const N: usize>(numbers: [u64; N], texts: impl IntoIterator<Item = &'a str>) -> Self {
        let hash = XxHash3_64::oneshot(numbers.map(u64::to_be_bytes).as_flattened());
        let hash =
            texts.into_iter().fold(hash, |hash, text| XxHash3_64::oneshot_with_seed(hash, text.as_bytes()));
        Self(NonZeroU32::new(hash as u32).unwrap_or(NonZeroU32::MIN))
    }
}
