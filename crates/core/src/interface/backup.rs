//! Builds the initial table of a cluster that is restored from a backup.
//!
//! Holders of the lost cluster may still be working, so resources start closed.

use crate::records::access::AccessState;
use crate::records::cell::{LOST_REVISIONS, SavedBackup};
use crate::records::closure::{ClosureRecord, RESTORE_CLOSURE};
use crate::records::feature_level::FeatureLevel;
use crate::records::head::Head;
use crate::records::key::ValueTag;
use crate::records::key::record::KeyEnd;
use crate::rules::restore::number;
use crate::state::store::RecordStore;
use crate::state::table::LockTable;
use alloc::sync::Arc;
use alloc::vec::Vec;
use kunci_types::{
    AccessTokenKind, CloseFor, ClosureId, ClusterPolicy, Reason, ResourceName, ResourceScope, Revision,
};

/// How many sequence numbers a restore skips at least.
const SEQUENCE_MARGIN: u64 = 1_000_000;
/// A restore also skips 100 sequence numbers for each second of its backup's age. They have only 31 bits, so it can't skip as many as
/// it does of tokens.
const MS_PER_SEQUENCE_NUMBER: u64 = 10;

impl LockTable {
    /// The table of a new cluster that goes on at `revision`, made from this table of a backup.
    ///
    /// Policy, access, closures, delays and jobs are kept. Waiters, sessions, logins and remembered requests are dropped. Leases
    /// and keys end, and each leaves its resources closed for as long as one more renewal would have kept it. Keys without an
    /// end stay. So do the znodes that aren't ephemeral.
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
            // A root whose other cells are all removed has nobody to wait for.
            federation: self
                .federation()
                .filter(|view| !view.others().is_empty())
                // No lost cell is further ahead of the others, and the skip to the clock would double their revisions.
                .map(|view| view.after_restore(skipped.min(LOST_REVISIONS)).into()),
            last_backup: self
                .federation()
                .filter(|view| self.feature_level() >= FeatureLevel::RECOVERY && !view.others().is_empty())
                .map(|view| SavedBackup { revision: self.head.revision, cells: view.all() }),
            revision,
            return_period: None,
            pending_grace: None,
            pending_hand_off: None,
            time_of_day: None,
            ..self.head.clone()
        };
        // The restore changes the records that have arrived, so their moves begin again.
        Arc::make_mut(&mut head.migrations)
            .incoming
            .iter_mut()
            .for_each(|(one, _)| one.source_cluster = 0.into());
        let until = head.now.plus_ms(close_for.as_ms());
        // The closure of an earlier restore is never shortened.
        let ends_sooner = |earlier: &ClosureRecord| earlier.until.is_some_and(|end| end < until);
        if close_for.as_ms() > 0 && self.restore_closure().is_none_or(ends_sooner) {
            head.closures.put(ClosureRecord {
                id: ClosureId::from_log(RESTORE_CLOSURE),
                scope: ResourceScope::everything(),
                reason: Reason::from_log("restored from a backup"),
                until: Some(until),
            });
        }
        let mut table = Self::of(head, without_logins(&self.access), RecordStore::default());
        let records = self.store.records();
        records.all_holdings().for_each(|holding| table.put_holding(&self.delay_of_holding(holding)));
        records
            .jobs_from("")
            .for_each(|job| table.store.put_job(job.restored(self.now(), self.feature_level())));
        for key in records.all_keys() {
            // A counter goes on at the new revision at least. So a later restore is ahead with its counters too, whatever its backup.
            let behind =
                number(&key.value).map_or(0, |number| revision.get().saturating_sub(number.unsigned_abs()));
            table.put_restored(self.restored_key(key, skipped.max(behind)));
        }
        for (lock, delay) in self.delays_of_locks() {
            if table.store.occupants(&lock).is_none() {
                table.put_holding(&delay);
            }
        }
        records.znodes.written().for_each(|znode| table.store.restore_znode(znode.clone()));
        for key in records.all_keys().filter(|key| key.is_znode()) {
            table.store.delete_znode(&key.name, (revision, self.now()));
        }
        table
    }

    /// The numbers without an end that were counted and never decreased, and so may serve as fencing tokens.
    pub fn counters(&self) -> impl Iterator<Item = (&ResourceName, i64)> {
        self.store.records().all_keys().filter_map(|key| {
            let tag = ValueTag::of(&key.value);
            let is_counter =
                key.end == KeyEnd::Never && tag.has(ValueTag::COUNTER) && !tag.has(ValueTag::DECREASED);
            Some((&key.name, number(&key.value).filter(|_| is_counter)?))
        })
    }

    /// Whether this is a restored cell that the others haven't confirmed yet. The lost cell may grant until then, so the leader
    /// lets no cluster time pass.
    pub fn awaits_confirmation(&self) -> bool {
        self.federation().is_some_and(|view| view.restore.is_some())
    }

    /// How long a restore closes all resources by default: as long as any holder can go on without a renewal. A session may be older
    /// than the policy, and last longer than that allows.
    pub fn close_after_restore(&self) -> CloseFor {
        let sessions = self.store.records().sessions.into_iter();
        let ttls = sessions.map(|(_, session)| session.countdown.ttl.as_ms());
        CloseFor::from_ms(ttls.fold(longest_hold_ms(&self.head.policy), u64::max))
    }

    /// In a table that was just restored from a backup of this age: lets the sequence numbers of znodes skip those that the lost
    /// cluster may have given out. A later restore skips more, and so passes an earlier one.
    pub fn skip_sequence_numbers(&mut self, age_ms: u64) {
        let skipped = SEQUENCE_MARGIN.saturating_add(age_ms / MS_PER_SEQUENCE_NUMBER);
        let znodes: Vec<_> =
            self.store.records().znodes.written().map(|znode| znode.skipping(skipped)).collect();
        for znode in znodes {
            self.store.restore_znode(znode);
        }
    }
}

/// The longest that a policy lets a lease with its lock-delay, a key or a session last after a renewal, in ms.
pub(super) fn longest_hold_ms(policy: &ClusterPolicy) -> u64 {
    policy.ttl_ms_max.saturating_add(policy.lock_delay_ms_max).max(policy.longest_key_life_ms(0))
}

/// The access-control state without its browser sessions: a browser that logged out after the backup must stay logged out.
pub(super) fn without_logins(access: &AccessState) -> AccessState {
    let mut kept = access.clone();
    let logins = access.tokens().filter(|(_, record)| record.kind != AccessTokenKind::Issued);
    logins.for_each(|(id, _)| kept.remove_token(id));
    kept
}
