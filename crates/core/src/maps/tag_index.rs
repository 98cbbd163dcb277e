//! An index of numbered records in which a look-up reads one place in memory. It takes as little as ten bytes for each record,
//! because it keeps only 32 bits of a key: its tag. The caller has the whole keys in its records, and compares them.
//!
//! The low bits of a tag choose a segment, by linear hashing, and the high bits a cell in it. So the index grows and shrinks one
//! segment at a time. Keys that were chosen to collide are kept whole in a tree, where they cost memory and little time.
//!
//! The index doesn't keep its keys in order.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

/// The most entries of a segment with one tag.
const EQUAL_TAGS_MAX: usize = 4;
/// A cell without an entry. It is larger than every entry.
const EMPTY: u64 = u64::MAX;
/// The cells of one cache line.
const LINE: usize = 8;

/// A key of a [`TagIndex`].
pub(crate) trait Tagged: Ord + Clone {
    /// Bits of the key that are as good as random.
    fn tag(&self) -> u32;
}

/// The numbers of records by their keys.
///
/// One more segment is made when they have more than `SEGMENT_MEAN` entries on average, and one less below a quarter of that.
/// For each `FILL` entries at least one cell stays empty: a larger number saves memory, and makes searches longer.
#[derive(Clone, Debug)]
pub(crate) struct TagIndex<K, const SEGMENT_MEAN: usize, const FILL: usize> {
    /// At least one.
    segments: Vec<Segment<FILL>>,
    /// The entries of all segments.
    length: usize,
    collided: BTreeSet<(K, u32)>,
}

/// A hash table whose entries are sorted by tag. An entry has its tag in the high 32 bits, and its record number in the low ones.
/// It is in its home cell, which its tag selects, or after it with no empty cell between.
#[derive(Clone, Debug, Default)]
struct Segment<const FILL: usize> {
    cells: Vec<u64>,
    /// How many cells are the home of some tag.
    homes: u32,
    length: u32,
}

impl<K, const SEGMENT_MEAN: usize, const FILL: usize> Default for TagIndex<K, SEGMENT_MEAN, FILL> {
    fn default() -> Self {
        Self { segments: [Segment::default()].into(), length: 0, collided: BTreeSet::new() }
    }
}

impl<K: Tagged, const SEGMENT_MEAN: usize, const FILL: usize> TagIndex<K, SEGMENT_MEAN, FILL> {
    /// The most entries of a segment, and so the most steps of a search. One that isn't split yet has twice the mean.
    const SEGMENT_MAX: usize = 4 * SEGMENT_MEAN;

    pub(crate) fn len(&self) -> usize {
        self.length + self.collided.len()
    }

    /// The numbers of all records with this key, and of a few others.
    fn candidates(&self, key: &K) -> impl Iterator<Item = u32> + use<'_, K, SEGMENT_MEAN, FILL> {
        let whole = |number| (key.clone(), number);
        let collided = (!self.collided.is_empty()).then(|| self.collided.range(whole(0)..=whole(u32::MAX)));
        self.with_tag(key.tag()).chain(collided.into_iter().flatten().map(|(_, number)| *number))
    }

    /// The first of the [`TagIndex::candidates`] for which `is_it` holds.
    pub(crate) fn find(&self, key: &K, is_it: impl Fn(&u32) -> bool) -> Option<u32> {
        if self.collided.is_empty() {
            self.with_tag(key.tag()).find(is_it)
        } else {
            self.candidates(key).find(is_it)
        }
    }

    /// The numbers that the segments have for a tag.
    #[inline]
    fn with_tag(&self, tag: u32) -> impl Iterator<Item = u32> + use<'_, K, SEGMENT_MEAN, FILL> {
        let (tag, segment) = self.place_of(tag);
        let segment = &self.segments[segment];
        let cells = segment.cells[segment.first_from(tag)..].iter();
        cells.take_while(move |cell| tag_of(**cell) == tag).map(|cell| *cell as u32)
    }

    pub(crate) fn insert(&mut self, key: &K, number: u32) {
        let (tag, segment) = self.place_of(key.tag());
        let segment = &mut self.segments[segment];
        if segment.length as usize == Self::SEGMENT_MAX || !segment.insert(tag, number) {
            self.collided.insert((key.clone(), number));
            return;
        }
        self.length += 1;
        if self.length > self.segments.len() * SEGMENT_MEAN {
            self.split();
        }
    }

    pub(crate) fn remove(&mut self, key: &K, number: u32) {
        let (tag, segment) = self.place_of(key.tag());
        let Some(at) = self.segments[segment].position(tag, number) else {
            self.collided.remove(&(key.clone(), number));
            return;
        };
        self.segments[segment].remove(at);
        self.length -= 1;
        if self.length < (self.segments.len() - 1) * SEGMENT_MEAN / 4 {
            self.join();
        }
    }

    /// Gives a record another number.
    pub(crate) fn renumber(&mut self, key: &K, old: u32, new: u32) {
        let (tag, segment) = self.place_of(key.tag());
        let segment = &mut self.segments[segment];
        if let Some(at) = segment.position(tag, old) {
            segment.cells[at] = entry_of(tag, new);
        } else if self.collided.remove(&(key.clone(), old)) {
            self.collided.insert((key.clone(), new));
        }
    }

    /// The tag as it is stored, which is never the tag of [`EMPTY`], and the index of its segment.
    #[inline]
    fn place_of(&self, tag: u32) -> (u32, usize) {
        let (tag, count) = (tag.min(u32::MAX - 1), self.segments.len());
        let mask = (2 << count.ilog2()) - 1;
        let segment = tag as usize & mask;
        (tag, core::hint::select_unpredictable(segment < count, segment, segment & mask >> 1))
    }

    /// Makes one more segment, of half of another.
    #[cold]
    fn split(&mut self) {
        let bit = 1 << self.segments.len().ilog2();
        let from = self.segments.len() - bit;
        let (stay, go): (Vec<_>, Vec<_>) =
            self.segments[from].entries().iter().partition(|entry| tag_of(**entry) as usize & bit == 0);
        self.segments[from] = Segment::of(&stay);
        self.segments.push(Segment::of(&go));
    }

    /// Undoes the last split, if one segment has room for both.
    #[cold]
    fn join(&mut self) {
        let last = self.segments.len() - 1;
        let into = last - (1 << last.ilog2());
        if (self.segments[into].length + self.segments[last].length) as usize > Self::SEGMENT_MAX {
            return;
        }
        let mut entries = [self.segments[into].entries(), self.segments[last].entries()].concat();
        entries.sort();
        self.segments[into] = Segment::of(&entries);
        self.segments.pop();
        self.segments.shrink_to(2 * last);
    }
}

impl<const FILL: usize> Segment<FILL> {
    /// Builds a segment from entries that are sorted by tag.
    fn of(entries: &[u64]) -> Self {
        // Round up to a size class; allocators have four for each power of two. Spare cells at the end take the overflow of the
        // last home cells.
        let wanted = Self::homes_for(entries.len()) * 65 / 64 + LINE;
        let cells = wanted.next_multiple_of(1 << (wanted.ilog2() - 2));
        let homes = ((cells - LINE) * 64 / 65 + 1) as u32;
        let mut segment = Self { cells: alloc::vec![EMPTY; cells], homes, length: entries.len() as u32 };
        let mut free = 0;
        for entry in entries {
            let at = segment.home_of(tag_of(*entry)).max(free);
            segment.reach(at);
            (segment.cells[at], free) = (*entry, at + 1);
        }
        segment
    }

    /// The fewest homes for so many entries. Small segments get more, since that costs little.
    fn homes_for(entries: usize) -> usize {
        entries + (entries / FILL).max(entries.min(64)) + 1
    }

    fn entries(&self) -> Vec<u64> {
        // Without a branch for each cell, which the processor would often mispredict.
        let (mut entries, mut count) = (alloc::vec![EMPTY; self.length as usize + 1], 0);
        for cell in &self.cells {
            entries[count] = *cell;
            count += usize::from(*cell != EMPTY);
        }
        entries.truncate(count);
        entries
    }

    #[inline]
    fn home_of(&self, tag: u32) -> usize {
        ((u64::from(tag) * u64::from(self.homes)) >> u32::BITS) as usize
    }

    /// Where the entries with this tag begin, or would.
    #[inline]
    fn first_from(&self, tag: u32) -> usize {
        let home = self.home_of(tag);
        home + self.cells[home..].iter().take_while(|cell| **cell < entry_of(tag, 0)).count()
    }

    fn position(&self, tag: u32, number: u32) -> Option<usize> {
        let home = self.home_of(tag);
        let mut cells = self.cells[home..].iter().take_while(|cell| tag_of(**cell) <= tag);
        Some(home + cells.position(|cell| *cell == entry_of(tag, number))?)
    }

    /// Returns whether there was room for one more with this tag.
    fn insert(&mut self, tag: u32, number: u32) -> bool {
        if Self::homes_for(self.length as usize) > self.homes as usize {
            *self = Self::of(&self.entries());
        }
        let mut at = self.first_from(tag);
        if self.cells.get(at + EQUAL_TAGS_MAX - 1).is_some_and(|cell| tag_of(*cell) == tag) {
            return false;
        }
        let mut moved = entry_of(tag, number);
        while moved != EMPTY {
            self.reach(at);
            moved = core::mem::replace(&mut self.cells[at], moved);
            at += 1;
        }
        self.length += 1;
        true
    }

    fn remove(&mut self, mut at: usize) {
        while let Some(&next) = self.cells.get(at + 1)
            && next != EMPTY
            && self.home_of(tag_of(next)) <= at
        {
            self.cells[at] = next;
            at += 1;
        }
        self.cells[at] = EMPTY;
        self.length -= 1;
        if Self::homes_for(self.length as usize) * 3 / 2 + 4 * LINE < self.homes as usize {
            *self = Self::of(&self.entries());
        }
    }

    /// Appends an empty cell if `at` is just past the end.
    #[inline]
    fn reach(&mut self, at: usize) {
        if at == self.cells.len() {
            self.cells.push(EMPTY);
        }
    }
}

fn entry_of(tag: u32, number: u32) -> u64 {
    u64::from(tag) << u32::BITS | u64::from(number)
}

fn tag_of(entry: u64) -> u32 {
    (entry >> u32::BITS) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: u32 = 10_000;

    impl Tagged for u128 {
        fn tag(&self) -> u32 {
            *self as u32
        }
    }

    /// Inserts and removes keys in a sliding window. Returns the most keys that were in the collision tree at one time.
    fn collided_of(key: fn(u32) -> u128) -> usize {
        let (mut index, mut collided) = (TagIndex::<u128, 256, 6>::default(), 0);
        for number in 0..3 * WINDOW {
            if number < 2 * WINDOW {
                index.insert(&key(number), number);
            }
            collided = collided.max(index.collided.len());
            assert!(index.segments.iter().all(|segment| segment.length <= 4 * 256));
            let Some(old) = number.checked_sub(WINDOW) else { continue };
            let key = key(old);
            assert!(index.candidates(&key).take(EQUAL_TAGS_MAX + 1).any(|found| found == old));
            index.renumber(&key, old, !old);
            assert_eq!(index.find(&key, |found| [old, !old].contains(found)), Some(!old));
            index.remove(&key, !old);
            assert_eq!(index.find(&key, |found| [old, !old].contains(found)), None);
        }
        assert_eq!((index.len(), index.segments.len()), (0, 1));
        assert!(index.segments[0].cells.len() < 100);
        collided
    }

    #[test]
    fn a_window_of_keys_is_found_and_leaves_nothing_behind() {
        assert_eq!(collided_of(|number| u128::from(number) * 0x9e37_79b9), 0);
        assert_eq!(
            collided_of(
                |number| u128::from(number) << 32 | u128::from((number / 3).wrapping_mul(0x9e37_79b9))
            ),
            0
        );
    }

    #[test]
    fn keys_that_were_chosen_to_collide_are_found_too() {
        let with_few_tags = |number: u32| u128::from(number) << 32 | u128::from(u32::MAX - number % 3);
        let in_one_segment = |number: u32| u128::from(number.wrapping_mul(0x9e37_79b9) << 8);
        let in_the_last_home = |number: u32| u128::from(u32::MAX - number);
        assert!(collided_of(with_few_tags) > 9_000);
        assert!(collided_of(in_one_segment) > 3_000);
        collided_of(in_the_last_home);
    }
}
