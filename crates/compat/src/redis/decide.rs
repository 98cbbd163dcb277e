//! Runs commands and turns their effects into transactions, retrying until one succeeds.
//!
//! Every response is linearizable, and a client learns nothing from a guess.
//!
//! A command first runs on a guess: this node's own, possibly stale, state. If it would write, one transaction compares every
//! name that it looked at and does its writes, so taking or releasing a lock is one round trip. Otherwise the names are read, and
//! it runs again unless the guess was right. After a failed compare it runs on the real state. Consecutive commands in a
//! pipeline share their transaction, as long as none touches a name that an earlier one writes.

mod renewal;
mod rounds;

use crate::redis::RedisServer;
use crate::redis::answer::RedisAnswer;
use crate::redis::draft::{Footprint, RunContext};
use crate::redis::fault::CommandFault;
use crate::redis::job::KeyJob;
use crate::redis::knowledge::NameKnowledge;
use crate::redis::limits::{FULL_BUDGET, QUICK_BUDGET, UNSENT_BYTES_MAX};
use crate::redis::names::RedisDatabase;
use crate::redis::redlock::RedlockServer;
use crate::redis::release::{tag_extension, tag_wake_ups};
use crate::{Keys, ProtocolResult};
use kunci_api::{Code, Problem};
use kunci_core::key::{
    Compare, Compared, KeyOperation, KeyRange, KeyReply, KeyRequest, KeySelection, Relation,
    SMALL_TRANSACTION_SIZE_MAX, Transaction, TransactionOutcome,
};
use kunci_process::{fair, now, since, sleep, timeout};
use kunci_types::{Owner, ResourceName, Revision};
use rounds::Rounds;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::OwnedMutexGuard;

/// A command that has waited this long for its turn goes on without one.
const TURN_WITHIN: Duration = Duration::from_secs(2);
/// The clients of the leader would always win a contended key. So each node pauses once in this many turns.
const PAUSE_EVERY: u32 = 8;
const PAUSE: Duration = Duration::from_millis(1);
/// After this many successful writes in a row, a connection's transactions omit the reads of their `otherwise` branch. Those
/// repeat every name in the log. Without them a failed compare costs one more read.
const SUCCESSES_TO_OMIT_READS: u8 = 16;

/// A request may have taken effect. RESP has no response for that: after an error, the client could hold a lock without knowing
/// it.
#[derive(Debug)]
pub(crate) struct OutcomeLost;

/// Jobs that were carried out together.
#[derive(Default)]
pub(crate) struct Decided {
    pub(crate) answers: Vec<RedisAnswer>,
    pub(crate) footprint: Footprint,
    /// The cluster's revision after them; `None` if they needed no request.
    pub(crate) revision: Option<Revision>,
    /// Whether a name was blocked, as by a closure.
    pub(crate) has_met_block: bool,
}

impl Decided {
    fn refused(fault: CommandFault, jobs: usize) -> Self {
        Self { answers: vec![fault.into(); jobs], ..Self::default() }
    }
}

/// The keys as one connection uses them.
pub(crate) struct KeyUser {
    pub(crate) server: RedisServer,
    pub(crate) keys: Arc<dyn Keys>,
    pub(crate) owner: Owner,
    pub(crate) database: RedisDatabase,
    /// How many writes have succeeded since a compare failed.
    pub(crate) successes: AtomicU8,
    /// Whether a write was refused as late.
    pub(crate) was_late: AtomicBool,
}

impl KeyUser {
    /// Carries out the first of `jobs` and perhaps some that follow it, and answers each of those.
    pub(crate) async fn decide(&self, jobs: &[KeyJob], is_tracking: bool) -> Result<Decided, OutcomeLost> {
        let arrived = kunci_process::since_1970();
        let context = RunContext {
            database: self.database,
            arrived,
            time_of_day: arrived,
            has_tags: self.server.own_tag(&*self.keys).is_some(),
            is_tracking,
            budget: QUICK_BUDGET,
            subscribers: &self.server.subscribers,
        };
        Rounds::new(self, jobs, context).decide().await
    }

    /// Reads names at one instant; one result for each.
    pub(crate) async fn read(
        &self,
        names: &[ResourceName],
    ) -> ProtocolResult<(TransactionOutcome, Revision)> {
        let mut read = self.carry_out(ranges(names.iter())).await;
        // A read has no effect, whatever its outcome.
        if let Err(problem) = &mut read
            && CommandFault::of(problem).is_none()
        {
            **problem = Problem::new(Code::NoLeader, "the leader didn't answer a read");
        }
        read
    }

    /// Carries out operations without a condition.
    pub(crate) async fn carry_out(
        &self,
        then: Vec<KeyOperation>,
    ) -> ProtocolResult<(TransactionOutcome, Revision)> {
        let owner = self.owner.clone();
        self.transact(Transaction { owner, compares: Vec::new(), then, otherwise: Vec::new() }).await
    }

    /// Waits until no other client of this node is retrying a write of `name`.
    async fn wait_for_turn(
        &self,
        name: &ResourceName,
        knowledge: &mut NameKnowledge<'_>,
    ) -> Option<OwnedMutexGuard<u32>> {
        let mutex = self.server.write_turns.of(name);
        if let Ok(turn) = Arc::clone(&mutex).try_lock_owned() {
            return Some(turn);
        }
        knowledge.forget_facts();
        let mut turn = timeout(TURN_WITHIN, mutex.lock_owned()).await.ok()?;
        *turn = turn.wrapping_add(1);
        if *turn % PAUSE_EVERY == 0 {
            sleep(PAUSE).await;
        }
        Some(turn)
    }

    /// Runs jobs from the first on. If that one is long, it runs again alone, in its caller's turn.
    async fn run(
        &self,
        jobs: &[KeyJob],
        knowledge: &mut NameKnowledge<'_>,
        context: RunContext<'_>,
    ) -> (Vec<RedisAnswer>, Footprint) {
        fair::yield_if_due().await;
        let quick = self.run_together(jobs, knowledge, context);
        if !quick.1.is_over_budget {
            return quick;
        }
        let full = RunContext { budget: FULL_BUDGET, ..context };
        let turn = fair::turn(fair::LargeRequest::Write).await;
        turn.run(|| self.run_together(&jobs[..1], knowledge, full)).await
    }

    /// Runs jobs from the first on, as many as one transaction can decide.
    fn run_together(
        &self,
        jobs: &[KeyJob],
        knowledge: &mut NameKnowledge<'_>,
        mut context: RunContext<'_>,
    ) -> (Vec<RedisAnswer>, Footprint) {
        let (mut answers, mut all, mut bytes) = (Vec::new(), Footprint::default(), 0);
        let size = |footprint: &Footprint| 2 * footprint.looked.len() + footprint.write_count();
        let redlock = self.server.own_tag(&*self.keys).map(|node| RedlockServer {
            keys: &*self.keys,
            node,
            patterns: &self.server.settings.redlock_keys.0,
        });
        let began = (jobs.len() > 1).then(now);
        knowledge.forget_guesses();
        for job in jobs {
            let (answer, mut one) = match &redlock {
                Some(redlock) => redlock.run(job, knowledge, context),
                None => job.run(knowledge, context, &[]),
            };
            // Each job makes its own random choices.
            context.arrived += Duration::from_micros(1);
            if self.server.has_time_of_day() {
                tag_wake_ups(&mut one);
                tag_extension(&mut one);
            }
            // A job that needs no request doesn't share the error of one.
            let differs = one.is_empty() != all.is_empty();
            // A transaction writes each name only once: otherwise a release and the next grant would share a fencing token.
            let overlaps =
                one.looked.keys().chain(one.written.keys()).any(|name| all.written.contains_key(name));
            bytes += answer.size() + one.value_bytes();
            let is_full = size(&all) + size(&one) > SMALL_TRANSACTION_SIZE_MAX || bytes > UNSENT_BYTES_MAX;
            if !answers.is_empty() && (overlaps || differs || is_full || one.is_over_budget) {
                break;
            }
            if answers.is_empty() {
                all = one;
            } else {
                all.extend(one);
            }
            answers.push(answer);
            if all.is_over_budget || began.is_some_and(|began| since(began) > QUICK_BUDGET.time) {
                break;
            }
        }
        (answers, all)
    }

    /// Commits what scripts do that only extend keys. That ends no lock, and a refusal could cost their holder its own.
    async fn extend(&self, footprint: &Footprint) -> ProtocolResult<(TransactionOutcome, Revision)> {
        self.keys.allow_late(true);
        let written = self.write(footprint).await;
        self.keys.allow_late(false);
        written
    }

    async fn write(&self, footprint: &Footprint) -> ProtocolResult<(TransactionOutcome, Revision)> {
        let looked = &footprint.looked;
        let compares = looked.iter().map(|(name, changed)| Compare {
            name: name.clone(),
            relation: Relation::Equal,
            with: Compared::Changed(*changed),
        });
        let has_room = 2 * looked.len() + footprint.write_count() <= SMALL_TRANSACTION_SIZE_MAX;
        let successes = self.successes.load(Relaxed);
        let reads_on_failure = has_room && successes < SUCCESSES_TO_OMIT_READS;
        let transaction = Transaction {
            owner: self.owner.clone(),
            compares: compares.collect(),
            then: footprint.operations().collect(),
            otherwise: if reads_on_failure { ranges(looked.keys()) } else { Vec::new() },
        };
        let (outcome, revision) = self.transact(transaction).await?;
        self.successes.store(if outcome.succeeded { successes.saturating_add(1) } else { 0 }, Relaxed);
        Ok((outcome, revision))
    }

    async fn transact(&self, transaction: Transaction) -> ProtocolResult<(TransactionOutcome, Revision)> {
        let answer = self.keys.ask(KeyRequest::Transact(transaction)).await?;
        match answer.reply {
            KeyReply::Transacted(outcome) => Ok((outcome, answer.revision)),
            _ => Err(Problem::new(Code::OutcomeUnknown, "the answer is not a transaction's").into()),
        }
    }
}

fn ranges<'a>(names: impl Iterator<Item = &'a ResourceName>) -> Vec<KeyOperation> {
    names.map(|name| KeyOperation::Range(KeyRange::of(KeySelection::One(name.clone())))).collect()
}
