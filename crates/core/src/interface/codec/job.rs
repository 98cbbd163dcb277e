//! The bytes of a job's start and of its record. They exist only from feature level 9.
//!
//! What needs level 10 has a form of its own, which begins with a period of 0. Everything else keeps the bytes of level 9.

use super::bytes::{ByteReader, ByteWriter, DecodeError};
use super::record::{read_source, write_source};
use crate::records::feature_level::FeatureLevel;
use crate::records::job::{
    CurrentRun, EndedRun, Job, JobStart, LastStart, Occurrence, Period, Run, RunOutcome, ScheduledTime,
};
use kunci_types::{Calendar, JobOptions, LeaseEnd, Schedule};

const ENDS: [LeaseEnd; 3] = [LeaseEnd::Released, LeaseEnd::Expired, LeaseEnd::Forced];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Level9,
    Level10,
}

impl Form {
    fn of(level: FeatureLevel) -> Self {
        if level >= FeatureLevel::SCHEDULES { Self::Level10 } else { Self::Level9 }
    }
}

/// What a start and a record both begin with.
struct Beginning {
    form: Form,
    schedule: Schedule,
    occurrence: Option<Occurrence>,
    attempts: u32,
    retry_after_ms: Option<u64>,
}

pub(super) fn write_start(writer: &mut ByteWriter, start: &JobStart) {
    let JobOptions { schedule, attempts, retry_after_ms, is_again, has_terminal } = start.options.clone();
    let form = Form::of(start.feature_level());
    Beginning { form, schedule, occurrence: start.occurrence, attempts, retry_after_ms }.write(writer);
    writer.u64(start.time_of_day_ms);
    if form == Form::Level10 {
        writer.u8(is_again.into());
        writer.u8(has_terminal.into());
    }
}

pub(super) fn read_start(reader: &mut ByteReader<'_>) -> Result<JobStart, DecodeError> {
    let Beginning { form, schedule, occurrence, attempts, retry_after_ms } = Beginning::read(reader)?;
    let time_of_day_ms = reader.u64("time of day")?;
    let is_again = form == Form::Level10 && read_flag(reader, "repeat")?;
    let has_terminal = form == Form::Level10 && read_flag(reader, "terminal")?;
    let options = JobOptions { schedule, attempts, retry_after_ms, is_again, has_terminal };
    let start = JobStart { options, time_of_day_ms, occurrence };
    if Form::of(start.feature_level()) != form {
        return Err(DecodeError::Meaningless { what: "period", found: 0 });
    }
    Ok(start)
}

impl Beginning {
    fn write(&self, writer: &mut ByteWriter) {
        let length_ms = self.schedule.every_ms().or(self.schedule.at_least_ms()).unwrap_or_default();
        if self.form == Form::Level9 {
            // No attempts stand for a schedule without a period.
            writer.u64(length_ms);
            return writer.u64(self.schedule.every_ms().map_or(0, |_| self.attempts.into()));
        }
        writer.u64(0);
        if let Some((calendar, occurrence)) = self.schedule.calendar().zip(self.occurrence) {
            let Occurrence { previous_ms, scheduled, ends_ms, next_ms, overdue_ms, pattern } = occurrence;
            writer.u8(0);
            writer.text(calendar.cron());
            writer.text(calendar.tz());
            write_time(writer, scheduled);
            [previous_ms, ends_ms, next_ms, overdue_ms, pattern]
                .into_iter()
                .for_each(|number| writer.u64(number));
        } else {
            writer.tagged(if self.schedule.every_ms().is_some() { 1 } else { 2 }, length_ms);
        }
        writer.u64(self.attempts.into());
        writer.option(self.retry_after_ms, ByteWriter::u64);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, DecodeError> {
        let length_ms = reader.u64("period")?;
        if length_ms > 0 {
            let (schedule, attempts) = match read_attempts(reader)? {
                0 => (Schedule::AtLeast(length_ms), JobOptions::ATTEMPTS_DEFAULT),
                attempts => (Schedule::Every(length_ms), attempts),
            };
            return Ok(Self {
                form: Form::Level9,
                schedule,
                occurrence: None,
                attempts,
                retry_after_ms: None,
            });
        }
        let length = |reader: &mut ByteReader<'_>| match reader.u64("period")? {
            0 => Err(DecodeError::Meaningless { what: "period", found: 0 }),
            ms => Ok(ms),
        };
        let (schedule, occurrence) = match reader.u8("schedule")? {
            0 => {
                let calendar = Calendar::from_log(reader.text("cron expression")?, reader.text("time zone")?);
                (Schedule::Calendar(calendar), Some(read_occurrence(reader)?))
            }
            1 => (Schedule::Every(length(reader)?), None),
            2 => (Schedule::AtLeast(length(reader)?), None),
            found => return Err(DecodeError::Meaningless { what: "schedule", found: found.into() }),
        };
        let (attempts, retry_after_ms) =
            (read_attempts(reader)?, reader.option("pause", |reader| reader.u64("pause"))?);
        Ok(Self { form: Form::Level10, schedule, occurrence, attempts, retry_after_ms })
    }
}

fn read_occurrence(reader: &mut ByteReader<'_>) -> Result<Occurrence, DecodeError> {
    Ok(Occurrence {
        scheduled: read_time(reader)?,
        previous_ms: reader.u64("scheduled time")?,
        ends_ms: reader.u64("scheduled time")?,
        next_ms: reader.u64("scheduled time")?,
        overdue_ms: reader.u64("scheduled time")?,
        pattern: reader.u64("pattern of a calendar")?,
    })
}

fn write_time(writer: &mut ByteWriter, time: ScheduledTime) {
    writer.u64(time.ms);
    writer.u32(time.offset_s.cast_unsigned());
}

fn read_time(reader: &mut ByteReader<'_>) -> Result<ScheduledTime, DecodeError> {
    Ok(ScheduledTime {
        ms: reader.u64("scheduled time")?,
        offset_s: reader.u32("offset of a zone")?.cast_signed(),
    })
}

fn read_attempts(reader: &mut ByteReader<'_>) -> Result<u32, DecodeError> {
    let found = reader.u64("attempts")?;
    u32::try_from(found).map_err(|_| DecodeError::Meaningless { what: "attempts", found })
}

fn read_flag(reader: &mut ByteReader<'_>, what: &'static str) -> Result<bool, DecodeError> {
    reader.one_of(what, &[false, true])
}

pub(crate) fn write_job(writer: &mut ByteWriter, job: &Job) {
    let Job { occurrence, attempts_max: attempts, retry_after_ms, .. } = *job;
    let form = Form::of(job.feature_level());
    writer.resource(&job.name);
    Beginning { form, schedule: job.schedule.clone(), occurrence, attempts, retry_after_ms }.write(writer);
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
        write_run(writer, &current.run, form);
        writer.u64(current.due_ms);
        writer.u8(current.is_outdated.into());
    });
    for ended in [&job.last_success, &job.last_failure] {
        writer.option(ended.as_ref(), |writer, ended| write_ended(writer, ended, form));
    }
    writer.u64(job.weekend_ms);
    writer.time(job.seen.0);
    writer.u64(job.seen.1);
    writer.time(job.forget_at);
    write_source(writer, job.source);
    if form == Form::Level10 {
        writer.option(job.last_start, |writer, last| writer.tagged(last.only_terminals.into(), last.at_ms));
        writer.option(job.history.as_deref(), |writer, runs| {
            writer.list(runs, |writer, ended| {
                writer.u8((ended.outcome == RunOutcome::Done).into());
                write_ended(writer, ended, form);
            });
        });
    }
}

pub(crate) fn read_job(reader: &mut ByteReader<'_>) -> Result<Job, DecodeError> {
    let name = reader.resource()?;
    let Beginning { form, schedule, occurrence, attempts, retry_after_ms } = Beginning::read(reader)?;
    let mut job = Job {
        name,
        schedule,
        occurrence,
        attempts_max: attempts,
        retry_after_ms,
        period: Period {
            began_ms: reader.u64("period")?,
            due_ms: reader.u64("period")?,
            early_ms: reader.u64("period")?,
        },
        period_revision: reader.revision()?,
        attempts: read_attempts(reader)?,
        is_done: read_flag(reader, "state of a job")?,
        run: reader.option("run", |reader| {
            Ok(CurrentRun {
                run: read_run(reader, form)?,
                due_ms: reader.u64("period")?,
                is_outdated: read_flag(reader, "period of a run")?,
            })
        })?,
        last_success: reader.option("success", |reader| read_ended(reader, RunOutcome::Done, form))?,
        last_failure: reader.option("failure", |reader| read_ended(reader, RunOutcome::Failed, form))?,
        weekend_ms: reader.u64("time of day")?,
        seen: (reader.time()?, reader.u64("time of day")?),
        forget_at: reader.time()?,
        source: read_source(reader)?,
        last_start: None,
        history: None,
    };
    if form == Form::Level10 {
        job.last_start = reader.option("last start", |reader| {
            Ok(LastStart {
                only_terminals: read_flag(reader, "terminal")?,
                at_ms: reader.u64("time of day")?,
            })
        })?;
        let read_one = |reader: &mut ByteReader<'_>| {
            let outcome = reader.one_of("outcome of a run", &[RunOutcome::Failed, RunOutcome::Done])?;
            read_ended(reader, outcome, form)
        };
        job.history = reader.option("runs", |reader| reader.list("runs", read_one))?.map(Into::into);
    }
    if Form::of(job.feature_level()) != form {
        return Err(DecodeError::Meaningless { what: "period", found: 0 });
    }
    Ok(job)
}

fn write_run(writer: &mut ByteWriter, run: &Run, form: Form) {
    writer.owner(&run.owner);
    writer.u64(run.token.get());
    writer.u64(run.began_ms);
    if form == Form::Level10 {
        writer.option(run.scheduled, write_time);
    }
}

fn read_run(reader: &mut ByteReader<'_>, form: Form) -> Result<Run, DecodeError> {
    Ok(Run {
        owner: reader.owner()?,
        token: reader.token()?,
        began_ms: reader.u64("time of day")?,
        scheduled: if form == Form::Level10 { reader.option("scheduled time", read_time)? } else { None },
    })
}

fn write_ended(writer: &mut ByteWriter, ended: &EndedRun, form: Form) {
    write_run(writer, &ended.run, form);
    writer.u64(ended.ended_ms);
    // An abandoned or transferred lease ends no run.
    writer.u8(match ended.how {
        LeaseEnd::Expired => 1,
        LeaseEnd::Forced => 2,
        LeaseEnd::Released | LeaseEnd::Abandoned | LeaseEnd::Transferred => 0,
    });
    if form == Form::Level10 {
        writer.option(ended.cause.as_ref(), |writer, cause| writer.text(cause.as_str()));
    }
}

fn read_ended(reader: &mut ByteReader<'_>, outcome: RunOutcome, form: Form) -> Result<EndedRun, DecodeError> {
    Ok(EndedRun {
        run: read_run(reader, form)?,
        ended_ms: reader.u64("time of day")?,
        outcome,
        how: reader.one_of("end of a run", &ENDS)?,
        cause: if form == Form::Level10 { reader.option("cause", ByteReader::reason)? } else { None },
    })
}
