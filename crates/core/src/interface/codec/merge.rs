//! The bytes of a merge. Its records have the bytes that they have in a snapshot.

use super::access::{read_change, write_change};
use super::bytes::{ByteReader, ByteWriter, DecodeError};
use super::head::{read_closure, write_closure};
use super::key_record::{read_key, read_session, write_key, write_session};
use super::policy;
use super::record::{read_holding, write_holding};
use super::session::{read_native_session, write_native_session};
use crate::records::merge::{Merge, MergePart};
use alloc::boxed::Box;

const POLICY: u8 = 0;
const CLOSURES: u8 = 1;
const HOLDINGS: u8 = 2;
const SESSIONS: u8 = 3;
const KEYS: u8 = 4;
const ACCESS: u8 = 5;
const NATIVE_SESSIONS: u8 = 6;
const KEY_LIMIT: u8 = 7;
const TURNS: u8 = 8;

pub(super) fn write(writer: &mut ByteWriter, merge: &Merge) {
    writer.time(merge.then);
    writer.u64(merge.revision.get());
    match &merge.part {
        MergePart::KeyLimit(max, changed) => {
            writer.tagged(KEY_LIMIT, *max);
            writer.u64(changed.get());
        }
        MergePart::Policy(limits, changed) => {
            writer.u8(POLICY);
            policy::write(writer, limits);
            writer.u64(changed.get());
        }
        MergePart::Closures(closures) => {
            writer.u8(CLOSURES);
            writer.list(closures, write_closure);
        }
        MergePart::Holdings(holdings) => {
            writer.u8(HOLDINGS);
            writer.list(holdings, write_holding);
        }
        MergePart::Sessions(sessions) => {
            writer.u8(SESSIONS);
            writer.list(sessions, write_session);
        }
        MergePart::NativeSessions(sessions) => {
            writer.u8(NATIVE_SESSIONS);
            writer.list(sessions, write_native_session);
        }
        MergePart::Turns(keys) => {
            writer.u8(TURNS);
            writer.list(keys, write_key);
        }
        MergePart::Keys(keys) => {
            writer.u8(KEYS);
            writer.list(keys, write_key);
        }
        MergePart::Access(mode, changed, records) => {
            writer.u8(ACCESS);
            writer.mode(*mode);
            writer.u64(changed.get());
            writer.list(records, write_change);
        }
    }
}

pub(super) fn read(reader: &mut ByteReader<'_>) -> Result<Merge, DecodeError> {
    let (then, revision) = (reader.time()?, reader.revision()?);
    let part = match reader.u8("part of a merge")? {
        KEY_LIMIT => MergePart::KeyLimit(reader.u64("policy")?, reader.revision()?),
        POLICY => MergePart::Policy(Box::new(policy::read(reader)?), reader.revision()?),
        CLOSURES => MergePart::Closures(reader.list("closures", read_closure)?),
        HOLDINGS => MergePart::Holdings(reader.list("holdings", read_holding)?),
        SESSIONS => MergePart::Sessions(reader.list("sessions", read_session)?),
        NATIVE_SESSIONS => MergePart::NativeSessions(reader.list("sessions", read_native_session)?),
        TURNS => MergePart::Turns(reader.list("keys", read_key)?),
        KEYS => MergePart::Keys(reader.list("keys", read_key)?),
        ACCESS => MergePart::Access(reader.mode()?, reader.revision()?, reader.list("access", read_change)?),
        found => return Err(DecodeError::Meaningless { what: "part of a merge", found: found.into() }),
    };
    Ok(Merge { then, revision, part })
}
