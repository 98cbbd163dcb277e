//! Encodes and decodes entries and snapshots in a fixed-width, big-endian, canonical format.
//!
//! Decoding doesn't validate a value again that was validated when it entered the log: a later release may have other rules,
//! and every replica must read the same value.

pub(crate) mod access;
mod bytes;
pub(crate) mod cell;
mod cell_ids;
mod command;
pub(crate) mod head;
pub(crate) mod import;
pub(crate) mod job;
pub(crate) mod key_record;
mod key_reply;
mod key_request;
mod merge;
pub(crate) mod migration;
mod policy;
mod provenance;
pub(crate) mod record;
pub(crate) mod recovery;
pub(crate) mod session;
mod tree;
mod words;
pub(crate) mod znode;

use crate::records::entry::{Entry, Provenance};
use alloc::vec::Vec;
use kunci_types::ClusterTime;

pub use bytes::DecodeError;
pub(crate) use bytes::{ByteReader, ByteWriter};

/// The format of entries with tickets. They come first, and then an entry of one of the other formats.
const ENTRY_FORMAT: u8 = 9;
/// The format of entries that record where their commands came from. These origins are encoded after the commands.
const ENTRY_FORMAT_WITH_ORIGINS: u8 = 8;
/// The format of entries without known origins. Such an entry always uses it, so that equal entries have equal bytes.
const ENTRY_FORMAT_WITHOUT_ORIGINS: u8 = 7;
/// The format of snapshots with the agreed time of day. That comes first, and then a snapshot of one of the other formats.
pub const SNAPSHOT_FORMAT: u8 = 14;
/// The format of snapshots with closed ranges or the note of a backup. They come first, and then a snapshot of one of the formats below.
pub(crate) const SNAPSHOT_FORMAT_WITH_RECOVERY: u8 = 13;
/// The format of snapshots with the state of live moves. That comes first, and then a snapshot of one of the formats below.
pub(crate) const SNAPSHOT_FORMAT_WITH_MOVES: u8 = 12;
/// The format of snapshots with imports. They come first, and then a snapshot of one of the formats below.
pub(crate) const SNAPSHOT_FORMAT_WITH_IMPORTS: u8 = 11;
/// The format of snapshots with the time of day of Redis clients. That comes first, and then a snapshot of one of the formats below.
pub(crate) const SNAPSHOT_FORMAT_WITH_TIME_OF_DAY: u8 = 10;
/// The format of a cell's snapshots.
pub(crate) const SNAPSHOT_FORMAT_OF_CELL: u8 = 9;
/// The format of other snapshots with znodes or their sessions.
pub(crate) const SNAPSHOT_FORMAT_WITH_ZNODES: u8 = 8;
/// The format of other snapshots with a limit on keys without an end, or with a tagged or large value.
pub(crate) const SNAPSHOT_FORMAT_WITH_LASTING_KEYS: u8 = 7;
/// The format of other snapshots, once the table has had a native session.
pub(crate) const SNAPSHOT_FORMAT_WITH_SESSIONS: u8 = 6;
/// The format of all other snapshots.
pub(crate) const SNAPSHOT_FORMAT_WITHOUT_SESSIONS: u8 = 5;

impl Entry {
    /// The entry's bytes; the first is its format.
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = ByteWriter::with_capacity(32 + self.commands.len() * 168);
        if !self.provenance.tickets().is_empty() {
            writer.u8(ENTRY_FORMAT);
            provenance::write_tickets(&mut writer, self.provenance.tickets());
        }
        let is_known = self.provenance.wall().is_some() || !self.provenance.origins().is_empty();
        writer.u8(if is_known { ENTRY_FORMAT_WITH_ORIGINS } else { ENTRY_FORMAT_WITHOUT_ORIGINS });
        writer.u64(self.now.as_ms());
        writer.count(self.commands.len());
        for command in &self.commands {
            command::write(&mut writer, command);
        }
        if is_known {
            provenance::write(&mut writer, &self.provenance);
        }
        writer.bytes
    }

    /// Reads the bytes that [`Entry::encode`] made.
    ///
    /// # Errors
    /// Fails when another release wrote them, or when they are damaged.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = ByteReader { bytes };
        let tickets =
            if reader.take_tag(ENTRY_FORMAT) { provenance::read_tickets(&mut reader)? } else { Vec::new() };
        let found = reader.u8("entry format")?;
        if !(ENTRY_FORMAT_WITHOUT_ORIGINS..=ENTRY_FORMAT_WITH_ORIGINS).contains(&found) {
            return Err(DecodeError::UnknownFormat { what: "a log entry", found, known: ENTRY_FORMAT });
        }
        let now = ClusterTime::from_ms(reader.u64("entry time")?);
        let commands = reader.list("commands", command::read)?;
        let provenance = match found {
            ENTRY_FORMAT_WITHOUT_ORIGINS => Provenance::default(),
            _ => provenance::read(&mut reader, commands.len())?,
        };
        reader.end("a log entry")?;
        if let Some((at, _)) = tickets.last().filter(|(at, _)| *at >= commands.len()) {
            return Err(DecodeError::Meaningless { what: "the command of a ticket", found: *at as u64 });
        }
        Ok(Self { now, commands, provenance: provenance.with_tickets(tickets) })
    }
}
