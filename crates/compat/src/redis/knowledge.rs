//! What is known of names while one command is decided: what the leader has said, and what this node guesses.

use crate::Keys;
use crate::redis::draft::{Footprint, NameSource, NameState};
use crate::redis::number::integer;
use crate::redis::value::RedisType;
use kunci_api::wire::{Code, Problem};
use kunci_core::key::{KeyLife, OperationResult};
use kunci_types::ResourceName;
use std::collections::BTreeMap;

/// The longest TTL reported for a blocked name. Clients sleep for that time, and no message wakes them if the name opens earlier.
const BLOCKED_MS: u64 = 1_000;

/// What a guess may be used for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum GuessUse {
    /// To try a write.
    Writes,
    /// To choose the names that are read.
    Names,
    /// Nothing: a name that wasn't read is assumed to be free.
    Nothing,
}

/// What is known of names while one command is decided.
pub(crate) struct NameKnowledge<'a> {
    keys: &'a dyn Keys,
    pub(crate) trust: GuessUse,
    /// States that were all read at the same instant.
    facts: BTreeMap<ResourceName, NameState>,
    /// The guesses of the current attempt.
    guesses: BTreeMap<ResourceName, NameState>,
    /// Names for which a put was refused. A read shows these names as free.
    blocked: BTreeMap<ResourceName, NameState>,
}

impl<'a> NameKnowledge<'a> {
    pub(crate) fn new(keys: &'a dyn Keys) -> Self {
        let [facts, guesses, blocked] = Default::default();
        Self { keys, trust: GuessUse::Writes, facts, guesses, blocked }
    }

    /// Whether any name has been read.
    pub(crate) fn has_facts(&self) -> bool {
        !self.facts.is_empty()
    }

    /// Whether all these names were read, at one instant.
    pub(crate) fn is_certain(&self, footprint: &Footprint) -> bool {
        footprint.looked.keys().all(|name| self.facts.contains_key(name))
    }

    /// Whether all these names were read, and are as the run saw them.
    pub(crate) fn confirms(&self, footprint: &Footprint) -> bool {
        let is_same =
            |(name, changed): (_, &u64)| self.facts.get(name).is_some_and(|fact| fact.changed() == *changed);
        self.blocked.is_empty() && footprint.looked.iter().all(is_same)
    }

    /// Whether a run may bring the end of a key forward.
    pub(crate) fn may_shorten(&self, footprint: &Footprint) -> bool {
        footprint.written.iter().any(|(name, written)| {
            match (self.facts.get(name).or_else(|| self.guesses.get(name)), written) {
                (Some(NameState::Held(key)), Some((_, KeyLife::For(ttl)))) => {
                    key.remaining_ms.is_none_or(|remaining_ms| ttl.as_ms() < remaining_ms)
                }
                _ => true,
            }
        })
    }

    /// Whether a put was refused because its name is blocked.
    pub(crate) fn has_met_block(&self) -> bool {
        !self.blocked.is_empty()
    }

    /// Makes the next run guess anew.
    pub(crate) fn forget_guesses(&mut self) {
        self.guesses.clear();
    }

    /// Makes the next run guess the names that were read too, because time has passed.
    pub(crate) fn forget_facts(&mut self) {
        self.facts.clear();
    }

    pub(crate) fn learn(&mut self, names: Vec<ResourceName>, results: Vec<OperationResult>) {
        if results.len() < names.len() && self.trust == GuessUse::Writes {
            // The transaction didn't also read the names, and a write based on the same guess would fail again.
            self.trust = GuessUse::Names;
        }
        let states = names.into_iter().zip(results).map(|(name, result)| {
            let held = result.keys.into_iter().next().map(NameState::Held);
            let blocked = self.blocked.get(&name).cloned();
            // A closed set still has its key. A run that saw it would only be refused again.
            let is_closed =
                matches!(blocked, Some(NameState::Blocked { code, .. }) if code == Code::Closed.as_str());
            let state = held.filter(|_| !is_closed).or(blocked).unwrap_or(NameState::Free);
            (name, state)
        });
        self.facts = states.collect();
    }

    /// If the error says that a name is blocked, as by a lock-delay, records that and returns `true`.
    pub(crate) fn learn_of_block(&mut self, problem: &Problem) -> bool {
        let (Code::Held | Code::LockDelay | Code::Closed | Code::WaitersAhead, Some(name)) =
            (problem.code, &problem.resource)
        else {
            return false;
        };
        let (name, remaining_ms) = (ResourceName::from_log(name), problem.remaining_ms.unwrap_or(BLOCKED_MS));
        // Closed permits must not look absent: a command would report a change that it hasn't made, or wait for ever.
        if let Some(NameState::Held(key)) = self.facts.get(&name).or_else(|| self.guesses.get(&name))
            && problem.code == Code::Closed
            && (RedisType::of(&key.value) == RedisType::List || integer(key.value.as_bytes()).is_ok())
        {
            return false;
        }
        let state =
            NameState::Blocked { code: problem.code.as_str(), remaining_ms: remaining_ms.min(BLOCKED_MS) };
        self.facts = BTreeMap::from([(name.clone(), state.clone())]);
        self.blocked.insert(name, state);
        true
    }

    /// Whether the command has to run again with fewer guesses before its client may see an error. A script can turn a guessed
    /// value into a name or a TTL, which the error would quote.
    pub(crate) fn distrust(&mut self, problem: &Problem, footprint: &Footprint) -> bool {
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

    fn may_read(&self, name: &ResourceName) -> bool {
        self.keys.may_read(name)
    }
}
