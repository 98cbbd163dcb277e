//! The indexes of outcomes (records of ended requests): by request for a retry, by lease id and by token for a late renewal or
//! release.
//!
//! Outcomes are forgotten in the order in which they were made. So they are indexed in generations, each of which is dropped as a
//! whole. The cells are rarely in the CPU cache, so outcomes are added in batches, whose cells are prefetched together.

use crate::maps::{FixedIndex, READ_AHEAD};
use crate::records::outcome::{OutcomeQueue, OutcomeRecord, RequestEnd};
use crate::records::request_key::RequestDigest;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use kunci_types::FencingToken;
use twox_hash::XxHash3_64;

/// A new generation has room for the number of outcomes divided by this. A search reads every generation, and the first and the
/// last are partly unused. So a larger number saves memory and costs time.
const GENERATIONS: usize = 3;
/// The least room of a generation.
const CAPACITY_MIN: usize = 256;
/// The index of [`OutcomeKey::Request`].
const OF_REQUESTS: usize = 0;

/// What an outcome is looked up by.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OutcomeKey {
    Request(RequestDigest),
    /// The hash of a lease id.
    Lease(u64),
    Token(FencingToken),
}

/// An outcome's key in each of the three indexes, if it has one.
type IndexKeys = [Option<u128>; 3];

#[derive(Clone, Debug, Default)]
pub(super) struct OutcomeIndex {
    /// The oldest first.
    generations: VecDeque<IndexGeneration>,
    /// The numbers and keys of the outcomes that are in no generation yet, the oldest first.
    newest: Vec<(u32, IndexKeys)>,
}

/// The indexes of consecutive outcomes.
#[derive(Clone, Debug)]
struct IndexGeneration {
    /// The number of its first outcome. Its indexes count from there.
    first: u32,
    length: u32,
    capacity: usize,
    indexes: [FixedIndex; 3],
}

impl OutcomeKey {
    /// In the order of the indexes.
    fn all_of(outcome: &OutcomeRecord) -> [Option<Self>; 3] {
        let request = Some(Self::Request(outcome.request));
        match outcome.end {
            RequestEnd::Lease { token, lease, .. } => {
                [request, Some(Self::Lease(lease)), Some(Self::Token(token))]
            }
            RequestEnd::TimedOut | RequestEnd::Cancelled | RequestEnd::JobDone | RequestEnd::Session(_) => {
                [request, None, None]
            }
        }
    }

    /// Which of the three indexes holds this key, and the key's bits in that index.
    fn place(self) -> (usize, u128) {
        match self {
            Self::Request(digest) => (OF_REQUESTS, digest.bits()),
            Self::Lease(hash) => (1, hash.into()),
            Self::Token(token) => (2, XxHash3_64::oneshot(&token.get().to_le_bytes()).into()),
        }
    }
}

impl OutcomeIndex {
    /// Adds an outcome. With it there are `count` outcomes.
    pub(super) fn add_newest(&mut self, outcome: &OutcomeRecord, number: u32, count: usize) {
        self.newest.push((number, OutcomeKey::all_of(outcome).map(|key| Some(key?.place().1))));
        let Some(batch) = self.newest.first_chunk::<READ_AHEAD>() else { return };
        let open = self.generations.pop_back_if(|last| last.length as usize + READ_AHEAD <= last.capacity);
        let mut generation = open.unwrap_or_else(|| IndexGeneration::new(batch[0].0, count / GENERATIONS));
        generation.add(batch);
        self.generations.push_back(generation);
        self.newest.clear();
    }

    /// Notes that the oldest outcome is forgotten. Then `count` outcomes are left.
    pub(super) fn remove_oldest(&mut self, number: u32, count: usize) {
        if self.generations.is_empty() {
            self.newest.remove(0);
        }
        self.generations.pop_front_if(|oldest| number.wrapping_sub(oldest.first) + 1 == oldest.length);
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::GenerationDroppedEarly)
            && let Some(oldest) = self.generations.front_mut().filter(|oldest| oldest.first == number)
        {
            oldest.indexes = IndexGeneration::new(number, oldest.capacity).indexes;
        }
        // After a peak, a large generation could take days to fill. So it ends early.
        if let Some(last) = self.generations.back_mut().filter(|last| last.capacity > count.max(CAPACITY_MIN))
        {
            last.capacity = last.length as usize;
        }
    }

    /// Prefetches the cells of the requests with these tags. A `RequestKey`'s tag is the low bits of its digest.
    pub(super) fn touch_requests(&self, tags: impl Iterator<Item = u32>) {
        let mut ready = [0; READ_AHEAD];
        let count = ready.iter_mut().zip(tags).map(|(place, tag)| *place = tag).count();
        self.generations.iter().for_each(|generation| generation.indexes[OF_REQUESTS].touch(&ready[..count]));
    }

    /// The outcomes with this key, the oldest first.
    pub(super) fn find<'a>(
        &'a self,
        outcomes: &'a OutcomeQueue,
        key: OutcomeKey,
    ) -> impl Iterator<Item = OutcomeRecord> {
        let ((kind, bits), mut numbers) = (key.place(), Vec::new());
        for IndexGeneration { first, indexes, .. } in &self.generations {
            indexes[kind].visit_candidates(bits, |later| numbers.push(first.wrapping_add(later)));
        }
        numbers.extend(
            self.newest.iter().filter(|(_, keys)| keys[kind] == Some(bits)).map(|(number, _)| number),
        );
        let candidates = numbers.into_iter().filter_map(|number| outcomes.get(number));
        candidates.filter(move |outcome| OutcomeKey::all_of(outcome)[kind] == Some(key))
    }

    /// Whether it finds each of these outcomes by each of its keys, and has no generation without one of them.
    pub(super) fn is_of(&self, outcomes: &OutcomeQueue) -> bool {
        let is_found = |outcome| {
            let mut keys = OutcomeKey::all_of(&outcome).into_iter().flatten();
            keys.all(|key| self.find(outcomes, key).any(|found| found == outcome))
        };
        let last_numbers = self.generations.iter().map(|one| one.first.wrapping_add(one.length - 1));
        let mut needed = last_numbers.chain(self.newest.iter().map(|(number, _)| *number));
        outcomes.iter().all(is_found) && needed.all(|number| outcomes.get(number).is_some())
    }
}

impl IndexGeneration {
    fn new(first: u32, wanted: usize) -> Self {
        let capacity = wanted.clamp(CAPACITY_MIN, FixedIndex::CAPACITY_MAX);
        Self { first, length: 0, capacity, indexes: core::array::from_fn(|_| FixedIndex::new(capacity)) }
    }

    fn add(&mut self, batch: &[(u32, IndexKeys); READ_AHEAD]) {
        for (kind, index) in self.indexes.iter_mut().enumerate() {
            index.touch(&batch.each_ref().map(|(_, keys)| keys[kind].unwrap_or(0) as u32));
            for (number, keys) in batch {
                keys[kind].into_iter().for_each(|key| index.insert(key, number.wrapping_sub(self.first)));
            }
        }
        self.length += READ_AHEAD as u32;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::request_key::RequestKey;
    use kunci_types::{ClusterTime, LeaseEnd, ResourceName};

    /// Each request has five outcomes in a row, as only merges and moves would give it.
    fn outcome(step: u64) -> OutcomeRecord {
        let request = RequestKey::from_log(&alloc::format!("oa\n{}", step / 5));
        let at = ClusterTime::from_ms(step);
        let cancel = OutcomeRecord::of_cancel(&request, &ResourceName::from_log("r"), None, at);
        let (token, lease) =
            (FencingToken::presented(step).unwrap(), XxHash3_64::oneshot(&step.to_be_bytes()));
        let end = RequestEnd::Lease { how: LeaseEnd::Released, token, lease };
        if step.is_multiple_of(7) { cancel } else { OutcomeRecord { end, ..cancel } }
    }

    #[test]
    fn exactly_the_kept_outcomes_are_found_while_their_count_rises_and_falls() {
        let (mut queue, mut index) = (OutcomeQueue::from_number(u32::MAX - 3_000), OutcomeIndex::default());
        let mut steps = 1..;
        for (kept, added) in [(3, 50), (16, 100), (6_000, 9_000), (40, 100), (0, 20), (300, 1_000)] {
            for newest in steps.by_ref().take(added).map(outcome) {
                let number = queue.push(newest);
                index.add_newest(&newest, number, queue.len());
                let of_request = Vec::from_iter(index.find(&queue, OutcomeKey::Request(newest.request)));
                assert!(of_request.is_sorted_by_key(|one| one.at) && of_request.last() == Some(&newest));
                while queue.len() > kept {
                    let (number, oldest) = queue.pop().unwrap();
                    index.remove_oldest(number, queue.len());
                    assert!(index.find(&queue, OutcomeKey::Request(oldest.request)).all(|one| one != oldest));
                }
            }
            assert!(index.is_of(&queue));
            let room: usize = index.generations.iter().map(|one| one.capacity).sum();
            assert!(room <= kept * 3 / 2 + 2 * CAPACITY_MIN, "room for {room} of {kept}");
        }
    }
}
