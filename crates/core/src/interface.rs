//! Part 4, what a replica calls: applying entries, answering without one, and encoding entries and states.

pub(crate) mod apply;
pub(crate) mod backup;
pub(crate) mod codec;
pub(crate) mod frozen;
pub(crate) mod later_state;
pub(crate) mod merge;
pub(crate) mod restore_tokens;
pub(crate) mod salvage;
pub(crate) mod snapshot;
pub(crate) mod unchanged;
