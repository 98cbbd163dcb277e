//! When a forced lock passes on.

/// When the lock of a forced lease or key passes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Handover {
    /// When its holder lets go or its time is over; at once if it has no end.
    AfterHolder,
    /// At once, because its holder is known to be dead.
    Now,
}
