//! Draws the starts of jobs, the ends of their runs, what an operator does to them, and the readings of the time of day.

use super::history::RandomHistory;
use kunci_core::FeatureLevel;
use kunci_core::command::{Acquire, Command, LeaseLasts, Proof, Release, ReleaseReport};
use kunci_core::job::{JobStart, JobView};
use kunci_server::calendar::ParsedCalendar;
use kunci_types::{Calendar, CloseFor, JobOptions, Reason, Schedule};

const HOUR_MS: u64 = 3_600_000;
/// The first two mean the same times.
const CALENDARS: [(&str, &str); 4] = [
    ("*/5 * * * * *", "UTC"),
    ("0-59/5 * * * * *", "Asia/Kolkata"),
    ("2,4,30 * * * * *", "UTC"),
    ("* * * * *", "Europe/Berlin"),
];

impl RandomHistory {
    /// An acquire as a start. A retry keeps its options, and gets a new time of day.
    pub(super) fn start_job(&self, at: usize) -> Option<Command> {
        let Command::Acquire(acquire) = self.acquire(at)? else { return None };
        let earlier = self.memory.acquires.iter().rfind(|earlier| earlier.request_id == acquire.request_id);
        let options = earlier.and_then(|earlier| earlier.job.as_ref()).map(|start| start.options.clone());
        let options = options.unwrap_or_else(|| self.job_options(at, &acquire));
        let time_of_day_ms = self.reading_ms();
        let occurrence = options.schedule.calendar().map(|calendar| {
            let find =
                if options.is_again { ParsedCalendar::latest_at } else { ParsedCalendar::occurrence_at };
            find(&ParsedCalendar::parse(calendar).unwrap(), time_of_day_ms).unwrap()
        });
        let job = Some(JobStart { options, time_of_day_ms, occurrence }.into());
        let is_one_lock = acquire.locks.mode().is_exclusive() && acquire.locks.resources().len() == 1;
        (is_one_lock && acquire.lasts == LeaseLasts::ForTtl)
            .then_some(Command::Acquire(Acquire { job, ..acquire }))
    }

    fn job_options(&self, at: usize, acquire: &Acquire) -> JobOptions {
        let (random, has_schedules) = (&self.random, self.has_schedules(at));
        let usual = self.table(at).view().job(acquire.locks.first(), 0).filter(|_| !random.one_in(5));
        let schedule = usual.map(|job| job.schedule).unwrap_or_else(|| match random.below(4) {
            0 => Schedule::AtLeast(random.duration_ms()),
            1 | 2 if has_schedules => {
                let (cron, tz) = random.one_of(CALENDARS);
                Schedule::Calendar(Calendar::from_log(cron, tz))
            }
            _ => Schedule::Every(random.duration_ms()),
        });
        let has_period = schedule.every_ms().is_some();
        JobOptions {
            schedule,
            attempts: if has_schedules || has_period { random.one_of([1, 2, 3]) } else { 3 },
            retry_after_ms: (has_schedules && random.one_in(3))
                .then(|| random.below(2) * random.duration_ms()),
            is_again: has_schedules && random.one_in(8),
            has_terminal: has_schedules && has_period && random.one_in(4),
        }
    }

    fn has_schedules(&self, at: usize) -> bool {
        self.table(at).feature_level() >= FeatureLevel::SCHEDULES
    }

    /// Now and then the clocks are off in either direction, until the next reading.
    fn reading_ms(&self) -> u64 {
        let most_ms = self.random.sometimes(12, || self.random.one_of([500, 10_000, HOUR_MS])).unwrap_or(0);
        self.wall_time().as_ms() + self.random.below(2 * most_ms + 1) - most_ms
    }

    pub(super) fn set_clock(&self, _: usize) -> Option<Command> {
        Some(Command::SetClock(self.reading_ms()))
    }

    /// What a node adds to a release that has a closing time or a cause.
    pub(super) fn release_report(&self, at: usize, cause: Option<Reason>) -> Option<Box<ReleaseReport>> {
        self.has_schedules(at).then(|| Box::new(ReleaseReport { time_of_day_ms: self.reading_ms(), cause }))
    }

    pub(super) fn succeed(&self, at: usize) -> Option<Command> {
        let (close_for, report) = (Some(CloseFor::from_ms(0)), self.release_report(at, None));
        Some(Command::Release(Release { close_for, report, ..self.release_of_run(at)? }))
    }

    pub(super) fn fail(&self, at: usize) -> Option<Command> {
        let report = Some(self.release_report(at, Some(Reason::from_log("exit code 3")))?);
        Some(Command::Release(Release { report, ..self.release_of_run(at)? }))
    }

    /// It may name the lease of another start.
    fn release_of_run(&self, at: usize) -> Option<Release> {
        let (resource, run) =
            self.random.any(self.jobs(at).into_iter().filter_map(|job| Some((job.resource, job.run?))))?;
        let is_like_it = |start: &&Acquire| {
            start.job.is_some() && *start.locks.first() == resource && start.owner == run.owner
        };
        let start = self.random.any(self.memory.acquires.iter().rev().filter(is_like_it).take(2))?;
        let proof = Proof::LeaseId(start.lease_id);
        Some(Release { resource, proof, close_for: None, session: None, report: None })
    }

    pub(super) fn remove_job(&self, at: usize) -> Option<Command> {
        Some(Command::RemoveJob(self.random.any(self.jobs(at))?.resource))
    }

    pub(super) fn jobs(&self, at: usize) -> Vec<JobView> {
        self.table(at).view().jobs("", None, usize::MAX, self.wall_time().as_ms())
    }
}
