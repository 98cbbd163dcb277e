//! Gets the cluster's time of day for the commands that take or give one.

use crate::redis::RedisServer;
use crate::{KeyAnswer, Keys, ProtocolResult};
use kunci_api::wire::{Applied, Code, Problem};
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

/// The time of a clock on another node, which was read during a request.
#[derive(Clone, Copy)]
pub struct RemoteTime {
    /// From 1970.
    pub time: Duration,
    /// When the request began.
    pub asked: Moment,
    /// When its response arrived.
    pub arrived: Moment,
}

impl RemoteTime {
    /// What that clock shows `now`: the same as this node's `own` if the time on the way explains their difference, and otherwise
    /// the least that it can show. So equal clocks agree exactly.
    pub fn estimate(self, now: Moment, own: Duration) -> Duration {
        let [least, most] = [self.arrived, self.asked].map(|at| self.time + now.since(at));
        if (least..=most).contains(&own) { own } else { least }
    }
}

/// This node's last reading.
#[derive(Default)]
pub(crate) struct DayClock(Mutex<Option<RemoteTime>>);

impl DayClock {
    fn last(&self) -> MutexGuard<'_, Option<RemoteTime>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RedisServer {
    /// A reading that is good for this use.
    pub(crate) async fn time_of_day(&self, keys: &dyn Keys, used: ClockUse) -> ProtocolResult<DayReading> {
        let (last, asked) = (*self.clock.last(), boot_now());
        let counted_on = |last: RemoteTime| {
            let own = since_1970();
            DayReading { time: last.estimate(boot_now(), own), revision: None }
        };
        if let Some(last) =
            last.filter(|last| used == ClockUse::Converts && asked.since(last.arrived) < READING_LASTS)
        {
            return Ok(counted_on(last));
        }
        let reading = ask(keys, self.node.wall_time().await?).await?;
        let last = *self.clock.last().insert(RemoteTime { time: reading.time, asked, arrived: boot_now() });
        Ok(if used == ClockUse::Converts { counted_on(last) } else { reading })
    }
}

/// Makes every further reading later than `time`.
pub(crate) async fn advance_time(keys: &dyn Keys, time: Duration) -> ProtocolResult<()> {
    ask(keys, time).await.map(drop)
}

async fn ask(keys: &dyn Keys, wall: Duration) -> ProtocolResult<DayReading> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_local_clock_is_used_only_if_it_is_within_the_round_trip_of_the_remote_time() {
        let ms = Duration::from_millis;
        let remote = RemoteTime { time: ms(5_000), asked: Moment::at(ms(10)), arrived: Moment::at(ms(14)) };

        let estimates = [5_085, 5_089, 5_091].map(|own| remote.estimate(Moment::at(ms(100)), ms(own)));

        assert_eq!(estimates, [5_086, 5_089, 5_086].map(ms));
    }
}
