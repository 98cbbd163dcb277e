//! Draws the starts of jobs, their successes, and what an operator does to them.

use super::history::RandomHistory;
use kunci_core::command::{Acquire, Command, LeaseLasts, Proof, Release};
use kunci_core::job::{JobStart, JobView};
use kunci_types::{CloseFor, Schedule};

const HOUR_MS: u64 = 3_600_000;

impl RandomHistory {
    /// An acquire as a start. A retry keeps its schedule, and gets a new time of day.
    pub(super) fn start_job(&self, at: usize) -> Option<Command> {
        let (Command::Acquire(acquire), random) = (self.acquire(at)?, &self.random) else { return None };
        let earlier = self.memory.acquires.iter().rfind(|earlier| earlier.request_id == acquire.request_id);
        let usual = self.table(at).view().job(acquire.locks.first(), 0).filter(|_| !random.one_in(5));
        let schedule = earlier.and_then(|earlier| earlier.job).map(|start| start.schedule);
        let schedule =
            schedule.or(usual.map(|job| job.schedule)).unwrap_or_else(|| match random.below(4) as u32 {
                0 => Schedule::AtLeast(random.duration_ms()),
                attempts => Schedule::Every { period_ms: random.duration_ms(), attempts },
            });
        // Now and then the clock is off.
        let jump_ms = random.sometimes(20, || random.below(2 * HOUR_MS)).unwrap_or(HOUR_MS);
        let job = Some(JobStart { schedule, time_of_day_ms: self.wall_time().as_ms() + jump_ms - HOUR_MS });
        let is_one_lock = acquire.locks.mode().is_exclusive() && acquire.locks.resources().len() == 1;
        (is_one_lock && acquire.lasts == LeaseLasts::ForTtl)
            .then_some(Command::Acquire(Acquire { job, ..acquire }))
    }

    /// The release with which a run reports its success. It may name the lease of another start.
    pub(super) fn succeed(&self, at: usize) -> Option<Command> {
        let (resource, run) =
            self.random.any(self.jobs(at).into_iter().filter_map(|job| Some((job.resource, job.run?))))?;
        let is_like_it = |start: &&Acquire| {
            start.job.is_some() && *start.locks.first() == resource && start.owner == run.owner
        };
        let start = self.random.any(self.memory.acquires.iter().rev().filter(is_like_it).take(2))?;
        let (proof, close_for) = (Proof::LeaseId(start.lease_id), Some(CloseFor::from_ms(0)));
        Some(Command::Release(Release { resource, proof, close_for, session: None, report: None }))
    }

    pub(super) fn remove_job(&self, at: usize) -> Option<Command> {
        Some(Command::RemoveJob(self.random.any(self.jobs(at))?.resource))
    }

    pub(super) fn jobs(&self, at: usize) -> Vec<JobView> {
        self.table(at).view().jobs("", None, usize::MAX, self.wall_time().as_ms())
    }
}
