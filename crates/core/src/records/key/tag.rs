//! What the Redis protocol stores beside the bytes of a value. It is part of the replicated state, so no bit can change its
//! meaning.

use kunci_types::{KeyValue, NodeId};

/// The flags of a value, and the nodes through which its holder has set and released it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ValueTag(u64);

/// The low bits are flags.
const FLAG_BITS: u64 = 8;
/// Above them is a bit for each node that has the value, and then one for each node that has released it.
const NODE_BITS: u64 = 28;

impl ValueTag {
    /// No flag and no node.
    pub const NONE: Self = Self(0);
    /// The value is a number that was last changed by counting. It belongs to no caller.
    pub const COUNTER: Self = Self(1);
    /// Nothing but `INCR` has written the counter, so it may serve as a fencing token.
    pub const ONLY_GROWS: Self = Self(1 << 1);
    /// The client gave the key no TTL. A node of 0.4.0 may have given it one.
    pub const WITHOUT_TTL: Self = Self(1 << 2);
    /// The list holds the members of a set.
    pub const SET: Self = Self(1 << 3);
    /// The list holds the members of a sorted set, each followed by its score.
    pub const SORTED_SET: Self = Self(1 << 4);
    /// The number has been decreased, so it is no fencing token. Only a list is a set, so the two share a bit.
    pub const DECREASED: Self = Self::SET;
    /// The number is from a backup, and may have grown after that. With [`Self::ONLY_GROWS`] it has since skipped ahead, on the
    /// guess that it is a counter. Only a list is a sorted set, so the two share a bit.
    pub const FROM_BACKUP: Self = Self::SORTED_SET;
    /// The value is no lock, but state that should last, such as the permits of a semaphore or a queue of waiters.
    pub const STATE: Self = Self(1 << 5);
    /// The key stands for an ephemeral znode, which has the data.
    pub const ZNODE: Self = Self(1 << 6);
    /// The put takes no lock, so closures and limits let it through. It wakes the waiters at a release, or extends a key with
    /// another value.
    pub const EXEMPT: Self = Self(1 << 7);
    /// With [`Self::WITHOUT_TTL`]: `SET` or the like has made the string, so it may be a lock. Only a key that was set with a TTL has
    /// nodes, so this shares the bit of the last one.
    pub const MAY_BE_LOCK: Self = Self(1 << 63);
    /// The number or list counts the permits that are taken, and not the free ones. Only a string that isn't counted has nodes, so
    /// this shares the bit of the last but one.
    pub const TAKEN_PERMITS: Self = Self(1 << 62);
    pub const NODES: Self = Self(((1 << NODE_BITS) - 1) << FLAG_BITS);

    pub fn of(value: &KeyValue) -> Self {
        Self(value.tag())
    }

    /// One node. Nodes whose ids differ by a multiple of 28 count as the same.
    pub const fn node(id: NodeId) -> Self {
        Self(1 << (FLAG_BITS + id.get() % NODE_BITS))
    }

    /// The nodes of this tag, as nodes that have released the value.
    #[must_use]
    pub const fn released(self) -> Self {
        Self(self.only(Self::NODES).0 << NODE_BITS)
    }

    /// How many flags and nodes it has.
    pub const fn count(self) -> u32 {
        self.0.count_ones()
    }

    /// Whether it has any flag or node of `other`.
    pub const fn has(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    /// What is in this tag or in `other`.
    #[must_use]
    pub const fn with(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// What is in this tag and not in `other`.
    #[must_use]
    pub const fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// What is in both this tag and `other`.
    #[must_use]
    pub const fn only(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    /// The value with this tag.
    pub fn on(self, value: KeyValue) -> KeyValue {
        value.with_tag(self.0)
    }
}
