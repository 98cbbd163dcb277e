//! Runs commands and turns their effects into transactions, retrying until one succeeds.
//!
//! Every response is linearizable, and a client learns nothing from a guess.
//!
//! A command first runs on a guess: this node's own, possibly stale, state. If it would write, one transaction compares every
//! name that it looked at and does its writes, so taking or releasing a lock is one round trip. Otherwise the names are read, and
//! it runs again unless the guess was right. After a failed compare it runs on the real state. Consecutive commands in a
//! pipeline share their transaction, and so do the commands of several connections that wait for a hot name.

mod group;
mod renewal;
mod rounds;
mod run;
mod sharing;

use crate::redis::RedisServer;
use crate::redis::answer::RedisAnswer;
use crate::redis::draft::{Footprint, RunContext, too_many_bytes};
use crate::redis::fault::CommandFault;
use crate::redis::job::KeyJob;
use crate::redis::limits::{QUICK_BUDGET, READ_BYTES_MAX};
use crate::redis::names::RedisDatabase;
use crate::{Keys, ProtocolResult};
use kunci_api::wire::{Code, Problem};
use kunci_core::key::{
    Compare, Compared, KeyOperation, KeyRange, KeyReply, KeyRequest, KeySelection, Relation,
    SMALL_TRANSACTION_SIZE_MAX, TRANSACTION_SIZE_MAX, Transaction, TransactionOutcome,
};
use kunci_types::{Owner, ResourceName, Revision};
use rounds::Rounds;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering::Relaxed};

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
    /// Whether the answer is the error of a closure.
    pub(crate) is_closed: bool,
}

impl Decided {
    fn refused(fault: CommandFault, jobs: usize) -> Self {
        Self { answers: vec![fault.into(); jobs], ..Self::default() }
    }
}

/// What a connection that waits for a hot name wants done.
pub(crate) struct WaitingJobs {
    user: KeyUser,
    /// Empty if only the connection itself may decide them.
    jobs: Vec<KeyJob>,
}

/// What a connection's `CLIENT TRACKING` means for its next jobs. A client that tracks keys must hear of each later write, so its
/// jobs don't share a commit with a write of their keys.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TrackingUse {
    Off,
    SkipsReads,
    TracksReads,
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
    pub(crate) async fn decide(
        &self,
        jobs: &[KeyJob],
        tracking: TrackingUse,
    ) -> Result<Decided, OutcomeLost> {
        let arrived = kunci_process::since_1970();
        let context = RunContext {
            database: self.database,
            arrived,
            time_of_day: arrived,
            is_tracking: tracking == TrackingUse::TracksReads,
            budget: QUICK_BUDGET,
            subscribers: &self.server.subscribers,
        };
        Rounds::new(self, jobs, context, tracking == TrackingUse::Off).decide().await
    }

    /// These jobs, for another connection to decide.
    fn waiting_with(&self, jobs: &[KeyJob]) -> WaitingJobs {
        let user = Self {
            server: self.server.clone(),
            keys: Arc::clone(&self.keys),
            owner: self.owner.clone(),
            database: self.database,
            successes: AtomicU8::default(),
            was_late: AtomicBool::default(),
        };
        WaitingJobs { user, jobs: jobs.to_vec() }
    }

    /// Reads names at one instant; one result for each.
    pub(crate) async fn read(
        &self,
        names: &[ResourceName],
    ) -> ProtocolResult<(TransactionOutcome, Revision)> {
        // A run that takes all names for free hasn't counted their values.
        let guesses = names.iter().filter_map(|name| self.keys.guess(name));
        if names.len() > TRANSACTION_SIZE_MAX
            && guesses.map(|key| key.value.as_bytes().len()).sum::<usize>() > READ_BYTES_MAX
        {
            return Err(Problem::new(Code::TooLarge, too_many_bytes()).into());
        }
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
