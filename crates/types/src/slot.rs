//! Hash slots, by which a namespace is spread over the cells of a federation.

use core::fmt;

/// A range of a namespace's 1,024 slots. It is never empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SlotRange {
    first: u16,
    last: u16,
}

/// The slot of a resource name: the CRC-32 of the name before its second `/`, modulo 1,024.
///
/// # Example
/// ```
/// use kunci_types::slot_of;
/// assert_eq!(slot_of("123456789"), 0x126);
/// assert_eq!(slot_of("orders/42"), slot_of("orders/42/items"));
/// ```
pub fn slot_of(name: &str) -> u16 {
    let hashed = name.match_indices('/').nth(1).map_or(name, |(slash, _)| &name[..slash]);
    (crc32fast::hash(hashed.as_bytes()) % u32::from(SlotRange::ALL.count())) as u16
}

impl SlotRange {
    /// The whole namespace.
    pub const ALL: Self = Self { first: 0, last: 1_023 };

    /// The slots from `first` to `last`, both included. `None` unless `first` ≤ `last` ≤ 1,023.
    pub const fn new(first: u16, last: u16) -> Option<Self> {
        if first <= last && last <= Self::ALL.last { Some(Self { first, last }) } else { None }
    }

    /// Reads `0-511`, or a single slot.
    pub fn parse(text: &str) -> Option<Self> {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        Self::new(first.parse().ok()?, last.parse().ok()?)
    }

    /// The lowest slot.
    pub const fn first(self) -> u16 {
        self.first
    }

    /// The highest slot.
    pub const fn last(self) -> u16 {
        self.last
    }

    /// How many slots it has.
    pub const fn count(self) -> u16 {
        self.last - self.first + 1
    }

    /// Whether the slot of this resource name is among them.
    pub fn has_name(self, name: &str) -> bool {
        self == Self::ALL || (self.first..=self.last).contains(&slot_of(name))
    }

    /// The slots that both ranges have.
    pub fn intersection(self, other: Self) -> Option<Self> {
        Self::new(self.first.max(other.first), self.last.min(other.last))
    }
}

impl fmt::Display for SlotRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.first, self.last)
    }
}
