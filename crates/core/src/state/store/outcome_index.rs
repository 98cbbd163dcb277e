//! The indexes of outcomes (records of ended requests): by request for a retry, by lease id and by token for a late renewal or
//! release.
//!
//! The index cells are rarely in the CPU cache. So outcomes are added and removed in batches, whose cells are prefetched
//! together.

use crate::maps::{READ_AHEAD, TagIndex, Tagged as _};
use crate::records::outcome::{OutcomeQueue, OutcomeRecord, RequestEnd};
use crate::records::request_key::RequestDigest;
use alloc::vec::Vec;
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
pub(super) struct OutcomeIndex([KindIndex; 3]);

#[derive(Clone, Debug, Default)]
struct KindIndex {
    /// The segments stay below 16 KiB, because above that size the allocator adds a page to each.
    older: TagIndex<u128, 640, 6>,
    /// The keys and outcome numbers that aren't in `older` yet, the oldest first. They are moved there as one batch.
    newest: Vec<(u128, u32)>,
}

impl OutcomeKey {
    fn all_of(outcome: &OutcomeRecord) -> impl Iterator<Item = Self> + use<> {
        let of_lease = match outcome.end {
            RequestEnd::Lease { token, lease, .. } => Some([Self::Lease(lease), Self::Token(token)]),
            RequestEnd::TimedOut | RequestEnd::Cancelled | RequestEnd::Session(_) => None,
        };
        core::iter::once(Self::Request(outcome.request)).chain(of_lease.into_iter().flatten())
    }

    /// Which of the three indexes holds this key, and the key's bits in that index.
    fn place(self) -> (usize, u128) {
        match self {
            Self::Request(digest) => (0, digest.bits()),
            Self::Lease(hash) => (1, hash.into()),
            Self::Token(token) => (2, spread(token).into()),
        }
    }
}

/// The index key of a token. Consecutive tokens get the same low bits, so that they land in the same few pages of memory.
fn spread(token: FencingToken) -> u64 {
    let hash = |number: u64| number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 48;
    token.get() << 32 | hash(token.get()) << 16 | u64::from((hash(token.get() >> 5) as u16).reverse_bits())
}

impl OutcomeIndex {
    pub(super) fn add_newest(&mut self, outcome: &OutcomeRecord, number: u32) {
        OutcomeKey::all_of(outcome).map(OutcomeKey::place).for_each(|(kind, bits)| {
            let KindIndex { older, newest } = &mut self.0[kind];
            newest.push((bits, number));
            if newest.len() == READ_AHEAD {
                older.touch(newest.iter().map(|(bits, _)| bits.tag()));
                newest.drain(..).for_each(|(bits, number)| older.insert(&bits, number));
            }
        });
    }

    /// Removes the oldest outcome from the indexes. `rest` holds the later outcomes, whose cells are prefetched.
    pub(super) fn remove_oldest(&mut self, outcome: &OutcomeRecord, number: u32, rest: &OutcomeQueue) {
        if (number as usize).is_multiple_of(READ_AHEAD) {
            let next = (1..=READ_AHEAD as u32).filter_map(|later| rest.get(number.wrapping_add(later)));
            let mut tags = [[None; READ_AHEAD]; 3];
            for (at, outcome) in next.enumerate() {
                OutcomeKey::all_of(&outcome)
                    .map(OutcomeKey::place)
                    .for_each(|(kind, bits)| tags[kind][at] = Some(bits.tag()));
            }
            self.0.iter().zip(tags).for_each(|(index, tags)| index.older.touch(tags.into_iter().flatten()));
        }
        OutcomeKey::all_of(outcome).map(OutcomeKey::place).for_each(|(kind, bits)| {
            let KindIndex { older, newest } = &mut self.0[kind];
            if newest.first() == Some(&(bits, number)) {
                newest.remove(0);
            } else {
                older.remove(&bits, number);
            }
        });
    }

    /// Prefetches the cells of the requests with these tags. A `RequestKey` and its digest have the same tag.
    pub(super) fn touch_requests(&self, tags: impl Iterator<Item = u32>) {
        self.0[0].older.touch(tags);
    }

    pub(super) fn find<'a>(
        &'a self,
        outcomes: &'a OutcomeQueue,
        key: OutcomeKey,
    ) -> impl Iterator<Item = OutcomeRecord> {
        let (kind, bits) = key.place();
        let KindIndex { older, newest } = &self.0[kind];
        let newest = newest.iter().filter(move |(own, _)| *own == bits).map(|(_, number)| *number);
        let candidates = older.candidates(&bits).chain(newest).filter_map(|number| outcomes.get(number));
        candidates.filter(move |outcome| OutcomeKey::all_of(outcome).any(|own| own == key))
    }

    /// Whether it finds each of these outcomes by each of its keys, and has nothing else.
    pub(super) fn is_of(&self, outcomes: &OutcomeQueue) -> bool {
        let is_found = |outcome| {
            OutcomeKey::all_of(&outcome).all(|key| self.find(outcomes, key).any(|found| found == outcome))
        };
        let key_count = outcomes.iter().flat_map(|outcome| OutcomeKey::all_of(&outcome)).count();
        outcomes.iter().all(is_found)
            && key_count == self.0.iter().map(|index| index.older.len() + index.newest.len()).sum::<usize>()
    }
}
