//! A map ordered by a hash of its keys, so that a look-up doesn't have to compare keys through a large tree.
//!
//! Owns: where a key is stored. Never: the meaning of a value.

use crate::broken::broken;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// The number of children of an inner node.
const PARTS: usize = 16;
/// The bits of a key's order that choose a child.
const PART_BITS: u32 = PARTS.trailing_zeros();
/// The depth of the trie. All bits of a key are used there, so keys that are still together stay in one list.
const LEVELS_MAX: u32 = u64::BITS / PART_BITS;
/// A leaf with more entries than this is split.
const LIST_MAX: usize = 32;

/// A key that is ordered by bits that are as good as random.
pub(crate) trait HashOrdered: Ord + Clone {
    /// The key's leading bits. They never decrease from one key to the next larger one.
    fn order_bits(&self) -> u64;
}

/// A map of millions of keys: a trie by the leading bits of their order, whose leaves are short sorted lists. A clone
/// shares all parts that aren't changed later.
#[derive(Clone, Debug)]
pub(crate) struct HashTrie<K: HashOrdered, V: Clone> {
    root: TrieNode<K, V>,
    length: usize,
}

#[derive(Clone, Debug)]
enum TrieNode<K, V> {
    /// In the order of the keys.
    List(Vec<(K, V)>),
    /// An inner node, with a child for each value of the next bits.
    Cut(Arc<[TrieNode<K, V>]>),
}

impl<K: HashOrdered, V: Clone> Default for HashTrie<K, V> {
    fn default() -> Self {
        Self { root: TrieNode::List(Vec::new()), length: 0 }
    }
}

impl<K: HashOrdered, V: Clone> HashTrie<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.length
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        let (spread, mut part, mut level) = (key.order_bits(), &self.root, 0);
        loop {
            match part {
                TrieNode::List(list) => {
                    let at = place_in(list, key, level).ok()?;
                    return list.get(at).map(|(_, value)| value);
                }
                TrieNode::Cut(parts) => part = parts.get(number_of(spread, level))?,
            }
            level += 1;
        }
    }

    /// Keeps `value` under `key`, and returns what was there.
    pub(crate) fn insert(&mut self, key: &K, value: V) -> Option<V> {
        let spread = key.order_bits();
        let Some((list, level)) = self.root.list_of(spread) else { broken("a map has no place for a key") };
        match place_in(list, key, level) {
            Ok(at) => Some(core::mem::replace(&mut list[at].1, value)),
            Err(at) => {
                list.insert(at, (key.clone(), value));
                self.length += 1;
                if list.len() > LIST_MAX && level < LEVELS_MAX {
                    self.root.cut(spread);
                }
                None
            }
        }
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        let (list, level) = self.root.list_of(key.order_bits())?;
        let at = place_in(list, key, level).ok()?;
        let (_, value) = list.remove(at);
        if list.is_empty() {
            self.root.prune(key.order_bits(), 0);
        }
        self.length -= 1;
        Some(value)
    }

    /// In the order of the keys.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        let mut lists = Vec::new();
        self.root.lists(&mut lists);
        lists.into_iter().flatten().map(|(key, value)| (key, value))
    }
}

impl<K: HashOrdered, V: Clone> TrieNode<K, V> {
    /// The leaf of a key, and its level. Nodes that are shared with a clone are copied on the way. There always is a
    /// leaf.
    fn list_of(&mut self, spread: u64) -> Option<(&mut Vec<(K, V)>, u32)> {
        let (mut part, mut level) = (self, 0);
        loop {
            match part {
                Self::List(list) => return Some((list, level)),
                Self::Cut(parts) => part = Arc::make_mut(parts).get_mut(number_of(spread, level))?,
            }
            level += 1;
        }
    }

    /// Splits the leaf of a key.
    fn cut(&mut self, spread: u64) {
        let (mut part, mut level) = (self, 0);
        while let Self::Cut(parts) = part {
            let Some(next) = Arc::make_mut(parts).get_mut(number_of(spread, level)) else { return };
            (part, level) = (next, level + 1);
        }
        let Self::List(list) = part else { return };
        let mut entries = core::mem::take(list).into_iter().peekable();
        // The entries are sorted, so those of each child are next to each other.
        let lists = (0..PARTS).map(|number| {
            Self::List(
                core::iter::from_fn(|| {
                    entries.next_if(|(key, _)| number_of(key.order_bits(), level) == number)
                })
                .collect(),
            )
        });
        *part = Self::Cut(lists.collect());
    }

    /// Frees the empty leaf of a key, and the nodes above it that have nothing else.
    fn prune(&mut self, spread: u64, level: u32) {
        if let Self::Cut(parts) = self {
            Arc::make_mut(parts)[number_of(spread, level)].prune(spread, level + 1);
            if !parts.iter().all(|part| matches!(part, Self::List(list) if list.is_empty())) {
                return;
            }
        }
        *self = Self::List(Vec::new());
    }

    fn lists<'a>(&'a self, lists: &mut Vec<&'a Vec<(K, V)>>) {
        match self {
            Self::List(list) => lists.push(list),
            Self::Cut(parts) => parts.iter().for_each(|part| part.lists(lists)),
        }
    }
}

/// As `binary_search`, in the list of a leaf on `level`. The bits of a key tell about where it is, so a search reads one or
/// two cache lines of the list instead of four.
fn place_in<K: HashOrdered, V>(list: &[(K, V)], key: &K, level: u32) -> Result<usize, usize> {
    if level == LEVELS_MAX {
        return list.binary_search_by(|(other, _)| other.cmp(key));
    }
    let bits = key.order_bits();
    let mut at = (2 * number_of(bits, level) + 1) * list.len() / (2 * PARTS);
    while at > 0 && list[at - 1].0.order_bits() >= bits {
        at -= 1;
    }
    while let Some((other, _)) = list.get(at) {
        if other == key {
            return Ok(at);
        }
        if other > key {
            break;
        }
        at += 1;
    }
    Err(at)
}

/// The child that a key belongs to on this level; less than `PARTS`.
fn number_of(spread: u64, level: u32) -> usize {
    (spread << (level * PART_BITS) >> (u64::BITS - PART_BITS)) as usize
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeMap;
    use proptest::prelude::*;

    use kunci_types::LeaseId;

    impl HashOrdered for LeaseId {
        fn order_bits(&self) -> u64 {
            let [a, b, c, d, e, f, g, h, ..] = *self.as_bytes();
            u64::from_be_bytes([a, b, c, d, e, f, g, h])
        }
    }

    fn id(number: u64) -> LeaseId {
        // Multiplied by an odd number: spread over all parts, each number its own.
        let spread = number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes();
        let mut bytes = [0; 16];
        bytes[..8].copy_from_slice(&spread);
        LeaseId::from_bytes(bytes)
    }

    fn is_the_same(map: &HashTrie<LeaseId, u64>, other: &BTreeMap<LeaseId, u64>) {
        assert_eq!(map.len(), other.len());
        assert!(map.iter().eq(other.iter()), "other keys, or in another order");
    }

    /// How many levels of cut parts there are above the list of a key.
    fn level_of(map: &mut HashTrie<LeaseId, u64>, key: LeaseId) -> u32 {
        map.root.list_of(key.order_bits()).unwrap().1
    }

    #[test]
    fn a_map_that_is_cut_often_keeps_everything_in_order() {
        let (mut map, mut other) = (HashTrie::default(), BTreeMap::new());
        let many = 20_000;
        for number in 0..many {
            map.insert(&id(number), number);
            other.insert(id(number), number);
        }
        assert_eq!(level_of(&mut map, id(0)), 3);
        is_the_same(&map, &other);

        let shared = map.clone();
        for number in (0..many).step_by(2) {
            assert_eq!(map.remove(&id(number)), other.remove(&id(number)));
            assert_eq!(map.insert(&id(number + 1), 0), other.insert(id(number + 1), 0));
        }
        is_the_same(&map, &other);
        assert_eq!(map.get(&id(0)), None);
        assert_eq!(shared.get(&id(0)), Some(&0), "a clone saw a later change");
        assert_eq!(shared.get(&id(1)), Some(&1), "a clone saw a later change");
    }

    #[test]
    fn keys_with_equal_bits_stay_together() {
        let alike = |number: u64| {
            let mut bytes = [7; 16];
            bytes[8..].copy_from_slice(&number.to_be_bytes());
            LeaseId::from_bytes(bytes)
        };
        let (mut map, mut other) = (HashTrie::default(), BTreeMap::new());
        for number in 0..2 * LIST_MAX as u64 {
            map.insert(&alike(number), number);
            other.insert(alike(number), number);
        }
        assert_eq!(level_of(&mut map, alike(0)), LEVELS_MAX);
        is_the_same(&map, &other);
    }

    proptest! {
        #[test]
        fn it_is_a_map(steps in prop::collection::vec((0_u64..100, 0_u8..3), 0..300)) {
            let (mut map, mut other) = (HashTrie::default(), BTreeMap::new());
            for (at, (number, what)) in steps.into_iter().enumerate() {
                match what {
                    0 => prop_assert_eq!(map.remove(&id(number)), other.remove(&id(number))),
                    _ => {
                        map.insert(&id(number), at as u64);
                        other.insert(id(number), at as u64);
                    }
                }
                is_the_same(&map, &other);
            }
        }
    }
}
