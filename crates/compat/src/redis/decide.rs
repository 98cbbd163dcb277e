//! Runs commands and turns their effects into transactions, retrying until one succeeds.
//!
//! Every response is linearizable, and a client learns nothing from a guess.
//!
//! A command first runs on a guess: this node's own, possibly stale, state. If it would write, one transaction compares every
//! name that it looked at and does its writes, so taking or releasing a lock is one round trip. Otherwise the names are read and
//! it runs again. A failed compare returns the state for the next run. Consecutive commands in a pipeline share their
//! transaction, as long as none touches a name that an earlier one writes.

use crate::redis::answer::RedisAnswer;
use crate::redis::draft::{Footprint, NameSource, NameState, too_many_names};
use crate::redis::fault::{CommandFault, is_passing};
use crate::redis::job::KeyJob;
use crate::redis::limits::ROUNDS_MAX;
use crate::redis::names::RedisDatabase;
use crate::{DoorResult, Keys};
use kunci_api::{Code, Problem};
use kunci_core::key::{
    Compare, Compared, KeyOperation, KeyRange, KeyReply, KeyRequest, KeySelection, OperationResult, Relation,
    TRANSACTION_SIZE_MAX, Transaction, TransactionOutcome,
};
use kunci_types::{Owner, ResourceName};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The TTL reported for a blocked name when the real time isn't known. Clients that sleep for that time then ask again.
const BLOCKED_MS: u64 = 1_000;
/// After this many attempts, the first command of a pipeline is retried alone, so that a contended name doesn't hold up the
/// others.
const SHARED_ROUNDS_MAX: usize = 3;

/// A request may have taken effect. RESP has no response for that: after an error, the client could hold a lock without knowing
/// it.
#[derive(Debug)]
pub(crate) struct OutcomeLost;

/// The keys as one connection uses them.
pub(crate) struct KeyUser {
    pub(crate) keys: Arc<dyn Keys>,
    pub(crate) owner: Owner,
    pub(crate) database: RedisDatabase,
}

impl KeyUser {
    /// Carries out the first of `jobs` and perhaps some that follow it, and answers each of those.
    pub(crate) async fn decide(&self, mut jobs: &[KeyJob]) -> Result<Vec<RedisAnswer>, OutcomeLost> {
        let mut knowledge = NameKnowledge::new(&*self.keys);
        for round in 0..ROUNDS_MAX {
            if round == SHARED_ROUNDS_MAX {
                jobs = &jobs[..1];
            }
            let (answers, footprint) = self.run(jobs, &mut knowledge);
            let is_certain = footprint.looked.keys().all(|name| knowledge.facts.contains_key(name));
            let is_too_large = footprint.looked.len() + footprint.write_count() > TRANSACTION_SIZE_MAX;
            let is_worth_a_try = knowledge.trust == GuessUse::Writes
                && !(footprint.is_timed || is_too_large)
                && !answers.iter().any(|answer| matches!(answer, RedisAnswer::Error(_)));
            let names: Vec<ResourceName> = footprint.looked.keys().cloned().collect();
            let asked = match (is_certain, footprint.written.is_empty()) {
                (true, true) => return Ok(answers),
                (true, false) if is_too_large => return Ok(vec![too_many_names().into()]),
                (_, false) if is_certain || is_worth_a_try => match self.write(&footprint).await {
                    Ok(outcome) if outcome.succeeded => return Ok(answers),
                    asked => asked,
                },
                _ => self.read(&names).await,
            };
            match asked {
                Ok(outcome) => knowledge.learn(names, outcome.results),
                Err(problem) => {
                    let fault = CommandFault::of(&problem).ok_or(OutcomeLost)?;
                    if is_passing(&problem) {
                        return Ok(vec![fault.into(); answers.len()]);
                    }
                    if knowledge.learn_of_block(&problem) {
                        continue;
                    }
                    if answers.len() == 1 && (is_certain || !knowledge.distrust(&problem, &footprint)) {
                        return Ok(vec![fault.into()]);
                    }
                    jobs = &jobs[..1];
                }
            }
        }
        Ok(vec![CommandFault::contended().into()])
    }

    /// Reads names at one instant; one result for each.
    pub(crate) async fn read(&self, names: &[ResourceName]) -> DoorResult<TransactionOutcome> {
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
    pub(crate) async fn carry_out(&self, then: Vec<KeyOperation>) -> DoorResult<TransactionOutcome> {
        let owner = self.owner.clone();
        self.transact(Transaction { owner, compares: Vec::new(), then, otherwise: Vec::new() }).await
    }

    /// Runs jobs from the first on, as many as one transaction can decide.
    fn run(&self, jobs: &[KeyJob], knowledge: &mut NameKnowledge<'_>) -> (Vec<RedisAnswer>, Footprint) {
        let (mut answers, mut all) = (Vec::new(), Footprint::default());
        let size = |footprint: &Footprint| 2 * footprint.looked.len() + footprint.write_count();
        knowledge.guesses.clear();
        for job in jobs {
            let (answer, one) = job.run(knowledge, self.database);
            // A transaction writes each name only once: otherwise a release and the next grant would share a fencing token.
            let overlaps =
                one.looked.keys().chain(one.written.keys()).any(|name| all.written.contains_key(name));
            if !answers.is_empty() && (overlaps || size(&all) + size(&one) > TRANSACTION_SIZE_MAX) {
                break;
            }
            answers.push(answer);
            all.looked.extend(one.looked);
            all.written.extend(one.written);
            all.replaced.extend(one.replaced);
            all.is_timed |= one.is_timed;
        }
        (answers, all)
    }

    async fn write(&self, footprint: &Footprint) -> DoorResult<TransactionOutcome> {
        let looked = &footprint.looked;
        let compares = looked.iter().map(|(name, changed)| Compare {
            name: name.clone(),
            relation: Relation::Equal,
            with: Compared::Changed(*changed),
        });
        let has_room = 2 * looked.len() + footprint.write_count() <= TRANSACTION_SIZE_MAX;
        self.transact(Transaction {
            owner: self.owner.clone(),
            compares: compares.collect(),
            then: footprint.operations().collect(),
            otherwise: if has_room { ranges(looked.keys()) } else { Vec::new() },
        })
        .await
    }

    async fn transact(&self, transaction: Transaction) -> DoorResult<TransactionOutcome> {
        match self.keys.ask(KeyRequest::Transact(transaction)).await?.reply {
            KeyReply::Transacted(outcome) => Ok(outcome),
            _ => Err(Problem::new(Code::OutcomeUnknown, "the answer is not a transaction's").into()),
        }
    }
}

/// What a guess may be used for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum GuessUse {
    /// To try a write.
    Writes,
    /// To choose the names that are read.
    Names,
    /// Nothing: a name that wasn't read is assumed to be free.
    Nothing,
}

/// What is known of names while one command is decided.
struct NameKnowledge<'a> {
    keys: &'a dyn Keys,
    trust: GuessUse,
    /// States that were all read at the same instant.
    facts: BTreeMap<ResourceName, NameState>,
    /// The guesses of the current attempt.
    guesses: BTreeMap<ResourceName, NameState>,
    /// Names for which a put was refused. A read shows these names as free.
    blocked: BTreeMap<ResourceName, NameState>,
}

impl<'a> NameKnowledge<'a> {
    fn new(keys: &'a dyn Keys) -> Self {
        let [facts, guesses, blocked] = Default::default();
        Self { keys, trust: GuessUse::Writes, facts, guesses, blocked }
    }

    fn learn(&mut self, names: Vec<ResourceName>, results: Vec<OperationResult>) {
        if results.len() < names.len() && self.trust == GuessUse::Writes {
            // The transaction was too large to also read the names, and a write based on the same guess would fail again.
            self.trust = GuessUse::Names;
        }
        let states = names.into_iter().zip(results).map(|(name, result)| {
            let held = result.keys.into_iter().next().map(NameState::Held);
            let state = held.or_else(|| self.blocked.get(&name).cloned()).unwrap_or(NameState::Free);
            (name, state)
        });
        self.facts = states.collect();
    }

    /// If the error says that a name is blocked, as by a lock-delay, records that and returns `true`.
    fn learn_of_block(&mut self, problem: &Problem) -> bool {
        let (Code::Held | Code::LockDelay | Code::Closed | Code::WaitersAhead, Some(name)) =
            (problem.code, &problem.resource)
        else {
            return false;
        };
        let (name, remaining_ms) = (ResourceName::from_log(name), problem.remaining_ms.unwrap_or(BLOCKED_MS));
        let state = NameState::Blocked { code: problem.code.as_str(), remaining_ms };
        self.facts = BTreeMap::from([(name.clone(), state.clone())]);
        self.blocked.insert(name, state);
        true
    }

    /// Whether the command has to run again with fewer guesses before its client may see an error. A script can turn a guessed
    /// value into a name or a TTL, which the error would quote.
    fn distrust(&mut self, problem: &Problem, footprint: &Footprint) -> bool {
        let lacks_right = matches!(problem.code, Code::Forbidden | Code::Unauthenticated);
        // The first name that a run looks at depends on no guess.
        let is_one_name = footprint.looked.len() == 1
            && footprint.written.keys().all(|name| footprint.looked.contains_key(name));
        self.trust = match self.trust {
            GuessUse::Nothing => return false,
            _ if lacks_right && is_one_name => return false,
            GuessUse::Writes if !lacks_right => GuessUse::Names,
            GuessUse::Writes | GuessUse::Names => GuessUse::Nothing,
        };
        true
    }
}

impl NameSource for NameKnowledge<'_> {
    fn state(&mut self, name: &ResourceName) -> NameState {
        if let Some(state) = self.facts.get(name).or_else(|| self.guesses.get(name)) {
            return state.clone();
        }
        let guess = if self.trust == GuessUse::Nothing { None } else { self.keys.guess(name) };
        let state = guess.map_or(NameState::Free, NameState::Held);
        self.guesses.insert(name.clone(), state.clone());
        state
    }

    fn fact(&self, name: &ResourceName) -> Option<&NameState> {
        self.facts.get(name).or_else(|| self.blocked.get(name))
    }
}

fn ranges<'a>(names: impl Iterator<Item = &'a ResourceName>) -> Vec<KeyOperation> {
    names.map(|name| KeyOperation::Range(KeyRange::of(KeySelection::One(name.clone())))).collect()
}
