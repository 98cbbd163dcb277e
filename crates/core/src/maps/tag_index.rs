//! An index of numbered records that takes ten bytes for each, because it keeps only 32 bits of a key: its tag.
//!
//! The caller has the whole keys in its records, and compares them. A key whose tag is taken is kept whole, so keys that
//! were chosen to collide cost memory and no time.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

/// A longer list is split.
const LIST_MAX: usize = 128;
/// A list grows by this many entries; doubling would leave a third of the memory unused.
const LIST_STEP: usize = 8;

/// The numbers of records by their keys. The low 32 bits of a key are its tag.
#[derive(Clone, Debug, Default)]
pub(crate) struct TagIndex {
    /// Tags and numbers in order of tag, each list under the smallest tag that belongs into it.
    lists: BTreeMap<u32, Vec<(u32, u32)>>,
    collided: BTreeSet<(u128, u32)>,
}

impl TagIndex {
    pub(crate) fn len(&self) -> usize {
        self.lists.values().map(Vec::len).sum::<usize>() + self.collided.len()
    }

    /// The numbers of all records with this key, and of at most one other.
    pub(crate) fn candidates(&self, key: u128) -> impl Iterator<Item = u32> {
        let tag = key as u32;
        let list = self.lists.range(..=tag).next_back();
        let by_tag = list.and_then(|(_, list)| Some(list[search(list, tag).ok()?].1));
        by_tag.into_iter().chain(self.collided.range((key, 0)..=(key, u32::MAX)).map(|(_, number)| *number))
    }

    pub(crate) fn insert(&mut self, key: u128, number: u32) {
        let tag = key as u32;
        let list = match self.lists.range_mut(..=tag).next_back() {
            Some((_, list)) => list,
            None => self.lists.entry(0).or_default(),
        };
        let Err(at) = search(list, tag) else {
            self.collided.insert((key, number));
            return;
        };
        if list.len() == list.capacity() {
            list.reserve_exact(LIST_STEP);
        }
        list.insert(at, (tag, number));
        if list.len() >= LIST_MAX {
            let upper = list.split_off(LIST_MAX / 2);
            list.shrink_to_fit();
            self.lists.insert(upper[0].0, upper);
        }
    }

    pub(crate) fn remove(&mut self, key: u128, number: u32) {
        let tag = key as u32;
        if let Some((&bound, list)) = self.lists.range_mut(..=tag).next_back()
            && let Some(at) = search(list, tag).ok().filter(|at| list[*at].1 == number)
        {
            list.remove(at);
            if list.is_empty() {
                self.lists.remove(&bound);
            } else if list.capacity() > list.len() + 2 * LIST_STEP {
                list.shrink_to_fit();
            }
        } else {
            self.collided.remove(&(key, number));
        }
    }
}

/// As `binary_search`. Counting reads all cache lines of a list at once, where halving would wait for one after another.
fn search(list: &[(u32, u32)], tag: u32) -> Result<usize, usize> {
    let blocks_before = list.chunks_exact(LIST_STEP).filter(|block| block[LIST_STEP - 1].0 < tag).count();
    let block = blocks_before * LIST_STEP;
    let at = block + list[block..].iter().take(LIST_STEP).filter(|(other, _)| *other < tag).count();
    if list.get(at).is_some_and(|(other, _)| *other == tag) { Ok(at) } else { Err(at) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_of_keys_is_found_and_leaves_nothing_behind() {
        const WINDOW: u32 = 1_000;
        let spread = |number: u32| u128::from(number) * 0x9e37_79b9;
        let wrapping = |number: u32| u128::from(u32::MAX - 2 * WINDOW) + u128::from(number);
        let colliding = |number: u32| u128::from(number) << 32 | u128::from(number % 3);
        for key in [spread, wrapping, colliding] {
            let mut index = TagIndex::default();
            for number in 0..5 * WINDOW {
                if number < 4 * WINDOW {
                    index.insert(key(number), number);
                }
                let Some(old) = number.checked_sub(WINDOW) else { continue };
                assert!(index.candidates(key(old)).take(2).any(|found| found == old));
                index.remove(key(old), old);
                assert!(index.candidates(key(old)).all(|found| found != old));
            }
            assert!(index.lists.is_empty() && index.collided.is_empty());
        }
    }
}
