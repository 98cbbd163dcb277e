//! What becomes of a lease or a key whose later history is lost.

use crate::records::closure::RESTORE_CLOSURE;
use crate::records::countdown::Countdown;
use crate::records::feature_level::FeatureLevel;
use crate::records::fingerprint::RetryFingerprint;
use crate::records::holding::{ENDED_BY_RESTORE, Holding, HoldingKind};
use crate::records::key::ValueTag;
use crate::records::key::record::{KeyEnd, KeyRecord};
use crate::records::request::LeaseTerms;
use crate::records::request_key::RequestKey;
use crate::records::znode::Znode;
use crate::state::table::LockTable;
use alloc::collections::BTreeMap;
use alloc::string::ToString as _;
use kunci_types::{
    Caller, ClusterTime, FencingToken, KeyValue, LeaseId, LockDelay, LockSet, Owner, RequestId, ResourceName,
    Ttl, ValueForm,
};
use triomphe::Arc;

/// What takes the place of a key.
pub(crate) enum RestoredKey {
    Kept(Arc<KeyRecord>),
    Closed(Holding),
    Dropped,
}

impl LockTable {
    /// `skipped` is the number of revisions that the lost history can have had.
    pub(crate) fn restored_key(&self, key: &KeyRecord, skipped: u64) -> RestoredKey {
        if key.end == KeyEnd::Never {
            return RestoredKey::Kept(Arc::new(KeyRecord {
                value: raised(&key.value, skipped),
                ..key.clone()
            }));
        }
        // A number that was only set has the policy's longest life. An increment after the backup may have made it a lasting counter.
        if let KeyEnd::Time(countdown) = key.end
            && self.marks_numbers()
            && may_be_counter(&key.value)
        {
            let fresh = Countdown::start(self.now(), countdown.ttl);
            let end = KeyEnd::Time(if countdown.is_last() { countdown } else { fresh });
            return RestoredKey::Kept(Arc::new(KeyRecord { end, ..key.clone() }));
        }
        // A list or a message only wakes waiting clients and protects no work, so its name needn't stay closed.
        if key.value.form().is_signal()
            && !ValueTag::of(&key.value).has(ValueTag::SET.with(ValueTag::SORTED_SET))
        {
            return RestoredKey::Dropped;
        }
        RestoredKey::Closed(self.delay_of_key(key))
    }

    pub(crate) fn put_restored(&mut self, key: RestoredKey) {
        match key {
            RestoredKey::Kept(key) if self.marks_numbers() && may_be_counter(&key.value) => {
                // The next increment skips `changed` numbers, which is at least as many as the cluster's own tokens have skipped.
                let value = ValueTag::of(&key.value).with(ValueTag::FROM_BACKUP).on(key.value.clone());
                let marked = KeyRecord { value, changed: self.head.revision, ..(*key).clone() };
                self.store.set_key(&key.name, Some(&Arc::new(marked)));
            }
            RestoredKey::Kept(key) => self.store.set_key(&key.name, Some(&key)),
            RestoredKey::Closed(delay) => self.put_holding(&delay),
            RestoredKey::Dropped => {}
        }
    }

    /// Only a confirmed cell restores keys in a log entry. A restore from a file runs on one node, and so needs no feature level.
    fn marks_numbers(&self) -> bool {
        self.feature_level() >= FeatureLevel::MARKED_NUMBERS
            || self.federation().is_none_or(|view| !view.is_confirmed())
    }

    pub(crate) fn delay_of_holding(&self, holding: &Holding) -> Holding {
        let LeaseTerms { locks, owner, ttl, lock_delay, .. } = &*holding.terms;
        if holding.lease().is_none() {
            return Holding {
                kind: holding.kind,
                ..closed(locks.clone(), owner, *ttl, holding.token, holding.until)
            };
        }
        let until = self.now().plus_ms(self.ttl_of_lease(holding).as_ms()).plus_ms(lock_delay.as_ms());
        closed(locks.clone(), owner, ENDED_BY_RESTORE, holding.token, until)
    }

    /// The delays of the locks that the keys of sessions hold or wait for. The next client of such a lock uses a key with another
    /// name, so the delay of the old key wouldn't stop it.
    pub(crate) fn delays_of_locks(&self) -> BTreeMap<ResourceName, Holding> {
        let (records, mut delays) = (self.store.records(), BTreeMap::<_, Holding>::new());
        let is_own = |name: &ResourceName| {
            !name.as_str().is_empty()
                && self.federation().is_none_or(|view| view.placements.of_name(name).cell == view.me)
        };
        for key in records.all_keys().filter(|key| key.session().is_some()) {
            let znode = records.znodes.get(key.name.as_str()).filter(|_| key.is_znode());
            let locks =
                znode.into_iter().flat_map(Znode::held_names).chain(key.queue().map(ResourceName::from_log));
            let until = self.delay_of_key(key).until;
            for lock in locks.filter(is_own) {
                if delays.get(&lock).is_none_or(|other| other.until < until) {
                    let delay = closed(lock.clone().into(), &key.owner, ENDED_BY_RESTORE, key.token, until);
                    delays.insert(lock, delay);
                }
            }
        }
        delays
    }

    fn delay_of_key(&self, key: &KeyRecord) -> Holding {
        let countdown = match key.end {
            KeyEnd::Time(countdown) => Some(countdown),
            KeyEnd::Session(id) => self.store.session(id).map(|session| session.countdown),
            KeyEnd::Never => None,
        };
        let life_ms = countdown.map_or(self.head.policy.key_life_ms_max, |countdown| {
            if countdown.is_last() { countdown.until.ms_since(self.now()) } else { countdown.ttl.as_ms() }
        });
        closed(key.name.clone().into(), &key.owner, ENDED_BY_RESTORE, key.token, self.now().plus_ms(life_ms))
    }
}

/// The value after a restore. A counter that may serve as a fencing token skips as many numbers as the cluster's own tokens, since
/// it may have grown after the backup.
fn raised(value: &KeyValue, skipped: u64) -> KeyValue {
    match number(value).filter(|_| ValueTag::of(value).has(ValueTag::ONLY_GROWS)) {
        Some(number) => {
            let text = number.saturating_add_unsigned(skipped).to_string();
            KeyValue::from_log(value.form(), text.as_bytes()).with_tag(value.tag())
        }
        None => value.clone(),
    }
}

/// Whether a Redis number may be a counter although it didn't begin with `INCR`: it was imported or set, and never decreased. It
/// may also be a setting or the permits of a semaphore, so only its next use tells whether it must skip ahead.
fn may_be_counter(value: &KeyValue) -> bool {
    let tag = ValueTag::of(value);
    let is_set_by_script = tag.has(ValueTag::STATE) && !tag.has(ValueTag::COUNTER);
    value.form() == ValueForm::Plain
        && tag.has(ValueTag::WITHOUT_TTL)
        && !tag.has(ValueTag::ONLY_GROWS.with(ValueTag::DECREASED))
        && !is_set_by_script
        && number(value).is_some()
}

pub(crate) fn number(value: &KeyValue) -> Option<i64> {
    str::from_utf8(value.as_bytes()).ok()?.parse().ok()
}

/// A record that keeps `locks` closed until `until`, or until an operator opens them. It contains no secret of the old lease, and
/// counts against no caller's limit.
pub(crate) fn closed(
    locks: LockSet,
    owner: &Owner,
    ttl: Ttl,
    token: FencingToken,
    until: ClusterTime,
) -> Holding {
    let terms = LeaseTerms {
        request: RequestKey::new(&Caller::Unproven(owner.clone()), &RequestId::from_log(RESTORE_CLOSURE)),
        arguments: RetryFingerprint::of_resource(locks.first()),
        locks,
        owner: owner.clone(),
        ttl,
        session: None,
        lock_delay: LockDelay::from_ms(0),
        metadata: None,
        lease_id: LeaseId::NONE,
        source: None,
        address: None,
    };
    Holding { terms: Arc::new(terms), token, until, kind: HoldingKind::StaysClosed(None) }
}
