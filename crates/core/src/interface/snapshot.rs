//! Takes snapshots of the table, and encodes them in chunks.
//!
//! Equal states have equal bytes. Files and checksums are the replica's job.

mod restore;

pub use restore::Restore;

use crate::interface::codec::access::write_change;
use crate::interface::codec::cell::write_federation;
use crate::interface::codec::head::{write_clock, write_head};
use crate::interface::codec::import::write_imports;
use crate::interface::codec::job::write_job;
use crate::interface::codec::key_record::{write_key, write_session};
use crate::interface::codec::migration::{write_migrations, write_moved_lease};
use crate::interface::codec::record::{write_holding, write_outcome, write_waiter};
use crate::interface::codec::recovery::RecoveryState;
use crate::interface::codec::session::write_native_session;
use crate::interface::codec::znode::{write_tree_session, write_znode};
use crate::interface::codec::{
    ByteWriter, SNAPSHOT_FORMAT, SNAPSHOT_FORMAT_OF_CELL, SNAPSHOT_FORMAT_WITH_IMPORTS,
    SNAPSHOT_FORMAT_WITH_LASTING_KEYS, SNAPSHOT_FORMAT_WITH_MOVES, SNAPSHOT_FORMAT_WITH_RECOVERY,
    SNAPSHOT_FORMAT_WITH_SESSIONS, SNAPSHOT_FORMAT_WITH_TIME_OF_DAY, SNAPSHOT_FORMAT_WITH_ZNODES,
    SNAPSHOT_FORMAT_WITHOUT_SESSIONS,
};
use crate::records::access::{AccessState, changes_of};
use crate::records::feature_level::FeatureLevel;
use crate::records::head::Head;
use crate::records::import::Imports;
use crate::records::key::KeyView;
use crate::records::migration::Migrations;
use crate::records::outcome::OutcomeQueue;
use crate::state::store::{RecordStore, StoredRecords};
use crate::state::table::LockTable;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::iter::{from_fn, once};
use kunci_types::{ClusterTime, Revision};
use twox_hash::XxHash3_128;

/// A chunk is closed once it has this many bytes, so that a reader needs little memory.
const CHUNK_BYTES: usize = 64 * 1024;

const HEAD: u8 = 1;
const HOLDINGS: u8 = 2;
const WAITERS: u8 = 3;
const END: u8 = 4;
const ACCESS: u8 = 5;
const OUTCOMES: u8 = 6;
const SESSIONS: u8 = 7;
const KEYS: u8 = 8;
const NATIVE_SESSIONS: u8 = 9;
const TREE_SESSIONS: u8 = 10;
const ZNODES: u8 = 11;
const MOVED_LEASES: u8 = 12;
const JOBS: u8 = 13;

/// The state at one instant. A snapshot shares the table's structure, so taking one is O(1); later changes copy only
/// the pieces that they touch.
#[derive(Clone, Debug)]
pub struct Snapshot {
    pub(crate) head: Head,
    pub(crate) access: AccessState,
    pub(crate) records: StoredRecords,
    counts: RecordCounts,
    /// The oldest format that can hold this state. The digest hashes these bytes, so another choice needs a new feature level.
    format: u8,
}

/// How many records of access, deadlines, waiters, outcomes, sessions with moved leases, and keys with znodes and jobs there are. A restore uses
/// them to check that no chunk is missing.
type RecordCounts = [u64; 6];

impl LockTable {
    /// Freezes the state as it is now.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot {
            head: self.head.clone(),
            access: self.access.clone(),
            records: self.store.records().clone(),
            counts: self.record_counts(),
            format: self.snapshot_format(),
        }
    }

    fn snapshot_format(&self) -> u8 {
        let (usage, tree) = (&self.store.index().usage, &self.store.index().tree);
        if self.head.federation.is_some() {
            return SNAPSHOT_FORMAT_OF_CELL;
        }
        if tree.written_count > 0 || tree.session_count > 0 {
            return SNAPSHOT_FORMAT_WITH_ZNODES;
        }
        if self.keys_without_end_max() > 0 || usage.tagged_values > 0 || usage.large_values > 0 {
            return SNAPSHOT_FORMAT_WITH_LASTING_KEYS;
        }
        if self.head.has_had_sessions {
            SNAPSHOT_FORMAT_WITH_SESSIONS
        } else {
            SNAPSHOT_FORMAT_WITHOUT_SESSIONS
        }
    }

    fn record_counts(&self) -> RecordCounts {
        let (index, outcomes) = (self.store.index(), self.store.records().outcomes.len());
        let [deadlines, waits, outcomes] =
            [index.deadlines.len(), index.waits.len(), outcomes].map(|count| count as u64);
        [
            self.access.len(),
            deadlines,
            waits,
            outcomes,
            self.session_count() + self.store.records().moved_leases.len() as u64,
            self.key_count() + index.tree.written_count + self.store.job_count(),
        ]
    }

    /// A fingerprint of the state: equal for equal states, on every replica.
    pub fn digest(&self) -> u128 {
        self.snapshot().digest()
    }
}

impl Snapshot {
    /// One item for each name under a prefix, in their order: its key if that is an etcd client's, without the remaining time.
    pub fn etcd_keys<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = Option<KeyView>> + 'a {
        let has_endless = self.head.feature_level >= FeatureLevel::LASTING_KEYS;
        let names =
            self.records.occupied_from(prefix).take_while(move |(name, _)| name.as_str().starts_with(prefix));
        names.map(move |(_, occupants)| {
            let key =
                occupants.key().filter(|key| key.is_of_etcd() && (has_endless || key.session().is_some()))?;
            (!self.head.is_frozen(&key.name)).then(|| key.view(None))
        })
    }

    /// The state's bytes in chunks. Equal states have equal chunks, and each chunk can be read on its own.
    pub fn chunks(&self) -> impl Iterator<Item = Vec<u8>> + '_ {
        let mut head = chunk(HEAD);
        if let Some(clock) = self.head.clock {
            head.u8(SNAPSHOT_FORMAT);
            write_clock(&mut head, clock);
        }
        if RecoveryState::is_in(&self.head) {
            head.u8(SNAPSHOT_FORMAT_WITH_RECOVERY);
            RecoveryState::write(&mut head, &self.head);
        }
        if *self.head.migrations != Migrations::default() {
            head.u8(SNAPSHOT_FORMAT_WITH_MOVES);
            write_migrations(&mut head, &self.head.migrations);
        }
        if *self.head.imports != Imports::default() {
            head.u8(SNAPSHOT_FORMAT_WITH_IMPORTS);
            write_imports(&mut head, &self.head.imports);
        }
        if let Some(time) = self.head.time_of_day {
            head.tagged(SNAPSHOT_FORMAT_WITH_TIME_OF_DAY, time.us);
            head.time(time.read_at);
        }
        head.u8(self.format);
        write_head(&mut head, &self.head);
        if self.format >= SNAPSHOT_FORMAT_WITH_LASTING_KEYS {
            head.u8(self.head.has_had_sessions.into());
            head.u64(self.head.policy.keys_without_end_max.unwrap_or(0));
        }
        self.head.federation.iter().for_each(|view| write_federation(&mut head, view));
        head.mode(self.access.mode);
        head.u64(self.access.revision.get());
        self.counts.into_iter().for_each(|count| head.u64(count));
        // This iterator is tens of kilobytes large, so it is boxed: otherwise every task that holds it would grow by as much.
        let mut access = Box::new(changes_of(&self.access));
        let mut holdings = self.records.all_holdings();
        // Only waiters are encoded: a restore rebuilds the record of a granted request from its lease.
        let mut waiters = once(&self.records).flat_map(StoredRecords::all_waiters);
        let mut outcomes = self.records.outcomes.iter();
        let (mut sessions, mut native_sessions) =
            (self.records.etcd_sessions(), self.records.native_sessions());
        let mut keys = self.records.all_keys();
        let (mut tree_sessions, mut znodes) = (self.records.tree_sessions(), self.records.znodes.written());
        let mut moved = Box::new(self.records.moved_leases.into_iter().map(|((id, _), lease)| (*id, lease)));
        let mut jobs = self.records.jobs_from("");
        once(head.bytes)
            .chain(from_fn(move || fill(ACCESS, &mut access, |writer, change| write_change(writer, &change))))
            .chain(from_fn(move || fill(HOLDINGS, &mut holdings, write_holding)))
            .chain(from_fn(move || fill(WAITERS, &mut waiters, write_waiter)))
            .chain(from_fn(move || {
                fill(OUTCOMES, &mut outcomes, |writer, outcome| write_outcome(writer, &outcome))
            }))
            .chain(from_fn(move || fill(SESSIONS, &mut sessions, write_session)))
            .chain(from_fn(move || fill(NATIVE_SESSIONS, &mut native_sessions, write_native_session)))
            .chain(from_fn(move || fill(KEYS, &mut keys, write_key)))
            .chain(from_fn(move || fill(TREE_SESSIONS, &mut tree_sessions, write_tree_session)))
            .chain(from_fn(move || fill(ZNODES, &mut znodes, write_znode)))
            .chain(from_fn(move || fill(MOVED_LEASES, &mut moved, write_moved_lease)))
            .chain(from_fn(move || fill(JOBS, &mut jobs, write_job)))
            .chain(once([END].to_vec()))
    }

    /// This snapshot without the ended requests, which are most of a busy cluster's bytes. For a backup, since its restore drops
    /// them.
    #[must_use]
    pub fn without_outcomes(mut self) -> Self {
        self.records.outcomes = OutcomeQueue::default();
        let [_, _, _, outcomes, _, _] = &mut self.counts;
        *outcomes = 0;
        self
    }

    /// See [`LockTable::digest`].
    pub fn digest(&self) -> u128 {
        let mut hash = XxHash3_128::new();
        for chunk in self.chunks() {
            hash.write(&chunk);
        }
        hash.finish_128()
    }

    /// Checks every invariant of the frozen state. Reads all of it, and needs memory for the indexes of leases and
    /// waiters, but not for those of ended requests, which no invariant concerns.
    ///
    /// # Panics
    /// When one is broken.
    pub fn check(&self) {
        let table = LockTable::of(
            self.head.clone(),
            self.access.clone(),
            RecordStore::without_outcomes(&self.records),
        );
        table.check_resources();
    }

    /// The revision of the state.
    pub fn revision(&self) -> Revision {
        self.head.revision
    }

    /// The cluster time of the state.
    pub fn now(&self) -> ClusterTime {
        self.head.now
    }
}

fn chunk(kind: u8) -> ByteWriter {
    let mut writer = ByteWriter::with_capacity(256);
    writer.u8(kind);
    writer
}

fn fill<T>(
    kind: u8,
    items: &mut impl Iterator<Item = T>,
    write: impl Fn(&mut ByteWriter, T),
) -> Option<Vec<u8>> {
    let first = items.next()?;
    let mut writer = ByteWriter::with_capacity(CHUNK_BYTES + 4 * 1024);
    writer.u8(kind);
    write(&mut writer, first);
    while writer.bytes.len() < CHUNK_BYTES {
        let Some(item) = items.next() else { break };
        write(&mut writer, item);
    }
    Some(writer.bytes)
}
