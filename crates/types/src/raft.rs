//! The numbers of Raft: node ids, terms and log indexes.
//!
//! With the feature `serde`, each is written as a bare number.

use core::fmt;
use core::num::ParseIntError;
use core::str::FromStr;

macro_rules! raft_number {
    ($($(#[$docs:meta])* $name:ident),* $(,)?) => {$(
        $(#[$docs])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
        #[cfg_attr(feature = "serde", serde(transparent))]
        pub struct $name(u64);

        impl $name {
            /// Wraps the number.
            pub const fn new(number: u64) -> Self {
                Self(number)
            }

            /// The number.
            pub const fn get(self) -> u64 {
                self.0
            }

            /// The number that is larger by one.
            #[must_use]
            pub const fn next(self) -> Self {
                Self(self.0.saturating_add(1))
            }
        }

        impl From<u64> for $name {
            fn from(number: u64) -> Self {
                Self(number)
            }
        }

        impl FromStr for $name {
            type Err = ParseIntError;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                text.parse().map(Self)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }
    )*};
}

raft_number!(
    /// The number of a node in its cluster, from 1. Each is given to one node only, ever.
    NodeId,
    /// The place of an entry in the log.
    LogIndex,
    /// A Raft term. At most one node leads in it.
    RaftTerm,
);

impl LogIndex {
    /// How many entries this index is behind `other`; 0 if it is equal or ahead.
    pub const fn lag_behind(self, other: Self) -> u64 {
        other.0.saturating_sub(self.0)
    }
}
