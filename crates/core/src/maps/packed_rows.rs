//! Rows of numbers that never change, in as few bytes as each column needs.
//!
//! A column stores the distance of each value from its smallest one, or the value's place in a dictionary. So a column of equal
//! values takes no space, and one with up to 256 different values takes a byte for each row.

use alloc::boxed::Box;
use alloc::vec::Vec;

/// Rows of `N` numbers.
#[derive(Debug)]
pub(crate) struct PackedRows<const N: usize> {
    columns: [PackedColumn; N],
    row_bytes: usize,
    /// The rows, and eight more bytes, so that each code can be read as a whole `u64`.
    bytes: Box<[u8]>,
}

#[derive(Debug)]
struct PackedColumn {
    /// Where its code begins in a row.
    offset: usize,
    /// The bits of its code, which are whole bytes.
    mask: u64,
    least: u64,
    /// If it isn't empty, a code is a place in here.
    dictionary: Box<[u64]>,
}

impl<const N: usize> PackedRows<N> {
    /// Packs these rows. Only the columns that `may_repeat` are tried with a dictionary, since that takes a sort.
    pub(crate) fn of(rows: &[[u64; N]], may_repeat: impl Fn(usize) -> bool) -> Self {
        let mut row_bytes = 0;
        let columns = core::array::from_fn(|at| {
            let column =
                PackedColumn::of(rows.iter().map(|row| row[at]).collect(), row_bytes, may_repeat(at));
            row_bytes += width(column.mask);
            column
        });
        let mut bytes = alloc::vec![0; rows.len() * row_bytes + 8].into_boxed_slice();
        for (number, row) in rows.iter().enumerate() {
            for (column, value) in columns.iter().zip(row) {
                // The next code overwrites the zeros at the end of this one.
                bytes[number * row_bytes + column.offset..][..8]
                    .copy_from_slice(&column.code_of(*value).to_le_bytes());
            }
        }
        Self { columns, row_bytes, bytes }
    }

    /// The row with this number, which must exist.
    #[inline]
    pub(crate) fn row(&self, number: usize) -> [u64; N] {
        let bytes = &self.bytes[number * self.row_bytes..];
        core::array::from_fn(|at| {
            let (column, mut code) = (&self.columns[at], [0; 8]);
            code.copy_from_slice(&bytes[column.offset..][..8]);
            column.value_of(u64::from_le_bytes(code) & column.mask)
        })
    }
}

impl PackedColumn {
    fn of(mut values: Vec<u64>, offset: usize, may_repeat: bool) -> Self {
        let (count, least) = (values.len(), values.iter().copied().min().unwrap_or(0));
        let mut bytes = width(values.iter().copied().max().unwrap_or(0) - least);
        let mut dictionary = Box::default();
        if may_repeat && bytes > 1 {
            values.sort_unstable();
            values.dedup();
            let place_bytes = width(values.len() as u64 - 1);
            if count * place_bytes + size_of_val(&values[..]) < count * bytes {
                (bytes, dictionary) = (place_bytes, values[..].into());
            }
        }
        Self { offset, mask: u64::MAX.unbounded_shr(u64::BITS - 8 * bytes as u32), least, dictionary }
    }

    #[inline]
    fn code_of(&self, value: u64) -> u64 {
        self.dictionary.binary_search(&value).map_or(value - self.least, |place| place as u64)
    }

    #[inline]
    fn value_of(&self, code: u64) -> u64 {
        if self.dictionary.is_empty() { self.least + code } else { self.dictionary[code as usize] }
    }
}

/// The bytes that the numbers up to this one need.
fn width(largest: u64) -> usize {
    (u64::BITS - largest.leading_zeros()).div_ceil(8) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bytes that a column takes in each row, between two others.
    fn bytes_of(value: fn(u64) -> u64) -> usize {
        let rows = Vec::from_iter((0..2_048).map(|number| [255 - number % 256, value(number), 7]));
        let packed = PackedRows::of(&rows, |_| true);
        assert!((0..rows.len()).map(|number| packed.row(number)).eq(rows));
        packed.row_bytes - 1
    }

    #[test]
    fn a_column_keeps_its_values_in_the_bytes_that_they_need() {
        assert_eq!(bytes_of(|_| u64::MAX), 0);
        assert_eq!(bytes_of(|number| u64::MAX - number % 256), 1);
        assert_eq!(bytes_of(|number| u64::MAX - number % 257), 2);
        assert_eq!(bytes_of(|number| (number % 256) << 50), 1);
        assert_eq!(bytes_of(|number| (number % 257) << 50), 2);
        assert_eq!(bytes_of(|number| number << 20), 4);
        assert_eq!(bytes_of(|number| number.wrapping_sub(1)), 8);
    }
}
