//! Containers for millions of records. They know nothing of locks.

mod fixed_index;
mod name_trie;
mod packed_rows;
mod shared_vec;
mod tag_index;

pub(crate) use fixed_index::{FixedIndex, READ_AHEAD};
pub(crate) use name_trie::NameTrie;
pub(crate) use packed_rows::PackedRows;
pub(crate) use shared_vec::SharedVec;
pub(crate) use tag_index::{TagIndex, Tagged};
