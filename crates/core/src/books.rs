//! The books: all holdings and requests, and the indexes over them.
//!
//! Owns: the only code that changes either. [`Books::set_holding`] and [`Books::set_request`] take the old record out of
//! the indexes and put the new one in, so the indexes follow from the records by construction (I4, I6, I7, I8). Outcomes
//! leave by age alone. Never: decides anything.

mod index;
mod outcome_index;
pub(crate) mod usage;

use crate::holding::{Holding, Holdings};
use crate::maps::{HashTrie, NameTrie};
use crate::outcome::{OutcomeQueue, OutcomeRecord};
use crate::request::{RequestRecord, Waiter};
use crate::request_key::RequestKey;
use index::Index;
use kunci_types::{FencingToken, LeaseId, LockSet, ResourceName, Revision};
use outcome_index::OutcomeIndex;
use usage::Delta;

pub(crate) use index::Queue;
pub(crate) use outcome_index::OutcomeKey;

/// Records and indexes. Other modules can only read them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Books {
    records: BookRecords,
    index: Index,
    outcome_index: OutcomeIndex,
}

/// The part of the books that is in a snapshot. A clone shares all parts that aren't changed later.
#[derive(Clone, Debug, Default)]
pub(crate) struct BookRecords {
    pub(crate) holdings: NameTrie<ResourceName, Holdings>,
    pub(crate) requests: HashTrie<RequestKey, RequestRecord>,
    pub(crate) outcomes: OutcomeQueue,
}

/// What is to be remembered of a request.
pub(crate) enum RequestState {
    /// It waits or holds.
    Current(RequestRecord),
    /// It has ended, and is answered alike for the retry window.
    Ended(OutcomeRecord),
    /// It has ended, and nobody can ask for it again.
    Forgotten,
}

impl Books {
    /// Adds, replaces or removes the holding with `token`, on all resources of `locks`.
    pub(crate) fn set_holding(&mut self, locks: &LockSet, token: FencingToken, new: Option<&Holding>) {
        let mut old = None;
        for resource in locks.resources() {
            let holdings = &mut self.records.holdings;
            if !holdings.update(resource.as_str(), |holdings| holdings.set(token, new, &mut old))
                && let Some(new) = new
            {
                holdings.insert(resource.clone(), Holdings::of(new.clone()));
            }
            #[cfg(kunci_plants)]
            if crate::planted::is(crate::planted::Bug::SeveralInPart) {
                break;
            }
        }
        self.index.replace_holding(old.as_ref(), new);
    }

    /// Sets what is remembered of a request that hasn't ended before.
    pub(crate) fn set_request(&mut self, request: &RequestKey, state: RequestState) {
        let old = match &state {
            RequestState::Current(record) => self.records.requests.insert(request, record.clone()),
            RequestState::Ended(_) | RequestState::Forgotten => self.records.requests.remove(request),
        };
        if let Some(old) = old {
            self.index.request(&old, Delta::Out);
        }
        match state {
            RequestState::Current(record) => self.index.request(&record, Delta::In),
            RequestState::Ended(outcome) => self.push_outcome(outcome),
            RequestState::Forgotten => {}
        }
    }

    /// Adds the newest outcome; for a restore, which doesn't know the keys of ended requests.
    pub(crate) fn push_outcome(&mut self, outcome: OutcomeRecord) {
        let number = self.records.outcomes.push(outcome);
        self.outcome_index.outcome(&outcome, number, Delta::In);
        self.index.usage.outcome(&outcome, Delta::In);
    }

    /// Counts a lease for its caller once more.
    #[cfg(kunci_plants)]
    pub(crate) fn count_again(&mut self, request: &RequestKey) {
        let (callers, Some(name)) = (&mut self.index.usage.leases.callers, request.proven_caller()) else {
            return;
        };
        callers.insert(kunci_types::CallerName::from_log(name), callers.get(name).unwrap_or(&0) + 1);
    }

    /// Forgets the oldest outcome.
    pub(crate) fn pop_outcome(&mut self) {
        if let Some((number, outcome)) = self.records.outcomes.pop() {
            self.outcome_index.outcome(&outcome, number, Delta::Out);
            self.index.usage.outcome(&outcome, Delta::Out);
        }
    }
}

impl Books {
    /// The books of frozen records, without their outcomes.
    pub(crate) fn without_outcomes(records: &BookRecords) -> Self {
        let records = BookRecords { outcomes: OutcomeQueue::default(), ..records.clone() };
        Self { index: records.derive_index(), records, outcome_index: OutcomeIndex::default() }
    }

    /// Whether the indexes are those that the records derive; O(n log n).
    pub(crate) fn is_consistent(&self) -> bool {
        self.index == self.records.derive_index() && self.outcome_index.is_of(&self.records.outcomes)
    }

    pub(crate) fn records(&self) -> &BookRecords {
        &self.records
    }

    pub(crate) fn index(&self) -> &Index {
        &self.index
    }

    pub(crate) fn holdings(&self, resource: &ResourceName) -> Option<&Holdings> {
        self.records.holdings.get(resource.as_str())
    }

    pub(crate) fn holding(&self, resource: &ResourceName, token: FencingToken) -> Option<&Holding> {
        self.holdings(resource)?.get(token)
    }

    /// The current lease of `resource` that has this token.
    pub(crate) fn lease(&self, resource: &ResourceName, token: FencingToken) -> Option<&Holding> {
        self.holding(resource, token).filter(|holding| holding.lease().is_some())
    }

    /// The current lease of `resource` that has this id.
    pub(crate) fn lease_by_id(&self, resource: &ResourceName, id: LeaseId) -> Option<&Holding> {
        let holdings = self.holdings(resource)?;
        let oldest =
            Some(holdings.oldest()).filter(|oldest| oldest.terms.lease_id == id && oldest.lease().is_some());
        oldest.or_else(|| {
            let with_id = (id, Revision::ZERO.token())..=(id, Revision::MAX.token());
            self.index.joint_leases.range(with_id).find_map(|(_, token)| holdings.get(*token))
        })
    }

    /// The current lease of a request.
    pub(crate) fn lease_of(&self, request: &RequestKey) -> Option<&Holding> {
        match self.request(request)? {
            RequestRecord::Granted { terms, token } => self.lease(terms.locks.first(), *token),
            RequestRecord::Waiting(_) => None,
        }
    }

    pub(crate) fn request(&self, request: &RequestKey) -> Option<&RequestRecord> {
        self.records.requests.get(request)
    }

    pub(crate) fn waiter(&self, request: &RequestKey) -> Option<&Waiter> {
        self.request(request)?.waiter()
    }

    pub(crate) fn outcome(&self, request: &RequestKey) -> Option<&OutcomeRecord> {
        self.outcomes(OutcomeKey::Request(request.digest())).next()
    }

    pub(crate) fn outcomes(&self, key: OutcomeKey) -> impl Iterator<Item = &OutcomeRecord> {
        self.outcome_index.find(&self.records.outcomes, key)
    }

    pub(crate) fn queue(&self, resource: &ResourceName) -> Option<&Queue> {
        self.index.queues.get(resource)
    }

    pub(crate) fn queue_length(&self, resource: &ResourceName) -> u64 {
        self.queue(resource).map_or(0, |queue| queue.all.len() as u64)
    }
}

impl BookRecords {
    /// Every holding once, in order of its first resource and its token.
    pub(crate) fn all_holdings(&self) -> impl Iterator<Item = &Holding> {
        self.holdings.iter_from("").flat_map(|(resource, holdings)| {
            holdings.iter().filter(move |holding| holding.terms.locks.first() == resource)
        })
    }

    fn derive_index(&self) -> Index {
        let mut index = Index::default();
        self.all_holdings().for_each(|holding| index.replace_holding(None, Some(holding)));
        self.requests.iter().for_each(|(_, record)| index.request(record, Delta::In));
        self.outcomes.iter().for_each(|outcome| index.usage.outcome(outcome, Delta::In));
        index
    }
}
