//! The bytes of a job's start and of its record. They exist only from feature level 9.

use super::bytes::{ByteReader, ByteWriter, DecodeError};
use super::record::{read_source, write_source};
use crate::records::job::{CurrentRun, EndedRun, Job, JobStart, Period, Run};
use kunci_types::{LeaseEnd, Schedule};

const ENDS: [LeaseEnd; 3] = [LeaseEnd::Released, LeaseEnd::Expired, LeaseEnd::Forced];

pub(super) fn write_start(writer: &mut ByteWriter, start: &JobStart) {
    write_schedule(writer, start.schedule);
    writer.u64(start.time_of_day_ms);
}

pub(super) fn read_start(reader: &mut ByteReader<'_>) -> Result<JobStart, DecodeError> {
    Ok(JobStart { schedule: read_schedule(reader)?, time_of_day_ms: reader.u64("time of day")? })
}

/// No attempts stand for a schedule without a period.
fn write_schedule(writer: &mut ByteWriter, schedule: Schedule) {
    writer.u64(schedule.as_ms());
    writer.u64(schedule.attempts().unwrap_or(0).into());
}

fn read_schedule(reader: &mut ByteReader<'_>) -> Result<Schedule, DecodeError> {
    match (reader.u64("period")?, read_attempts(reader)?) {
        (0, _) => Err(DecodeError::Meaningless { what: "period", found: 0 }),
        (ms, 0) => Ok(Schedule::AtLeast(ms)),
        (period_ms, attempts) => Ok(Schedule::Every { period_ms, attempts }),
    }
}

fn read_attempts(reader: &mut ByteReader<'_>) -> Result<u32, DecodeError> {
    let found = reader.u64("attempts")?;
    u32::try_from(found).map_err(|_| DecodeError::Meaningless { what: "attempts", found })
}

pub(crate) fn write_job(writer: &mut ByteWriter, job: &Job) {
    writer.resource(&job.name);
    write_schedule(writer, job.schedule);
    for number in [
        job.period.began_ms,
        job.period.due_ms,
        job.period.early_ms,
        job.period_revision.get(),
        job.attempts.into(),
    ] {
        writer.u64(number);
    }
    writer.u8(job.is_done.into());
    writer.option(job.run.as_ref(), |writer, current| {
        write_run(writer, &current.run);
        writer.u64(current.due_ms);
        writer.u8(current.is_outdated.into());
    });
    writer.option(job.last_success.as_ref(), write_ended);
    writer.option(job.last_failure.as_ref(), write_ended);
    writer.u64(job.weekend_ms);
    writer.time(job.seen.0);
    writer.u64(job.seen.1);
    writer.time(job.forget_at);
    write_source(writer, job.source);
}

pub(crate) fn read_job(reader: &mut ByteReader<'_>) -> Result<Job, DecodeError> {
    Ok(Job {
        name: reader.resource()?,
        schedule: read_schedule(reader)?,
        period: Period {
            began_ms: reader.u64("period")?,
            due_ms: reader.u64("period")?,
            early_ms: reader.u64("period")?,
        },
        period_revision: reader.revision()?,
        attempts: read_attempts(reader)?,
        is_done: reader.one_of("state of a job", &[false, true])?,
        run: reader.option("run", |reader| {
            Ok(CurrentRun {
                run: read_run(reader)?,
                due_ms: reader.u64("period")?,
                is_outdated: reader.one_of("period of a run", &[false, true])?,
            })
        })?,
        last_success: reader.option("success", read_ended)?,
        last_failure: reader.option("failure", read_ended)?,
        weekend_ms: reader.u64("time of day")?,
        seen: (reader.time()?, reader.u64("time of day")?),
        forget_at: reader.time()?,
        source: read_source(reader)?,
    })
}

fn write_run(writer: &mut ByteWriter, run: &Run) {
    writer.owner(&run.owner);
    writer.u64(run.token.get());
    writer.u64(run.began_ms);
}

fn read_run(reader: &mut ByteReader<'_>) -> Result<Run, DecodeError> {
    Ok(Run { owner: reader.owner()?, token: reader.token()?, began_ms: reader.u64("time of day")? })
}

fn write_ended(writer: &mut ByteWriter, ended: &EndedRun) {
    write_run(writer, &ended.run);
    writer.u64(ended.ended_ms);
    // An abandoned or transferred lease ends no run.
    writer.u8(match ended.how {
        LeaseEnd::Expired => 1,
        LeaseEnd::Forced => 2,
        LeaseEnd::Released | LeaseEnd::Abandoned | LeaseEnd::Transferred => 0,
    });
}

fn read_ended(reader: &mut ByteReader<'_>) -> Result<EndedRun, DecodeError> {
    Ok(EndedRun {
        run: read_run(reader)?,
        ended_ms: reader.u64("time of day")?,
        how: reader.one_of("end of a run", &ENDS)?,
    })
}
