//! Finds the time that the wall clocks of a majority of the members have reached, so that no single wrong clock sets the cluster's
//! time of day. Members compare their clocks only once a job, a closing time or a Redis client needs that time.
//!
//! Jobs go by the clocks as they are. Redis clients compute the ends of their locks from the time, so for them each clock is smoothed.

use super::single::post;
use super::{KeyRoute, LEADER_WITHIN};
use crate::routing::Routing;
use crate::routing::link::LeaderLink;
use crate::service::Service;
use axum::body::Bytes;
use axum::extract::{RawQuery, State};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use http_body_util::{BodyExt as _, Limited};
use kunci_api::wire::{Code, Problem};
use kunci_compat::ProtocolResult;
use kunci_compat::redis::RemoteTime;
use kunci_process::{Moment, boot_now, now, since_1970, timeout_at};
use kunci_types::{NodeId, ReplicationMode};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// The response is the member's smoothed clock, in µs since 1970, in 8 bytes. With a query, its clock as it is follows in 8 more.
pub(super) const PATH: &str = "/link/clock";
const URI: &str = "http://member/link/clock?both";
/// How long a comparison is used.
const COMPARED_EVERY: Duration = Duration::from_secs(10);
/// How long further members are awaited once enough have answered.
const REST_WITHIN: Duration = Duration::from_millis(100);
/// A node follows a step of its wall clock by the time that passes, divided by this. Redlock allows for the same drift.
const SLEW_DIVISOR: u32 = 100;
/// A clock has stepped if it is off by more than this.
const STEP_MIN: Duration = Duration::from_secs(1);
/// A clock that is this far behind a time that has already been is wrong, and has not only been corrected a little.
const WRONG_BY: Duration = Duration::from_secs(60);

/// The clocks of all members, as this node knows them. Clones share their state.
#[derive(Clone, Default)]
pub(in crate::routing) struct MemberClocks {
    own: Arc<Mutex<Option<WallReading>>>,
    others: Arc<tokio::sync::RwLock<OtherClocks>>,
}

#[derive(Default)]
struct OtherClocks {
    /// A silent member keeps its last reading, so that its failure doesn't give a wrong clock the deciding vote.
    readings: BTreeMap<NodeId, WallReading>,
    majority: usize,
    /// This node's clock at the last comparison.
    compared: Option<WallReading>,
    /// When the last comparison began, even if it failed.
    tried: Option<Moment>,
}

/// What a clock showed at a moment of this process.
#[derive(Clone, Copy)]
struct WallReading {
    smoothed: Duration,
    actual: Duration,
    at: Moment,
}

impl WallReading {
    /// What the clock shows at a later moment, unless it has stepped.
    fn at(self, at: Moment) -> Self {
        let passed = at.since(self.at);
        Self { smoothed: self.smoothed + passed, actual: self.actual + passed, at }
    }

    /// The next reading, whose smoothed time follows `wall` without steps.
    fn towards(self, wall: Self) -> Self {
        let (steady, most) = (self.at(wall.at).smoothed, wall.at.since(self.at) / SLEW_DIVISOR);
        Self { smoothed: wall.actual.clamp(steady.saturating_sub(most), steady + most), ..wall }
    }
}

impl MemberClocks {
    fn read_own(&self) -> WallReading {
        let mut own = self.own.lock().unwrap_or_else(PoisonError::into_inner);
        let actual = since_1970();
        let wall = WallReading { smoothed: actual, actual, at: boot_now() };
        let next = own.map_or(wall, |last| last.towards(wall));
        *own.insert(next)
    }
}

impl OtherClocks {
    /// After a step of this node's clock, the others may have stepped too.
    fn is_fresh(&self, own: WallReading) -> bool {
        self.compared.is_some_and(|then| {
            !is_old(Some(then.at)) && then.at(own.at).actual.abs_diff(own.actual) <= STEP_MIN
        })
    }

    /// The latest time that a majority is known to have reached, and the latest that it may have reached. They differ if a member's
    /// clock is unknown. With less than a majority of clocks, they are the earliest and the latest of all.
    fn bounds(&self, own: WallReading, time_of: fn(WallReading) -> Duration) -> (Duration, Duration) {
        let mut times: Vec<_> =
            self.readings.values().chain([&own]).map(|one| time_of(one.at(own.at))).collect();
        times.sort_unstable();
        let place = self.majority.clamp(1, times.len());
        (times[times.len() - place], times[place - 1])
    }

    /// The time of day for jobs. If the known clocks disagree and the deciding one is missing, the earlier counts, unless it is behind
    /// the time that the lock table has `known`. So one clock alone never sets the time back.
    fn time_of_day(&self, own: WallReading, known: Option<Duration>) -> Duration {
        let (least, most) = self.bounds(own, |reading| reading.actual);
        match known {
            #[cfg(kunci_inject)]
            _ if kunci_core::injected::is(kunci_core::injected::Bug::JobTrustsSlowClock) => least,
            Some(known) if least + WRONG_BY < known => most,
            Some(known) => known.clamp(least, most),
            None => least,
        }
    }
}

impl KeyRoute {
    /// The time since 1970 that the smoothed clocks of a majority have reached.
    pub(crate) async fn wall_time(&self) -> ProtocolResult<Duration> {
        self.read_clocks(|others, own| others.bounds(own, |reading| reading.smoothed).0).await
    }

    /// The time since 1970 for jobs, given the time that the lock table knows.
    pub(in crate::routing) async fn time_of_day(&self, known: Option<Duration>) -> ProtocolResult<Duration> {
        let asked = boot_now();
        self.read_clocks(|others, own| {
            others.time_of_day(own, known.map(|known| known + own.at.since(asked)))
        })
        .await
    }

    async fn read_clocks(
        &self,
        agree: impl Fn(&OtherClocks, WallReading) -> Duration,
    ) -> ProtocolResult<Duration> {
        let (service, clocks, end) = (self.service()?, &self.0.clocks, now() + LEADER_WITHIN);
        {
            let (others, own) = (clocks.others.read().await, clocks.read_own());
            if others.is_fresh(own) {
                return Ok(agree(&others, own));
            }
        }
        let mut others = clocks.others.write().await;
        if !others.is_fresh(clocks.read_own()) {
            self.compare_clocks(service, &mut others, end).await?;
        }
        Ok(agree(&others, clocks.read_own()))
    }

    async fn compare_clocks(
        &self,
        service: &Service,
        others: &mut OtherClocks,
        end: Instant,
    ) -> ProtocolResult<()> {
        let (me, members) = (service.cluster_ids().node_id, service.status_of_node().members);
        let ids: Vec<NodeId> = members.iter().map(|member| member.id).filter(|id| *id != me).collect();
        let own = self.0.clocks.read_own();
        others.tried = Some(own.at);
        others.readings.retain(|id, _| ids.contains(id));
        others.majority = members.len() / 2 + 1;
        let needed = if service.replication() == ReplicationMode::Quorum { others.majority } else { 1 };
        let mut asked: FuturesUnordered<_> =
            ids.into_iter().map(|id| self.read_clock(service, id, end)).collect();
        let mut heard = 1;
        while let Ok(Some(answer)) =
            timeout_at(if heard < needed { end } else { now() + REST_WITHIN }, asked.next()).await
        {
            heard += usize::from(answer.is_some());
            others.readings.extend(answer);
        }
        if heard < needed {
            let detail = format!(
                "the time of day needs the clocks of {needed} members, and {heard} answered: try another node"
            );
            return Err(Problem::new(Code::NoQuorum, detail).into());
        }
        others.compared = Some(own.at(boot_now()));
        Ok(())
    }

    async fn read_clock(&self, service: &Service, id: NodeId, end: Instant) -> Option<(NodeId, WallReading)> {
        let (link, asked) = (LeaderLink::new(&self.0.limits), boot_now());
        let response = link.call(id, post(URI, Bytes::new()), service.open_calls(id), end).await.ok();
        let body = response.filter(|response| response.status().is_success())?.into_body();
        let bytes = Limited::new(body, 2 * size_of::<u64>()).collect().await.ok()?.to_bytes();
        let own = self.0.clocks.read_own();
        let estimate = |us: &[u8; 8], own_time| {
            RemoteTime { time: Duration::from_micros(u64::from_be_bytes(*us)), asked, arrived: own.at }
                .estimate(own.at, own_time)
        };
        let (smoothed, actual) =
            (estimate(bytes.first_chunk()?, own.smoothed), estimate(bytes.last_chunk()?, own.actual));
        Some((id, WallReading { smoothed, actual, ..own }))
    }
}

fn is_old(comparison: Option<Moment>) -> bool {
    comparison.is_none_or(|at| boot_now().since(at) > COMPARED_EVERY)
}

pub(super) async fn answer(State(routing): State<Routing>, RawQuery(query): RawQuery) -> Vec<u8> {
    let own = routing.clocks.read_own();
    // This node compares too, so that it knows all clocks if the clients come to it after a failure.
    if routing.clocks.others.try_read().is_ok_and(|others| is_old(others.tried)) {
        kunci_process::spawn(async move { drop(KeyRoute(routing).wall_time().await) });
    }
    let times = [own.smoothed].into_iter().chain(query.map(|_| own.actual));
    times.flat_map(|time| u64::try_from(time.as_micros()).unwrap_or_default().to_be_bytes()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(time: u64, at: u64) -> WallReading {
        let time = Duration::from_secs(time);
        WallReading { smoothed: time, actual: time, at: Moment::at(Duration::from_secs(at)) }
    }

    #[test]
    fn a_step_of_the_wall_clock_is_followed_by_one_percent() {
        let after = [1_160, 1_100, 1_040]
            .map(|wall| reading(1_000, 0).towards(reading(wall, 100)).smoothed.as_secs());
        assert_eq!(after, [1_101, 1_100, 1_099]);
    }

    fn of_three(others: &[u64]) -> OtherClocks {
        let readings = (1..).map(NodeId::new).zip(others.iter().map(|time| reading(*time, 0))).collect();
        OtherClocks { readings, majority: 2, ..OtherClocks::default() }
    }

    #[test]
    fn one_wrong_clock_of_three_is_outvoted() {
        for (own, others) in [(1_065, &[1_000, 1_000][..]), (1_005, &[1_000, 940]), (1_065, &[1_000])] {
            assert_eq!(of_three(others).time_of_day(reading(own, 5), None).as_secs(), 1_005);
        }
    }

    #[test]
    fn the_known_time_decides_between_two_clocks_of_three_and_only_both_set_it_back() {
        for (own, other, expected) in [
            (90_020, 3_600, 90_020),
            (90_000, 176_400, 90_000),
            (89_995, 176_400, 90_000),
            (91_200, 89_400, 91_200),
            (158_400, 72_000, 158_400),
            (176_400, 176_401, 176_400),
            (3_600, 3_601, 3_601),
        ] {
            let found = of_three(&[other]).time_of_day(reading(own, 0), Some(Duration::from_secs(90_000)));
            assert_eq!(found.as_secs(), expected, "{own} and {other}");
        }
    }

    #[test]
    fn a_step_of_the_own_clock_outdates_the_comparison() {
        let clocks = OtherClocks {
            compared: Some(WallReading { at: boot_now(), ..reading(1_000, 0) }),
            ..of_three(&[])
        };
        let is_fresh =
            |time| clocks.is_fresh(WallReading { at: clocks.compared.unwrap().at, ..reading(time, 0) });
        assert_eq!([1_000, 1_002, 998].map(is_fresh), [true, false, false]);
    }
}
