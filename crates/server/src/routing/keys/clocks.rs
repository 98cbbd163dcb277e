//! Finds the time that the wall clocks of a majority of the members have reached, so that no single wrong clock sets the cluster's
//! time of day. Members compare their clocks only while a job or a Redis client asks for that time.

use super::single::post;
use super::{KeyRoute, LEADER_WITHIN};
use crate::routing::Routing;
use crate::routing::link::LeaderLink;
use crate::service::Service;
use axum::body::Bytes;
use axum::extract::State;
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

/// The response is the member's clock, in µs since 1970, in 8 bytes.
pub(super) const PATH: &str = "/link/clock";
const URI: &str = "http://member/link/clock";
/// How long a comparison is used.
const COMPARED_EVERY: Duration = Duration::from_secs(10);
/// How long further members are awaited once enough have answered.
const REST_WITHIN: Duration = Duration::from_millis(100);
/// A node follows a step of its wall clock by the time that passes, divided by this. Redlock allows for the same drift.
const SLEW_DIVISOR: u32 = 100;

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
    compared: Option<Moment>,
    /// When the last comparison began, even if it failed.
    tried: Option<Moment>,
}

/// What a clock showed at a moment of this process.
#[derive(Clone, Copy)]
struct WallReading {
    time: Duration,
    at: Moment,
}

impl WallReading {
    fn time_at(self, at: Moment) -> Duration {
        self.time + at.since(self.at)
    }

    /// The next reading of a clock that follows `wall` without steps.
    fn towards(self, wall: Self) -> Self {
        let (steady, most) = (self.time_at(wall.at), wall.at.since(self.at) / SLEW_DIVISOR);
        Self { time: wall.time.clamp(steady.saturating_sub(most), steady + most), ..wall }
    }
}

impl MemberClocks {
    fn read_own(&self) -> WallReading {
        let mut own = self.own.lock().unwrap_or_else(PoisonError::into_inner);
        let wall = WallReading { time: since_1970(), at: boot_now() };
        let next = own.map_or(wall, |last| last.towards(wall));
        *own.insert(next)
    }
}

impl OtherClocks {
    /// The latest time that a majority has reached; the earliest of all if fewer are known.
    fn agreed(&self, own: WallReading) -> Duration {
        let mut times: Vec<_> = self.readings.values().chain([&own]).map(|one| one.time_at(own.at)).collect();
        times.sort_unstable();
        times.into_iter().rev().take(self.majority).min().unwrap_or(own.time)
    }
}

impl KeyRoute {
    /// The time since 1970 that the wall clocks of a majority have reached.
    pub(crate) async fn wall_time(&self) -> ProtocolResult<Duration> {
        let (service, end) = (self.service()?, now() + LEADER_WITHIN);
        if let Some(others) =
            Some(self.0.clocks.others.read().await).filter(|others| !is_old(others.compared))
        {
            return Ok(others.agreed(self.0.clocks.read_own()));
        }
        let mut others = self.0.clocks.others.write().await;
        if is_old(others.compared) {
            self.compare_clocks(service, &mut others, end).await?;
        }
        Ok(others.agreed(self.0.clocks.read_own()))
    }

    async fn compare_clocks(
        &self,
        service: &Service,
        others: &mut OtherClocks,
        end: Instant,
    ) -> ProtocolResult<()> {
        let (me, members) = (service.cluster_ids().node_id, service.status_of_node().members);
        let ids: Vec<NodeId> = members.iter().map(|member| member.id).filter(|id| *id != me).collect();
        others.tried = Some(boot_now());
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
        others.compared = Some(boot_now());
        Ok(())
    }

    async fn read_clock(&self, service: &Service, id: NodeId, end: Instant) -> Option<(NodeId, WallReading)> {
        let (link, asked) = (LeaderLink::new(&self.0.limits), boot_now());
        let response = link.call(id, post(URI, Bytes::new()), service.open_calls(id), end).await.ok();
        let body = response.filter(|response| response.status().is_success())?.into_body();
        let bytes = Limited::new(body, size_of::<u64>()).collect().await.ok()?.to_bytes();
        let time = Duration::from_micros(u64::from_be_bytes(*bytes.first_chunk()?));
        let own = self.0.clocks.read_own();
        let time = RemoteTime { time, asked, arrived: own.at }.estimate(own.at, own.time);
        Some((id, WallReading { time, ..own }))
    }
}

fn is_old(comparison: Option<Moment>) -> bool {
    comparison.is_none_or(|at| boot_now().since(at) > COMPARED_EVERY)
}

pub(super) async fn answer(State(routing): State<Routing>) -> Vec<u8> {
    let us = u64::try_from(routing.clocks.read_own().time.as_micros()).unwrap_or_default();
    // This node compares too, so that it knows all clocks if the clients come to it after a failure.
    if routing.clocks.others.try_read().is_ok_and(|others| is_old(others.tried)) {
        kunci_process::spawn(async move { drop(KeyRoute(routing).wall_time().await) });
    }
    us.to_be_bytes().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(time: u64, at: u64) -> WallReading {
        WallReading { time: Duration::from_secs(time), at: Moment::at(Duration::from_secs(at)) }
    }

    #[test]
    fn a_step_of_the_wall_clock_is_followed_by_one_percent() {
        let after =
            [1_160, 1_100, 1_040].map(|wall| reading(1_000, 0).towards(reading(wall, 100)).time.as_secs());
        assert_eq!(after, [1_101, 1_100, 1_099]);
    }

    #[test]
    fn one_wrong_clock_of_three_is_outvoted() {
        for (own, others) in [(1_065, &[1_000, 1_000][..]), (1_005, &[1_000, 940]), (1_065, &[1_000])] {
            let readings = (1..).map(NodeId::new).zip(others.iter().map(|time| reading(*time, 0))).collect();
            let clocks = OtherClocks { readings, majority: 2, ..OtherClocks::default() };
            assert_eq!(clocks.agreed(reading(own, 5)).as_secs(), 1_005);
        }
    }
}
