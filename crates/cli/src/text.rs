//! Reads and writes durations, names and kinds of locks as users type and see them.

pub(crate) mod duration;
pub(crate) mod kinds;
pub(crate) mod names;
pub(crate) mod verdict;
