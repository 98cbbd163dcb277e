//! Encodes and decodes a cell's view, its commands, and the messages between cells.

use super::access::{read_change, write_change};
use super::bytes::{ByteReader, ByteWriter, DecodeError};
use super::cell_ids::{read_cell_number, read_cluster_id, read_shard, write_cluster_id, write_shard};
use super::head::{read_closure, write_closure};
use super::{migration, policy, recovery};
use crate::records::cell::{
    CELLS_MAX, Candidate, CellCommand, CellMember, CellRecord, CellReport, CellSet, CellStanding, Federation,
    FederationId, ForceNotice, Move, MovePhase, OutcomePage, PartCursor, PendingRestore, Placement,
    Placements, RootSettings, Shard, ShardPart,
};
use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use kunci_types::NodeId;

/// The first byte of a message between cells.
const MESSAGE_FORMAT: u8 = 1;

const ADD: u8 = 1;
const REPLACE: u8 = 2;
const JOIN: u8 = 3;
const SET_MEMBERS: u8 = 4;
const LEARN: u8 = 5;
const ADOPT: u8 = 6;
const DRAIN: u8 = 7;
const ADVANCE: u8 = 8;
const ABORT: u8 = 9;
const MIGRATE: u8 = 10;
const LEAVE: u8 = 11;
const RETIRE: u8 = 12;
const GIVE_UP: u8 = 13;
const INHERIT: u8 = 14;
const JOIN_IN_PLACE: u8 = 15;
const NOTE_BACKUP: u8 = 16;
const GIVE_UP_AT_CLOCK: u8 = 17;
const INHERIT_AT_CLOCK: u8 = 18;

/// This tag and the standing may come before a cell's name, whose length begins with a zero.
const WITH_STANDING: u8 = 0x80;
/// This tag and the target's cluster come before the phase of a live move.
const LIVE: u8 = 0x80;

type Decoded<T> = Result<T, DecodeError>;

macro_rules! message {
    ($($name:ident: $write:path, $read:path;)*) => {$(
        impl $name {
            /// Its bytes as a message to another cluster.
            pub fn encode(&self) -> Vec<u8> {
                let mut writer = ByteWriter { bytes: [MESSAGE_FORMAT].into() };
                $write(&mut writer, self);
                writer.bytes
            }

            /// Reads what `encode` has made.
            ///
            /// # Errors
            /// When a later release wrote the bytes, or they are damaged.
            pub fn decode(bytes: &[u8]) -> Decoded<Self> {
                let (mut reader, what) = (ByteReader { bytes }, "a message of another cell");
                match reader.u8(what)? {
                    MESSAGE_FORMAT => $read(&mut reader).and_then(|message| reader.end(what).map(|()| message)),
                    found => Err(DecodeError::UnknownFormat { what, found, known: MESSAGE_FORMAT }),
                }
            }
        }
    )*};
}

message! {
    Candidate: write_candidate, read_candidate;
    CellReport: write_report, read_report;
    RootSettings: write_settings, read_settings;
    OutcomePage: migration::write_outcomes, migration::read_outcomes;
    ShardPart: migration::write_part, migration::read_part;
    ForceNotice: migration::write_notice, migration::read_notice;
    PartCursor: migration::write_cursor, migration::read_cursor;
}

pub(super) fn write(writer: &mut ByteWriter, tag: u8, command: &CellCommand) {
    writer.u8(tag);
    match command {
        CellCommand::Add { name, candidate, root } => {
            writer.u8(ADD);
            writer.text(name);
            write_candidate(writer, candidate);
            write_cell(writer, root);
        }
        CellCommand::Replace(name, candidate) => {
            writer.u8(REPLACE);
            writer.text(name);
            write_candidate(writer, candidate);
        }
        CellCommand::Join(cluster, report) | CellCommand::JoinInPlace(cluster, report) => {
            writer.u8(if matches!(command, CellCommand::Join(..)) { JOIN } else { JOIN_IN_PLACE });
            write_cluster_id(writer, *cluster);
            write_report(writer, report);
        }
        CellCommand::SetMembers(members) => {
            writer.u8(SET_MEMBERS);
            writer.list(members, write_member);
        }
        CellCommand::Learn(report) => {
            writer.u8(LEARN);
            write_report(writer, report);
        }
        CellCommand::Adopt(replaces, settings) => {
            writer.tagged(ADOPT, replaces.get());
            write_settings(writer, settings);
        }
        CellCommand::Drain { shard, to, only_if_free } => {
            writer.u8(DRAIN);
            write_shard(writer, &shard.namespace, shard.slots);
            writer.u8(to.get());
            writer.u8((*only_if_free).into());
        }
        CellCommand::Migrate(command) => {
            writer.u8(MIGRATE);
            migration::write(writer, command);
        }
        CellCommand::Leave => writer.u8(LEAVE),
        CellCommand::Retire => writer.u8(RETIRE),
        CellCommand::GiveUp(cell, clock) => {
            writer.bytes.extend([clock.map_or(GIVE_UP, |_| GIVE_UP_AT_CLOCK), cell.get()]);
            clock.iter().for_each(|clock| writer.u64(clock.get()));
        }
        CellCommand::Inherit(reports, clock) => {
            writer.u8(clock.map_or(INHERIT, |_| INHERIT_AT_CLOCK));
            writer.list(reports, write_report);
            clock.iter().for_each(|clock| writer.u64(clock.get()));
        }
        CellCommand::NoteBackup(saved) => {
            writer.u8(NOTE_BACKUP);
            recovery::write_backup(writer, *saved);
        }
        CellCommand::Advance(shard) | CellCommand::Abort(shard) => {
            writer.u8(if matches!(command, CellCommand::Advance(_)) { ADVANCE } else { ABORT });
            write_shard(writer, &shard.namespace, shard.slots);
        }
    }
}

pub(super) fn read(reader: &mut ByteReader<'_>) -> Decoded<CellCommand> {
    Ok(match reader.u8("command of a cell")? {
        ADD => CellCommand::Add {
            name: reader.text("cell")?.into(),
            candidate: read_candidate(reader)?,
            root: read_cell(reader)?,
        },
        REPLACE => CellCommand::Replace(reader.text("cell")?.into(), read_candidate(reader)?),
        JOIN => CellCommand::Join(read_cluster_id(reader)?, read_report(reader)?),
        SET_MEMBERS => CellCommand::SetMembers(reader.list("members", read_member)?),
        LEARN => CellCommand::Learn(read_report(reader)?),
        ADOPT => CellCommand::Adopt(reader.revision()?, Box::new(read_settings(reader)?)),
        DRAIN => CellCommand::Drain {
            shard: read_shard(reader)?,
            to: read_cell_number(reader)?,
            only_if_free: reader.one_of("condition of a move", &[false, true])?,
        },
        ADVANCE => CellCommand::Advance(read_shard(reader)?),
        ABORT => CellCommand::Abort(read_shard(reader)?),
        MIGRATE => CellCommand::Migrate(migration::read(reader)?),
        LEAVE => CellCommand::Leave,
        RETIRE => CellCommand::Retire,
        GIVE_UP => CellCommand::GiveUp(read_cell_number(reader)?, None),
        GIVE_UP_AT_CLOCK => CellCommand::GiveUp(read_cell_number(reader)?, Some(reader.revision()?)),
        INHERIT => CellCommand::Inherit(reader.list("reports", read_report)?, None),
        INHERIT_AT_CLOCK => {
            CellCommand::Inherit(reader.list("reports", read_report)?, Some(reader.revision()?))
        }
        JOIN_IN_PLACE => CellCommand::JoinInPlace(read_cluster_id(reader)?, read_report(reader)?),
        NOTE_BACKUP => CellCommand::NoteBackup(recovery::read_backup(reader)?),
        found => return Err(DecodeError::Meaningless { what: "command of a cell", found: found.into() }),
    })
}

pub(crate) fn write_federation(writer: &mut ByteWriter, view: &Federation) {
    write_cluster_id(writer, view.id.0);
    writer.u8(view.me.get());
    write_cluster_id(writer, view.cluster);
    writer.u64(view.version);
    writer.list(&view.cells, write_cell);
    writer.count(view.placements.iter().count());
    for (namespace, Placement { slots, cell, epoch }) in view.placements.iter() {
        write_shard(writer, namespace, slots);
        writer.tagged(cell.get(), epoch.get());
    }
    writer.list(&view.moves, write_move);
    writer.u64(view.settings.get());
    writer.option(view.restore, |writer, restore| {
        writer.u64(restore.skipped);
        writer.u64(restore.confirmed.0);
    });
}

pub(crate) fn read_federation(reader: &mut ByteReader<'_>) -> Decoded<Arc<Federation>> {
    let view = Federation {
        id: FederationId(read_cluster_id(reader)?),
        me: read_cell_number(reader)?,
        cluster: read_cluster_id(reader)?,
        version: reader.u64("version of a federation")?,
        cells: reader.list("cells", read_cell)?,
        placements: read_placements(reader)?,
        moves: reader.list("moves", read_move)?,
        settings: reader.revision()?,
        restore: reader.option("restore", |reader| {
            Ok(PendingRestore { skipped: reader.u64("restore")?, confirmed: CellSet(reader.u64("restore")?) })
        })?,
    };
    let found = view.cells.len() as u64;
    if found > CELLS_MAX || view.cell(view.me).is_none() {
        return Err(DecodeError::Meaningless { what: "number of cells", found });
    }
    Ok(Arc::new(view))
}

/// Takes them only as they are written, so that a map has one encoding.
fn read_placements(reader: &mut ByteReader<'_>) -> Decoded<Placements> {
    let listed = reader.list("placements", |reader| {
        let Shard { namespace, slots } = read_shard(reader)?;
        Ok((namespace, Placement { slots, cell: read_cell_number(reader)?, epoch: reader.revision()? }))
    })?;
    let mut placements = Placements::default();
    listed.iter().for_each(|(namespace, one)| placements.merge(namespace, *one));
    if !placements.iter().eq(listed.iter().map(|(namespace, one)| (namespace.as_str(), *one))) {
        return Err(DecodeError::Meaningless { what: "number of placements", found: listed.len() as u64 });
    }
    Ok(placements)
}

fn write_report(writer: &mut ByteWriter, report: &CellReport) {
    write_federation(writer, &report.view);
    writer.u64(report.revision.get());
}

fn read_report(reader: &mut ByteReader<'_>) -> Decoded<CellReport> {
    Ok(CellReport { view: read_federation(reader)?, revision: reader.revision()? })
}

fn write_candidate(writer: &mut ByteWriter, candidate: &Candidate) {
    write_cluster_id(writer, candidate.cluster);
    writer.u64(candidate.revision.get());
    writer.list(&candidate.members, write_member);
    writer.option(candidate.cell, |writer, (federation, number)| {
        write_cluster_id(writer, federation.0);
        writer.u8(number.get());
    });
}

fn read_candidate(reader: &mut ByteReader<'_>) -> Decoded<Candidate> {
    Ok(Candidate {
        cluster: read_cluster_id(reader)?,
        revision: reader.revision()?,
        members: reader.list("members", read_member)?,
        cell: reader.option("cell", |reader| {
            Ok((FederationId(read_cluster_id(reader)?), read_cell_number(reader)?))
        })?,
    })
}

fn write_settings(writer: &mut ByteWriter, settings: &RootSettings) {
    writer.u64(settings.revision.get());
    writer.time(settings.now);
    policy::write(writer, &settings.policy);
    writer.u64(settings.policy.keys_without_end_max.unwrap_or(0));
    writer.u64(settings.policy_revision.get());
    writer.list(&settings.closures, write_closure);
    writer.list(&settings.access, write_change);
}

fn read_settings(reader: &mut ByteReader<'_>) -> Decoded<RootSettings> {
    Ok(RootSettings {
        revision: reader.revision()?,
        now: reader.time()?,
        policy: policy::read_with_key_limit(reader)?,
        policy_revision: reader.revision()?,
        closures: reader.list("closures", read_closure)?,
        access: reader.list("changes of access", read_change)?,
    })
}

fn write_cell(writer: &mut ByteWriter, cell: &CellRecord) {
    if cell.standing != CellStanding::Member {
        writer.bytes.extend([WITH_STANDING, (cell.standing == CellStanding::Removed).into()]);
    }
    writer.text(&cell.name);
    write_cluster_id(writer, cell.cluster);
    writer.u64(cell.since.get());
    writer.u64(cell.version);
    writer.list(&cell.members, write_member);
}

fn read_cell(reader: &mut ByteReader<'_>) -> Decoded<CellRecord> {
    let standing = if reader.take_tag(WITH_STANDING) {
        reader.one_of("standing of a cell", &[CellStanding::Leaving, CellStanding::Removed])?
    } else {
        CellStanding::Member
    };
    Ok(CellRecord {
        standing,
        name: reader.text("cell")?.into(),
        cluster: read_cluster_id(reader)?,
        since: reader.revision()?,
        version: reader.u64("version of a cell")?,
        members: reader.list("members", read_member)?,
    })
}

fn write_member(writer: &mut ByteWriter, member: &CellMember) {
    writer.u64(member.id.get());
    writer.u64(member.id_in_certificate.get());
    writer.text(&member.peer);
    writer.text(&member.address);
}

fn read_member(reader: &mut ByteReader<'_>) -> Decoded<CellMember> {
    Ok(CellMember {
        id: NodeId::new(reader.u64("node")?),
        id_in_certificate: NodeId::new(reader.u64("node")?),
        peer: reader.text("address")?.into(),
        address: reader.text("address")?.into(),
    })
}

fn write_move(writer: &mut ByteWriter, one: &Move) {
    write_shard(writer, &one.shard.namespace, one.shard.slots);
    writer.u8(one.to.get());
    if let Some(target) = one.live {
        writer.u8(LIVE);
        write_cluster_id(writer, target);
    }
    match one.phase {
        MovePhase::Draining => writer.u8(0),
        MovePhase::Empty(since) => writer.tagged(1, since.as_ms()),
        MovePhase::Sealed(seal) => writer.tagged(2, seal.get()),
        MovePhase::Aborting(seal) => writer.tagged(3, seal.get()),
        MovePhase::Copying(began) => writer.tagged(4, began.get()),
    }
}

fn read_move(reader: &mut ByteReader<'_>) -> Decoded<Move> {
    let (shard, to) = (read_shard(reader)?, read_cell_number(reader)?);
    let live = reader.take_tag(LIVE).then(|| read_cluster_id(reader)).transpose()?;
    let phase = match reader.u8("phase of a move")? {
        0 => MovePhase::Draining,
        1 => MovePhase::Empty(reader.time()?),
        2 => MovePhase::Sealed(reader.revision()?),
        3 => MovePhase::Aborting(reader.revision()?),
        4 => MovePhase::Copying(reader.revision()?),
        found => return Err(DecodeError::Meaningless { what: "phase of a move", found: found.into() }),
    };
    Ok(Move { shard, to, phase, live })
}
