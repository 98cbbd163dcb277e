//! The leases of a resource, and the delays that ended leases leave.
//!
//! A delay keeps a resource closed for some time after its lease has ended. A holding is a lease or a delay.

use crate::broken::broken;
use crate::records::countdown::Grace;
use crate::records::obstacle::HeldBy;
use crate::records::repeated::Repeated;
use crate::records::reply::acquire::Grant;
use crate::records::request::LeaseTerms;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use core::mem;
use kunci_types::{Attempt, ClusterTime, FencingToken, LockMode, Owner, Permits, SessionId, Ttl};
use triomphe::Arc;

/// The TTL in the terms of a lease that a restore has ended. No policy allows it.
pub(crate) const ENDED_BY_RESTORE: Ttl = Ttl::from_ms(0);

/// One lease or delay, which covers all resources in its `terms`. A delay excludes the same requests as its lease did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Holding {
    pub(crate) terms: Arc<LeaseTerms>,
    pub(crate) token: FencingToken,
    /// It has ended once cluster time reaches this. For a lease in a session this is its hold limit.
    pub(crate) until: ClusterTime,
    pub(crate) kind: HoldingKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HoldingKind {
    Lease(Lease),
    /// The lease expired or was forced, and its holder may still be at work. After a forced release it can also cover the rest of
    /// the lease's time: see `rules/forced`.
    LockDelay,
    /// The holder released the lease and asked that its resources stay closed, or a restore has ended it. From feature level 10, a
    /// release also says at which time of day that is over, in ms since 1970.
    StaysClosed(Option<u64>),
    /// The standbys of a job wait for the pause after a failed run. It has a time of day as [`Self::StaysClosed`] does.
    Pause(Option<u64>),
}

impl HoldingKind {
    /// The time of day at which the holding ends, unless cluster time ends it first.
    pub(crate) const fn day_end_ms(self) -> Option<u64> {
        match self {
            Self::StaysClosed(end_ms) | Self::Pause(end_ms) => end_ms,
            Self::Lease(_) | Self::LockDelay => None,
        }
    }

    pub(crate) const fn without_day_end(self) -> Self {
        match self {
            Self::StaysClosed(_) => Self::StaysClosed(None),
            Self::Pause(_) => Self::Pause(None),
            Self::Lease(_) | Self::LockDelay => self,
        }
    }
}

/// The state of a lease that is current.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lease {
    pub(crate) fence_epoch: FencingToken,
    /// The TTL of the last renewal.
    pub(crate) ttl: Ttl,
    pub(crate) granted_at: ClusterTime,
    /// For how long earlier holders had the lock before they transferred it. That time counts for the hold limit.
    pub(crate) held_before: PackedMs,
    /// The hold limit as of the grant or the last renewal, which didn't extend the lease past it.
    pub(crate) hold_until: ClusterTime,
    pub(crate) delivery: GrantDelivery,
    pub(crate) grace: Grace,
}

/// Up to 8,900 years in ms. It fits into the padding of a [`Lease`], whose size the policy's count of bytes relies on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PackedMs([u8; 6]);

impl PackedMs {
    pub(crate) const ZERO: Self = Self([0; 6]);

    /// A longer time becomes the longest.
    pub(crate) fn new(ms: u64) -> Self {
        let [_, _, low @ ..] = ms.min((1 << 48) - 1).to_be_bytes();
        Self(low)
    }

    pub(crate) fn get(self) -> u64 {
        self.0.into_iter().fold(0, |ms, byte| ms << 8 | u64::from(byte))
    }
}

/// Whether a client may know of the grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GrantDelivery {
    /// The answer is to go to this call. Only the leader of `term` can know that it was never sent.
    Pending { attempt: Attempt, term: u64 },
    /// The holder has renewed the lease or asked for it again, or it was transferred.
    Confirmed,
}

impl Holding {
    /// Its lease, unless it is a delay.
    pub(crate) fn lease(&self) -> Option<Lease> {
        match self.kind {
            HoldingKind::Lease(lease) => Some(lease),
            HoldingKind::LockDelay | HoldingKind::StaysClosed(_) | HoldingKind::Pause(_) => None,
        }
    }

    /// The lease of a holding that is known to be one.
    pub(crate) fn current(&self) -> Lease {
        self.lease().unwrap_or_else(|| broken("I5: a lease that has ended is taken for current"))
    }

    /// Whether it is the delay that a holder has asked for with its release.
    pub(crate) fn is_released(&self) -> bool {
        self.stays_closed() && self.terms.ttl != ENDED_BY_RESTORE
    }

    pub(crate) fn stays_closed(&self) -> bool {
        matches!(self.kind, HoldingKind::StaysClosed(_))
    }

    pub(crate) fn is_pause(&self) -> bool {
        matches!(self.kind, HoldingKind::Pause(_))
    }

    /// The session of a current lease.
    pub(crate) fn session(&self) -> Option<SessionId> {
        self.terms.session.filter(|_| self.lease().is_some())
    }

    /// The same holding with another end and state.
    pub(crate) fn with(&self, until: ClusterTime, kind: HoldingKind) -> Self {
        Self { terms: self.terms.clone(), token: self.token, until, kind }
    }

    /// The grant, without regard to a session.
    pub(crate) fn grant(&self, now: ClusterTime, repeated: Repeated) -> Grant {
        let lease = self.current();
        // Invariant I4: an overdue lease is ended before any reply shows it.
        assert!(self.until > now, "I4: the lease with token {} is held past its end", self.token);
        Grant {
            lease_id: self.terms.lease_id,
            token: self.token,
            fence_epoch: lease.fence_epoch,
            mode: self.terms.locks.mode(),
            remaining_ms: self.until.ms_since(now),
            ttl_ms: lease.ttl.as_ms(),
            repeated,
            session: None,
            scheduled: None,
            chosen: self.terms.locks.chosen_members().cloned(),
        }
    }

    pub(crate) fn permit_count(&self) -> u64 {
        self.terms.locks.mode().permits().map_or(0, Permits::count)
    }
}

/// The holdings of one resource by token; at least one. An exclusive one takes no allocation of its own.
#[derive(Clone, Debug)]
pub(crate) struct Holdings {
    oldest: Holding,
    /// A copy of the owner of `oldest`, so that refusing an acquire doesn't have to read the lease's terms.
    owner: Owner,
    mode: LockMode,
    #[expect(clippy::box_collection, reason = "most resources have no others, and save 16 bytes")]
    others: Option<Box<BTreeMap<FencingToken, Holding>>>,
    lease_count: u32,
    permits_used: u64,
}

impl Holdings {
    pub(crate) fn with_one(oldest: Holding) -> Self {
        let (lease_count, permits_used) = (oldest.lease().is_some().into(), oldest.permit_count());
        let (owner, mode) = (oldest.terms.owner.clone(), oldest.terms.locks.mode());
        Self { oldest, owner, mode, others: None, lease_count, permits_used }
    }

    pub(crate) fn oldest(&self) -> &Holding {
        &self.oldest
    }

    fn others(&self) -> &BTreeMap<FencingToken, Holding> {
        static NONE: BTreeMap<FencingToken, Holding> = BTreeMap::new();
        self.others.as_deref().unwrap_or(&NONE)
    }

    pub(crate) fn oldest_lease(&self) -> Option<&Holding> {
        self.iter().find(|holding| holding.lease().is_some())
    }

    /// The newest, if there is more than one.
    pub(crate) fn newest_other(&self) -> Option<&Holding> {
        self.others().values().next_back()
    }

    /// The oldest first.
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &Holding> {
        core::iter::once(&self.oldest).chain(self.others().values())
    }

    pub(crate) fn get(&self, token: FencingToken) -> Option<&Holding> {
        if token == self.oldest.token { Some(&self.oldest) } else { self.others().get(&token) }
    }

    pub(crate) fn lease_count(&self) -> u64 {
        self.lease_count.into()
    }

    pub(crate) fn permits_used(&self) -> u64 {
        self.permits_used
    }

    /// The mode of the oldest; those of the others are compatible with it.
    pub(crate) fn mode(&self) -> LockMode {
        self.mode
    }

    /// Whether there is room for one more lease in `mode`.
    pub(crate) fn fits(&self, mode: LockMode, holders_max: u64) -> bool {
        mode.goes_with(self.mode())
            && (self.others().len() as u64) + 1 < holders_max
            && mode.permits().is_none_or(|permits| self.permits_used + permits.count() <= permits.total())
    }

    /// The fence epoch that all its current leases have.
    pub(crate) fn fence_epoch(&self) -> Option<FencingToken> {
        self.iter().rev().find_map(Holding::lease).map(|lease| lease.fence_epoch)
    }

    /// Its oldest lease, as reported to refused clients.
    pub(crate) fn held_by(&self, now: ClusterTime, queue_length: u64) -> Option<HeldBy> {
        let oldest = self.oldest_lease()?;
        assert!(oldest.until > now, "I4: the lease with token {} is held past its end", oldest.token);
        let (owner, mode) = if oldest.token == self.oldest.token {
            (&self.owner, self.mode)
        } else {
            (&oldest.terms.owner, oldest.terms.locks.mode())
        };
        Some(HeldBy {
            holder: owner.clone(),
            token: oldest.token,
            mode,
            remaining_ms: oldest.until.ms_since(now),
            holder_count: self.lease_count(),
            queue_length,
        })
    }

    fn replace_oldest(&mut self, new: Holding) -> Holding {
        if !Arc::ptr_eq(&new.terms, &self.oldest.terms) {
            (self.owner, self.mode) = (new.terms.owner.clone(), new.terms.locks.mode());
        }
        mem::replace(&mut self.oldest, new)
    }

    /// Adds, replaces or removes the holding with `token`, and passes the previous one to `replaced`. Returns whether any holding
    /// is left; if not, the caller must drop `self`.
    pub(crate) fn set(
        &mut self,
        token: FencingToken,
        new: Option<&Holding>,
        replaced: &mut Option<Holding>,
    ) -> bool {
        assert!(token >= self.oldest.token, "I2: token {token} comes after a larger one");
        *replaced = match (new.cloned(), token == self.oldest.token) {
            (Some(new), false) => self.others.get_or_insert_default().insert(token, new),
            (None, false) => self.others.as_mut().and_then(|others| others.remove(&token)),
            (Some(new), true) => Some(self.replace_oldest(new)),
            (None, true) => match self.others.as_mut().and_then(|others| others.pop_first()) {
                Some((_, next)) => Some(self.replace_oldest(next)),
                None => {
                    *replaced = Some(self.oldest.clone());
                    return false;
                }
            },
        };
        let leases = |holding: Option<&Holding>| u32::from(holding.and_then(Holding::lease).is_some());
        let permits = |holding: Option<&Holding>| holding.map_or(0, Holding::permit_count);
        self.lease_count = self.lease_count + leases(new) - leases(replaced.as_ref());
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::PermitLeaks) && new.is_none() {
            return true;
        }
        self.permits_used = self.permits_used + permits(new) - permits(replaced.as_ref());
        true
    }
}
