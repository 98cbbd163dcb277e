//! How often a job is to succeed.

use crate::LockSet;
use core::fmt;

/// For how long a job stays done after a success.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Schedule {
    /// One success in each period.
    Every {
        /// The period, in ms.
        period_ms: u64,
        /// How many runs a period may have.
        attempts: u32,
    },
    /// Until this many ms after the grant of the run that has succeeded.
    AtLeast(u64),
}

/// Arguments that make no [`Schedule`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScheduleError {
    /// There is a period and a time.
    Both,
    /// The period is zero.
    NoPeriod,
    /// The time is zero.
    NoTime,
    /// There are attempts, but no period.
    AttemptsWithoutPeriod,
    /// This number of attempts is out of range.
    Attempts(u64),
    /// The lock isn't exclusive.
    NotExclusive,
    /// The lock has this many resources. Jobs that shared one of them would pass for each other.
    Resources(usize),
    /// The lock is any of a pool.
    Pool,
}

impl Schedule {
    /// The attempts of a period, unless a start names them.
    pub const ATTEMPTS_DEFAULT: u32 = 3;
    /// The most attempts of a period.
    pub const ATTEMPTS_MAX: u32 = 1_000;
    /// The shortest period, in ms.
    pub const PERIOD_MS_MIN: u64 = 1_000;

    /// The schedule that an acquire of `locks` names; `None` if it is no start of a job.
    ///
    /// # Errors
    ///
    /// [`ScheduleError`] if the arguments contradict each other or the lock.
    pub fn new(
        locks: &LockSet,
        every_ms: Option<u64>,
        attempts: Option<u64>,
        at_least_ms: Option<u64>,
    ) -> Result<Option<Self>, ScheduleError> {
        let schedule = match (every_ms, attempts, at_least_ms) {
            (None, None, None) => return Ok(None),
            (Some(_), _, Some(_)) => return Err(ScheduleError::Both),
            (None, Some(_), _) => return Err(ScheduleError::AttemptsWithoutPeriod),
            (Some(0), ..) => return Err(ScheduleError::NoPeriod),
            (.., Some(0)) => return Err(ScheduleError::NoTime),
            (None, None, Some(ms)) => Self::AtLeast(ms),
            (Some(period_ms), attempts, None) => {
                let found = attempts.unwrap_or(Self::ATTEMPTS_DEFAULT.into());
                let attempts =
                    u32::try_from(found).ok().filter(|count| (1..=Self::ATTEMPTS_MAX).contains(count));
                Self::Every { period_ms, attempts: attempts.ok_or(ScheduleError::Attempts(found))? }
            }
        };
        match locks.resources().len() {
            _ if !locks.mode().is_exclusive() => Err(ScheduleError::NotExclusive),
            _ if locks.is_of_pool() => Err(ScheduleError::Pool),
            1 => Ok(Some(schedule)),
            found => Err(ScheduleError::Resources(found)),
        }
    }

    /// The period or the time, in ms.
    pub const fn as_ms(self) -> u64 {
        match self {
            Self::Every { period_ms: ms, .. } | Self::AtLeast(ms) => ms,
        }
    }

    /// The period, in ms.
    pub const fn every_ms(self) -> Option<u64> {
        if let Self::Every { period_ms, .. } = self { Some(period_ms) } else { None }
    }

    /// The time for which a success counts, in ms, if there is no period.
    pub const fn at_least_ms(self) -> Option<u64> {
        if let Self::AtLeast(ms) = self { Some(ms) } else { None }
    }

    /// How many runs a period may have. Without a period there is no bound.
    pub const fn attempts(self) -> Option<u32> {
        if let Self::Every { attempts, .. } = self { Some(attempts) } else { None }
    }
}

impl fmt::Display for ScheduleError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Both => {
                f.write_str("a job has a period and a time for which it stays done: give only the period")
            }
            Self::Pool => f.write_str(
                "a job can't be any of a pool: give the job one name, and take the pool's lock inside it",
            ),
            Self::NoPeriod => f.write_str("a job's period is 0: give the time from one start to the next"),
            Self::NoTime => f.write_str(
                "a job that stays done for no time would run on every machine: give its period instead",
            ),
            Self::AttemptsWithoutPeriod => {
                f.write_str("attempts are counted in a period: give the job's period too")
            }
            Self::Attempts(found) => {
                write!(f, "a job has {found} attempts: expected 1 to {}", Schedule::ATTEMPTS_MAX)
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

impl core::error::Error for ScheduleError {}
