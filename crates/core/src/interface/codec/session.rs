//! The bytes of the commands about native sessions, and of their records.

use super::bytes::{ByteReader, ByteWriter, DecodeError};
use super::key_record::{read_session, write_session};
use crate::records::handover::Handover;
use crate::records::session::{BeginSession, SessionClaim, SessionCommand, SessionEnding};
use crate::records::session_record::{NativeSession, SessionKind, SessionRecord};
use kunci_types::{SecretHash, SessionEnd};

const BEGIN: u8 = 0;
const KEEP: u8 = 1;
const END: u8 = 2;
const END_GUARDED: u8 = 3;
const FORCE: u8 = 4;
const FORCE_AFTER_HOLDER: u8 = 5;

/// In a session's end, this tag and a time may come before the way in which it ended. It exists only from feature level 9.
const CLOSED_UNTIL: u8 = 0x80;

pub(super) fn write(writer: &mut ByteWriter, command: &SessionCommand) {
    match command {
        SessionCommand::Begin(begin) => {
            writer.tagged(BEGIN, begin.id.get());
            write_hash(writer, begin.secret);
            writer.option(begin.guard, write_hash);
            writer.owner(&begin.owner);
            writer.option(begin.caller.as_ref(), |writer, caller| writer.text(caller.as_str()));
            writer.option(begin.ttl, |writer, ttl| writer.u64(ttl.as_ms()));
        }
        SessionCommand::Keep(claim) => write_claim(writer, KEEP, claim),
        SessionCommand::End(claim) => write_claim(writer, END, claim),
        SessionCommand::EndGuarded(guard) => {
            writer.u8(END_GUARDED);
            write_hash(writer, *guard);
        }
        SessionCommand::Force { id, reason, handover } => {
            writer.tagged(if *handover == Handover::Now { FORCE } else { FORCE_AFTER_HOLDER }, id.get());
            writer.text(reason.as_str());
        }
    }
}

pub(super) fn read(reader: &mut ByteReader<'_>) -> Result<SessionCommand, DecodeError> {
    Ok(match reader.u8("session command")? {
        BEGIN => SessionCommand::Begin(BeginSession {
            id: reader.session()?,
            secret: read_hash(reader)?,
            guard: reader.option("guard", read_hash)?,
            owner: reader.owner()?,
            caller: reader.option("caller", ByteReader::caller_name)?,
            ttl: reader.option("session duration", ByteReader::ttl)?,
        }),
        KEEP => SessionCommand::Keep(read_claim(reader)?),
        END => SessionCommand::End(read_claim(reader)?),
        END_GUARDED => SessionCommand::EndGuarded(read_hash(reader)?),
        tag @ (FORCE | FORCE_AFTER_HOLDER) => SessionCommand::Force {
            id: reader.session()?,
            reason: reader.reason()?,
            handover: if tag == FORCE { Handover::Now } else { Handover::AfterHolder },
        },
        found => return Err(DecodeError::Meaningless { what: "session command", found: found.into() }),
    })
}

/// Writes a tag, and then the claim.
pub(super) fn write_claim(writer: &mut ByteWriter, tag: u8, claim: &SessionClaim) {
    writer.tagged(tag, claim.id.get());
    write_hash(writer, claim.secret);
}

pub(super) fn read_claim(reader: &mut ByteReader<'_>) -> Result<SessionClaim, DecodeError> {
    Ok(SessionClaim { id: reader.session()?, secret: read_hash(reader)? })
}

/// Writes a native session: the bytes of an etcd session, and then the rest.
pub(crate) fn write_native_session(writer: &mut ByteWriter, session: &SessionRecord) {
    write_session(writer, session);
    let Some(native) = session.native() else { return };
    write_hash(writer, native.secret);
    writer.option(native.guard, write_hash);
    writer.owner(&native.owner);
    writer.u32(native.lost);
    writer.option(native.ending.as_ref(), |writer, ending| {
        if let SessionEnding::Forced(_, Some(until)) = ending {
            writer.u8(CLOSED_UNTIL);
            writer.time(*until);
        }
        writer.u8(ending.name() as u8);
        if let SessionEnding::Forced(reason, _) = ending {
            writer.text(reason.as_str());
        }
    });
}

pub(crate) fn read_native_session(reader: &mut ByteReader<'_>) -> Result<SessionRecord, DecodeError> {
    let session = read_session(reader)?;
    let native = NativeSession {
        secret: read_hash(reader)?,
        guard: reader.option("guard", read_hash)?,
        owner: reader.owner()?,
        lost: reader.u32("lost leases")?,
        ending: reader.option("end of a session", read_ending)?,
    };
    Ok(SessionRecord { kind: SessionKind::Native(native), ..session })
}

fn read_ending(reader: &mut ByteReader<'_>) -> Result<SessionEnding, DecodeError> {
    let until = reader.take_tag(CLOSED_UNTIL).then(|| reader.time()).transpose()?;
    Ok(match reader.one_of("end of a session", &SessionEnd::ALL)? {
        SessionEnd::Released => SessionEnding::Released,
        SessionEnd::Expired => SessionEnding::Expired,
        SessionEnd::Forced => SessionEnding::Forced(reader.reason()?, until),
        SessionEnd::Exited => SessionEnding::Exited,
    })
}

pub(super) fn write_hash(writer: &mut ByteWriter, hash: SecretHash) {
    writer.bytes.extend_from_slice(hash.as_bytes());
}

pub(super) fn read_hash(reader: &mut ByteReader<'_>) -> Result<SecretHash, DecodeError> {
    Ok(SecretHash::from_bytes(reader.array("hash of a secret")?))
}
