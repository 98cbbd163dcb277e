//! Encodes and decodes a log record: its type, its content, and a checksum of both.
//!
//! All integers are big-endian and of fixed width. That matters for recovery: a record's length follows from its type,
//! except for an entry, whose length stands in a header with a checksum of its own. So a damaged length is seen as damage,
//! and is never mistaken for a record that a crash cut short (see `scan`).

use crate::raft_types::encoding::{Encode as _, Encoded};
use crate::raft_types::{Entry, EntryBytes, LeaderId, LogId, Payload, Vote};
use bytes::{BufMut as _, Bytes};
use kunci_types::NodeId;
use std::borrow::Cow;
use std::io;

/// Version of votes, entries and checkpoints. A reader refuses any other.
const FORMAT: u8 = 1;
/// Format, kind, length, checksum of these.
pub(super) const PAYLOAD_HEADER_BYTES: usize = 1 + 1 + 4 + 4;
/// Type, term and index: what stands before the payload's header in an entry's record.
pub(super) const ENTRY_PREFIX_BYTES: usize = 4 + 8 + 8;
/// The checksum behind every record: a CRC-32 in eight bytes, so that the first four are zero.
const CHECKSUM_BYTES: usize = 8;
/// The most bytes of one entry. A batch of commands stays far below; more is damage or a mistake.
const ENTRY_BYTES_MAX: usize = 64 << 20;

const TYPE_VOTE: u32 = 0;
const TYPE_ENTRY: u32 = 1;
const TYPE_COMMIT: u32 = 2;
const TYPE_TRUNCATE_AFTER: u32 = 3;
const TYPE_PURGE_UPTO: u32 = 4;
const TYPE_CHECKPOINT: u32 = 5;

const KIND_BLANK: u8 = 0;
const KIND_COMMANDS: u8 = 1;
const KIND_MEMBERSHIP: u8 = 2;

/// One change of a log.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Record {
    Vote(Vote),
    /// The entry that follows the last one.
    Entry(Entry),
    /// The entries up to this one are committed.
    Commit(LogId),
    /// The entries after this one are truncated; all of them with `None`.
    TruncateAfter(Option<LogId>),
    /// The entries up to this one are forgotten. It may be beyond the end of the log, which goes on from there.
    PurgeUpto(LogId),
    /// The first record of each file, so that the files before it can be removed.
    Checkpoint(LogEnds),
}

/// The ends of a log, its vote and its committed entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogEnds {
    pub(crate) vote: Option<Vote>,
    /// The last entry that was written and not truncated, also when it was purged.
    pub(crate) last: Option<LogId>,
    pub(crate) committed: Option<LogId>,
    /// The last entry that was purged.
    pub(crate) purged: Option<LogId>,
}

impl Record {
    /// Writes the record behind what `to` has. After an error `to` is as it was.
    pub(super) fn encode(&self, to: &mut Vec<u8>) -> io::Result<()> {
        let start = to.len();
        match self {
            Self::Vote(vote) => {
                to.put_u32(TYPE_VOTE);
                put_vote(to, *vote);
            }
            Self::Entry(entry) => put_entry(to, entry)?,
            Self::Commit(id) => {
                to.put_u32(TYPE_COMMIT);
                put_id(to, *id);
            }
            Self::TruncateAfter(id) => {
                to.put_u32(TYPE_TRUNCATE_AFTER);
                put_option(to, *id, put_id);
            }
            Self::PurgeUpto(id) => {
                to.put_u32(TYPE_PURGE_UPTO);
                put_id(to, *id);
            }
            Self::Checkpoint(ends) => {
                to.put_u32(TYPE_CHECKPOINT);
                to.put_u8(FORMAT);
                put_option(to, ends.vote, put_vote);
                [ends.last, ends.committed, ends.purged]
                    .into_iter()
                    .for_each(|id| put_option(to, id, put_id));
                // Reserved.
                to.put_u8(0);
            }
        }
        to.put_u64(crc32fast::hash(&to[start..]).into());
        Ok(())
    }

    /// Reads the record at the beginning of `bytes`, and says how long it is. The error's kind is `UnexpectedEof` when
    /// the bytes end too early, and could be the beginning of a record.
    pub(super) fn decode(bytes: &[u8]) -> io::Result<(Self, usize)> {
        let mut from = RecordReader(bytes);
        let record = match u32::from_be_bytes(from.array()?) {
            TYPE_VOTE => Self::Vote(from.vote()?),
            TYPE_ENTRY => Self::Entry(Entry { log_id: from.id()?, payload: from.payload()? }),
            TYPE_COMMIT => Self::Commit(from.id()?),
            TYPE_TRUNCATE_AFTER => Self::TruncateAfter(from.option(RecordReader::id)?),
            TYPE_PURGE_UPTO => Self::PurgeUpto(from.id()?),
            TYPE_CHECKPOINT => Self::Checkpoint(from.checkpoint()?),
            other => return Err(damaged(format!("record has the unknown type {other}"))),
        };
        let length = bytes.len() - from.0.len();
        let expected = u64::from(crc32fast::hash(&bytes[..length]));
        // Compare as much of the checksum as is there: a damaged record that lacks its last byte is still damaged.
        if from.0.iter().zip(expected.to_be_bytes()).any(|(found, expected)| *found != expected) {
            return Err(damaged(format!("record doesn't have its checksum {expected:08x}")));
        }
        from.u64()?;
        Ok((record, length + CHECKSUM_BYTES))
    }
}

/// Whether the bytes begin with the type of a record.
pub(super) fn may_be_record(bytes: &[u8]) -> bool {
    bytes.first_chunk().is_some_and(|found| u32::from_be_bytes(*found) <= TYPE_CHECKPOINT)
}

/// Whether the bytes begin with an entry whose header is valid, but gives a length beyond the end of the bytes.
pub(super) fn is_short_entry(bytes: &[u8]) -> bool {
    let header = RecordReader(bytes.get(ENTRY_PREFIX_BYTES..).unwrap_or_default()).payload_header();
    let around = ENTRY_PREFIX_BYTES + PAYLOAD_HEADER_BYTES + CHECKSUM_BYTES;
    bytes.starts_with(&TYPE_ENTRY.to_be_bytes()) && header.is_ok_and(|(_, body)| bytes.len() < around + body)
}

fn put_id(to: &mut Vec<u8>, id: LogId) {
    to.put_u64(id.leader_id.term);
    to.put_u64(id.index);
}

fn put_vote(to: &mut Vec<u8>, vote: Vote) {
    to.put_u8(FORMAT);
    to.put_u64(vote.leader_id.term);
    to.put_u64(vote.leader_id.voted_for.get());
    to.put_u8(vote.committed.into());
}

fn put_option<T>(to: &mut Vec<u8>, value: Option<T>, put: fn(&mut Vec<u8>, T)) {
    to.put_u8(value.is_some().into());
    if let Some(value) = value {
        put(to, value);
    }
}

fn put_entry(to: &mut Vec<u8>, entry: &Entry) -> io::Result<()> {
    let (kind, body): (u8, Cow<'_, [u8]>) = match &entry.payload {
        Payload::Blank => (KIND_BLANK, Cow::default()),
        Payload::Normal(commands) => (KIND_COMMANDS, Cow::Borrowed(&commands.0)),
        Payload::Membership(members) => (KIND_MEMBERSHIP, serde_json::to_vec(&members.to_form())?.into()),
    };
    if body.len() > ENTRY_BYTES_MAX {
        let text = format!("an entry has {} bytes, at most {ENTRY_BYTES_MAX} may be written", body.len());
        return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
    }
    to.put_u32(TYPE_ENTRY);
    put_id(to, entry.log_id);
    let header = to.len();
    to.put_slice(&[FORMAT, kind]);
    to.put_u32(body.len() as u32);
    to.put_u32(crc32fast::hash(&to[header..]));
    to.put_slice(&body);
    Ok(())
}

/// The bytes that aren't read yet.
struct RecordReader<'a>(&'a [u8]);

impl RecordReader<'_> {
    fn array<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        let (first, rest) = self.0.split_first_chunk().ok_or_else(ends_early)?;
        self.0 = rest;
        Ok(*first)
    }

    fn u64(&mut self) -> io::Result<u64> {
        self.array().map(u64::from_be_bytes)
    }

    fn flag(&mut self) -> io::Result<bool> {
        match self.array()? {
            [0] => Ok(false),
            [1] => Ok(true),
            [other] => Err(damaged(format!("record has the flag {other}, expected 0 or 1"))),
        }
    }

    fn format(&mut self, of: &str) -> io::Result<()> {
        match self.array()? {
            [FORMAT] => Ok(()),
            [other] => Err(damaged(format!("{of} has format {other}, this version reads format {FORMAT}"))),
        }
    }

    fn option<T>(&mut self, read: fn(&mut Self) -> io::Result<T>) -> io::Result<Option<T>> {
        self.flag()?.then(|| read(self)).transpose()
    }

    fn id(&mut self) -> io::Result<LogId> {
        Ok(LogId::new_term_index(self.u64()?, self.u64()?))
    }

    fn vote(&mut self) -> io::Result<Vote> {
        self.format("vote")?;
        let leader_id = LeaderId { term: self.u64()?, voted_for: NodeId::new(self.u64()?) };
        Ok(Vote { leader_id, committed: self.flag()? })
    }

    fn checkpoint(&mut self) -> io::Result<LogEnds> {
        self.format("checkpoint")?;
        let ends = LogEnds {
            vote: self.option(Self::vote)?,
            last: self.option(Self::id)?,
            committed: self.option(Self::id)?,
            purged: self.option(Self::id)?,
        };
        match self.array()? {
            [0] => Ok(ends),
            [other] => Err(damaged(format!("checkpoint ends with {other}, expected 0"))),
        }
    }

    /// The kind of a payload, and the bytes of its body.
    fn payload_header(&mut self) -> io::Result<(u8, usize)> {
        let header: [u8; 6] = self.array()?;
        let (found, expected) = (u32::from_be_bytes(self.array()?), crc32fast::hash(&header));
        if found != expected {
            return Err(damaged(format!("entry header has checksum {found:08x}, expected {expected:08x}")));
        }
        let mut header = RecordReader(&header);
        header.format("entry")?;
        let ([kind], length) = (header.array()?, u32::from_be_bytes(header.array()?) as usize);
        if length > ENTRY_BYTES_MAX {
            return Err(damaged(format!("entry has {length} bytes, expected at most {ENTRY_BYTES_MAX}")));
        }
        Ok((kind, length))
    }

    fn payload(&mut self) -> io::Result<Payload> {
        let (kind, length) = self.payload_header()?;
        let body = self.0.split_off(..length).ok_or_else(ends_early)?;
        match kind {
            KIND_BLANK if body.is_empty() => Ok(Payload::Blank),
            KIND_COMMANDS => Ok(Payload::Normal(EntryBytes(Bytes::copy_from_slice(body)))),
            KIND_MEMBERSHIP => serde_json::from_slice(body)
                .map(|Encoded(members)| Payload::Membership(members))
                .map_err(|error| damaged(format!("membership entry can't be read: {error}"))),
            other => Err(damaged(format!("entry has the unknown kind {other}"))),
        }
    }
}

fn ends_early() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "record ends early")
}

fn damaged(text: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, text)
}
