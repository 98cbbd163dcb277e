//! Gets the cluster's time of day for the commands that take or give one.

use crate::redis::RedisDoor;
use crate::{DoorResult, KeyAnswer, Keys};
use kunci_api::{Applied, Code, Problem};
use kunci_core::key::{KeyReply, KeyRequest};
use kunci_process::{Moment, boot_now, since_1970};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How long a node converts between times of day and TTLs by its last reading.
const READING_LASTS: Duration = Duration::from_secs(1);

/// What a run has done with the time of day.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ClockUse {
    #[default]
    None,
    /// It has converted a TTL, as for `PXAT`.
    Converts,
    /// It has called `TIME`, whose answer must be later than that of every script whose writes it has seen.
    Reads,
}

/// The time of day for a run.
#[derive(Clone, Copy)]
pub(crate) struct DayReading {
    /// From 1970.
    pub(crate) time: Duration,
    /// The revision at which the leader gave it; `None` if this node has counted on from an earlier reading.
    pub(crate) revision: Option<u64>,
}

/// This node's last reading, and when it arrived.
#[derive(Default)]
pub(crate) struct DayClock(Mutex<Option<(Duration, Moment)>>);

impl DayClock {
    fn last(&self) -> MutexGuard<'_, Option<(Duration, Moment)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RedisDoor {
    /// A reading that is good for this use. A cluster whose feature level has no time of day uses this node's wall clock.
    pub(crate) async fn time_of_day(&self, keys: &dyn Keys, used: ClockUse) -> DoorResult<DayReading> {
        let last = self.clock.last().map(|(time, at)| (time, boot_now().since(at)));
        if let Some((time, age)) = last.filter(|(_, age)| used == ClockUse::Converts && *age < READING_LASTS)
        {
            return Ok(DayReading { time: time + age, revision: None });
        }
        // This node may be behind, so only the leader can say that the level is too low.
        let probe = if self.has_time_of_day() { None } else { ask(keys, Duration::ZERO).await.err() };
        let reading = match probe {
            None => ask(keys, self.node.wall_time().await?).await?,
            Some(problem) if matches!(problem.code, Code::NotEnabled | Code::Invalid) => {
                DayReading { time: since_1970(), revision: Some(u64::MAX) }
            }
            Some(problem) => return Err(problem),
        };
        *self.clock.last() = Some((reading.time, boot_now()));
        Ok(reading)
    }
}

async fn ask(keys: &dyn Keys, wall: Duration) -> DoorResult<DayReading> {
    #[cfg(kunci_inject)]
    let wall = if kunci_core::injected::is(kunci_core::injected::Bug::TimeOfDayForgotten) {
        since_1970()
    } else {
        wall
    };
    match keys
        .ask(KeyRequest::TimeOfDay { wall_us: u64::try_from(wall.as_micros()).unwrap_or_default() })
        .await
    {
        Ok(KeyAnswer { reply: KeyReply::TimeOfDay(us), revision }) => {
            Ok(DayReading { time: Duration::from_micros(us), revision: Some(revision.get()) })
        }
        Err(problem) if problem.applied != Applied::Unknown => Err(problem),
        // No key has changed, whatever the outcome.
        _ => Err(Problem::new(Code::NoLeader, "the leader didn't tell the time of day").into()),
    }
}
