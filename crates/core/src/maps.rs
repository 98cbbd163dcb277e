//! Maps for millions of keys, each for one kind of key. They know nothing of locks.

mod hash_trie;
mod name_trie;
mod tag_index;

pub(crate) use hash_trie::{HashOrdered, HashTrie};
pub(crate) use name_trie::NameTrie;
pub(crate) use tag_index::TagIndex;
