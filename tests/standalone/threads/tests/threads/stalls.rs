//! The scheduler: it lets threads stand still at random steps, mostly until no other one can go on.
//!
//! Every choice follows from the run's number. A race here needs one thread to stand between two neighbouring steps while a
//! command goes all the way through the others. Shuttle's random scheduler hardly ever does that, and its PCT too seldom for CI.

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use shuttle::scheduler::{Schedule, Scheduler, Task, TaskId};

/// Each run picks one of these numbers n. At each step, the running thread then stalls with a chance of 1 in n.
const STALL_EVERY: [u32; 3] = [3, 8, 32];
/// Normally the thread that stalled last resumes first. With a chance of 1 in this number, a random one resumes instead.
const OUT_OF_TURN_EVERY: u32 = 2;

pub(crate) struct Stalls {
    runs: std::ops::Range<u64>,
    random: Xoshiro256PlusPlus,
    stall_every: u32,
    /// In the order in which they stalled.
    stalled: Vec<TaskId>,
}

impl Stalls {
    pub(crate) fn new(runs: u64) -> Self {
        Self {
            runs: 0..runs,
            random: Xoshiro256PlusPlus::seed_from_u64(0),
            stall_every: 1,
            stalled: Vec::new(),
        }
    }
}

impl Scheduler for Stalls {
    fn new_execution(&mut self) -> Option<Schedule> {
        let run = self.runs.next()?;
        self.random = Xoshiro256PlusPlus::seed_from_u64(run);
        self.stall_every = STALL_EVERY[self.random.random_range(..STALL_EVERY.len())];
        self.stalled.clear();
        Some(Schedule::new(run))
    }

    fn next_task(
        &mut self,
        runnable: &[&Task],
        current: Option<TaskId>,
        is_yielding: bool,
    ) -> Option<TaskId> {
        // Shuttle also offers parked threads. To wake one without a cause would hide a lost wake-up.
        let awake: Vec<_> =
            runnable.iter().filter(|task| !task.can_spuriously_wakeup()).map(|task| task.id()).collect();
        if is_yielding && current.is_some_and(|current| awake.contains(&current)) {
            // The thread is spinning until another thread has done something, so all stalls end.
            self.stalled.clear();
        } else if self.random.random_ratio(1, self.stall_every) {
            self.stalled.extend(current);
        }
        self.stalled.retain(|stalled| awake.contains(stalled));
        if self.stalled.len() == awake.len() {
            let is_in_turn = !self.random.random_ratio(1, OUT_OF_TURN_EVERY);
            let at = if is_in_turn { awake.len() - 1 } else { self.random.random_range(..awake.len()) };
            return Some(self.stalled.remove(at));
        }
        let at = self.random.random_range(..awake.len() - self.stalled.len());
        awake.into_iter().filter(|id| !self.stalled.contains(id)).nth(at)
    }

    fn next_u64(&mut self) -> u64 {
        self.random.random()
    }
}
