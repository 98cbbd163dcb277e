//! The indexes of outcomes: by request for a retry, by lease id and by token for a late renewal or release.

use super::usage::Delta;
use crate::maps::TagIndex;
use crate::outcome::{OutcomeQueue, OutcomeRecord, RequestEnd};
use crate::request_key::RequestDigest;
use kunci_types::FencingToken;

/// What an outcome is looked up by.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OutcomeKey {
    Request(RequestDigest),
    /// The hash of a lease id.
    Lease(u64),
    Token(FencingToken),
}

/// One index for each kind of [`OutcomeKey`].
#[derive(Clone, Debug, Default)]
pub(super) struct OutcomeIndex([TagIndex; 3]);

impl OutcomeKey {
    fn all_of(outcome: &OutcomeRecord) -> impl Iterator<Item = Self> + use<> {
        let of_lease = match outcome.end {
            RequestEnd::Lease { token, lease, .. } => Some([Self::Lease(lease), Self::Token(token)]),
            RequestEnd::TimedOut | RequestEnd::Cancelled => None,
        };
        core::iter::once(Self::Request(outcome.request)).chain(of_lease.into_iter().flatten())
    }

    /// Which index has it, and as which bits.
    fn place(self) -> (usize, u128) {
        match self {
            Self::Request(digest) => (0, digest.bits()),
            Self::Lease(hash) => (1, hash.into()),
            Self::Token(token) => (2, token.get().into()),
        }
    }
}

impl OutcomeIndex {
    pub(super) fn outcome(&mut self, outcome: &OutcomeRecord, number: u32, delta: Delta) {
        OutcomeKey::all_of(outcome).map(OutcomeKey::place).for_each(|(index, bits)| match delta {
            Delta::In => self.0[index].insert(bits, number),
            Delta::Out => self.0[index].remove(bits, number),
        });
    }

    pub(super) fn find<'a>(
        &'a self,
        outcomes: &'a OutcomeQueue,
        key: OutcomeKey,
    ) -> impl Iterator<Item = &'a OutcomeRecord> {
        let (index, bits) = key.place();
        let candidates = self.0[index].candidates(bits).filter_map(|number| outcomes.get(number));
        candidates.filter(move |outcome| OutcomeKey::all_of(outcome).any(|own| own == key))
    }

    /// Whether it finds each of these outcomes by each of its keys, and has nothing else.
    pub(super) fn is_of(&self, outcomes: &OutcomeQueue) -> bool {
        let is_found = |outcome| {
            OutcomeKey::all_of(outcome).all(|key| self.find(outcomes, key).any(|found| found == outcome))
        };
        let key_count = outcomes.iter().flat_map(OutcomeKey::all_of).count();
        outcomes.iter().all(is_found) && key_count == self.0.iter().map(TagIndex::len).sum::<usize>()
    }
}
