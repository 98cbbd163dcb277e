//! Builds the initial table of a cluster that is restored from a backup.
//!
//! Holders of the lost cluster may still be working, so resources start closed.

use crate::records::access::AccessState;
use crate::records::closure::{ClosureRecord, RESTORE_CLOSURE};
use crate::records::fingerprint::RetryFingerprint;
use crate::records::head::Head;
use crate::records::holding::{ENDED_BY_RESTORE, Holding, HoldingKind};
use crate::records::key::record::{KeyEnd, KeyRecord};
use crate::records::key::{LEVEL_OF_LASTING_KEYS, ValueTag};
use crate::records::request::LeaseTerms;
use crate::records::request_key::RequestKey;
use crate::state::store::RecordStore;
use crate::state::table::LockTable;
use alloc::string::ToString as _;
use kunci_types::{
    AccessTokenKind, Caller, CloseFor, ClosureId, ClusterTime, FencingToken, KeyValue, LeaseId, LockDelay,
    LockSet, Owner, Reason, RequestId, ResourceScope, Revision, Ttl,
};
use triomphe::Arc;

impl LockTable {
    /// The table of a new cluster that goes on at `revision`, made from this table of a backup.
    ///
    /// Policy, access, closures and delays are kept. Waiters, sessions, logins and remembered requests are dropped. Leases
    /// and keys end, and each leaves its resources closed for as long as one more renewal would have kept it. From feature level
    /// 4, keys without an end stay. So do the znodes that aren't ephemeral.
    ///
    /// The backup can't know who was granted after it was saved, so all resources are also closed
    /// for `close_for`. These times count in cluster time, which begins to pass when the new cluster serves.
    ///
    /// # Panics
    /// When `revision` is smaller than this table's.
    #[must_use]
    pub fn after_restore(&self, revision: Revision, close_for: CloseFor) -> Self {
        assert!(revision >= self.head.revision, "I2: a restore goes back to revision {revision}");
        let skipped = revision.get() - self.head.revision.get();
        let mut head = Head {
            federation: self.federation().map(|view| view.after_restore(skipped).into()),
            revision,
            return_period: None,
            pending_grace: None,
            pending_hand_off: None,
            time_of_day: None,
            ..self.head.clone()
        };
        if close_for.as_ms() > 0 {
            head.closures.put(ClosureRecord {
                id: ClosureId::from_log(RESTORE_CLOSURE),
                scope: ResourceScope::everything(),
                reason: Reason::from_log("restored from a backup"),
                until: Some(head.now.plus_ms(close_for.as_ms())),
            });
        }
        let mut table = Self::of(head, without_logins(&self.access), RecordStore::default());
        let records = self.store.records();
        let of_leases = records.all_holdings().map(|holding| self.delay_of_holding(holding));
        let stays =
            |key: &KeyRecord| key.end == KeyEnd::Never && self.feature_level() >= LEVEL_OF_LASTING_KEYS;
        for key in records.all_keys().filter(|key| stays(key)) {
            let value = raised(&key.value, skipped);
            table.store.set_key(&key.name, Some(&Arc::new(KeyRecord { value, ..key.clone() })));
        }
        records.znodes.written().for_each(|znode| table.store.restore_znode(znode.clone()));
        for key in records.all_keys().filter(|key| key.is_znode()) {
            table.store.delete_znode(&key.name, (revision, self.now()));
        }
        // A list or a message only wakes waiting clients and protects no work, so its name needn't stay closed.
        let is_lock = |key: &KeyRecord| {
            !key.value.form().is_signal()
                || ValueTag::of(&key.value).has(ValueTag::SET.with(ValueTag::SORTED_SET))
        };
        let keys = records.all_keys().filter(|key| !stays(key) && is_lock(key));
        for delay in of_leases.chain(keys.map(|key| self.delay_of_key(key))) {
            table.put_holding(&delay);
        }
        table
    }

    /// Whether this is a restored cell that the others haven't confirmed yet. The lost cell may grant until then, so the leader
    /// lets no cluster time pass.
    pub fn awaits_confirmation(&self) -> bool {
        self.federation().is_some_and(|view| view.restore.is_some())
    }

    /// How long a restore closes all resources by default: the default TTL of a lease or the longest TTL of a session,
    /// whichever is longer. The keys of a session queue for a lock under other names than the lock's, so closing only their
    /// names isn't enough.
    pub fn close_after_restore(&self) -> CloseFor {
        let sessions = self.store.records().sessions.into_iter();
        let ttls = sessions.map(|(_, session)| session.countdown.ttl.as_ms());
        CloseFor::from_ms(ttls.fold(self.head.policy.ttl_ms_default, u64::max))
    }

    fn delay_of_holding(&self, holding: &Holding) -> Holding {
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
    let number = str::from_utf8(value.as_bytes()).ok().and_then(|text| text.parse::<i64>().ok());
    match number.filter(|_| ValueTag::of(value).has(ValueTag::ONLY_GROWS)) {
        Some(number) => {
            let text = number.saturating_add_unsigned(skipped).to_string();
            KeyValue::from_log(value.form(), text.as_bytes()).with_tag(value.tag())
        }
        None => value.clone(),
    }
}

/// A record that keeps `locks` closed until `until`, or until an operator opens them. It contains no secret of the old lease, and
/// counts against no caller's limit.
fn closed(locks: LockSet, owner: &Owner, ttl: Ttl, token: FencingToken, until: ClusterTime) -> Holding {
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
    Holding { terms: Arc::new(terms), token, until, kind: HoldingKind::StaysClosed }
}

/// The access-control state without its browser sessions: a browser that logged out after the backup must stay logged out.
fn without_logins(access: &AccessState) -> AccessState {
    let mut kept = access.clone();
    let logins = access.tokens().filter(|(_, record)| record.kind != AccessTokenKind::Issued);
    logins.for_each(|(id, _)| kept.remove_token(id));
    kept
}
