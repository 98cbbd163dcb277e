//! The hosts of one job, and their cluster: a lock table with a leader that evaluates calendars. All times are real ms since 1970.

use super::HOUR_MS;
use kunci_core::command::{
    Acquire, Command, Entry, LeaseLasts, Proof, RaiseFeatureLevel, Release, ReleaseReport, RequestIdFrom,
};
use kunci_core::event::{EventKind, ResourceChange};
use kunci_core::job::{JobStart, JobState, ScheduledTime};
use kunci_core::reply::{AcquireRefusal, AcquireReply, Reply};
use kunci_core::{FeatureLevel, LockTable};
use kunci_server::calendar::ParsedCalendar;
use kunci_types::{
    Attempt, Calendar, Caller, CloseFor, ClusterTime, JobOptions, LeaseId, LockDelay, Owner, Reason,
    RequestId, ResourceName, Schedule, Ttl, Wait,
};
use std::collections::{HashMap, VecDeque};
use std::ops::Range;

/// The longest run. Its lease needs no renewal.
pub(super) const RUN_MS_MAX: u64 = HOUR_MS / 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RunEnd {
    Success,
    Failure,
    /// The host dies, and its lease expires.
    Death,
}

#[derive(Clone, Debug)]
pub(super) struct Start {
    pub(super) at_ms: u64,
    /// The number of the scheduled time that it stands for. The table isn't told.
    pub(super) tick: usize,
    pub(super) options: JobOptions,
    pub(super) run_ms: u64,
    pub(super) end: RunEnd,
    /// How far the nodes' clocks are ahead from this start on.
    pub(super) ahead_ms: u64,
}

impl Start {
    /// A start whose run succeeds at once.
    pub(super) fn new(at_ms: u64, tick: usize, schedule: Schedule) -> Self {
        Self { at_ms, tick, options: JobOptions::of(schedule), run_ms: 0, end: RunEnd::Success, ahead_ms: 0 }
    }
}

#[derive(Debug)]
pub(super) struct Run {
    pub(super) start: Start,
    pub(super) scheduled: Option<ScheduledTime>,
    pub(super) began_ms: u64,
    pub(super) ended_ms: Option<u64>,
}

pub(super) struct Fleet {
    table: LockTable,
    calendars: HashMap<Calendar, ParsedCalendar>,
    now_ms: u64,
    /// How far real time is ahead of cluster time, which stands still during an outage.
    behind_ms: u64,
    ahead_ms: u64,
    /// The times without a leader that are still to end, in order.
    pub(super) outages: VecDeque<Range<u64>>,
    calls: u64,
    /// The starts that wait for their answer, each with the number of its call.
    standbys: Vec<(u64, Start)>,
    /// When the current run is released, and its lease.
    release: Option<(u64, LeaseId)>,
    pub(super) runs: Vec<Run>,
    pub(super) refusals: Vec<(Start, AcquireRefusal)>,
}

pub(super) fn job_name() -> ResourceName {
    ResourceName::from_log("job")
}

impl Fleet {
    pub(super) fn new(now_ms: u64) -> Self {
        #[cfg(kunci_inject)]
        super::planted::plant();
        let mut fleet = Self {
            table: LockTable::new(),
            calendars: HashMap::new(),
            now_ms,
            behind_ms: now_ms,
            ahead_ms: 0,
            outages: VecDeque::new(),
            calls: 0,
            standbys: Vec::new(),
            release: None,
            runs: Vec::new(),
            refusals: Vec::new(),
        };
        fleet.apply(Some(Command::TakeOver));
        fleet.apply(Some(Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FeatureLevel::NEWEST })));
        fleet
    }

    /// Returns whether the start has reached a leader. Otherwise its host gives up.
    pub(super) fn start(&mut self, start: Start) -> bool {
        let has_leader = self.pass_until(start.at_ms);
        if has_leader {
            (self.calls, self.ahead_ms) = (self.calls + 1, start.ahead_ms);
            self.standbys.push((self.calls, start));
            self.call(self.calls);
        }
        has_leader
    }

    /// Returns whether there is a leader at that time.
    pub(super) fn pass_until(&mut self, at_ms: u64) -> bool {
        loop {
            let deadline_ms = self.table.next_deadline().map(|at| at.as_ms() + self.behind_ms);
            let outage_ms = self.outages.front().map(|outage| outage.start);
            let next_ms =
                [deadline_ms, outage_ms, self.release.map(|(ms, _)| ms)].into_iter().flatten().min();
            let Some(next_ms) = next_ms.filter(|ms| *ms <= at_ms) else {
                self.now_ms = at_ms;
                return true;
            };
            self.now_ms = self.now_ms.max(next_ms);
            if outage_ms == Some(next_ms) {
                let Some(outage) = self.outages.pop_front_if(|outage| outage.end <= at_ms) else {
                    return false;
                };
                self.end_outage(&outage);
            } else if let Some((_, lease_id)) = self.release.take_if(|(ms, _)| *ms == next_ms) {
                self.release_run(lease_id);
            } else {
                self.apply(None);
            }
        }
    }

    pub(super) fn state(&self) -> Option<JobState> {
        self.table.view().job(&job_name(), self.time_of_day_ms()).map(|job| job.state)
    }

    /// How many runs have succeeded for each tick.
    pub(super) fn successes(&self, ticks: usize) -> Vec<usize> {
        let mut counts = vec![0; ticks];
        for run in self.runs.iter().filter(|run| run.start.end == RunEnd::Success) {
            counts[run.start.tick] += 1;
        }
        counts
    }

    fn time_of_day_ms(&self) -> u64 {
        self.now_ms + self.ahead_ms
    }

    fn end_outage(&mut self, outage: &Range<u64>) {
        (self.now_ms, self.behind_ms) = (outage.end, self.behind_ms + outage.end - outage.start);
        self.apply(Some(Command::TakeOver));
        self.apply(Some(Command::SetClock(self.time_of_day_ms())));
        for (number, _) in self.standbys.clone() {
            self.call(number);
        }
    }

    /// Sends the request of a start that has no answer yet.
    fn call(&mut self, number: u64) {
        let Some((_, start)) = self.standbys.iter().find(|(own, _)| *own == number) else { return };
        let (owner, time_of_day_ms) = (Owner::from_log("host"), self.time_of_day_ms());
        let occurrence = start.options.schedule.calendar().map(|calendar| {
            let parsed = self.calendars.entry(calendar.clone());
            let parsed = parsed.or_insert_with(|| ParsedCalendar::parse(calendar).unwrap());
            parsed.occurrence_at(time_of_day_ms).unwrap()
        });
        let ttl_ms = if start.end == RunEnd::Death { start.run_ms.max(1_000) } else { 2 * RUN_MS_MAX };
        let acquire = Acquire {
            locks: job_name().into(),
            caller: Caller::Unproven(owner.clone()),
            owner,
            request_id: RequestId::from_log(&number.to_string()),
            request_id_from: RequestIdFrom::Client,
            ttl: Some(Ttl::from_ms(ttl_ms)),
            lasts: LeaseLasts::ForTtl,
            job: Some(JobStart { options: start.options.clone(), time_of_day_ms, occurrence }.into()),
            wait: Wait::UpToMs(Wait::NO_LIMIT_MS),
            lock_delay: LockDelay::from_ms(0),
            metadata: None,
            lease_id: LeaseId::from_bytes(u128::from(number).to_be_bytes()),
            attempt: Attempt::new(number),
            session: None,
        };
        let Some(Reply::Acquire(reply)) = self.apply(Some(Command::Acquire(acquire))) else {
            panic!("an acquire has another command's reply")
        };
        self.take_answer(Attempt::new(number), reply);
    }

    fn release_run(&mut self, lease_id: LeaseId) {
        let run = self.runs.last_mut().unwrap();
        run.ended_ms = Some(self.now_ms);
        let close_for = (run.start.end == RunEnd::Success).then_some(CloseFor::from_ms(0));
        let cause = close_for.is_none().then(|| Reason::from_log("exit code 1"));
        let report = Some(Box::new(ReleaseReport { time_of_day_ms: self.time_of_day_ms(), cause }));
        let (resource, proof) = (job_name(), Proof::LeaseId(lease_id));
        self.apply(Some(Command::Release(Release { resource, proof, close_for, session: None, report })));
    }

    /// Applies an entry with this command or none, and tells the hosts that wait.
    pub(super) fn apply(&mut self, command: Option<Command>) -> Option<Reply> {
        let now = ClusterTime::from_ms(self.now_ms - self.behind_ms);
        let mut applied = self.table.apply(&Entry::new(now, Vec::from_iter(command)));
        for event in &applied.events {
            if let EventKind::Resource { change: ResourceChange::Expired { .. }, .. } = event.kind {
                let run = self.runs.last_mut().unwrap();
                assert_eq!(run.start.end, RunEnd::Death, "a living host has lost its lease: {run:?}");
                run.ended_ms = Some(self.now_ms);
            }
        }
        applied.answers.into_iter().for_each(|answer| self.take_answer(answer.attempt, answer.reply.value));
        applied.replies.pop().map(|reply| reply.value)
    }

    fn take_answer(&mut self, attempt: Attempt, reply: AcquireReply) {
        let Some(place) = self.standbys.iter().position(|(number, _)| Attempt::new(*number) == attempt)
        else {
            return;
        };
        match reply {
            AcquireReply::Queued => {}
            AcquireReply::Refused(refusal) => self.refusals.push((self.standbys.remove(place).1, refusal)),
            AcquireReply::Granted(grant) => {
                let (_, start) = self.standbys.remove(place);
                assert!(
                    self.runs.last().is_none_or(|run| run.ended_ms.is_some()),
                    "{start:?} overlaps a run"
                );
                self.release =
                    (start.end != RunEnd::Death).then_some((self.now_ms + start.run_ms, grant.lease_id));
                self.runs.push(Run {
                    start,
                    scheduled: grant.scheduled,
                    began_ms: self.now_ms,
                    ended_ms: None,
                });
            }
        }
    }
}
