//! Encodes and decodes commands. Each kind of command has a tag number, which is never reused for another kind.

use super::bytes::{ByteReader, ByteWriter, DecodeError};
use super::{access, cell, import, job, key_request, merge, policy, session};
use crate::records::command::{
    Abandon, Acquire, AskKeys, Cancel, CloseResources, Command, Configure, Departure, Detach, ForceRelease,
    LeaseLasts, OpenResources, Proof, RaiseFeatureLevel, RaiseRevision, Release, ReleaseReport, Renew,
    Renewal, RequestIdFrom, SetPolicy, Transfer,
};
use crate::records::feature_level::FeatureLevel;
use crate::records::handover::Handover;
use crate::records::request_key::RequestKey;
use crate::records::session::SessionClaim;
use kunci_types::{RequestId, Wait};

const ACQUIRE: u8 = 1;
const RENEW: u8 = 2;
const RELEASE: u8 = 3;
const CANCEL: u8 = 4;
const DETACH: u8 = 5;
const ABANDON: u8 = 6;
const FORCE_RELEASE: u8 = 7;
const TAKE_OVER: u8 = 8;
const SET_POLICY: u8 = 9;
const RAISE_REVISION: u8 = 10;
const RAISE_FEATURE_LEVEL: u8 = 11;
const CHANGE_ACCESS: u8 = 12;
const TRANSFER: u8 = 13;
const CLOSE: u8 = 14;
const OPEN_CLOSURE: u8 = 15;
const OPEN_RESOURCE: u8 = 16;
const KEYS: u8 = 17;
const MERGE: u8 = 18;
const SESSION: u8 = 19;
/// A claim to a session, which an acquire or a release follows.
const IN_SESSION: u8 = 20;
/// As [`SET_POLICY`], followed by the limit on keys without an end.
const SET_POLICY_AND_KEY_LIMIT: u8 = 21;
const CELL: u8 = 22;
const IMPORT: u8 = 23;
const CONFIGURE: u8 = 24;
/// As [`ACQUIRE`], for a lease that lasts until it is released.
const ACQUIRE_UNTIL_RELEASED: u8 = 25;
/// The schedule of a job, which the acquire that starts it follows.
const JOB_START: u8 = 26;
const REMOVE_JOB: u8 = 27;
const FORCE_AFTER_HOLDER: u8 = 28;
const SET_CLOCK: u8 = 29;
/// The report of a release, which that release follows.
const RELEASE_REPORT: u8 = 30;

pub(super) fn write(writer: &mut ByteWriter, command: &Command) {
    write_prefixes(writer, command);
    match command {
        Command::Acquire(acquire) => write_acquire(writer, acquire),
        Command::Renew(renew) => {
            writer.u8(RENEW);
            writer.list(&renew.leases, write_renewal);
        }
        Command::Release(release) => {
            writer.u8(RELEASE);
            writer.resource(&release.resource);
            write_proof(writer, &release.proof);
            writer.close_for(release.close_for);
        }
        Command::Cancel(cancel) => {
            writer.u8(CANCEL);
            writer.resource(&cancel.resource);
            writer.caller(&cancel.caller);
            writer.text(cancel.request_id.as_str());
        }
        Command::Detach(detach) => write_detach(writer, detach),
        Command::Abandon(abandon) => {
            writer.u8(ABANDON);
            writer.text(abandon.request.as_str());
            writer.attempt(abandon.attempt);
        }
        Command::ForceRelease(force) => {
            writer.u8(if force.handover == Handover::Now { FORCE_RELEASE } else { FORCE_AFTER_HOLDER });
            writer.resource(&force.resource);
            writer.u64(force.token.get());
            writer.text(force.reason.as_str());
        }
        Command::Transfer(transfer) => write_transfer(writer, transfer),
        Command::Close(close) => write_close(writer, close),
        Command::Open(open) => write_open(writer, open),
        Command::RemoveJob(name) => {
            writer.u8(REMOVE_JOB);
            writer.resource(name);
        }
        Command::SetClock(ms) => writer.tagged(SET_CLOCK, *ms),
        Command::Keys(asked) => write_keys(writer, asked),
        Command::Session(command) => {
            writer.u8(SESSION);
            session::write(writer, command);
        }
        Command::TakeOver => writer.u8(TAKE_OVER),
        Command::SetPolicy(set) => write_policy(writer, set),
        Command::RaiseRevision(raise) => {
            writer.u8(RAISE_REVISION);
            writer.u64(raise.floor.get());
        }
        Command::RaiseFeatureLevel(raise) => {
            writer.u8(RAISE_FEATURE_LEVEL);
            writer.u64(raise.level.get().into());
        }
        Command::ChangeAccess(change) => {
            writer.u8(CHANGE_ACCESS);
            access::write(writer, change);
        }
        Command::Configure(configure) => write_configure(writer, configure),
        Command::Cell(command) => cell::write(writer, CELL, command),
        Command::Import(command) => import::write(writer, IMPORT, command),
        Command::Merge(part) => {
            writer.u8(MERGE);
            merge::write(writer, part);
        }
    }
}

/// What comes before the command's own tag: the start of its job or the report of its release, and its session.
fn write_prefixes(writer: &mut ByteWriter, command: &Command) {
    if let Command::Acquire(Acquire { job: Some(start), .. }) = command {
        writer.u8(JOB_START);
        job::write_start(writer, start);
    }
    if let Command::Release(Release { report: Some(report), .. }) = command {
        writer.tagged(RELEASE_REPORT, report.time_of_day_ms);
        writer.option(report.cause.as_ref(), |writer, cause| writer.text(cause.as_str()));
    }
    if let Some(claim) = command.session_of_lease() {
        session::write_claim(writer, IN_SESSION, claim);
    }
}

fn write_acquire(writer: &mut ByteWriter, acquire: &Acquire) {
    writer.u8(match acquire.lasts {
        LeaseLasts::ForTtl => ACQUIRE,
        LeaseLasts::UntilReleased => ACQUIRE_UNTIL_RELEASED,
    });
    writer.locks(&acquire.locks);
    writer.caller(&acquire.caller);
    writer.owner(&acquire.owner);
    writer.text(acquire.request_id.as_str());
    writer.u8(match acquire.request_id_from {
        RequestIdFrom::Client => 0,
        RequestIdFrom::Server => 1,
    });
    writer.option(acquire.ttl, |writer, ttl| writer.u64(ttl.as_ms()));
    writer.u64(match acquire.wait {
        Wait::Try => 0,
        Wait::UpToMs(ms) => ms,
    });
    writer.u64(acquire.lock_delay.as_ms());
    writer.metadata(acquire.metadata.as_ref());
    writer.lease_id(&acquire.lease_id);
    writer.attempt(acquire.attempt);
}

fn write_renewal(writer: &mut ByteWriter, renewal: &Renewal) {
    writer.resource(&renewal.resource);
    write_proof(writer, &renewal.proof);
    writer.option(renewal.ttl, |writer, ttl| writer.u64(ttl.as_ms()));
}

fn write_detach(writer: &mut ByteWriter, detach: &Detach) {
    writer.u8(DETACH);
    writer.text(detach.request.as_str());
    writer.attempt(detach.attempt);
    writer.u8(match detach.departure {
        Departure::Lost => 0,
        Departure::Answered => 1,
    });
}

fn write_transfer(writer: &mut ByteWriter, transfer: &Transfer) {
    writer.u8(TRANSFER);
    writer.resource(&transfer.resource);
    writer.lease_id(&transfer.lease_id);
    writer.text(transfer.request_id.as_str());
    writer.caller(&transfer.to_caller);
    writer.owner(&transfer.to_owner);
    writer.option(transfer.ttl, |writer, ttl| writer.u64(ttl.as_ms()));
    writer.lease_id(&transfer.new_lease_id);
}

fn write_policy(writer: &mut ByteWriter, set: &SetPolicy) {
    writer.u8(if set.policy.keys_without_end_max.is_some() { SET_POLICY_AND_KEY_LIMIT } else { SET_POLICY });
    writer.u64(set.replaces.get());
    policy::write(writer, &set.policy);
    set.policy.keys_without_end_max.into_iter().for_each(|max| writer.u64(max));
}

fn read_policy(reader: &mut ByteReader<'_>) -> Result<SetPolicy, DecodeError> {
    Ok(SetPolicy::new(reader.revision()?, policy::read(reader)?))
}

fn write_configure(writer: &mut ByteWriter, Configure { access, policy }: &Configure) {
    writer.u8(CONFIGURE);
    access::write(writer, access);
    writer.u64(policy.replaces.get());
    policy::write(writer, &policy.policy);
    writer.option(policy.policy.keys_without_end_max, ByteWriter::u64);
}

fn read_configure(reader: &mut ByteReader<'_>) -> Result<Configure, DecodeError> {
    let (access, mut set) = (access::read(reader)?, read_policy(reader)?);
    set.policy.keys_without_end_max = reader.option("policy", |reader| reader.u64("policy"))?;
    Ok(Configure { access, policy: set })
}

fn write_keys(writer: &mut ByteWriter, asked: &AskKeys) {
    writer.u8(KEYS);
    writer.option(asked.caller.as_ref(), |writer, caller| writer.text(caller.as_str()));
    key_request::write(writer, &asked.request);
}

fn write_close(writer: &mut ByteWriter, close: &CloseResources) {
    writer.u8(CLOSE);
    writer.text(close.id.as_str());
    writer.scope(&close.scope);
    writer.text(close.reason.as_str());
    writer.close_for(close.close_for);
}

fn write_open(writer: &mut ByteWriter, open: &OpenResources) {
    match open {
        OpenResources::Closure { id, scope } => {
            writer.u8(OPEN_CLOSURE);
            writer.text(id.as_str());
            writer.scope(scope);
        }
        OpenResources::Resource(resource) => {
            writer.u8(OPEN_RESOURCE);
            writer.resource(resource);
        }
    }
}

fn write_proof(writer: &mut ByteWriter, proof: &Proof) {
    match proof {
        Proof::LeaseId(lease_id) => {
            writer.u8(0);
            writer.lease_id(lease_id);
        }
        Proof::OwnerToken { caller, owner, token } => {
            writer.u8(1);
            writer.caller(caller);
            writer.owner(owner);
            writer.u64(token.get());
        }
    }
}

pub(super) fn read(reader: &mut ByteReader<'_>) -> Result<Command, DecodeError> {
    Ok(match reader.u8("command")? {
        ACQUIRE => Command::Acquire(read_acquire(reader, None)?),
        ACQUIRE_UNTIL_RELEASED => {
            Command::Acquire(Acquire { lasts: LeaseLasts::UntilReleased, ..read_acquire(reader, None)? })
        }
        IN_SESSION => read_in_session(reader)?,
        JOB_START => read_job_start(reader)?,
        REMOVE_JOB => Command::RemoveJob(reader.resource()?),
        SET_CLOCK => Command::SetClock(reader.u64("time of day")?),
        RELEASE_REPORT => read_reported_release(reader)?,
        SESSION => Command::Session(session::read(reader)?),
        RENEW => Command::Renew(Renew { leases: reader.list("leases", read_renewal)? }),
        RELEASE => Command::Release(read_release(reader, None)?),
        CANCEL => Command::Cancel(Cancel {
            resource: reader.resource()?,
            caller: reader.caller()?,
            request_id: read_request_id(reader)?,
        }),
        DETACH => Command::Detach(Detach {
            request: read_key(reader)?,
            attempt: reader.attempt()?,
            departure: reader.one_of("departure", &[Departure::Lost, Departure::Answered])?,
        }),
        ABANDON => Command::Abandon(Abandon { request: read_key(reader)?, attempt: reader.attempt()? }),
        FORCE_RELEASE => read_force_release(reader, Handover::Now)?,
        FORCE_AFTER_HOLDER => read_force_release(reader, Handover::AfterHolder)?,
        TRANSFER => Command::Transfer(Transfer {
            resource: reader.resource()?,
            lease_id: reader.lease_id()?,
            request_id: read_request_id(reader)?,
            to_caller: reader.caller()?,
            to_owner: reader.owner()?,
            ttl: reader.option("lease duration", ByteReader::ttl)?,
            new_lease_id: reader.lease_id()?,
        }),
        CLOSE => Command::Close(CloseResources {
            id: reader.closure_id()?,
            scope: reader.scope()?,
            reason: reader.reason()?,
            close_for: reader.close_for()?,
        }),
        OPEN_CLOSURE => {
            Command::Open(OpenResources::Closure { id: reader.closure_id()?, scope: reader.scope()? })
        }
        OPEN_RESOURCE => Command::Open(OpenResources::Resource(reader.resource()?)),
        KEYS => Command::Keys(AskKeys {
            caller: reader.option("caller", ByteReader::caller_name)?,
            request: key_request::read(reader)?,
        }),
        TAKE_OVER => Command::TakeOver,
        SET_POLICY => Command::SetPolicy(read_policy(reader)?),
        SET_POLICY_AND_KEY_LIMIT => {
            Command::SetPolicy(SetPolicy::new(reader.revision()?, policy::read_with_key_limit(reader)?))
        }
        RAISE_REVISION => Command::RaiseRevision(RaiseRevision { floor: reader.revision()? }),
        RAISE_FEATURE_LEVEL => {
            let found = reader.u64("feature level")?;
            let level = u32::try_from(found)
                .map(FeatureLevel::new)
                .map_err(|_| DecodeError::Meaningless { what: "feature level", found })?;
            Command::RaiseFeatureLevel(RaiseFeatureLevel { level })
        }
        CHANGE_ACCESS => Command::ChangeAccess(access::read(reader)?),
        CONFIGURE => Command::Configure(read_configure(reader)?.into()),
        CELL => Command::Cell(cell::read(reader)?.into()),
        IMPORT => Command::Import(import::read(reader)?.into()),
        MERGE => Command::Merge(merge::read(reader)?),
        found => return Err(DecodeError::UnknownCommand { found }),
    })
}

fn read_job_start(reader: &mut ByteReader<'_>) -> Result<Command, DecodeError> {
    let job = Some(job::read_start(reader)?.into());
    let claim = read_claim_before(reader, ACQUIRE, "start of a job")?;
    let acquire = Acquire { job, ..read_acquire(reader, claim)? };
    if !acquire.locks.mode().is_exclusive() {
        return Err(DecodeError::Meaningless {
            what: "mode of a job",
            found: acquire.locks.mode().name() as u64,
        });
    }
    Ok(Command::Acquire(acquire))
}

fn read_reported_release(reader: &mut ByteReader<'_>) -> Result<Command, DecodeError> {
    let report = ReleaseReport {
        time_of_day_ms: reader.u64("time of day")?,
        cause: reader.option("cause", ByteReader::reason)?,
    };
    let claim = read_claim_before(reader, RELEASE, "reported release")?;
    Ok(Command::Release(Release { report: Some(report.into()), ..read_release(reader, claim)? }))
}

/// Reads the claim to a session that may come before a command, and that command's tag.
fn read_claim_before(
    reader: &mut ByteReader<'_>,
    tag: u8,
    what: &'static str,
) -> Result<Option<SessionClaim>, DecodeError> {
    let claim = if reader.take_tag(IN_SESSION) { Some(session::read_claim(reader)?) } else { None };
    match reader.u8(what)? {
        found if found == tag => Ok(claim),
        found => Err(DecodeError::Meaningless { what, found: found.into() }),
    }
}

fn read_in_session(reader: &mut ByteReader<'_>) -> Result<Command, DecodeError> {
    let claim = Some(session::read_claim(reader)?);
    match reader.u8("command in a session")? {
        ACQUIRE => read_acquire(reader, claim).map(Command::Acquire),
        RELEASE => read_release(reader, claim).map(Command::Release),
        found => Err(DecodeError::Meaningless { what: "command in a session", found: found.into() }),
    }
}

fn read_force_release(reader: &mut ByteReader<'_>, handover: Handover) -> Result<Command, DecodeError> {
    let (resource, token, reason) = (reader.resource()?, reader.token()?, reader.reason()?);
    Ok(Command::ForceRelease(ForceRelease { resource, token, reason, handover }))
}

fn read_release(reader: &mut ByteReader<'_>, session: Option<SessionClaim>) -> Result<Release, DecodeError> {
    Ok(Release {
        resource: reader.resource()?,
        proof: read_proof(reader)?,
        close_for: reader.close_for()?,
        session,
        report: None,
    })
}

fn read_acquire(reader: &mut ByteReader<'_>, session: Option<SessionClaim>) -> Result<Acquire, DecodeError> {
    let (locks, caller) = (reader.locks()?, reader.caller()?);
    Ok(Acquire {
        locks,
        owner: reader.owner_beside(&caller)?,
        caller,
        request_id: read_request_id(reader)?,
        request_id_from: reader
            .one_of("origin of the request id", &[RequestIdFrom::Client, RequestIdFrom::Server])?,
        ttl: reader.option("lease duration", ByteReader::ttl)?,
        lasts: LeaseLasts::ForTtl,
        job: None,
        wait: Wait::from_ms(reader.u64("wait")?),
        lock_delay: reader.lock_delay()?,
        metadata: reader.metadata()?,
        lease_id: reader.lease_id()?,
        attempt: reader.attempt()?,
        session,
    })
}

fn read_renewal(reader: &mut ByteReader<'_>) -> Result<Renewal, DecodeError> {
    Ok(Renewal {
        resource: reader.resource()?,
        proof: read_proof(reader)?,
        ttl: reader.option("lease duration", ByteReader::ttl)?,
    })
}

fn read_proof(reader: &mut ByteReader<'_>) -> Result<Proof, DecodeError> {
    match reader.u8("proof")? {
        0 => Ok(Proof::LeaseId(reader.lease_id()?)),
        1 => {
            Ok(Proof::OwnerToken { caller: reader.caller()?, owner: reader.owner()?, token: reader.token()? })
        }
        found => Err(DecodeError::Meaningless { what: "proof", found: found.into() }),
    }
}

fn read_request_id(reader: &mut ByteReader<'_>) -> Result<RequestId, DecodeError> {
    Ok(RequestId::from_log(reader.text("request id")?))
}

fn read_key(reader: &mut ByteReader<'_>) -> Result<RequestKey, DecodeError> {
    Ok(RequestKey::from_log(reader.text("request")?))
}
