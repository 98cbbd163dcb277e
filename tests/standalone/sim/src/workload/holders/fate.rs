//! The faults of a program that uses the product's own client: pauses, clock errors and death.
//!
//! The time that its clocks miss is recorded for the checks. The program itself never learns it.

use crate::faults::{CATCHES_UP_PPM, PROGRAM_FREEZE, PROGRAM_SLEW};
use crate::network::HostEnd;
use crate::randomness::Seeded;
use crate::simulation::Simulation;
use kunci_process::{Moment, Process};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// The process of a program. A clone is another handle to the same.
#[derive(Clone)]
pub(in crate::workload) struct ProgramProcess {
    pub(in crate::workload) process: Process,
    freezes: Arc<Mutex<Vec<Freeze>>>,
}

/// A time in which all clocks of a program stood still.
struct Freeze {
    /// What the program's clock showed meanwhile.
    shown: Moment,
    /// Its beginning and its length, by the simulation's clock.
    began: Instant,
    lasts: Duration,
}

impl ProgramProcess {
    pub(super) fn new(process: Process) -> Self {
        Self { process, freezes: Arc::default() }
    }

    /// How much time its clock has missed since it showed `since`.
    pub(super) fn frozen_since(&self, since: Moment) -> Duration {
        self.frozen(|freeze| freeze.shown >= since)
    }

    /// How much time its clock has missed during the last `time` that it has counted.
    pub(in crate::workload) fn frozen_within(&self, time: Duration) -> Duration {
        let now = self.process.boot_now();
        self.frozen(|freeze| now.since(freeze.shown) <= time)
    }

    fn frozen(&self, counts: impl Fn(&Freeze) -> bool) -> Duration {
        let freezes = self.freezes();
        freezes
            .iter()
            .filter(|freeze| counts(freeze))
            .map(|freeze| freeze.lasts.min(freeze.began.elapsed()))
            .sum()
    }

    fn freezes(&self) -> MutexGuard<'_, Vec<Freeze>> {
        self.freezes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Causes faults until the time of faults is over, or the program is killed.
    pub(super) async fn befall(&self, sim: &Simulation, name: &str, random: &mut Seeded) {
        loop {
            sim.rest().await;
            let quiet = Duration::from_millis(random.between(1_000, 12_000));
            if timeout(quiet, sim.calm().cancelled()).await.is_ok() {
                return self.process.set_slew(0);
            }
            if self.process.is_killed() {
                return sim.broken("simulator", || format!("{name} died by itself"));
            }
            if random.below(5) == 0 {
                let end = if random.below(2) == 0 { HostEnd::Process } else { HostEnd::Machine };
                sim.network().detach_host(name, end);
                self.process.kill();
                return sim.trace().tell(name, || "dies".to_owned());
            }
            if random.below(4) == 0 {
                let slew_ppm = if random.below(3) == 0 { CATCHES_UP_PPM } else { -CATCHES_UP_PPM };
                sim.trace().tell(name, || format!("its clocks are slewed by {slew_ppm} ppm"));
                sim.count_fault(PROGRAM_SLEW);
                self.process.set_slew(slew_ppm);
            }
            self.stand_still(sim, name, random).await;
        }
    }

    async fn stand_still(&self, sim: &Simulation, name: &str, random: &mut Seeded) {
        let lasts = Duration::from_millis(random.between(20, 6_000));
        let how = match random.below(6) {
            _ if crate::bugs::is("client_clock_stops_in_suspend") => {
                self.process.freeze();
                "is suspended"
            }
            0 | 1 => {
                self.process.suspend();
                "is suspended"
            }
            2 => {
                self.process.freeze();
                self.freezes().push(Freeze { shown: self.process.boot_now(), began: Instant::now(), lasts });
                sim.count_fault(PROGRAM_FREEZE);
                "is frozen"
            }
            _ => {
                self.process.pause();
                "stands still"
            }
        };
        sim.trace().tell(name, || format!("{how} for {lasts:?}"));
        sleep(lasts).await;
        self.process.resume();
    }
}
