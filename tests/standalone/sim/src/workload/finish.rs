//! Ends the work of the clients (the load): first a time without faults, then a last test that kills the leader
//! (`finish/trial.rs`), and then no new work begins.

mod trial;

use crate::simulation::Simulation;
use kunci_replica::Lead;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

/// How long the cluster may take to be well after the last fault.
const SETTLES_WITHIN: Duration = Duration::from_secs(3);
/// How long everything has to be well before the load ends.
const WELL_FOR: Duration = Duration::from_secs(9);

/// A client's write to the protected store that is still in flight.
type Arrival = std::pin::Pin<Box<dyn Future<Output = ()> + Send>>;

/// The time without faults.
#[derive(Clone, Copy, Default)]
struct FaultFreePeriod {
    since: Option<Instant>,
    until: Option<Instant>,
}

/// Tells clients when to stop, and delivers their writes in flight. A clone is a handle to the same state.
#[derive(Clone)]
pub(super) struct Finish {
    finished: CancellationToken,
    well: Arc<Mutex<FaultFreePeriod>>,
    arrivals: mpsc::UnboundedSender<Arrival>,
}

impl Finish {
    /// Begins to watch the cluster. Also starts the task that delivers writes in flight, outside of all client processes, so that
    /// a client's death doesn't stop them.
    pub(super) fn watch(sim: &Simulation) -> Self {
        let (arrivals, mut arriving) = mpsc::unbounded_channel::<Arrival>();
        tokio::spawn(async move {
            while let Some(arrival) = arriving.recv().await {
                tokio::spawn(arrival);
            }
        });
        let finish = Self { finished: CancellationToken::new(), well: Arc::default(), arrivals };
        tokio::spawn(finish.clone().look(sim.clone()));
        finish
    }

    async fn look(self, sim: Simulation) {
        sim.calm().cancelled().await;
        while !sim.announced().iter().all(is_whole) {
            sleep(Duration::from_millis(50)).await;
        }
        // A slowed connection is silent until its late data has arrived. That is no node's fault, so the time without faults
        // begins only afterwards.
        let settled = Instant::now() + SETTLES_WITHIN;
        sleep_until(sim.network().last_arrival().map_or(settled, |late| late.max(settled))).await;
        self.well().since = Some(Instant::now());
        sleep(WELL_FOR).await;
        self.well().until = Some(Instant::now());
        match sim.plan().cells {
            Some(_) => crate::cells::check_moves_end(&sim).await,
            None => trial::kill_the_leader(&sim).await,
        }
        self.finished.cancel();
    }

    fn well(&self) -> MutexGuard<'_, FaultFreePeriod> {
        self.well.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether nothing new should begin.
    pub(super) fn is_finished(&self) -> bool {
        self.finished.is_cancelled()
    }

    /// Waits until nothing new should begin.
    pub(super) async fn finished(&self) {
        self.finished.cancelled().await;
    }

    /// Whether the time without faults has begun. This stays true after the last test has killed the leader.
    pub(super) fn is_well(&self) -> bool {
        self.well().since.is_some()
    }

    /// Whether the time without faults has begun, and the last test hasn't.
    pub(super) fn is_still_well(&self) -> bool {
        matches!(*self.well(), FaultFreePeriod { since: Some(_), until: None })
    }

    /// The time in which everything was well, in µs of simulated time.
    pub(super) fn well_us(&self, sim: &Simulation) -> Option<Range<u64>> {
        let us = |at: Instant| u64::try_from((at - sim.began()).as_micros()).unwrap_or(u64::MAX);
        let FaultFreePeriod { since, until } = *self.well();
        Some(us(since?)..us(until?))
    }

    /// Runs a write that its sender can't stop any more.
    pub(super) fn deliver(&self, arrival: impl Future<Output = ()> + Send + 'static) {
        // The receiver lives as long as the runtime.
        let _ = self.arrivals.send(Box::pin(arrival));
    }
}

/// Whether every node lives and knows a leader.
fn is_whole(sim: &Simulation) -> bool {
    sim.names().iter().all(|name| {
        let node = sim.with_machine(name, |machine| machine.process.clone()).flatten();
        let replica = node.filter(|node| !node.process.is_paused()).and_then(|node| node.replica());
        replica.is_some_and(|replica| !matches!(replica.lead(), Lead::Nobody { .. }))
    })
}
