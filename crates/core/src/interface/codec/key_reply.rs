//! The bytes of replies about keys, on the way from the leader back to the client's node.

use super::bytes::{ByteReader, ByteWriter, DecodeError};
use crate::records::key::{KeyReply, KeyView, OperationResult, SessionView, TransactionOutcome, ViewOf};
use alloc::vec::Vec;

impl KeyReply {
    /// Its bytes, for another node.
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = ByteWriter::with_capacity(256);
        match self {
            Self::Transacted(outcome) => {
                writer.u8(0);
                writer.u8(outcome.succeeded.into());
                writer.list(&outcome.results, |writer, result| {
                    writer.list(&result.keys, write_view);
                    writer.u64(result.count);
                });
            }
            Self::Session(session) => {
                writer.tagged(1, session.ttl.as_ms());
                writer.u64(session.remaining_ms);
                writer.list(&session.keys, ByteWriter::resource);
            }
            Self::SessionEnded => writer.u8(2),
            Self::Sessions(ids) => {
                writer.u8(3);
                writer.list(ids, |writer, id| writer.session(*id));
            }
            Self::UnknownSession => writer.u8(4),
            Self::SessionExists => writer.u8(5),
            Self::TimeOfDay(us) => writer.tagged(7, *us),
            Self::Tree(reply) => {
                writer.u8(6);
                super::tree::write_reply(&mut writer, reply);
            }
        }
        writer.bytes
    }

    /// Reads the bytes that [`KeyReply::encode`] made.
    ///
    /// # Errors
    /// When they are damaged.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        const WHAT: &str = "a reply about keys";
        let mut reader = ByteReader { bytes };
        let reply = match reader.u8(WHAT)? {
            0 => Self::Transacted(TransactionOutcome {
                succeeded: reader.one_of(WHAT, &[false, true])?,
                results: reader.list("results", |reader| {
                    Ok(OperationResult { keys: reader.list("keys", read_view)?, count: reader.u64("count")? })
                })?,
            }),
            1 => Self::Session(SessionView {
                ttl: reader.ttl()?,
                remaining_ms: reader.u64("remaining time")?,
                keys: reader.list("keys", ByteReader::resource)?,
            }),
            2 => Self::SessionEnded,
            3 => Self::Sessions(reader.list("sessions", ByteReader::session)?),
            4 => Self::UnknownSession,
            5 => Self::SessionExists,
            6 => Self::Tree(super::tree::read_reply(&mut reader)?),
            7 => Self::TimeOfDay(reader.u64("time of day")?),
            found => return Err(DecodeError::Meaningless { what: WHAT, found: found.into() }),
        };
        reader.end(WHAT).map(|()| reply)
    }
}

fn write_view(writer: &mut ByteWriter, key: &KeyView) {
    writer.resource(&key.name);
    writer.value(&key.value);
    writer.u64(key.token.get());
    writer.u64(key.changed.get());
    writer.u64(key.version);
    writer.option(key.session, ByteWriter::session);
    writer.option(key.remaining_ms, ByteWriter::u64);
    writer.u8(key.of as u8);
}

fn read_view(reader: &mut ByteReader<'_>) -> Result<KeyView, DecodeError> {
    Ok(KeyView {
        name: reader.resource()?,
        value: reader.value()?,
        token: reader.token()?,
        changed: reader.revision()?,
        version: reader.u64("version")?,
        session: reader.option("session", ByteReader::session)?,
        remaining_ms: reader.option("remaining time", |reader| reader.u64("remaining time"))?,
        of: reader.one_of("kind of holder", &[ViewOf::Key, ViewOf::Lease])?,
    })
}
