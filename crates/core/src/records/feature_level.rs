//! The feature levels, and what each of them brings.
//!
//! A cluster's level says which commands its leader may propose, and by which rules every node applies them. Code asks for a
//! feature by name, as in `table.feature_level() >= FeatureLevel::SESSIONS`. Only this file has the numbers.

use core::fmt;

/// A feature level. Each level has everything that the lower ones have.
///
/// Every number is a level, because a log, a backup or another node may name one that this release doesn't know.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FeatureLevel(u32);

impl FeatureLevel {
    /// The level of the first release, which every release knows.
    pub const FIRST: Self = Self(1);

    /// Transfers fill at most half of their recipient's limit on leases.
    pub const TRANSFER_SHARE: Self = Self(2);

    /// Native sessions.
    pub const SESSIONS: Self = Self(3);

    /// Tagged values, larger values and transactions, and the limit on keys without an end.
    pub const LASTING_KEYS: Self = Self(4);

    /// The tree of znodes.
    pub const TREE: Self = Self(5);

    /// A cluster can be a cell.
    pub const CELLS: Self = Self(6);

    /// One command changes the access rules and the policy together.
    pub const CONFIGURE: Self = Self(7);
    /// Imports and token floors.
    pub const IMPORTS: Self = Self(7);
    /// Names move between cells while they are in use, and a cell can be removed.
    pub const LIVE_MOVES: Self = Self(7);
    /// A new cluster begins with a policy that allows longer lock-delays and closing times.
    pub const LONGER_DELAYS: Self = Self(7);
    /// A merge leaves one holder in each etcd queue, and tells the clients of keys that lose.
    pub const MERGED_TURNS: Self = Self(7);
    /// Znodes have ACLs, contenders wait behind gates, and a semaphore holds its name.
    pub const RECIPES: Self = Self(7);
    /// An entry with few commands makes fewer changes, because a renewal may wait for three entries.
    pub const SHORT_ENTRIES: Self = Self(7);
    /// The time of day, values that are exempt from closures, and larger collections.
    pub const TIME_OF_DAY: Self = Self(7);

    /// A log entry refuses the requests that would miss hidden records.
    pub const HIDDEN_RECORDS: Self = Self(8);
    /// A keep with a shorter TTL leaves a session the failover grace that it has got.
    pub const KEPT_GRACE: Self = Self(8);
    /// A log entry that treats a key as one of a backup marks the key's value.
    pub const MARKED_NUMBERS: Self = Self(8);
    /// A cell closes names whose history is lost, a lost cell can be given up, and moves keep all ages.
    pub const RECOVERY: Self = Self(8);
    /// A moved lease joins its session again when it comes back.
    pub const REJOINING: Self = Self(8);
    /// The ended requests of one network count for its counter only once.
    pub const SHARED_COUNTERS: Self = Self(8);

    /// The hold limit is 366 days by default, and each renewal takes it from the policy in force. A lease can last until it is released.
    pub const LASTING_LEASES: Self = Self(9);
    /// The policy doesn't limit the wait that a request names.
    pub const LONG_WAITS: Self = Self(9);
    /// A transaction can read and delete many more keys, and a list that wakes waiters passes the limit on keys without an end.
    pub const LARGE_RELEASES: Self = Self(9);
    /// An acquire can be the start of a job, of which the table keeps a record.
    pub const JOBS: Self = Self(9);
    /// An acquire can ask for any few of a list of resources.
    pub const POOLS: Self = Self(9);
    /// The loss of a cell takes the tokens to the clock, and not ahead of it.
    pub const CELLS_AT_CLOCK: Self = Self(9);
    /// A forced release can keep the lock closed for as long as its holder may work.
    pub const HANDOVER: Self = Self(9);
    /// An etcd queue holds the name of its lock, and a closure keeps the places that ZooKeeper contenders leave.
    pub const ONE_LOCK_PER_NAME: Self = Self(9);
    /// A log entry has the tickets of its writes to keys, and the master that sentinels name doesn't follow the leader.
    pub const TICKETS: Self = Self(9);

    /// Jobs have calendars, pauses and a history, and learn no schedule. Standbys and closing times end by the time of day.
    pub const SCHEDULES: Self = Self(10);

    /// The lowest level at which a leader serves. It raises a lower one when it takes over, so only the lock table, which replays
    /// stored logs, has rules for the levels below.
    pub const LOWEST_SERVED: Self = Self(8);
    /// The highest level that this release knows.
    pub const NEWEST: Self = Self(10);

    /// The level with this number.
    pub const fn new(number: u32) -> Self {
        Self(number)
    }

    /// The number, as it is stored, sent and shown.
    pub const fn get(self) -> u32 {
        self.0
    }

    /// The level that is higher by one.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, formatter)
    }
}

impl fmt::Debug for FeatureLevel {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}
