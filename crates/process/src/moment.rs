//! Instants of a boot clock, which keeps running during suspend. Their arithmetic doesn't overflow, and they never leave
//! their process.

use std::fmt;
use std::time::Duration;

/// A local instant, as the time since the clock's beginning. Instants of different clocks can't be compared.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Moment(Duration);

impl Moment {
    /// The instant `after` the clock's beginning.
    pub const fn at(after: Duration) -> Self {
        Self(after)
    }

    /// The time since the clock's beginning.
    pub const fn since_beginning(self) -> Duration {
        self.0
    }

    /// The instant `duration` later, or the last possible one.
    #[must_use]
    pub const fn plus(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(duration))
    }

    /// The instant `duration` earlier, or the clock's beginning.
    #[must_use]
    pub const fn minus(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(duration))
    }

    /// The time from `earlier` to this; zero if this isn't later.
    pub const fn since(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

impl fmt::Debug for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "@{:?}", self.0)
    }
}
