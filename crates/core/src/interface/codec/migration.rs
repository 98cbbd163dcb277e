//! Encodes and decodes the commands, messages and records of live moves.

use super::bytes::{ByteReader, ByteWriter, DecodeError};
use super::cell_ids::{read_cell_number, read_cluster_id, read_shard, write_cluster_id, write_shard};
use super::key_record::{read_key, write_key};
use super::record::{read_holding, read_outcome, read_waiter, write_holding, write_outcome, write_waiter};
use super::znode::{read_znode, write_znode};
use crate::records::migration::{
    ForceNotice, IncomingMove, MigrationCommand, Migrations, MovedLease, OutcomePage, PartCursor, ShardPart,
    ShardRecord,
};
use alloc::boxed::Box;
use kunci_types::SessionId;

const BEGIN: u8 = 1;
const SEAL: u8 = 2;
const UNBIND: u8 = 3;
const REMEMBER: u8 = 4;
const RECEIVE: u8 = 5;
const DISCARD: u8 = 6;
const FORGET: u8 = 7;
const REJOIN: u8 = 8;

pub(super) fn write(writer: &mut ByteWriter, command: &MigrationCommand) {
    match command {
        MigrationCommand::Begin { shard, to, only_if_free, cuts } => {
            writer.u8(BEGIN);
            write_shard(writer, &shard.namespace, shard.slots);
            writer.bytes.extend([to.get(), (*only_if_free).into()]);
            writer.list(cuts, |writer, slot| writer.bytes.extend(slot.to_be_bytes()));
        }
        MigrationCommand::Seal(began) => writer.tagged(SEAL, began.get()),
        MigrationCommand::Unbind(names) => {
            writer.u8(UNBIND);
            writer.list(names, ByteWriter::resource);
        }
        MigrationCommand::Remember(page) => {
            writer.u8(REMEMBER);
            write_outcomes(writer, page);
        }
        MigrationCommand::Receive(part) => {
            writer.u8(RECEIVE);
            write_part(writer, part);
        }
        MigrationCommand::Discard(namespace, names) => {
            writer.u8(DISCARD);
            writer.text(namespace);
            writer.list(names, ByteWriter::resource);
        }
        MigrationCommand::Forget(session, tokens) => {
            writer.tagged(FORGET, session.get());
            writer.list(tokens, |writer, token| writer.u64(token.get()));
        }
        MigrationCommand::Rejoin(session, tokens) => {
            writer.tagged(REJOIN, session.get());
            writer.list(tokens, |writer, token| writer.u64(token.get()));
        }
    }
}

pub(super) fn read(reader: &mut ByteReader<'_>) -> Result<MigrationCommand, DecodeError> {
    Ok(match reader.u8("step of a move")? {
        BEGIN => MigrationCommand::Begin {
            shard: read_shard(reader)?,
            to: read_cell_number(reader)?,
            only_if_free: reader.one_of("condition of a move", &[false, true])?,
            cuts: reader.list("slots", |reader| reader.array("slot").map(u16::from_be_bytes))?,
        },
        SEAL => MigrationCommand::Seal(reader.revision()?),
        UNBIND => MigrationCommand::Unbind(reader.list("names", ByteReader::resource)?),
        REMEMBER => MigrationCommand::Remember(read_outcomes(reader)?),
        RECEIVE => MigrationCommand::Receive(Box::new(read_part(reader)?)),
        DISCARD => MigrationCommand::Discard(
            reader.text("namespace")?.into(),
            reader.list("names", ByteReader::resource)?,
        ),
        FORGET => MigrationCommand::Forget(reader.session()?, reader.list("tokens", ByteReader::token)?),
        REJOIN => MigrationCommand::Rejoin(reader.session()?, reader.list("tokens", ByteReader::token)?),
        found => return Err(DecodeError::Meaningless { what: "step of a move", found: found.into() }),
    })
}

pub(super) fn write_outcomes(writer: &mut ByteWriter, page: &OutcomePage) {
    writer.time(page.now);
    writer.list(&page.outcomes, write_outcome);
}

pub(super) fn read_outcomes(reader: &mut ByteReader<'_>) -> Result<OutcomePage, DecodeError> {
    Ok(OutcomePage { now: reader.time()?, outcomes: reader.list("outcomes", read_outcome)? })
}

pub(super) fn write_part(writer: &mut ByteWriter, part: &ShardPart) {
    write_incoming(writer, &part.of);
    write_cluster_id(writer, part.target_cluster);
    writer.u8(part.is_aborted.into());
    write_cursor(writer, &part.from);
    write_cursor(writer, &part.to);
    writer.time(part.now);
    writer.list(&part.records, write_record);
}

pub(super) fn read_part(reader: &mut ByteReader<'_>) -> Result<ShardPart, DecodeError> {
    Ok(ShardPart {
        of: read_incoming(reader)?,
        target_cluster: read_cluster_id(reader)?,
        is_aborted: reader.one_of("abort of a move", &[false, true])?,
        from: read_cursor(reader)?,
        to: read_cursor(reader)?,
        now: reader.time()?,
        records: reader.list("records", read_record)?,
    })
}

fn write_record(writer: &mut ByteWriter, record: &ShardRecord) {
    match record {
        ShardRecord::Holding(holding) => {
            writer.u8(0);
            write_holding(writer, holding);
        }
        ShardRecord::Waiter(waiter) => {
            writer.u8(1);
            write_waiter(writer, waiter);
        }
        ShardRecord::Key(key) => {
            writer.u8(2);
            write_key(writer, key);
        }
        ShardRecord::Znode(znode) => {
            writer.u8(3);
            write_znode(writer, znode);
        }
        ShardRecord::Job(job) => {
            writer.u8(4);
            super::job::write_job(writer, job);
        }
    }
}

/// No session moves, so a record that names one would break the target's table.
fn read_record(reader: &mut ByteReader<'_>) -> Result<ShardRecord, DecodeError> {
    let (session, record) = match reader.u8("record of a shard")? {
        0 => read_holding(reader).map(|holding| (holding.session(), ShardRecord::Holding(holding)))?,
        1 => read_waiter(reader).map(|waiter| (waiter.terms.session, ShardRecord::Waiter(waiter)))?,
        2 => read_key(reader).map(|key| (key.session(), ShardRecord::Key(key)))?,
        3 => read_znode(reader).map(|znode| (znode.stat.session, ShardRecord::Znode(znode)))?,
        4 => (None, ShardRecord::Job(super::job::read_job(reader)?.into())),
        found => return Err(DecodeError::Meaningless { what: "record of a shard", found: found.into() }),
    };
    session.map_or(Ok(record), |id| {
        Err(DecodeError::Meaningless { what: "session of a moving record", found: id.get() })
    })
}

pub(super) fn write_cursor(writer: &mut ByteWriter, cursor: &PartCursor) {
    let (tag, after) = match cursor {
        PartCursor::Clearing(after) => (0, after),
        PartCursor::Names(after) => (1, after),
        PartCursor::Znodes(after) => (2, after),
        PartCursor::End => return writer.u8(3),
        PartCursor::Decided => return writer.u8(4),
    };
    writer.u8(tag);
    writer.option(after.as_ref(), ByteWriter::resource);
}

pub(super) fn read_cursor(reader: &mut ByteReader<'_>) -> Result<PartCursor, DecodeError> {
    let stage = match reader.u8("cursor of a move")? {
        0 => PartCursor::Clearing,
        1 => PartCursor::Names,
        2 => PartCursor::Znodes,
        3 => return Ok(PartCursor::End),
        4 => return Ok(PartCursor::Decided),
        found => return Err(DecodeError::Meaningless { what: "cursor of a move", found: found.into() }),
    };
    reader.option("cursor of a move", ByteReader::resource).map(stage)
}

pub(super) fn write_notice(writer: &mut ByteWriter, notice: &ForceNotice) {
    write_holding(writer, &notice.lease);
    writer.text(notice.reason.as_str());
}

pub(super) fn read_notice(reader: &mut ByteReader<'_>) -> Result<ForceNotice, DecodeError> {
    Ok(ForceNotice { lease: read_holding(reader)?, reason: reader.reason()? })
}

fn write_incoming(writer: &mut ByteWriter, one: &IncomingMove) {
    write_shard(writer, &one.shard.namespace, one.shard.slots);
    writer.u8(one.source.get());
    write_cluster_id(writer, one.source_cluster);
    writer.u64(one.seal.get());
}

fn read_incoming(reader: &mut ByteReader<'_>) -> Result<IncomingMove, DecodeError> {
    Ok(IncomingMove {
        shard: read_shard(reader)?,
        source: read_cell_number(reader)?,
        source_cluster: read_cluster_id(reader)?,
        seal: reader.revision()?,
    })
}

pub(crate) fn write_migrations(writer: &mut ByteWriter, migrations: &Migrations) {
    writer.list(&migrations.incoming, |writer, (one, cursor)| {
        write_incoming(writer, one);
        write_cursor(writer, cursor);
    });
    writer.count(migrations.relayed.len());
    migrations.relayed.iter().for_each(|namespace| writer.text(namespace));
}

pub(crate) fn read_migrations(reader: &mut ByteReader<'_>) -> Result<Migrations, DecodeError> {
    Ok(Migrations {
        incoming: reader.list("moves", |reader| Ok((read_incoming(reader)?, read_cursor(reader)?)))?,
        relayed: reader
            .list("namespaces", |reader| reader.text("namespace"))?
            .into_iter()
            .map(Into::into)
            .collect(),
    })
}

pub(crate) fn write_moved_lease(writer: &mut ByteWriter, (session, lease): (SessionId, &MovedLease)) {
    writer.session(session);
    writer.u64(lease.token.get());
    writer.resource(&lease.resource);
    writer.lease_id(&lease.lease_id);
    // The second byte is 2 for an own lease with a hold limit.
    writer
        .bytes
        .extend([lease.has_lock_delay.into(), u8::from(lease.is_own) + u8::from(lease.hold_until.is_some())]);
    lease.hold_until.into_iter().for_each(|time| writer.time(time));
}

pub(crate) fn read_moved_lease(reader: &mut ByteReader<'_>) -> Result<(SessionId, MovedLease), DecodeError> {
    let session = reader.session()?;
    let (token, resource, lease_id) = (reader.token()?, reader.resource()?, reader.lease_id()?);
    let has_lock_delay = reader.one_of("moved lease", &[false, true])?;
    let (is_own, has_limit) = reader.one_of("moved lease", &[(false, false), (true, false), (true, true)])?;
    let hold_until = has_limit.then(|| reader.time()).transpose()?;
    Ok((session, MovedLease { token, resource, lease_id, has_lock_delay, is_own, hold_until }))
}
