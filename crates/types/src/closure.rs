//! The ids of the closures that kunci makes by itself.

/// The id of the closure over all resources with which a restored cluster begins.
pub const RESTORE_CLOSURE: &str = "restored";
/// The id of a closed range is this text, the name of its cell, a colon and a revision.
pub const CLOSED_RANGE_ID: &str = "closed-range:";
