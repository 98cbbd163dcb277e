//! The rounds in which jobs are decided. Each runs them, sends at most one request, and learns from its answer.

use super::renewal::{Parts, is_renewal, only_extends};
use super::{Decided, KeyUser, OutcomeLost};
use crate::ProtocolResult;
use crate::redis::answer::RedisAnswer;
use crate::redis::clock::{ClockUse, DayReading};
use crate::redis::draft::{Footprint, RunContext, too_many_names};
use crate::redis::fault::{CommandFault, is_passing};
use crate::redis::job::KeyJob;
use crate::redis::knowledge::{GuessUse, NameKnowledge};
use crate::redis::limits::{NAMES_MAX, ROUNDS_MAX};
use crate::redis::release::Omitted;
use kunci_api::{Code, Problem};
use kunci_core::key::{TRANSACTION_BYTES_MAX, TRANSACTION_SIZE_MAX, TransactionOutcome};
use kunci_types::Revision;
use std::sync::atomic::Ordering::Relaxed;

/// After this many attempts, the first command of a pipeline is retried alone, so that a contended name doesn't hold up the
/// others.
const SHARED_ROUNDS_MAX: usize = 3;

/// What the rounds so far have found.
pub(super) struct Rounds<'a> {
    user: &'a KeyUser,
    jobs: &'a [KeyJob],
    context: RunContext<'a>,
    knowledge: NameKnowledge<'a>,
    time: Option<DayReading>,
    omitted: Omitted,
    revision: Option<Revision>,
    /// Whether another client has changed a name first.
    has_lost: bool,
}

impl<'a> Rounds<'a> {
    pub(super) fn new(user: &'a KeyUser, jobs: &'a [KeyJob], context: RunContext<'a>) -> Self {
        let knowledge = NameKnowledge::new(&*user.keys);
        Self {
            user,
            jobs,
            context,
            knowledge,
            time: None,
            omitted: Omitted::Nothing,
            revision: None,
            has_lost: false,
        }
    }

    pub(super) async fn decide(&mut self) -> Result<Decided, OutcomeLost> {
        let (user, mut turn) = (self.user, None);
        for round in 0..ROUNDS_MAX {
            if round == SHARED_ROUNDS_MAX {
                self.jobs = &self.jobs[..1];
            }
            let (answers, mut footprint) = user.run(self.jobs, &mut self.knowledge, self.context).await;
            self.omitted.remove_from(&mut footprint);
            if let Some(name) = footprint.written.keys().next().filter(|_| turn.is_none())
                && (self.has_lost || user.server.write_turns.is_wanted(name))
            {
                (turn, self.time) = (Some(user.wait_for_turn(name, &mut self.knowledge).await), None);
                continue;
            }
            let is_script = answers.len() == 1 && matches!(self.jobs[0], KeyJob::Script(..));
            let is_renewal = is_script && is_renewal(&footprint);
            if is_renewal && (has_too_many(&footprint) || footprint.value_bytes() > TRANSACTION_BYTES_MAX) {
                return Box::pin(user.renew_in_parts(&self.jobs[..1], self.context, Parts::Large)).await;
            }
            if has_too_many(&footprint)
                && (self.knowledge.is_certain(&footprint) || footprint.looked.len() > NAMES_MAX)
            {
                return Ok(Decided::refused(too_many_names(), 1));
            }
            let problem = match self.settle(&answers, &footprint).await {
                Ok(true) => {
                    let has_met_block = self.knowledge.has_met_block();
                    return Ok(Decided { answers, footprint, revision: self.revision, has_met_block });
                }
                Ok(false) => continue,
                Err(problem) => problem,
            };
            let fault = CommandFault::of(&problem).ok_or(OutcomeLost)?;
            // After an error, ioredis and Lettuce don't repeat a script, which may be a renewal. On a new connection they do. A plain
            // command gets the error, because they might also repeat a `DEL` that their program has given up.
            if problem.is_late() && answers.len() == 1 {
                if is_script {
                    return Err(OutcomeLost);
                }
                user.was_late.store(true, Relaxed);
            }
            if is_passing(&problem) && problem.code != Code::RateLimited && !problem.is_late() {
                return Ok(Decided::refused(fault, answers.len()));
            }
            if is_renewal && problem.code == Code::OutOfPolicy && footprint.written.len() > 1 {
                return Box::pin(user.renew_in_parts(&self.jobs[..1], self.context, Parts::OfOneKey)).await;
            }
            // The refusal may be that of any job, and must not change the answers of the others.
            self.jobs = &self.jobs[..1];
            if answers.len() == 1 && !self.try_otherwise(&problem, &footprint) {
                return Ok(Decided::refused(fault, 1));
            }
        }
        Ok(Decided::refused(CommandFault::contended(), 1))
    }

    /// Commits a run, or finds out what it has only guessed. Returns whether the run counts.
    async fn settle(&mut self, answers: &[RedisAnswer], footprint: &Footprint) -> ProtocolResult<bool> {
        let (is_certain, has_time) = (self.knowledge.is_certain(footprint), self.has_time_for(footprint));
        // A time that was too early is asked again only after a read, because the next guess could be newer still.
        if !has_time && (is_certain || self.time.is_none()) {
            let reading =
                Box::pin(self.user.server.time_of_day(&*self.user.keys, footprint.clock_use)).await?;
            (self.time, self.context.time_of_day) = (Some(reading), reading.time);
            return Ok(false);
        }
        let may_count = self.knowledge.trust == GuessUse::Writes
            && has_time
            && !(footprint.is_timed || has_too_many(footprint));
        let is_worth_a_try =
            may_count && !answers.iter().any(|answer| matches!(answer, RedisAnswer::Error(_)));
        let names = || footprint.looked.keys().cloned().collect::<Vec<_>>();
        let (outcome, at) = match (is_certain, footprint.written.is_empty()) {
            (true, true) => return Ok(true),
            (_, false) if is_certain || is_worth_a_try => {
                let (outcome, at) = self.write(answers.len(), footprint).await?;
                if outcome.succeeded {
                    self.revision = Some(at);
                    return Ok(true);
                }
                // A write on a guess may have failed only because this node is behind.
                self.has_lost |= is_certain;
                (outcome, at)
            }
            _ => self.user.read(&names()).await?,
        };
        self.knowledge.learn(names(), outcome.results);
        self.revision = Some(at);
        // A script that has used up its budget would only do so again, after all the other long scripts of its caller.
        let is_final = is_worth_a_try || (may_count && footprint.is_over_budget);
        Ok(is_final && footprint.written.is_empty() && self.knowledge.confirms(footprint))
    }

    /// Commits the run of the first `count` jobs.
    async fn write(
        &self,
        count: usize,
        footprint: &Footprint,
    ) -> ProtocolResult<(TransactionOutcome, Revision)> {
        if only_extends(footprint)
            && !self.knowledge.may_shorten(footprint)
            && self.jobs[..count].iter().all(|job| matches!(job, KeyJob::Script(..)))
        {
            return self.user.extend(footprint).await;
        }
        self.user.write(footprint).await
    }

    /// Whether the run had a time of day that is good for what it did.
    fn has_time_for(&self, footprint: &Footprint) -> bool {
        let is_after_changes = |at| footprint.looked.values().all(|changed| *changed <= at);
        match footprint.clock_use {
            ClockUse::None => true,
            ClockUse::Converts => self.time.is_some(),
            ClockUse::Reads => self.time.and_then(|time| time.revision).is_some_and(is_after_changes),
        }
    }

    /// Learns from the refusal of one job. Returns whether another round may end differently.
    fn try_otherwise(&mut self, problem: &Problem, footprint: &Footprint) -> bool {
        if is_passing(problem) {
            return false;
        }
        if let (KeyJob::Script(..), Some(more)) = (&self.jobs[0], self.omitted.next(footprint)) {
            self.omitted = more;
            return true;
        }
        self.knowledge.learn_of_block(problem)
            || (!self.knowledge.is_certain(footprint) && self.knowledge.distrust(problem, footprint))
    }
}

fn has_too_many(footprint: &Footprint) -> bool {
    footprint.looked.len() + footprint.write_count() > TRANSACTION_SIZE_MAX
}
