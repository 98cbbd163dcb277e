//! When a job is to succeed, and what else a start says about it.

use crate::LockSet;
use core::fmt;
use smol_str::SmolStr;

/// The times of a crontab's line, as their user has written them. Only a node evaluates them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Calendar {
    cron: SmolStr,
    tz: SmolStr,
}

impl Calendar {
    /// The most bytes of an expression.
    pub const CRON_BYTES_MAX: usize = 256;
    /// The most bytes of a zone's name.
    pub const TZ_BYTES_MAX: usize = 64;

    /// Wraps texts from the replicated log without checking them.
    pub fn from_log(cron: &str, tz: &str) -> Self {
        Self { cron: cron.into(), tz: tz.into() }
    }

    /// The expression, such as `0 5 * * *`.
    pub fn cron(&self) -> &str {
        &self.cron
    }

    /// The name of the time zone, such as `Europe/Berlin`.
    pub fn tz(&self) -> &str {
        &self.tz
    }

    /// Crontabs align their columns, so any white space between two fields becomes one space.
    fn new(cron: &str, tz: &str) -> Result<Self, JobError> {
        let cron = cron.split_whitespace().collect::<alloc::vec::Vec<_>>().join(" ");
        if cron.len() > Self::CRON_BYTES_MAX {
            return Err(JobError::LongCron(cron.len()));
        }
        if tz.len() > Self::TZ_BYTES_MAX {
            return Err(JobError::LongTz(tz.len()));
        }
        Ok(Self::from_log(&cron, tz))
    }
}

/// When a job is to succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Schedule {
    /// Once for each time of a calendar.
    Calendar(Calendar),
    /// Once in each period of this many ms.
    Every(u64),
    /// Not again until this many ms after the grant of the run that has succeeded.
    AtLeast(u64),
}

impl Schedule {
    /// The shortest period, in ms.
    pub const PERIOD_MS_MIN: u64 = 1_000;

    /// The calendar, if it has one.
    pub const fn calendar(&self) -> Option<&Calendar> {
        if let Self::Calendar(calendar) = self { Some(calendar) } else { None }
    }

    /// The period in ms, if it has one.
    pub const fn every_ms(&self) -> Option<u64> {
        if let Self::Every(ms) = self { Some(*ms) } else { None }
    }

    /// The time for which a success counts, in ms, if it has neither calendar nor period.
    pub const fn at_least_ms(&self) -> Option<u64> {
        if let Self::AtLeast(ms) = self { Some(*ms) } else { None }
    }
}

/// Such as `'0 5 * * *' in Europe/Berlin`, `every 1d` or `at least 1h30m`. Times are exact, and as the command line takes them.
impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (words, mut rest_ms) = match self {
            Self::Calendar(calendar) => return write!(f, "'{}' in {}", calendar.cron, calendar.tz),
            Self::Every(ms) => ("every ", *ms),
            Self::AtLeast(ms) => ("at least ", *ms),
        };
        f.write_str(words)?;
        for (unit, ms) in [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)] {
            if rest_ms >= ms {
                write!(f, "{}{unit}", rest_ms / ms)?;
            }
            rest_ms %= ms;
        }
        Ok(())
    }
}

/// What makes an acquire the start of a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobOptions {
    /// When the job is to succeed.
    pub schedule: Schedule,
    /// How many runs a period may have.
    pub attempts: u32,
    /// The pause after a failed run, in ms; `None` for the default.
    pub retry_after_ms: Option<u64>,
    /// Whether the start repeats the job, even if that is done.
    pub is_again: bool,
    /// Whether the starting process has a terminal, so that a person may have started it.
    pub has_terminal: bool,
}

/// The fields of an acquire that are about a job, before they are checked. Each is that of [`JobOptions`] or its [`Schedule`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "JobOptions documents them")]
pub struct JobFields<'a> {
    pub cron: Option<&'a str>,
    /// UTC unless it is given.
    pub tz: Option<&'a str>,
    pub every_ms: Option<u64>,
    pub at_least_ms: Option<u64>,
    pub attempts: Option<u64>,
    pub retry_after_ms: Option<u64>,
    pub is_again: bool,
    pub has_terminal: bool,
}

/// Fields that make no [`JobOptions`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobError {
    /// There is more than one of calendar, period and time.
    SeveralSchedules,
    /// There are options of a job, but no schedule.
    NoSchedule,
    /// There is a time zone, but no calendar.
    TzWithoutCron,
    /// The expression has this many bytes.
    LongCron(usize),
    /// The zone's name has this many bytes.
    LongTz(usize),
    /// The period is zero.
    NoPeriod,
    /// The time is zero.
    NoTime,
    /// This number of attempts is out of range.
    Attempts(u64),
    /// The lock isn't exclusive.
    NotExclusive,
    /// The lock has this many resources. Jobs that shared one of them would pass for each other.
    Resources(usize),
    /// The lock is any of a pool.
    Pool,
}

impl JobOptions {
    /// The attempts of a period, unless a start names them.
    pub const ATTEMPTS_DEFAULT: u32 = 3;
    /// The most attempts of a period.
    pub const ATTEMPTS_MAX: u32 = 1_000;

    /// The options of a start that names only its schedule.
    pub const fn of(schedule: Schedule) -> Self {
        let attempts = Self::ATTEMPTS_DEFAULT;
        Self { schedule, attempts, retry_after_ms: None, is_again: false, has_terminal: false }
    }

    /// The options that an acquire of `locks` names; `None` if it is no start of a job.
    ///
    /// # Errors
    ///
    /// [`JobError`] if the fields contradict each other or the lock.
    pub fn new(locks: &LockSet, fields: JobFields<'_>) -> Result<Option<Self>, JobError> {
        let JobFields { cron, tz, every_ms, at_least_ms, attempts, retry_after_ms, is_again, has_terminal } =
            fields;
        let schedule = match (cron, every_ms, at_least_ms) {
            (None, ..) if tz.is_some() => return Err(JobError::TzWithoutCron),
            (None, None, None) if attempts.is_some() || retry_after_ms.is_some() || is_again => {
                return Err(JobError::NoSchedule);
            }
            (None, None, None) => return Ok(None),
            (Some(cron), None, None) => Schedule::Calendar(Calendar::new(cron, tz.unwrap_or("UTC"))?),
            (None, Some(0), None) => return Err(JobError::NoPeriod),
            (None, Some(ms), None) => Schedule::Every(ms),
            (None, None, Some(0)) => return Err(JobError::NoTime),
            (None, None, Some(ms)) => Schedule::AtLeast(ms),
            _ => return Err(JobError::SeveralSchedules),
        };
        let found = attempts.unwrap_or(Self::ATTEMPTS_DEFAULT.into());
        let attempts = u32::try_from(found).ok().filter(|count| (1..=Self::ATTEMPTS_MAX).contains(count));
        let attempts = attempts.ok_or(JobError::Attempts(found))?;
        match locks.resources().len() {
            _ if !locks.mode().is_exclusive() => Err(JobError::NotExclusive),
            _ if locks.is_of_pool() => Err(JobError::Pool),
            1 => Ok(Some(Self { schedule, attempts, retry_after_ms, is_again, has_terminal })),
            found => Err(JobError::Resources(found)),
        }
    }

    /// The fields that make these options, without the default number of attempts.
    pub fn fields(&self) -> JobFields<'_> {
        JobFields {
            cron: self.schedule.calendar().map(Calendar::cron),
            tz: self.schedule.calendar().map(Calendar::tz),
            every_ms: self.schedule.every_ms(),
            at_least_ms: self.schedule.at_least_ms(),
            attempts: (self.attempts != Self::ATTEMPTS_DEFAULT).then_some(self.attempts.into()),
            retry_after_ms: self.retry_after_ms,
            is_again: self.is_again,
            has_terminal: self.has_terminal,
        }
    }
}

impl fmt::Display for JobError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SeveralSchedules => f.write_str(
                "a job has more than one schedule: give only its calendar, only its period, or only the time for which it stays done",
            ),
            Self::NoSchedule => {
                f.write_str("attempts, their pauses and repeats are options of a job: give its calendar or its period too")
            }
            Self::TzWithoutCron => f.write_str("a time zone belongs to a calendar: give the cron expression too"),
            Self::LongCron(found) => {
                write!(f, "the cron expression has {found} bytes: expected at most {}", Calendar::CRON_BYTES_MAX)
            }
            Self::LongTz(found) => {
                write!(f, "the time zone has {found} bytes: expected a name such as Europe/Berlin")
            }
            Self::Pool => f.write_str(
                "a job can't be any of a pool: give the job one name, and take the pool's lock inside it",
            ),
            Self::NoPeriod => f.write_str("a job's period is 0: give the time from one start to the next"),
            Self::NoTime => f.write_str(
                "a job that stays done for no time would run on every machine: give its period instead",
            ),
            Self::Attempts(found) => {
                write!(f, "a job has {found} attempts: expected 1 to {}", JobOptions::ATTEMPTS_MAX)
            }
            Self::NotExclusive => {
                f.write_str("a job has one holder: ask for neither a shared lock nor permits")
            }
            Self::Resources(found) => write!(
                f,
                "a job has {found} resources: expected one, which is its name; take further locks inside the job"
            ),
        }
    }
}

impl core::error::Error for JobError {}
