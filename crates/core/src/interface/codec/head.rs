//! Encodes and decodes the head of a snapshot: the table's single values, such as its time, revision and policy.

use super::bytes::{ByteReader, ByteWriter, DecodeError};
use super::policy;
use crate::records::clock::AgreedClock;
use crate::records::closure::ClosureRecord;
use crate::records::closure_map::ClosureMap;
use crate::records::feature_level::FeatureLevel;
use crate::records::head::{Head, PendingGrace, ReturnPeriod};
use alloc::sync::Arc;
use kunci_types::ClusterPolicy;
use kunci_types::Revision;

pub(crate) fn write_head(writer: &mut ByteWriter, head: &Head) {
    writer.u64(head.feature_level.get().into());
    writer.time(head.now);
    writer.u64(head.revision.get());
    writer.u64(head.term);
    writer.time(head.taken_over_at);
    writer.option(head.return_period, |writer, return_period| {
        writer.time(return_period.until);
        writer.time(return_period.seen.0);
        writer.u64(return_period.seen.1.get());
    });
    writer.option(head.pending_grace.as_ref(), |writer, pending_grace| {
        writer.time(pending_grace.since);
        writer.option(pending_grace.seen.as_ref(), |writer, (until, token)| {
            writer.time(*until);
            writer.u64(token.get());
        });
    });
    writer.option(head.pending_hand_off.as_ref(), ByteWriter::resource);
    writer.count(head.closures.iter().len());
    head.closures.iter().for_each(|closure| write_closure(writer, closure));
    policy::write(writer, &head.policy);
    writer.u64(head.policy_revision.get());
}

pub(crate) fn read_head(reader: &mut ByteReader<'_>) -> Result<Head, DecodeError> {
    let found = reader.u64("feature level")?;
    Ok(Head {
        feature_level: u32::try_from(found)
            .map(FeatureLevel::new)
            .map_err(|_| DecodeError::Meaningless { what: "feature level", found })?,
        now: reader.time()?,
        revision: reader.revision()?,
        term: reader.u64("takeovers")?,
        taken_over_at: reader.time()?,
        return_period: reader.option("return period", |reader| {
            let until = reader.time()?;
            Ok(ReturnPeriod { until, seen: (reader.time()?, reader.revision()?) })
        })?,
        pending_grace: reader.option("grace", |reader| {
            let since = reader.time()?;
            let seen = reader.option("grace", |reader| Ok((reader.time()?, reader.token()?)))?;
            Ok(PendingGrace { since, seen })
        })?,
        pending_hand_off: reader.option("hand-off", ByteReader::resource)?,
        closures: read_closures(reader)?,
        policy: ClusterPolicy { keys_without_end_max: Some(0), ..policy::read(reader)? },
        policy_revision: reader.revision()?,
        has_had_sessions: false,
        clock: None,
        time_of_day: None,
        imports: Arc::default(),
        migrations: Arc::default(),
        last_backup: None,
        federation: None,
    })
}

fn read_closures(reader: &mut ByteReader<'_>) -> Result<ClosureMap, DecodeError> {
    let mut closures = ClosureMap::default();
    for _ in 0..reader.count("closures")? {
        closures.put(read_closure(reader)?);
    }
    Ok(closures)
}

pub(super) fn write_closure(writer: &mut ByteWriter, closure: &ClosureRecord) {
    writer.text(closure.id.as_str());
    writer.scope(&closure.scope);
    writer.text(closure.reason.as_str());
    writer.option(closure.until, ByteWriter::time);
}

pub(super) fn read_closure(reader: &mut ByteReader<'_>) -> Result<ClosureRecord, DecodeError> {
    Ok(ClosureRecord {
        id: reader.closure_id()?,
        scope: reader.scope()?,
        reason: reader.reason()?,
        until: reader.option("end of a closure", ByteReader::time)?,
    })
}

pub(crate) fn write_clock(writer: &mut ByteWriter, clock: AgreedClock) {
    writer.time(clock.read_at);
    writer.u64(clock.ms);
    writer.option(clock.taken_over.map(Revision::get), ByteWriter::u64);
    writer.u64(clock.missed.0.get());
    writer.u64(clock.missed.1);
}

pub(crate) fn read_clock(reader: &mut ByteReader<'_>) -> Result<AgreedClock, DecodeError> {
    Ok(AgreedClock {
        read_at: reader.time()?,
        ms: reader.u64("time of day")?,
        taken_over: reader.option("takeover", ByteReader::revision)?,
        missed: (reader.revision()?, reader.u64("missed time")?),
    })
}
