//! Follows the jobs through the logs of all cells, with no code of the lock table, and checks each entry.
//!
//! - `job_one_success`: successes come no faster than the periods, and no run begins sooner than a refused start was told.
//! - `job_attempts`: runs come no faster than the attempts of the periods.
//! - `job_done`: `done` follows a success, which is at most a period old.
//! - `job_taken_over`: no attached standby waits for a job that is free, and `attempts_used` follows that many failures.
//! - `job_standbys_leave`: none stays after the success of its period, or for much longer than a period.
//! - `job_runs_apart`: no run begins before the last one has ended.
//! - `job_record`: the cluster shows the job's last success, also after a move.
//!
//! The time of day jumps during the faults. So where time must have passed, the ledger counts by whichever clock has advanced most
//! from one start to the next. Where it must not have passed, cluster time counts.
#![cfg_attr(not(kunci_inject), expect(dead_code, reason = "only the nodes' hooks report entries"))]

mod history;

use crate::simulation::Simulation;
use crate::workload::JOBS;
use history::JobHistory;
use kunci_core::LockTable;
use kunci_core::command::{Acquire, Command, Release};
use kunci_core::event::{Event, EventKind, ResourceChange};
use kunci_core::job::{JobRefusal, JobStart};
use kunci_core::reply::{AcquireRefusal, AcquireReply, AppliedEntry, Reply};
use kunci_types::{Attempt, FencingToken, LogIndex, ResourceName};
use std::collections::{BTreeMap, BTreeSet};

/// The jobs so far.
#[derive(Default)]
pub(crate) struct JobLedger {
    /// The last entry that any node has applied, by the place of its cluster.
    applied: BTreeMap<usize, LogIndex>,
    jobs: BTreeMap<ResourceName, JobHistory>,
    /// The job of each call that stands by.
    standbys: BTreeMap<Attempt, ResourceName>,
}

/// Something that an entry has done to a job.
#[derive(Clone, Copy)]
enum JobStep {
    /// A start has come. It may be the retry of a standby.
    Started(JobStart),
    /// That start was decided as a new one.
    Admitted,
    Granted(FencingToken),
    Ended(RunEnd),
    Refused(JobRefusal),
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
        steps.extend(results.events.iter().filter_map(|event| of_event(event, commands, results)).flatten());
        for answer in &results.answers {
            let name = self.standbys.remove(&answer.attempt);
            steps.extend(
                name.zip(refusal(&answer.reply.value)).map(|(name, step)| (answer.reply.place, name, step)),
            );
        }
        // The sort is stable, so within one place a start comes before its events, and those before the answers to standbys.
        steps.sort_by_key(|(place, ..)| *place);
        for (_, name, step) in &steps {
            self.jobs.retain(|_, job| !job.is_lost(sim));
            if let JobStep::Started(start) = step {
                self.jobs.entry(name.clone()).or_insert_with(|| JobHistory::new(sim, name, *start, table));
            }
            self.jobs.get_mut(name).into_iter().for_each(|job| job.take(sim, *step, table.now().as_ms()));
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
            let Command::Acquire(Acquire { job: Some(start), locks, attempt, .. }) = command else {
                continue;
            };
            let Reply::Acquire(answer) = &reply.value else { continue };
            let (name, refusal) = (locks.first(), refusal(answer));
            if matches!(answer, AcquireReply::Refused(_))
                && refusal.is_none()
                && table.misplaced(name).is_some()
            {
                continue;
            }
            if *answer == AcquireReply::Queued {
                self.standbys.insert(*attempt, name.clone());
            }
            let own = [Some(JobStep::Started(*start)), refusal.map(|_| JobStep::Admitted), refusal];
            steps.extend(own.into_iter().flatten().map(|step| (reply.place, name.clone(), step)));
        }
        steps
    }
}

fn refusal(answer: &AcquireReply) -> Option<JobStep> {
    let AcquireReply::Refused(AcquireRefusal::Job(refusal)) = answer else { return None };
    Some(JobStep::Refused(*refusal))
}

fn of_event(event: &Event, commands: &[Command], results: &AppliedEntry) -> Option<Vec<PlacedStep>> {
    let EventKind::Resource { resource, change, span, .. } = &event.kind else { return None };
    if !resource.as_str().starts_with(JOBS) {
        return None;
    }
    // The host's own word counts, and not what the table has made of it.
    let reports_success = commands.iter().zip(&results.replies).any(|(command, reply)| {
        reply.place == event.place && matches!(command, Command::Release(Release { close_for: Some(_), .. }))
    });
    let steps = match change {
        ResourceChange::Queued => vec![JobStep::Admitted],
        ResourceChange::Granted { token, .. } if span.is_none() => {
            vec![JobStep::Admitted, JobStep::Granted(*token)]
        }
        ResourceChange::Granted { token, .. } => vec![JobStep::Granted(*token)],
        ResourceChange::Released { .. } if reports_success => vec![JobStep::Ended(RunEnd::Succeeded)],
        ResourceChange::Released { .. } | ResourceChange::Expired { .. } | ResourceChange::Forced { .. } => {
            vec![JobStep::Ended(RunEnd::Failed)]
        }
        ResourceChange::Abandoned { .. } => vec![JobStep::Ended(RunEnd::Abandoned)],
        _ => return None,
    };
    Some(steps.into_iter().map(|step| (event.place, resource.clone(), step)).collect())
}

/// Whether the table serves a name, and has nothing left to do about it.
fn is_settled(table: &LockTable, name: &ResourceName) -> bool {
    let moves = table.federation().is_some_and(|view| view.moves.iter().any(|one| one.shard.contains(name)));
    !table.is_behind() && table.misplaced(name).is_none() && !moves
}
