//! Stops a script that has used its budget, or whose command kunci has refused.
//!
//! Once stopped, a script fails at each further step, so `pcall` can't keep it going.

use crate::redis::fault::CommandFault;
use crate::redis::limits::ScriptBudget;
use kunci_process::now;
use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;
use tokio::time::Instant;

/// Reading the processor time is a system call, so it is done only this often.
const CHECK_EVERY: Duration = Duration::from_millis(1);

/// Why a script was stopped.
#[derive(Clone)]
pub(super) enum Stop {
    OverBudget(CommandFault),
    Refused(CommandFault),
}

/// The use of one budget.
pub(super) struct Meter {
    budget: ScriptBudget,
    steps: u32,
    /// How many keys the scripts have looked at.
    pub(super) keys: u32,
    next_check: Instant,
    /// The thread's processor time at the start. Time during which the thread doesn't run must not count.
    began: Duration,
    pub(super) stop: Option<Stop>,
}

impl Meter {
    pub(super) fn new(budget: ScriptBudget) -> Self {
        Self { budget, steps: 0, keys: 0, next_check: now() + CHECK_EVERY, began: thread_time(), stop: None }
    }

    /// Counts a step, and says whether the script may go on.
    pub(super) fn step(&mut self) -> bool {
        if self.stop.is_some() {
            return false;
        }
        let ScriptBudget { steps, time, time_per_key } = self.budget;
        self.steps += 1;
        if self.steps > steps {
            self.stop_at(format_args!("{steps} steps"));
        } else if now() >= self.next_check {
            self.next_check = now() + CHECK_EVERY;
            let time = time + time_per_key * self.keys;
            if thread_time().saturating_sub(self.began) > time {
                self.stop_at(format_args!("{} ms", time.as_millis()));
            }
        }
        self.stop.is_none()
    }

    fn stop_at(&mut self, limit: std::fmt::Arguments<'_>) {
        self.stop =
            Some(Stop::OverBudget(CommandFault::refused(format_args!("the script takes more than {limit}"))));
    }
}

fn thread_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}
