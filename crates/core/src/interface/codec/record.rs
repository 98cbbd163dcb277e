//! Encodes and decodes the records of a snapshot: holdings (leases and delays), waiters, and outcomes of ended requests.

use super::bytes::{ByteReader, ByteWriter, DecodeError};
use super::job::{read_start, write_start};
use crate::records::countdown::Grace;
use crate::records::fingerprint::RetryFingerprint;
use crate::records::holding::{GrantDelivery, Holding, HoldingKind, Lease, PackedMs};
use crate::records::outcome::{NamespaceBucket, OutcomeRecord, RequestEnd};
use crate::records::request::{Attachment, LeaseTerms, Returnable, Waiter, WaiterRole};
use crate::records::request_key::{RequestDigest, RequestKey};
use core::num::NonZeroU32;
use kunci_types::{ClientNetwork, LeaseEnd, SessionEnd};
use triomphe::Arc;

/// In the terms of a request, this tag and a session id may come before the resources, none of whose tags has this value.
const IN_SESSION: u8 = 0x80;
/// The kind of a lease that begins with the time of its earlier holders. It exists only from feature level 9.
const TRANSFERRED_LEASE: u8 = 3;
/// The kinds of delays that end by the time of day, from feature level 10.
const CLOSED_UNTIL: u8 = 4;
const PAUSE: u8 = 5;
/// From feature level 10, this tag and a standby's start come before its role, none of whose numbers has this value.
const WITH_START: u8 = 4;

pub(crate) fn write_holding(writer: &mut ByteWriter, holding: &Holding) {
    write_terms(writer, &holding.terms);
    writer.u64(holding.token.get());
    writer.time(holding.until);
    match holding.kind {
        HoldingKind::Lease(lease) => {
            if lease.held_before == PackedMs::ZERO {
                writer.u8(0);
            } else {
                writer.u8(TRANSFERRED_LEASE);
                writer.u64(lease.held_before.get());
            }
            writer.u64(lease.fence_epoch.get());
            writer.u64(lease.ttl.as_ms());
            writer.time(lease.granted_at);
            writer.time(lease.hold_until);
            write_delivery(writer, lease.delivery);
            writer.u8(match lease.grace {
                Grace::Unused => 0,
                Grace::Used => 1,
            });
        }
        HoldingKind::LockDelay => writer.u8(1),
        HoldingKind::StaysClosed(None) => writer.u8(2),
        HoldingKind::StaysClosed(Some(end_ms)) => writer.tagged(CLOSED_UNTIL, end_ms),
        HoldingKind::Pause(end_ms) => {
            writer.u8(PAUSE);
            writer.option(end_ms, ByteWriter::u64);
        }
    }
}

pub(crate) fn read_holding(reader: &mut ByteReader<'_>) -> Result<Holding, DecodeError> {
    let (terms, token, until) = (read_terms(reader)?, reader.token()?, reader.time()?);
    let kind = match reader.u8("holding")? {
        tag @ (0 | TRANSFERRED_LEASE) => HoldingKind::Lease(Lease {
            held_before: PackedMs::new(if tag == 0 { 0 } else { reader.u64("time of earlier holders")? }),
            fence_epoch: reader.token()?,
            ttl: reader.ttl()?,
            granted_at: reader.time()?,
            hold_until: reader.time()?,
            delivery: read_delivery(reader)?,
            grace: reader.one_of("grace", &[Grace::Unused, Grace::Used])?,
        }),
        1 => HoldingKind::LockDelay,
        2 => HoldingKind::StaysClosed(None),
        CLOSED_UNTIL => HoldingKind::StaysClosed(Some(reader.u64("time of day")?)),
        PAUSE => HoldingKind::Pause(read_day_end(reader)?),
        found => return Err(DecodeError::Meaningless { what: "holding", found: found.into() }),
    };
    Ok(Holding { terms, token, until, kind })
}

pub(crate) fn write_waiter(writer: &mut ByteWriter, waiter: &Waiter) {
    write_terms(writer, &waiter.terms);
    writer.u64(waiter.place.get());
    writer.time(waiter.since);
    writer.time(waiter.until);
    if let Some(start) = waiter.role.start() {
        writer.u8(WITH_START);
        write_start(writer, start);
        writer.option(waiter.role.day_end_ms(), ByteWriter::u64);
    }
    writer.u8(2 * u8::from(waiter.role.is_standby()) + u8::from(waiter.returnable == Returnable::No));
    match waiter.attachment {
        Attachment::Attached { attempt, term } => {
            writer.u8(0);
            writer.attempt(attempt);
            writer.u64(term);
        }
        Attachment::Detached { until } => {
            writer.u8(1);
            writer.time(until);
        }
    }
}

pub(crate) fn read_waiter(reader: &mut ByteReader<'_>) -> Result<Waiter, DecodeError> {
    let (terms, place, since, until) =
        (read_terms(reader)?, reader.revision()?, reader.time()?, reader.time()?);
    let (start, ends_ms) = if reader.take_tag(WITH_START) {
        (Some(read_start(reader)?.into()), read_day_end(reader)?)
    } else {
        (None, None)
    };
    let kinds =
        [(false, Returnable::Yes), (false, Returnable::No), (true, Returnable::Yes), (true, Returnable::No)];
    let (is_standby, returnable) = reader.one_of("origin of the request id", &kinds)?;
    let role = match is_standby {
        true => WaiterRole::Standby { start, ends_ms },
        false if start.is_none() => WaiterRole::Plain,
        false => {
            return Err(DecodeError::Meaningless {
                what: "start of a plain waiter",
                found: WITH_START.into(),
            });
        }
    };
    Ok(Waiter {
        terms,
        place,
        since,
        until,
        role,
        returnable,
        attachment: match reader.u8("attachment")? {
            0 => Attachment::Attached { attempt: reader.attempt()?, term: reader.u64("takeovers")? },
            1 => Attachment::Detached { until: reader.time()? },
            found => return Err(DecodeError::Meaningless { what: "attachment", found: found.into() }),
        },
    })
}

fn read_day_end(reader: &mut ByteReader<'_>) -> Result<Option<u64>, DecodeError> {
    reader.option("time of day", |reader| reader.u64("time of day"))
}

pub(crate) fn write_outcome(writer: &mut ByteWriter, outcome: &OutcomeRecord) {
    writer.u64(outcome.request.hash);
    writer.u32(outcome.request.more);
    writer.u32(outcome.request.caller);
    for fingerprint in [outcome.arguments, outcome.resource] {
        writer.u32(fingerprint.map_or(0, |fingerprint| fingerprint.0.get()));
    }
    writer.bytes.extend_from_slice(&outcome.namespace.0.to_be_bytes());
    write_source(writer, outcome.source);
    writer.time(outcome.at);
    match outcome.end {
        RequestEnd::Lease { how, token, lease } => {
            writer.u8(0);
            writer.u8(match how {
                LeaseEnd::Released => 0,
                LeaseEnd::Expired => 1,
                LeaseEnd::Forced => 2,
                LeaseEnd::Abandoned => 3,
                LeaseEnd::Transferred => 4,
            });
            writer.u64(token.get());
            writer.u64(lease);
        }
        RequestEnd::TimedOut => writer.u8(1),
        RequestEnd::Cancelled => writer.u8(2),
        RequestEnd::JobDone => writer.u8(4),
        RequestEnd::Session(how) => {
            writer.u8(3);
            writer.u8(how as u8);
        }
    }
}

pub(crate) fn read_outcome(reader: &mut ByteReader<'_>) -> Result<OutcomeRecord, DecodeError> {
    use LeaseEnd::{Abandoned, Expired, Forced, Released, Transferred};
    Ok(OutcomeRecord {
        request: RequestDigest {
            hash: reader.u64("request")?,
            more: reader.u32("request")?,
            caller: reader.u32("request")?,
        },
        arguments: read_fingerprint(reader)?,
        resource: read_fingerprint(reader)?,
        namespace: NamespaceBucket(u16::from_be_bytes(reader.array("namespace")?)),
        source: read_source(reader)?,
        at: reader.time()?,
        end: match reader.u8("request end")? {
            0 => RequestEnd::Lease {
                how: reader.one_of("lease end", &[Released, Expired, Forced, Abandoned, Transferred])?,
                token: reader.token()?,
                lease: reader.u64("lease id")?,
            },
            1 => RequestEnd::TimedOut,
            2 => RequestEnd::Cancelled,
            4 => RequestEnd::JobDone,
            3 => RequestEnd::Session(reader.one_of("end of a session", &SessionEnd::ALL)?),
            found => return Err(DecodeError::Meaningless { what: "request end", found: found.into() }),
        },
    })
}

fn write_terms(writer: &mut ByteWriter, terms: &LeaseTerms) {
    writer.text(terms.request.as_str());
    writer.u32(terms.arguments.0.get());
    if let Some(id) = terms.session {
        writer.tagged(IN_SESSION, id.get());
    }
    writer.locks(&terms.locks);
    writer.owner(&terms.owner);
    writer.u64(terms.ttl.as_ms());
    writer.u64(terms.lock_delay.as_ms());
    writer.metadata(terms.metadata.as_ref());
    writer.lease_id(&terms.lease_id);
    write_source(writer, terms.source);
    writer.address(terms.address);
}

fn read_terms(reader: &mut ByteReader<'_>) -> Result<Arc<LeaseTerms>, DecodeError> {
    Ok(Arc::new(LeaseTerms {
        request: RequestKey::from_log(reader.text("request")?),
        arguments: read_fingerprint(reader)?
            .ok_or(DecodeError::Meaningless { what: "fingerprint", found: 0 })?,
        session: reader.take_tag(IN_SESSION).then(|| reader.session()).transpose()?,
        locks: reader.locks()?,
        owner: reader.owner()?,
        ttl: reader.ttl()?,
        lock_delay: reader.lock_delay()?,
        metadata: reader.metadata()?,
        lease_id: reader.lease_id()?,
        source: read_source(reader)?,
        address: reader.address()?,
    }))
}

fn read_fingerprint(reader: &mut ByteReader<'_>) -> Result<Option<RetryFingerprint>, DecodeError> {
    Ok(NonZeroU32::new(reader.u32("fingerprint")?).map(RetryFingerprint))
}

pub(super) fn write_source(writer: &mut ByteWriter, source: Option<ClientNetwork>) {
    writer.u32(source.map_or(0, ClientNetwork::bits));
}

pub(super) fn read_source(reader: &mut ByteReader<'_>) -> Result<Option<ClientNetwork>, DecodeError> {
    let bits = reader.u32("source")?;
    Ok((bits != 0).then(|| ClientNetwork::from_bits(bits)))
}

fn write_delivery(writer: &mut ByteWriter, delivery: GrantDelivery) {
    match delivery {
        GrantDelivery::Confirmed => writer.u8(0),
        GrantDelivery::Pending { attempt, term } => {
            writer.u8(1);
            writer.attempt(attempt);
            writer.u64(term);
        }
    }
}

fn read_delivery(reader: &mut ByteReader<'_>) -> Result<GrantDelivery, DecodeError> {
    match reader.u8("delivery")? {
        0 => Ok(GrantDelivery::Confirmed),
        1 => Ok(GrantDelivery::Pending { attempt: reader.attempt()?, term: reader.u64("takeovers")? }),
        found => Err(DecodeError::Meaningless { what: "delivery", found: found.into() }),
    }
}
