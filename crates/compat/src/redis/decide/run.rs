//! Runs jobs on what is known of their names. Nothing here sends a request.

use super::group::{Group, GroupRules, contested_name};
use super::{KeyUser, WaitingJobs};
use crate::redis::clock::ClockUse;
use crate::redis::draft::{NameSource, RunContext};
use crate::redis::job::{KeyJob, Run};
use crate::redis::knowledge::NameKnowledge;
use crate::redis::limits::{FULL_BUDGET, HOT_GROUP_TIME_MAX, QUICK_BUDGET, ScriptBudget};
use crate::redis::permits::{check_pops, tag_permits};
use crate::redis::redlock::RedlockServer;
use crate::redis::release::{check_holders, tag_extension, tag_wake_ups};
use kunci_process::{fair, now, since};
use kunci_types::ResourceName;
use std::time::Duration;

/// The jobs that may follow a connection's first.
pub(super) struct LaterJobs<'a> {
    /// The rest of its pipeline.
    pub(super) own: &'a [KeyJob],
    /// The name whose turn it has.
    pub(super) hot: Option<&'a ResourceName>,
    pub(super) waiting: Vec<&'a WaitingJobs>,
    pub(super) may_overlap: bool,
}

impl KeyUser {
    /// Runs the first job of a group, on new guesses.
    pub(super) async fn run_first(
        &self,
        job: &KeyJob,
        knowledge: &mut NameKnowledge<'_>,
        context: &mut RunContext<'_>,
    ) -> Run {
        knowledge.forget_guesses();
        self.run_to_end(job, knowledge, context).await
    }

    /// Adds as many jobs to a group as one transaction can decide. No connection overtakes another. Returns the budget
    /// that they have needed.
    pub(super) async fn run_later(
        &self,
        group: &mut Group,
        jobs: LaterJobs<'_>,
        knowledge: &mut NameKnowledge<'_>,
        mut context: RunContext<'_>,
    ) -> ScriptBudget {
        let (began, is_hot) = (now(), jobs.hot.is_some());
        let rules = GroupRules { may_overlap: jobs.may_overlap, is_hot };
        let waiting = jobs.waiting.iter().map(|waiting| (&waiting.user, &waiting.jobs[..]));
        for (connection, (user, pipeline)) in [(self, jobs.own)].into_iter().chain(waiting).enumerate() {
            context.database = user.database;
            for job in pipeline {
                // A run on a guessed time only shows which names have to be read.
                let may_be_long = is_hot && !group.footprint.has_guessed_time;
                if since(began) > if may_be_long { HOT_GROUP_TIME_MAX } else { QUICK_BUDGET.time } {
                    return context.budget;
                }
                // Each job makes its own random choices.
                context.arrived += Duration::from_micros(1);
                if is_hot && group.footprint.clock_use == ClockUse::Reads {
                    context.time_of_day += Duration::from_micros(1);
                    group.time_ahead = Some(context.time_of_day);
                }
                let run = if is_hot {
                    self.run_to_end(job, &mut group.over(knowledge), &mut context).await
                } else {
                    self.run(job, &mut group.over(knowledge), context).await
                };
                let is_first = connection == group.answers.len();
                // A hot name and other names must not wait for each other.
                let belongs = match jobs.hot {
                    Some(hot) => is_first || run.1.looked.contains_key(hot),
                    None => contested_name(&run.1).is_none_or(|name| self.server.hot.queue(name).is_none()),
                };
                // A closure must see each change by itself: in one commit, a returned permit would hide a taken one.
                let mut rewritten =
                    run.1.written.keys().filter(|name| group.footprint.written.contains_key(*name));
                let is_hidden = rewritten.any(|name| self.keys.is_closed(name));
                match (belongs && !is_hidden && group.add(connection, run, rules), is_first) {
                    (true, _) => {}
                    (false, true) => return context.budget,
                    (false, false) => break,
                }
            }
        }
        context.budget
    }

    /// Runs one job, and raises the budget of `context` if it needs more.
    async fn run_to_end(
        &self,
        job: &KeyJob,
        source: &mut (impl NameSource + Send),
        context: &mut RunContext<'_>,
    ) -> Run {
        let run = self.run(job, source, *context).await;
        if !run.1.is_over_budget || context.budget == FULL_BUDGET {
            return run;
        }
        context.budget = FULL_BUDGET;
        self.run(job, source, *context).await
    }

    /// Runs one job. With the full budget it waits for its caller's turn, and gets a thread to itself.
    pub(super) async fn run(
        &self,
        job: &KeyJob,
        source: &mut (impl NameSource + Send),
        context: RunContext<'_>,
    ) -> Run {
        if context.budget == QUICK_BUDGET {
            fair::yield_if_due().await;
            return self.run_here(job, source, context);
        }
        let turn = fair::turn(fair::LargeRequest::Write).await;
        turn.run(|| self.run_here(job, source, context)).await
    }

    fn run_here(&self, job: &KeyJob, source: &mut dyn NameSource, context: RunContext<'_>) -> Run {
        let (keys, patterns) = (&*self.keys, &self.server.settings.redlock_keys.0[..]);
        let (answer, mut footprint) = match self.server.own_tag(keys) {
            Some(node) => RedlockServer { keys, node, patterns }.run(job, source, context),
            None => job.run(source, context, &[]),
        };
        let is_closed = |name: &ResourceName| keys.is_closed(name);
        if let Err(fault) = check_holders(&footprint).and_then(|()| check_pops(&footprint, is_closed)) {
            return (fault.into(), footprint.without_writes());
        }
        tag_wake_ups(&mut footprint);
        tag_permits(&mut footprint, source, is_closed);
        tag_extension(&mut footprint);
        (answer, footprint)
    }
}
