//! Part 2, the state: all records and their indexes. It decides nothing.

pub(crate) mod budget;
pub(crate) mod store;
pub(crate) mod table;
pub(crate) mod view;
