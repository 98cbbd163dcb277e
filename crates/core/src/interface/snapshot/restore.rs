//! Reads the chunks of a snapshot.

use super::{
    ACCESS, END, HEAD, HOLDINGS, JOBS, KEYS, MOVED_LEASES, NATIVE_SESSIONS, OUTCOMES, RecordCounts, SESSIONS,
    TREE_SESSIONS, WAITERS, ZNODES,
};
use crate::interface::codec::access::read_change;
use crate::interface::codec::cell::read_federation;
use crate::interface::codec::head::{read_clock, read_head};
use crate::interface::codec::import::read_imports;
use crate::interface::codec::job::read_job;
use crate::interface::codec::key_record::{read_key, read_session};
use crate::interface::codec::migration::{read_migrations, read_moved_lease};
use crate::interface::codec::record::{read_holding, read_outcome, read_waiter};
use crate::interface::codec::recovery::RecoveryState;
use crate::interface::codec::session::read_native_session;
use crate::interface::codec::znode::{read_tree_session, read_znode};
use crate::interface::codec::{
    ByteReader, DecodeError, SNAPSHOT_FORMAT, SNAPSHOT_FORMAT_OF_CELL, SNAPSHOT_FORMAT_WITH_IMPORTS,
    SNAPSHOT_FORMAT_WITH_LASTING_KEYS, SNAPSHOT_FORMAT_WITH_MOVES, SNAPSHOT_FORMAT_WITH_RECOVERY,
    SNAPSHOT_FORMAT_WITH_SESSIONS, SNAPSHOT_FORMAT_WITH_TIME_OF_DAY, SNAPSHOT_FORMAT_WITHOUT_SESSIONS,
};
use crate::records::access::AccessState;
use crate::records::head::Head;
use crate::records::holding::Holding;
use crate::records::import::Imports;
use crate::records::key::record::KeyRecord;
use crate::records::migration::Migrations;
use crate::records::request::Waiter;
use crate::records::session_record::SessionRecord;
use crate::records::time_of_day::TimeOfDay;
use crate::state::store::RecordStore;
use crate::state::table::LockTable;
use kunci_types::Revision;
use triomphe::Arc;

/// Builds a table from the chunks of a snapshot, fed in order.
#[derive(Debug, Default)]
pub struct Restore {
    begun: Option<(LockTable, RecordCounts)>,
    ended: bool,
}

impl Restore {
    /// Reads the next chunk.
    ///
    /// # Errors
    /// Fails when another release wrote it, or when it is damaged or out of place.
    pub fn chunk(&mut self, bytes: &[u8]) -> Result<(), DecodeError> {
        let mut reader = ByteReader { bytes };
        let kind = reader.u8("snapshot chunk")?;
        match (kind, &mut self.begun) {
            (HEAD, None) => self.begun = Some(read_beginning(&mut reader)?),
            (
                ACCESS | HOLDINGS | WAITERS | OUTCOMES | SESSIONS | NATIVE_SESSIONS | KEYS | TREE_SESSIONS
                | ZNODES | MOVED_LEASES | JOBS,
                Some((table, _)),
            ) => {
                while !reader.bytes.is_empty() {
                    match kind {
                        ACCESS => table.access.restore(read_change(&mut reader)?),
                        HOLDINGS => table.restore_holding(&read_holding(&mut reader)?)?,
                        WAITERS => table.restore_waiter(read_waiter(&mut reader)?)?,
                        SESSIONS => table.restore_session(read_session(&mut reader)?)?,
                        NATIVE_SESSIONS => table.restore_session(read_native_session(&mut reader)?)?,
                        KEYS => table.restore_key(read_key(&mut reader)?)?,
                        TREE_SESSIONS => table.restore_session(read_tree_session(&mut reader)?)?,
                        ZNODES => table.store.restore_znode(read_znode(&mut reader)?),
                        JOBS => table.store.put_job(read_job(&mut reader)?),
                        MOVED_LEASES => read_moved_lease(&mut reader)
                            .map(|(id, lease)| table.store.put_moved_lease(id, lease))?,
                        _ => table.store.push_outcome(read_outcome(&mut reader)?),
                    }
                }
            }
            (END, Some(_)) => self.ended = true,
            (found, _) => {
                return Err(DecodeError::Meaningless { what: "snapshot chunk", found: found.into() });
            }
        }
        reader.end("a snapshot chunk")
    }

    /// The revision of the table, once the first chunk was read.
    pub fn revision(&self) -> Option<Revision> {
        self.begun.as_ref().map(|(table, _)| table.revision())
    }

    /// The table, once every chunk was read.
    ///
    /// # Errors
    /// When chunks are missing.
    ///
    /// # Panics
    /// When the snapshot breaks an invariant: it was made by a replica whose state can't be trusted.
    pub fn finish(self) -> Result<LockTable, DecodeError> {
        let Some((table, _)) =
            self.begun.filter(|(table, counts)| self.ended && is_whole(table.record_counts(), *counts))
        else {
            return Err(DecodeError::Ends { what: "a snapshot" });
        };
        table.check_resources();
        Ok(table)
    }
}

/// Whether no record is missing. Release 0.2.0 may have stored too few deadlines, if an imported key shared its token.
fn is_whole(found: RecordCounts, mut stored: RecordCounts) -> bool {
    let ([_, deadlines_found, ..], [_, deadlines, ..]) = (found, &mut stored);
    *deadlines = deadlines_found.max(*deadlines);
    found == stored
}

/// The store treats a second record with the same token or request as an update of the first, so a snapshot must not contain
/// duplicates.
impl LockTable {
    fn restore_holding(&mut self, holding: &Holding) -> Result<(), DecodeError> {
        let others =
            holding.terms.locks.resources().iter().filter_map(|resource| self.store.occupants(resource));
        if others
            .map(|occupants| occupants.holdings()?.iter().next_back())
            .any(|newest| newest.is_none_or(|newest| newest.token >= holding.token))
        {
            return Err(DecodeError::Meaningless {
                what: "a token out of order",
                found: holding.token.get(),
            });
        }
        match holding.lease() {
            Some(_) => self.enter_lease(holding),
            None => self.put_holding(holding),
        }
        Ok(())
    }

    fn restore_session(&mut self, session: SessionRecord) -> Result<(), DecodeError> {
        if self.store.session(session.id).is_some() {
            return Err(DecodeError::Meaningless {
                what: "a second session of one id",
                found: session.id.get(),
            });
        }
        self.store.set_session(session.id, Some(session));
        Ok(())
    }

    fn restore_key(&mut self, key: KeyRecord) -> Result<(), DecodeError> {
        if self.store.occupants(&key.name).is_some() {
            return Err(DecodeError::Meaningless {
                what: "a key whose name is taken",
                found: key.token.get(),
            });
        }
        self.store.set_key(&key.name.clone(), Some(&Arc::new(key)));
        Ok(())
    }

    fn restore_waiter(&mut self, waiter: Waiter) -> Result<(), DecodeError> {
        if self.store.request(&waiter.terms.request).is_some() {
            return Err(DecodeError::Meaningless {
                what: "a second place of one request",
                found: waiter.place.get(),
            });
        }
        self.put_waiter(waiter);
        Ok(())
    }
}

fn read_beginning(reader: &mut ByteReader<'_>) -> Result<(LockTable, RecordCounts), DecodeError> {
    let clock = reader.take_tag(SNAPSHOT_FORMAT).then(|| read_clock(reader)).transpose()?;
    let recovery = if reader.take_tag(SNAPSHOT_FORMAT_WITH_RECOVERY) {
        RecoveryState::read(reader)?
    } else {
        RecoveryState::default()
    };
    let migrations = if reader.take_tag(SNAPSHOT_FORMAT_WITH_MOVES) {
        read_migrations(reader)?
    } else {
        Migrations::default()
    };
    let imports = if reader.take_tag(SNAPSHOT_FORMAT_WITH_IMPORTS) {
        read_imports(reader)?
    } else {
        Imports::default()
    };
    let (mut found, mut time_of_day) = (reader.u8("snapshot format")?, None);
    if found == SNAPSHOT_FORMAT_WITH_TIME_OF_DAY {
        time_of_day = Some(TimeOfDay { us: reader.u64("time of day")?, read_at: reader.time()? });
        found = reader.u8("snapshot format")?;
    }
    if !(SNAPSHOT_FORMAT_WITHOUT_SESSIONS..=SNAPSHOT_FORMAT_OF_CELL).contains(&found) {
        return Err(DecodeError::UnknownFormat { what: "a snapshot", found, known: SNAPSHOT_FORMAT });
    }
    let mut head = Head {
        has_had_sessions: found == SNAPSHOT_FORMAT_WITH_SESSIONS,
        clock,
        time_of_day,
        imports: imports.into(),
        migrations: migrations.into(),
        ..read_head(reader)?
    };
    recovery.put_into(&mut head);
    if found >= SNAPSHOT_FORMAT_WITH_LASTING_KEYS {
        head.has_had_sessions = reader.one_of("use of sessions", &[false, true])?;
        head.policy.keys_without_end_max = Some(reader.u64("policy")?);
    }
    if found == SNAPSHOT_FORMAT_OF_CELL {
        head.federation = Some(read_federation(reader)?);
    }
    let access = AccessState::begin(reader.mode()?, reader.revision()?);
    let mut counts = RecordCounts::default();
    for count in &mut counts {
        *count = reader.u64("number of records")?;
    }
    Ok((LockTable::of(head, access, RecordStore::default()), counts))
}

#[cfg(test)]
mod tests {
    use super::is_whole;

    #[test]
    fn restored_counts_must_match_the_snapshot_except_that_there_may_be_more_deadlines() {
        let found = [1, 2, 3, 4, 5, 6];

        assert!(is_whole(found, found) && is_whole(found, [1, 1, 3, 4, 5, 6]));
        assert!(!is_whole(found, [1, 3, 3, 4, 5, 6]) && !is_whole(found, [1, 2, 2, 4, 5, 6]));
    }
}
