//! A hash index of a fixed size, from which nothing is removed. It takes five bytes for each record, because a cell has only the
//! record's number and 12 bits of its key: the tag. The caller has the whole keys in its records, and compares them.
//!
//! Keys that were chosen to collide are kept whole in a tree, where they cost memory and little time.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;

const NUMBER_BITS: u32 = 20;
/// The cells of a bucket, which is one cache line.
const CELLS: usize = 16;
/// How many cells of a bucket a full index uses, on average.
const CELLS_USED: usize = 13;
/// The most buckets that a search reads.
const BUCKETS_SEARCHED_MAX: usize = 8;
/// A key goes into the tree if its search finds this many cells with its tag.
const EQUAL_TAGS_MAX: usize = 2;

/// How many searches are prepared together by [`FixedIndex::touch`]. A processor can have about this many memory reads in
/// flight.
pub(crate) const READ_AHEAD: usize = 16;

/// The numbers of records by their keys. The low 64 bits of a key should be as good as random.
#[derive(Clone, Debug)]
pub(crate) struct FixedIndex {
    buckets: Box<[IndexBucket]>,
    collided: BTreeSet<(u128, u32)>,
}

/// The used cells come first, and the others are 0.
#[derive(Clone, Copy, Debug, Default)]
#[repr(align(64))]
struct IndexBucket([u32; CELLS]);

impl FixedIndex {
    pub(crate) const CAPACITY_MAX: usize = 1 << NUMBER_BITS;

    /// An index for the numbers below `capacity`.
    pub(crate) fn new(capacity: usize) -> Self {
        assert!(capacity <= Self::CAPACITY_MAX, "a cell has no room for a larger number");
        let buckets = capacity / CELLS_USED + BUCKETS_SEARCHED_MAX;
        Self { buckets: alloc::vec![IndexBucket::default(); buckets].into(), collided: BTreeSet::new() }
    }

    pub(crate) fn insert(&mut self, key: u128, number: u32) {
        let Some(bucket) = self.search(key, |_| {}) else {
            self.collided.insert((key, number));
            return;
        };
        let IndexBucket(cells) = &mut self.buckets[bucket];
        cells[cells.iter().filter(|cell| **cell != 0).count()] = tag_of(key) << NUMBER_BITS | number;
    }

    /// Visits the numbers of all records with this key, and of a few others.
    #[inline]
    pub(crate) fn visit_candidates(&self, key: u128, mut visit: impl FnMut(u32)) {
        if self.search(key, &mut visit).is_none() {
            self.collided.range((key, 0)..=(key, u32::MAX)).for_each(|(_, number)| visit(*number));
        }
    }

    /// Prefetches the buckets of the keys with these low bits, so that their cache misses overlap.
    pub(crate) fn touch(&self, keys: &[u32]) {
        let read = |key: &u32| self.buckets[self.home_of(*key)].0[0];
        core::hint::black_box(keys.iter().fold(0, |all, key| all ^ read(key)));
    }

    /// Visits the cells with the key's tag, and returns the bucket that has room for one more. Once it has returned `None` for a
    /// key, it always will, because no cell is ever freed.
    #[inline]
    fn search(&self, key: u128, mut visit: impl FnMut(u32)) -> Option<usize> {
        let (home, tag, mut equal_tags) = (self.home_of(key as u32), tag_of(key), 0);
        let has_tag = |cell: &&u32| **cell >> NUMBER_BITS == tag;
        for bucket in home..home + BUCKETS_SEARCHED_MAX {
            let IndexBucket(cells) = &self.buckets[bucket];
            // Most buckets have none, and this test needs no branch for each cell.
            if cells.iter().fold(false, |any, cell| any | has_tag(&cell)) {
                for cell in cells.iter().filter(has_tag) {
                    equal_tags += 1;
                    visit(cell % (1 << NUMBER_BITS));
                }
            }
            if cells[CELLS - 1] == 0 {
                return (equal_tags < EQUAL_TAGS_MAX).then_some(bucket);
            }
        }
        None
    }

    #[inline]
    fn home_of(&self, key: u32) -> usize {
        let homes = self.buckets.len() - (BUCKETS_SEARCHED_MAX - 1);
        ((u64::from(key) * homes as u64) >> u32::BITS) as usize
    }
}

/// Never 0, which is the tag of an empty cell.
#[inline]
fn tag_of(key: u128) -> u32 {
    ((key >> u32::BITS) as u32 >> NUMBER_BITS).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;
    use twox_hash::XxHash3_64;

    const COUNT: u32 = 10_000;

    fn hash(number: u32) -> u128 {
        XxHash3_64::oneshot(&number.to_le_bytes()).into()
    }

    /// Fills an index, and finds each key in it. Returns how many are in the tree.
    fn collided_of(key: fn(u32) -> u128) -> usize {
        let mut index = FixedIndex::new(COUNT as usize);
        (0..COUNT).for_each(|number| index.insert(key(number), number));
        for number in 0..COUNT {
            let mut found = Vec::new();
            index.visit_candidates(key(number), |candidate| found.push(candidate));
            assert!(found.len() <= 10, "{found:?}");
            assert_eq!(found.iter().filter(|candidate| **candidate == number).count(), 1);
        }
        index.collided.len()
    }

    #[test]
    fn nearly_all_random_keys_get_a_cell() {
        assert!(collided_of(hash) < 50);
    }

    #[test]
    fn repeated_keys_and_those_that_were_chosen_to_collide_are_found_among_few_others() {
        assert!(collided_of(|number| hash(number / 4)) >= 5_000);
        assert_eq!(collided_of(|number| u128::from(number) << 64), COUNT as usize - EQUAL_TAGS_MAX);
        let in_the_last_home = |number| hash(number) | u128::from(u32::MAX);
        assert_eq!(collided_of(in_the_last_home), COUNT as usize - CELLS * BUCKETS_SEARCHED_MAX);
    }
}
