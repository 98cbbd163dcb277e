//! The numbers of cells, and sets of them.

use kunci_types::Revision;

/// The most cells of a federation, and the distance between two revisions of one cell.
pub const CELLS_MAX: u64 = 64;

/// A cell's number: 0 to 63.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CellNumber(u8);

/// A set of cells, with one bit for each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CellSet(pub u64);

impl CellNumber {
    /// The first cell. It has the settings, and owns every namespace that was never moved.
    pub const ROOT: Self = Self(0);

    /// `None` above 63.
    pub const fn new(number: usize) -> Option<Self> {
        if number < CELLS_MAX as usize { Some(Self(number as u8)) } else { None }
    }

    pub const fn get(self) -> u8 {
        self.0
    }

    /// This cell's first revision above `revision`. No other cell uses it.
    pub(crate) const fn revision_after(self, revision: Revision) -> Option<Revision> {
        let past_own = (revision.get() + CELLS_MAX - self.0 as u64) % CELLS_MAX;
        Revision::new(revision.get() + CELLS_MAX - past_own)
    }
}

impl CellSet {
    /// Whether it has this cell.
    pub const fn contains(self, cell: CellNumber) -> bool {
        self.0 & (1 << cell.0) != 0
    }

    /// Whether it has no cell.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The union.
    #[must_use]
    pub const fn with(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// The difference.
    #[must_use]
    pub const fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// Its cell, if it has exactly one.
    pub fn only(self) -> Option<CellNumber> {
        self.iter().next().filter(|_| self.0.is_power_of_two())
    }

    /// Its cells, in order.
    pub fn iter(self) -> impl Iterator<Item = CellNumber> {
        (0..CELLS_MAX as u8).map(CellNumber).filter(move |cell| self.contains(*cell))
    }
}

impl From<CellNumber> for CellSet {
    fn from(cell: CellNumber) -> Self {
        Self(1 << cell.0)
    }
}

impl FromIterator<CellNumber> for CellSet {
    fn from_iter<I: IntoIterator<Item = CellNumber>>(cells: I) -> Self {
        cells.into_iter().fold(Self::default(), |set, cell| set.with(cell.into()))
    }
}
