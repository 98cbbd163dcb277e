//! The rounds in which jobs are decided. Each runs them, and then waits for a hot name, or asks the leader and learns from its
//! answer.

use super::group::{Group, contested_name};
use super::renewal::{Parts, is_renewal, only_extends};
use super::run::LaterJobs;
use super::sharing::{SharedTurn, may_be_refused};
use super::{Decided, KeyUser, OutcomeLost, WaitingJobs};
use crate::ProtocolResult;
use crate::redis::answer::RedisAnswer;
use crate::redis::clock::{ClockUse, DayReading, advance_time};
use crate::redis::draft::{Footprint, RunContext, too_many_names};
use crate::redis::fault::{CommandFault, is_passing};
use crate::redis::hot::{NameQueue, WaitEnd, WaitKind};
use crate::redis::job::KeyJob;
use crate::redis::knowledge::{GuessUse, NameKnowledge};
use crate::redis::limits::{QUICK_BUDGET, ROUNDS_MAX};
use crate::redis::release::Omitted;
use kunci_api::wire::{Code, Problem};
use kunci_core::key::{TRANSACTION_BYTES_MAX, TransactionOutcome};
use kunci_types::{ResourceName, Revision};
use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::Arc;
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
    /// Whether the jobs may share a transaction with other jobs on the same names.
    may_share: bool,
    turn: Option<SharedTurn>,
    /// Whether it has waited for a hot name. It does so only once.
    has_waited: bool,
    /// Whether it has been overdue, and has to be served all the same.
    must_be_served: bool,
}

type JobQueue = NameQueue<WaitingJobs, Box<Decided>>;
/// `Break` ends the decision, and `Continue` asks for another round.
type Step = ControlFlow<Result<Decided, OutcomeLost>>;

impl<'a> Rounds<'a> {
    pub(super) fn new(
        user: &'a KeyUser,
        jobs: &'a [KeyJob],
        context: RunContext<'a>,
        may_share: bool,
    ) -> Self {
        let mut knowledge = NameKnowledge::new(&*user.keys);
        let watches_absent = jobs[0].absent_watched().is_some();
        if watches_absent {
            knowledge.trust = GuessUse::Names;
        }
        Self {
            user,
            jobs,
            context,
            knowledge,
            time: None,
            omitted: Omitted::Nothing,
            revision: None,
            has_lost: false,
            may_share: may_share && !watches_absent,
            turn: None,
            has_waited: false,
            must_be_served: false,
        }
    }

    pub(super) async fn decide(&mut self) -> Result<Decided, OutcomeLost> {
        let decided = self.run_rounds().await.break_value();
        let decided = decided.unwrap_or_else(|| Ok(Decided::refused(CommandFault::contended(), 1)))?;
        // Only an unknown outcome is also that of the waiters.
        self.return_waiters();
        Ok(decided)
    }

    async fn run_rounds(&mut self) -> Step {
        // A script may be long, so it isn't run only to find out which name it has to wait for.
        let first_key = self.jobs[0].first_key_of_script().and_then(|key| self.user.database.name(key).ok());
        if let Some(queue) = first_key.and_then(|name| self.queue_for(&name)).filter(|queue| queue.is_busy())
        {
            Box::pin(self.wait(&queue)).await?;
        }
        for round in 0..ROUNDS_MAX {
            if round == SHARED_ROUNDS_MAX && self.turn.is_none() {
                self.jobs = &self.jobs[..1];
            }
            self.run_round().await?;
        }
        Continue(())
    }

    async fn run_round(&mut self) -> Step {
        let user = self.user;
        let (answer, mut footprint) =
            user.run_first(&self.jobs[0], &mut self.knowledge, &mut self.context).await;
        self.omitted.remove_from(&mut footprint);
        if let Some(queue) = contested_name(&footprint).and_then(|name| self.queue_for(name)) {
            return Box::pin(self.wait(&queue)).await;
        }
        if self.has_lost && self.turn.as_ref().is_some_and(SharedTurn::is_overdue) {
            self.refuse_if_allowed(&footprint)?;
        }
        let mut group = Group::new((answer, footprint));
        if self.jobs.len() > 1 || self.turn.is_some() {
            Box::pin(self.add_later_jobs(&mut group)).await;
        }
        let footprint = &group.footprint;
        let is_renewal = self.is_one_script(&group) && is_renewal(footprint);
        if is_renewal && (footprint.is_large() || footprint.value_bytes() > TRANSACTION_BYTES_MAX) {
            return self.renew_in_parts(Parts::Large).await;
        }
        if footprint.has_too_many_puts() && self.knowledge.is_certain(footprint) {
            return Break(Ok(Decided::refused(too_many_names(), 1)));
        }
        self.check_absent(footprint).await?;
        match self.settle(&group).await {
            Ok(true) => Break(Ok(self.finish(group))),
            Ok(false) => Continue(()),
            Err(problem) => self.handle_refusal(&problem, &group).await,
        }
    }

    /// Aborts an `EXEC` if a key that was absent at its `WATCH` has come and gone. No compare shows that, so such a job first reads
    /// its names, and the events up to that read decide.
    async fn check_absent(&self, footprint: &Footprint) -> Step {
        if let (Some(absent), Some(read_at)) = (self.jobs[0].absent_watched(), self.revision)
            && self.knowledge.is_certain(footprint)
            && self.user.server.node.has_changed(absent, read_at).await
        {
            return Break(Ok(Decided { answers: vec![RedisAnswer::NilList], ..Decided::default() }));
        }
        Continue(())
    }

    /// The queue in which a write of this name has to wait.
    fn queue_for(&self, name: &ResourceName) -> Option<Arc<JobQueue>> {
        let hot = &self.user.server.hot;
        let may_wait = || self.user.keys.may_read(name);
        match (self.has_waited, self.has_lost) {
            (true, _) => None,
            (false, true) => may_wait().then(|| hot.make_hot(name)),
            (false, false) => hot.queue(name).filter(|_| may_wait()),
        }
    }

    /// Waits until this connection has the turn, or another has decided its jobs.
    async fn wait(&mut self, queue: &Arc<JobQueue>) -> Step {
        (self.has_waited, self.has_lost, self.time) = (true, false, None);
        loop {
            let work = self.user.waiting_with(if self.may_share { self.jobs } else { &[] });
            let kind = if self.must_be_served { WaitKind::Unlimited } else { WaitKind::Limited };
            let end = queue.wait(work, kind).await;
            if !matches!(end, WaitEnd::FreeTurn(_)) {
                self.knowledge.forget_facts();
            }
            match end {
                WaitEnd::FreeTurn(turn) | WaitEnd::PassedTurn(turn) => {
                    self.turn = Some(SharedTurn::new(turn, self.knowledge.has_facts()));
                    return Continue(());
                }
                WaitEnd::Done(decided) => return Break(Ok(*decided)),
                WaitEnd::Unknown => return Break(Err(OutcomeLost)),
                WaitEnd::Stuck => return Continue(()),
                WaitEnd::Overdue => {
                    self.knowledge.forget_guesses();
                    let quick = RunContext { budget: QUICK_BUDGET, ..self.context };
                    let (_, footprint) = self.user.run(&self.jobs[0], &mut self.knowledge, quick).await;
                    self.refuse_if_allowed(&footprint)?;
                }
            }
        }
    }

    /// Deals with a first job that is overdue.
    fn refuse_if_allowed(&mut self, footprint: &Footprint) -> Step {
        if !self.must_be_served && may_be_refused(footprint, &mut self.knowledge) {
            return Break(Ok(Decided::refused(CommandFault::overdue(), 1)));
        }
        self.must_be_served = true;
        Continue(())
    }

    /// Adds the rest of the pipeline, and the jobs of those who wait for the same name.
    async fn add_later_jobs(&mut self, group: &mut Group) {
        if let Some(turn) = self.turn.as_mut().filter(|_| self.may_share)
            && turn.take_waiters(self.user)
        {
            // The time of day may have been read before they arrived.
            self.time = None;
        }
        let later = LaterJobs {
            own: &self.jobs[1..],
            hot: self.turn.as_ref().map(SharedTurn::name),
            waiting: self.turn.as_ref().map(SharedTurn::waiting_jobs).unwrap_or_default(),
            may_overlap: self.may_share,
        };
        self.context.budget = self.user.run_later(group, later, &mut self.knowledge, self.context).await;
        if let Some(turn) = &mut self.turn {
            turn.note_run(group);
        }
    }

    fn return_waiters(&mut self) {
        self.turn.iter_mut().for_each(|turn| turn.keep_waiters(0));
    }

    fn is_one_script(&self, group: &Group) -> bool {
        group.job_count() == 1 && matches!(self.jobs[0], KeyJob::Script(..))
    }

    async fn renew_in_parts(&self, parts: Parts) -> Step {
        Break(Box::pin(self.user.renew_in_parts(&self.jobs[0], self.context, parts)).await)
    }

    /// Answers the waiters of a group that counts, and returns this connection's part.
    fn finish(&mut self, mut group: Group) -> Decided {
        if let Some(turn) = &mut self.turn {
            turn.answer_waiters(&mut group, self.revision);
        }
        Decided {
            answers: group.answers.swap_remove(0),
            footprint: group.footprint,
            revision: self.revision,
            has_met_block: self.knowledge.has_met_block(),
            is_closed: false,
        }
    }

    async fn handle_refusal(&mut self, problem: &Problem, group: &Group) -> Step {
        let Some(fault) = CommandFault::of(problem) else { return Break(Err(OutcomeLost)) };
        let (footprint, is_alone, is_script) =
            (&group.footprint, group.job_count() == 1, self.is_one_script(group));
        // After an error, ioredis and Lettuce don't repeat a script, which may be a renewal. On a new connection they do. A plain
        // command gets the error, because they might also repeat a `DEL` that their program has given up.
        if problem.is_late() && is_alone {
            if is_script {
                return Break(Err(OutcomeLost));
            }
            self.user.was_late.store(true, Relaxed);
        }
        if is_passing(problem) && problem.code != Code::RateLimited && !problem.is_late() {
            return Break(Ok(Decided::refused(fault, group.answers[0].len())));
        }
        if is_script
            && is_renewal(footprint)
            && problem.code == Code::OutOfPolicy
            && footprint.written.len() > 1
        {
            return self.renew_in_parts(Parts::OfOneKey).await;
        }
        // The refusal may be that of any job, and must not change the answers of the others.
        (self.jobs, self.may_share) = (&self.jobs[..1], false);
        self.return_waiters();
        if is_alone && !self.try_otherwise(problem, footprint) {
            return Break(Ok(Decided {
                is_closed: problem.code == Code::Closed,
                ..Decided::refused(fault, 1)
            }));
        }
        Continue(())
    }

    /// Commits a run, or finds out what it has only guessed. Returns whether the run counts.
    async fn settle(&mut self, group: &Group) -> ProtocolResult<bool> {
        let footprint = &group.footprint;
        let (is_certain, has_time) = (self.knowledge.is_certain(footprint), self.has_time_for(footprint));
        // A time that was too early is asked again only after a read, because the next guess could be newer still.
        if !has_time && (is_certain || self.time.is_none()) {
            let reading =
                Box::pin(self.user.server.time_of_day(&*self.user.keys, footprint.clock_use)).await?;
            (self.time, self.context.time_of_day) = (Some(reading), reading.time);
            return Ok(false);
        }
        if let Some(time) = group.time_ahead.filter(|_| has_time) {
            Box::pin(advance_time(&*self.user.keys, time)).await?;
        }
        let may_count = self.knowledge.trust == GuessUse::Writes
            && has_time
            && !(footprint.has_guessed_time || footprint.has_too_many_puts());
        let is_error = |answer| matches!(answer, &RedisAnswer::Error(_));
        let is_worth_a_try = may_count && !group.answers.iter().flatten().any(is_error);
        let names = || footprint.looked.keys().cloned().collect::<Vec<_>>();
        self.turn.iter_mut().for_each(SharedTurn::before_request);
        let (outcome, at) = match (is_certain, footprint.written.is_empty()) {
            (true, true) => return Ok(true),
            (_, false) if is_certain || is_worth_a_try => {
                let (outcome, at) = self.write(group).await?;
                if outcome.succeeded {
                    self.revision = Some(at);
                    return Ok(true);
                }
                // A write on a guess may have failed only because this node is behind.
                self.has_lost |= self.knowledge.has_facts();
                self.turn.iter_mut().for_each(SharedTurn::note_failed_write);
                (outcome, at)
            }
            _ => self.user.read(&names()).await?,
        };
        self.knowledge.learn(names(), outcome.results);
        self.revision = Some(at);
        // A script that has used up its budget would only do so again, after all the other long scripts of its caller.
        let is_final = !footprint.is_timed && (is_worth_a_try || (may_count && footprint.is_over_budget));
        Ok(is_final && footprint.written.is_empty() && self.knowledge.confirms(footprint))
    }

    async fn write(&self, group: &Group) -> ProtocolResult<(TransactionOutcome, Revision)> {
        let footprint = &group.footprint;
        if only_extends(footprint) && !self.knowledge.may_shorten(footprint) && self.has_only_scripts(group) {
            return self.user.extend(footprint).await;
        }
        let creator = self.turn.as_ref().and_then(|turn| turn.creator(group));
        creator.unwrap_or(self.user).write(footprint).await
    }

    fn has_only_scripts(&self, group: &Group) -> bool {
        let waiting = self.turn.iter().flat_map(SharedTurn::waiting_jobs).map(|waiting| &waiting.jobs[..]);
        let pipelines = [self.jobs].into_iter().chain(waiting).zip(&group.answers);
        pipelines
            .flat_map(|(jobs, answers)| &jobs[..answers.len()])
            .all(|job| matches!(job, KeyJob::Script(..)))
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
