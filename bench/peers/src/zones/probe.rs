//! Measures the real round trip between two zones with datagrams, to calibrate the relay and to check it under load.

use super::relay::Relay;
use super::{joined, run_first};
use crate::usage::cpu_seconds;
use anyhow::Context;
use std::net::UdpSocket;
use std::path::PathBuf;
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The pause between two datagrams while a workload runs.
const PAUSE: Duration = Duration::from_millis(20);
/// How often the relay is corrected, and by the median of how many round trips.
const CORRECTIONS: usize = 3;
const TRIPS: usize = 100;

/// A socket in each of two zones.
#[derive(Clone)]
pub(super) struct Probe(Arc<[UdpSocket; 2]>);

/// What the network between the zones did during a run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RelayFigures {
    pub(crate) round_trip_p50_ms: f64,
    pub(crate) round_trip_p99_ms: f64,
    /// The processor seconds that the relay used in each second. They aren't counted for any server.
    pub(crate) processors: f64,
}

/// A probe that runs beside a load, until this is ended or dropped.
pub(crate) struct Watch {
    goes_on: mpsc::Sender<()>,
    thread: JoinHandle<anyhow::Result<Vec<Duration>>>,
    relay_directory: PathBuf,
    began: Instant,
    cpu_seconds_before: f64,
}

impl Probe {
    pub(super) fn between(sockets: [UdpSocket; 2]) -> anyhow::Result<Self> {
        for (own, other) in [(0, 1), (1, 0)] {
            sockets[own].connect(sockets[other].local_addr()?)?;
            sockets[own].set_read_timeout(Some(Duration::from_secs(5)))?;
        }
        Ok(Self(Arc::new(sockets)))
    }

    fn round_trip(&self) -> anyhow::Result<Duration> {
        let began = Instant::now();
        for (from, to) in [(0, 1), (1, 0)] {
            self.0[from].send(&[0]).context("send to another zone")?;
            self.0[to].recv(&mut [0]).context("nothing comes through the relay")?;
        }
        Ok(began.elapsed())
    }

    /// Adjusts the relay's delay until the measured round trip is `wanted`. Waking the relay's thread is part of that time.
    pub(super) fn adjust(&self, relay: &Relay, wanted: Duration) -> anyhow::Result<()> {
        let mut hold = wanted / 2;
        for _ in 0..CORRECTIONS {
            relay.hold(hold);
            let probe = self.clone();
            let mut trips: Vec<_> = joined(std::thread::spawn(move || {
                run_first()?;
                (0..TRIPS).map(|_| probe.round_trip()).collect()
            }))?;
            trips.sort_unstable();
            hold = (hold + wanted / 2).saturating_sub(trips[TRIPS / 2] / 2);
        }
        relay.hold(hold);
        Ok(())
    }

    pub(super) fn watch(&self, relay: &Relay) -> anyhow::Result<Watch> {
        let ((goes_on, ended), probe) = (mpsc::channel(), self.clone());
        let thread = std::thread::spawn(move || {
            run_first()?;
            let mut trips = vec![probe.round_trip()?];
            while ended.recv_timeout(PAUSE) == Err(mpsc::RecvTimeoutError::Timeout) {
                trips.push(probe.round_trip()?);
            }
            Ok(trips)
        });
        let cpu_seconds_before = cpu_seconds(&relay.directory)?;
        Ok(Watch {
            goes_on,
            thread,
            relay_directory: relay.directory.clone(),
            began: Instant::now(),
            cpu_seconds_before,
        })
    }
}

impl Watch {
    /// Stops the probe, and returns its results.
    pub(crate) fn end(self) -> anyhow::Result<RelayFigures> {
        drop(self.goes_on);
        let mut trips = joined(self.thread)?;
        trips.sort_unstable();
        let ms = |percent: usize| trips[trips.len() * percent / 100].as_secs_f64() * 1_000.0;
        let processors = (cpu_seconds(&self.relay_directory)? - self.cpu_seconds_before)
            / self.began.elapsed().as_secs_f64();
        Ok(RelayFigures { round_trip_p50_ms: ms(50), round_trip_p99_ms: ms(99), processors })
    }
}
