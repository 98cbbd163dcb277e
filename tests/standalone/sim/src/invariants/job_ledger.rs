//! Follows the jobs through the logs of all cells, with no code of the lock table, and checks each entry.
//!
//! - `job_one_success`: a scheduled time has one success. Without a calendar, successes come no faster than the periods, and no run
//!   begins sooner than a refused start was told. But a start after a quiet half period may begin anew.
//! - `job_attempts`: runs come no faster than the attempts of the periods.
//! - `job_scheduled_time`: a run gets the scheduled time of its start.
//! - `job_done`: `done` follows a success, which is for the start's scheduled time, or at most a period old.
//! - `job_taken_over`: no attached standby waits for a job that is free, and `attempts_used` follows that many failures.
//! - `job_standbys_leave`: none stays after the success of its period, or after the time of day at which that period ends.
//! - `job_runs_apart`: no run begins before the last one has ended.
//! - `job_record`: the cluster shows the job's last success, also after a move.
//!
//! The time of day jumps during the faults. So where time must have passed, the ledger counts by whichever clock has advanced most
//! from one step to the next. Where it must not have passed, cluster time counts. Once a job has had a start by hand or with another
//! schedule, its periods are left to the trial, which knows what each start should get.
#![cfg_attr(not(kunci_inject), expect(dead_code, reason = "only the nodes' hooks report entries"))]

mod history;
mod start;

use crate::simulation::Simulation;
use crate::workload::JOBS;
use history::JobHistory;
use kunci_core::command::{Acquire, Command, Release};
use kunci_core::event::{Event, EventKind, Requester, ResourceChange};
use kunci_core::job::JobRefusal;
use kunci_core::reply::{AcquireRefusal, AcquireReply, AppliedEntry, Reply};
use kunci_core::{LockTable, RequestKey};
use kunci_types::{Attempt, FencingToken, LogIndex, ResourceName};
use start::DecidedStart;
use std::collections::{BTreeMap, BTreeSet};

/// The jobs so far.
#[derive(Default)]
pub(crate) struct JobLedger {
    /// The last entry that any node has applied, by the place of its cluster.
    applied: BTreeMap<usize, LogIndex>,
    jobs: BTreeMap<ResourceName, JobHistory>,
    /// The job and the start of each call that stands by.
    standbys: BTreeMap<Attempt, (ResourceName, DecidedStart)>,
    /// The start of each request that has got a run or stood by. Its retries bring later times along, which don't count.
    requests: BTreeMap<RequestKey, DecidedStart>,
}

/// Something that an entry has done to a job.
enum JobStep {
    /// A start has come. It may be the retry of a standby.
    Started(DecidedStart),
    /// That start was decided as a new one.
    Admitted,
    /// It was the retry of a standby, which goes on waiting.
    StillWaits(DecidedStart),
    /// It was the retry of a standby that had been sent away as done.
    DoneAgain(DecidedStart),
    /// A standby's wait is over after this many ms of cluster time.
    TimedOut(DecidedStart, u64),
    /// A start has got a run with this token and this scheduled time.
    Granted(DecidedStart, FencingToken, Option<u64>),
    Ended(RunEnd),
    Refused(DecidedStart, JobRefusal),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RunEnd {
    Succeeded,
    Failed,
    /// Its grant has reached nobody.
    Abandoned,
}

/// A step, with its place in the entry and its job.
type PlacedStep = (u32, ResourceName, JobStep);

impl JobLedger {
    /// Checks an entry when the first node has applied it.
    pub(super) fn check_entry(
        &mut self,
        sim: &Simulation,
        index: LogIndex,
        commands: &[Command],
        results: &AppliedEntry,
        table: &LockTable,
    ) {
        if self.applied.get(&sim.place()).is_some_and(|applied| index <= *applied) {
            return;
        }
        self.applied.insert(sim.place(), index);
        let mut steps = self.starts(commands, results, table);
        steps.extend(results.events.iter().filter_map(|event| self.step_of(event, commands, results)));
        for answer in &results.answers {
            if let Some((name, start)) = self.standbys.remove(&answer.attempt)
                && let AcquireReply::Refused(AcquireRefusal::Job(refusal)) = &answer.reply.value
            {
                steps.push((answer.reply.place, name, JobStep::Refused(start, refusal.clone())));
            }
        }
        // The sort is stable, so within one place a start comes before its events, and those before the answers to standbys.
        steps.sort_by_key(|(place, ..)| *place);
        for (_, name, step) in &steps {
            self.jobs.retain(|_, job| !job.is_lost(sim));
            if let JobStep::Started(start) = step {
                self.jobs.entry(name.clone()).or_insert_with(|| JobHistory::new(sim, name, start, table));
            }
            self.jobs.get_mut(name).into_iter().for_each(|job| job.take(sim, step, table));
        }
        let names: BTreeSet<_> = steps.iter().map(|(_, name, _)| name).collect();
        for job in
            names.into_iter().filter(|name| is_settled(table, name)).filter_map(|name| self.jobs.get(name))
        {
            job.check_table(sim, table);
        }
    }

    fn starts(&mut self, commands: &[Command], results: &AppliedEntry, table: &LockTable) -> Vec<PlacedStep> {
        let mut steps = Vec::new();
        for (command, reply) in commands.iter().zip(&results.replies) {
            let Command::Acquire(Acquire { job: Some(start), locks, attempt, caller, request_id, .. }) =
                command
            else {
                continue;
            };
            let Reply::Acquire(answer) = &reply.value else { continue };
            let (name, request) = (locks.first(), RequestKey::new(caller, request_id));
            let (start, earlier) = (DecidedStart::of(start, table), self.requests.get(&request).cloned());
            let is_admitted =
                results.events.iter().any(|event| event.place == reply.place && admits(event, &request));
            let further = match (answer, earlier) {
                _ if is_admitted => {
                    self.requests.insert(request.clone(), start.clone());
                    vec![JobStep::Admitted]
                }
                (AcquireReply::Queued, Some(earlier)) => vec![JobStep::StillWaits(earlier)],
                (
                    AcquireReply::Refused(AcquireRefusal::Job(JobRefusal::Done { again_in_ms: 0 })),
                    Some(earlier),
                ) => {
                    vec![JobStep::DoneAgain(earlier)]
                }
                (AcquireReply::Refused(AcquireRefusal::Job(refusal)), _) => {
                    vec![JobStep::Admitted, JobStep::Refused(start.clone(), refusal.clone())]
                }
                (AcquireReply::Refused(_), _) if table.misplaced(name).is_some() => continue,
                _ => Vec::new(),
            };
            if let (AcquireReply::Queued, Some(first)) = (answer, self.requests.get(&request)) {
                self.standbys.insert(*attempt, (name.clone(), first.clone()));
            }
            let own = [JobStep::Started(start)].into_iter().chain(further);
            steps.extend(own.map(|step| (reply.place, name.clone(), step)));
        }
        steps
    }

    fn step_of(&self, event: &Event, commands: &[Command], results: &AppliedEntry) -> Option<PlacedStep> {
        let EventKind::Resource {
            resource, change, span, requester: Requester::Request { request, .. }, ..
        } = &event.kind
        else {
            return None;
        };
        if !resource.as_str().starts_with(JOBS) {
            return None;
        }
        // The host's own word counts, and not what the table has made of it.
        let reports_success = commands.iter().zip(&results.replies).any(|(command, reply)| {
            reply.place == event.place
                && matches!(command, Command::Release(Release { close_for: Some(_), .. }))
        });
        let start = self.requests.get(request).cloned();
        let step = match change {
            ResourceChange::Granted { token, .. } => {
                JobStep::Granted(start?, *token, scheduled_ms(*token, results))
            }
            ResourceChange::TimedOut => JobStep::TimedOut(start?, span.as_ref()?.ms),
            ResourceChange::Released { .. } if reports_success => JobStep::Ended(RunEnd::Succeeded),
            ResourceChange::Released { .. }
            | ResourceChange::Expired { .. }
            | ResourceChange::Forced { .. } => JobStep::Ended(RunEnd::Failed),
            ResourceChange::Abandoned { .. } => JobStep::Ended(RunEnd::Abandoned),
            _ => return None,
        };
        Some((event.place, resource.clone(), step))
    }
}

/// Whether a request joins the queue by this event, or is granted without a wait.
fn admits(event: &Event, own: &RequestKey) -> bool {
    let EventKind::Resource { change, span, requester: Requester::Request { request, .. }, .. } = &event.kind
    else {
        return false;
    };
    request == own
        && matches!((change, span), (ResourceChange::Queued, _) | (ResourceChange::Granted { .. }, None))
}

/// The scheduled time that an entry has answered with the grant of this token.
fn scheduled_ms(token: FencingToken, results: &AppliedEntry) -> Option<u64> {
    let replies = results.replies.iter().filter_map(|reply| match &reply.value {
        Reply::Acquire(answer) => Some(answer),
        _ => None,
    });
    replies.chain(results.answers.iter().map(|answer| &answer.reply.value)).find_map(|answer| match answer {
        AcquireReply::Granted(grant) if grant.token == token => Some(grant.scheduled?.ms),
        _ => None,
    })
}

/// Whether the table serves a name, and has nothing left to do about it.
fn is_settled(table: &LockTable, name: &ResourceName) -> bool {
    let moves = table.federation().is_some_and(|view| view.moves.iter().any(|one| one.shard.contains(name)));
    !table.is_behind() && table.misplaced(name).is_none() && !moves
}
