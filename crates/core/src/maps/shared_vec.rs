//! A vector of millions of records whose clone takes no time, and that never moves all of them at once.

use crate::broken::broken;
use alloc::vec::Vec;
use core::array;
use triomphe::Arc;

/// The records of one allocation. The first change after a clone copies them.
const CHUNK: usize = 14;
/// The chunks of one group.
const GROUP: usize = 127;

type Chunk<T> = [Option<T>; CHUNK];
type Group<T> = [Option<Arc<Chunk<T>>>; GROUP];

/// Records in slots that are numbered from 0, without gaps. A clone shares all parts that aren't changed later.
#[derive(Clone, Debug)]
pub(crate) struct SharedVec<T> {
    groups: Arc<Vec<Arc<Group<T>>>>,
    length: u32,
}

impl<T> Default for SharedVec<T> {
    fn default() -> Self {
        Self { groups: Arc::default(), length: 0 }
    }
}

impl<T: Clone> SharedVec<T> {
    pub(crate) fn len(&self) -> usize {
        self.length as usize
    }

    pub(crate) fn get(&self, slot: u32) -> Option<&T> {
        let (group, chunk, at) = place_of(slot);
        self.groups.get(group)?[chunk].as_ref()?[at].as_ref()
    }

    /// The record of a slot that is in use.
    pub(crate) fn at(&self, slot: u32) -> &T {
        self.get(slot).unwrap_or_else(|| unused())
    }

    pub(crate) fn at_mut(&mut self, slot: u32) -> &mut T {
        self.place(slot).as_mut().unwrap_or_else(|| unused())
    }

    /// All slots with their records.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u32, &T)> {
        (0..self.length).map(|slot| (slot, self.at(slot)))
    }

    /// Adds a record, and returns its slot.
    pub(crate) fn push(&mut self, record: T) -> u32 {
        let slot = self.length;
        *self.place(slot) = Some(record);
        self.length = slot.checked_add(1).unwrap_or_else(|| broken("a table has 2^32 records"));
        slot
    }

    /// Takes a record out, and moves the last one into its slot. Also returns the slot that is no longer in use.
    pub(crate) fn swap_remove(&mut self, slot: u32) -> (T, u32) {
        self.length -= 1;
        let last = self.place(self.length).take().unwrap_or_else(|| unused());
        // One empty chunk stays, so that a length that goes up and down allocates nothing.
        if let (group, chunk, 0) = place_of(self.length.saturating_add(CHUNK as u32)) {
            let groups = Arc::make_mut(&mut self.groups);
            if chunk == 0 {
                groups.truncate(group);
            } else if let Some(group) = groups.get_mut(group) {
                Arc::make_mut(group)[chunk] = None;
            }
        }
        (if slot == self.length { last } else { core::mem::replace(self.at_mut(slot), last) }, self.length)
    }

    /// Mutable access to a used slot or the first free one. Copies its group and chunk first if a clone shares them.
    fn place(&mut self, slot: u32) -> &mut Option<T> {
        let ((group, chunk, at), groups) = (place_of(slot), Arc::make_mut(&mut self.groups));
        if group == groups.len() {
            groups.push(empty());
        }
        &mut Arc::make_mut(Arc::make_mut(&mut groups[group])[chunk].get_or_insert_with(empty))[at]
    }
}

#[cold]
fn empty<T, const N: usize>() -> Arc<[Option<T>; N]> {
    Arc::new(array::from_fn(|_| None))
}

fn place_of(slot: u32) -> (usize, usize, usize) {
    let slot = slot as usize;
    (slot / CHUNK / GROUP, slot / CHUNK % GROUP, slot % CHUNK)
}

fn unused() -> ! {
    broken("I8: an index names a slot without a record")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_a_vector_whose_clones_stay_as_they_were_and_that_frees_its_chunks() {
        let (mut shared, mut plain, mut clones) = (SharedVec::default(), Vec::new(), Vec::new());
        for step in 0..30_000_u32 {
            let grows = (step % 4 == 3) != (step < 12_000);
            if grows && step < 23_000 {
                assert_eq!(shared.push(step) as usize, plain.len());
                plain.push(step);
            } else if let Some(slot) = (step * 7_919).checked_rem(plain.len() as u32) {
                assert_eq!(shared.swap_remove(slot), (plain.swap_remove(slot as usize), plain.len() as u32));
            }
            if step % 997 == 0 {
                clones.push((shared.clone(), plain.clone()));
            }
        }
        for (shared, plain) in clones {
            assert!(shared.iter().map(|(_, record)| record).eq(&plain));
            assert_eq!(shared.get(plain.len() as u32), None);
        }
        assert_eq!(shared.groups.iter().map(|group| group.iter().flatten().count()).collect::<Vec<_>>(), [1]);
    }
}
