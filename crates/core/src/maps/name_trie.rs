//! A map in the order of names, in which a look-up reads only one name.
//!
//! A tree that compares keys follows a pointer to a name at each of its twenty steps. This one branches by half bytes, and
//! only where names differ: a qp-trie (<https://dotat.at/prog/qp/>). No choice of names makes it deeper than two levels
//! for each byte of a name.

use alloc::vec::Vec;
use core::borrow::Borrow;
use core::{mem, slice};
use triomphe::Arc;

/// A map from names to small values. Its shape follows from its keys alone, and a clone shares all parts that aren't changed later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NameTrie<K, V>(NameNode<K, V>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum NameNode<K, V> {
    /// The root of an empty map, or what a node leaves behind when it moves.
    #[default]
    Empty,
    Leaf((K, V)),
    Branch(NameBranch<K, V>),
}

/// At least two nodes, whose names are equal before the half byte `at` and differ in it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct NameBranch<K, V> {
    at: u32,
    /// The [`bit_of`] each child.
    bits: u32,
    /// In the order of their bits, followed by empty nodes up to their [`capacity_for`].
    children: Arc<[NameNode<K, V>]>,
}

impl<K, V> Default for NameTrie<K, V> {
    fn default() -> Self {
        Self(NameNode::Empty)
    }
}

impl<K: Borrow<str> + Clone, V: Clone> NameTrie<K, V> {
    pub(crate) fn get(&self, name: &str) -> Option<&V> {
        let mut node = &self.0;
        loop {
            match node {
                NameNode::Empty => return None,
                NameNode::Leaf(leaf) => return (leaf.0.borrow() == name).then_some(&leaf.1),
                NameNode::Branch(branch) => node = &branch.children[branch.search(name).ok()?],
            }
        }
    }

    /// Lets `change` change the value of `name`, and removes the name unless that returns `true`. Returns whether the
    /// name was there.
    pub(crate) fn update(&mut self, name: &str, change: impl FnOnce(&mut V) -> bool) -> bool {
        self.0.update(name, change)
    }

    /// Keeps `value` under `key`, in place of what was there.
    pub(crate) fn insert(&mut self, key: K, value: V) {
        let (at, other_bit) = self.parting_of(key.borrow()).unwrap_or((u32::MAX, 0));
        self.0.insert((key, value), at, other_bit);
    }

    /// The entries whose names are `from` or later, in order.
    pub(crate) fn iter_from(&self, from: &str) -> impl Iterator<Item = (&K, &V)> + use<'_, K, V> {
        let mut stack = self.nodes_from(from);
        core::iter::from_fn(move || {
            loop {
                match stack.last_mut()?.next() {
                    None | Some(NameNode::Empty) => drop(stack.pop()),
                    Some(NameNode::Leaf(leaf)) => return Some((&leaf.0, &leaf.1)),
                    Some(NameNode::Branch(branch)) => stack.push(branch.children.iter()),
                }
            }
        })
    }

    /// The nodes that have all names from `from` on, the earliest last.
    fn nodes_from(&self, from: &str) -> Vec<slice::Iter<'_, NameNode<K, V>>> {
        let (at, other_bit) = self.parting_of(from).unwrap_or((u32::MAX, 0));
        let (mut node, mut stack) = (&self.0, Vec::new());
        while let NameNode::Branch(branch) = node
            && branch.at <= at
        {
            match branch.search(from) {
                Ok(child) => {
                    stack.push(branch.children[child + 1..].iter());
                    node = &branch.children[child];
                }
                Err(later) => {
                    stack.push(branch.children[later..].iter());
                    return stack;
                }
            }
        }
        // All names below this node are on the same side of `from`.
        if at == u32::MAX || other_bit > bit_of(from, at) {
            stack.push(slice::from_ref(node).iter());
        }
        stack
    }

    /// The position of the first half byte in which `name` differs from the most similar name in the map, and the `bit_of` that
    /// name there. `None` when the map contains `name`, or is empty.
    fn parting_of(&self, name: &str) -> Option<(u32, u32)> {
        let mut node = &self.0;
        let other: &str = loop {
            match node {
                NameNode::Empty => return None,
                NameNode::Leaf(leaf) => break leaf.0.borrow(),
                NameNode::Branch(branch) => node = &branch.children[branch.search(name).unwrap_or(0)],
            }
        };
        let equal_bytes = name.bytes().zip(other.bytes()).take_while(|(one, other)| one == other).count();
        let at = (2 * equal_bytes as u32..).take(2).find(|at| bit_of(name, *at) != bit_of(other, *at))?;
        Some((at, bit_of(other, at)))
    }
}

impl<K: Borrow<str> + Clone, V: Clone> NameNode<K, V> {
    fn update(&mut self, name: &str, change: impl FnOnce(&mut V) -> bool) -> bool {
        match self {
            Self::Leaf(leaf) if leaf.0.borrow() == name => {
                if !change(&mut leaf.1) {
                    *self = Self::Empty;
                }
                true
            }
            Self::Empty | Self::Leaf(_) => false,
            Self::Branch(branch) => {
                let Ok(child) = branch.search(name) else { return false };
                let (count, children) = (branch.count(), branch.children_mut());
                let was_there = children[child].update(name, change);
                if let Self::Empty = children[child] {
                    match count {
                        2 => *self = mem::take(&mut children[1 - child]),
                        _ => branch.remove_child(child, bit_of(name, branch.at)),
                    }
                }
                was_there
            }
        }
    }

    /// Adds a leaf whose name differs at `at` from the others, which have `other_bit` there.
    fn insert(&mut self, leaf: (K, V), at: u32, other_bit: u32) {
        let name: &str = leaf.0.borrow();
        let bit = bit_of(name, at);
        match self {
            Self::Branch(branch) if branch.at <= at => match branch.search(name) {
                Ok(child) => branch.children_mut()[child].insert(leaf, at, other_bit),
                Err(child) => branch.add_child(child, bit, Self::Leaf(leaf)),
            },
            Self::Empty | Self::Leaf(_) if at == u32::MAX => *self = Self::Leaf(leaf),
            Self::Empty | Self::Leaf(_) | Self::Branch(_) => {
                let (new, other) = (Self::Leaf(leaf), mem::take(self));
                let children = if bit < other_bit { [new, other] } else { [other, new] };
                *self = Self::Branch(NameBranch {
                    at,
                    bits: bit | other_bit,
                    children: Arc::from_iter(children),
                });
            }
        }
    }
}

impl<K: Clone, V: Clone> NameBranch<K, V> {
    /// The child that `name` belongs to, or else where that child would be.
    fn search(&self, name: &str) -> Result<usize, usize> {
        let bit = bit_of(name, self.at);
        let child = (self.bits & (bit - 1)).count_ones() as usize;
        if self.bits & bit == 0 { Err(child) } else { Ok(child) }
    }

    /// The children, copied first if a clone of the map shares them.
    fn children_mut(&mut self) -> &mut [NameNode<K, V>] {
        if !self.children.is_unique() {
            self.children = self.children.iter().cloned().collect();
        }
        Arc::get_mut(&mut self.children).unwrap_or_default()
    }

    fn count(&self) -> usize {
        self.bits.count_ones() as usize
    }

    fn add_child(&mut self, child: usize, bit: u32, node: NameNode<K, V>) {
        self.bits |= bit;
        self.fit_capacity();
        let (count, children) = (self.count(), self.children_mut());
        children[count - 1] = node;
        children[child..count].rotate_right(1);
    }

    /// Removes a child that has become empty.
    fn remove_child(&mut self, child: usize, bit: u32) {
        let count = self.count();
        self.children_mut()[child..count].rotate_left(1);
        self.bits &= !bit;
        self.fit_capacity();
    }

    fn fit_capacity(&mut self) {
        let capacity = capacity_for(self.count());
        if capacity != self.children.len() {
            // The children are moved: to clone one would read its memory, which is rarely in a cache.
            let mut moved = self.children_mut().iter_mut().map(mem::take);
            self.children = (0..capacity).map(|_| moved.next().unwrap_or_default()).collect();
        }
    }
}

/// The length of a branch's array for `count` children. Most changes of the count need no new array, and decimal digits
/// fill one exactly.
fn capacity_for(count: usize) -> usize {
    [2, 5, 10].into_iter().find(|capacity| count <= *capacity).unwrap_or(17)
}

/// One of 17 bits, in the order of names: the lowest for a name that has ended, the others for the half byte `at`.
fn bit_of(name: &str, at: u32) -> u32 {
    let shift = if at.is_multiple_of(2) { 4 } else { 0 };
    name.as_bytes().get(at as usize / 2).map_or(1, |byte| 2 << (byte >> shift & 0xf))
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeMap;
    use alloc::string::String;
    use proptest::prelude::*;

    /// Few letters, so that names are often prefixes of each other. The letters differ in the high half of a byte, the low one,
    /// or both.
    const NAME: &str = "[abqé\0]{0,4}";

    proptest! {
        #[test]
        fn it_is_a_sorted_map_whose_clones_stay_as_they_were(
            steps in prop::collection::vec((NAME, NAME, 0_u8..4), 0..200),
        ) {
            let (mut map, mut other) = (NameTrie::default(), BTreeMap::<String, usize>::new());
            let mut clones = Vec::new();
            for (step, (name, from, what)) in steps.into_iter().enumerate() {
                match what {
                    0 => prop_assert_eq!(map.update(&name, |_| false), other.remove(&name).is_some()),
                    1 => {
                        clones.push((map.clone(), other.clone()));
                        map.update(&name, |value| {
                            *value = step;
                            true
                        });
                        other.entry(name).and_modify(|value| *value = step);
                    }
                    _ => {
                        map.insert(name.clone(), step);
                        other.insert(name, step);
                    }
                }
                prop_assert_eq!(map.get(&from), other.get(&from));
                prop_assert!(map.iter_from(&from).eq(other.range(from..)));
            }
            for (map, other) in clones {
                let mut built = NameTrie::default();
                other.into_iter().for_each(|(name, value)| built.insert(name, value));
                prop_assert_eq!(map, built);
            }
        }
    }
}
