//! Containers for millions of records. They know nothing of locks.

mod name_trie;
mod shared_vec;
mod tag_index;

pub(crate) use name_trie::NameTrie;
pub(crate) use shared_vec::SharedVec;
pub(crate) use tag_index::{READ_AHEAD, TagIndex, Tagged};
