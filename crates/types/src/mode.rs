//! The modes in which a resource is held: alone, shared, or by permits.

use crate::words::ModeName;
use core::fmt;

/// Who else may hold a resource at the same time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LockMode {
    /// Nobody.
    #[default]
    Exclusive,
    /// Others who hold it shared.
    Shared,
    /// Others who hold permits, as of a semaphore. All name the same total, and their counts add up to at most that total.
    Permits(Permits),
}

/// `count` of a resource's `total` permits: 1 ≤ `count` ≤ `total` ≤ [`Permits::TOTAL_MAX`].
///
/// # Example
/// ```
/// use kunci_types::Permits;
/// assert_eq!(Permits::parse("2/10"), Permits::new(2, 10));
/// assert_eq!(
///     Permits::new(3, 2).unwrap_err().to_string(),
///     "3 permits of 2 can't be granted: expected 1 to 2"
/// );
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Permits {
    count: u32,
    total: u32,
}

/// Why two numbers aren't permits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidPermits {
    /// The total is 0, or too large.
    #[error("the total of permits is {total}: expected 1 to {}", Permits::TOTAL_MAX)]
    Total {
        /// What was given.
        total: u64,
    },
    /// The count is 0, or more than the total.
    #[error("{count} permits of {total} can't be granted: expected 1 to {total}")]
    Count {
        /// How many were asked for.
        count: u64,
        /// How many there are.
        total: u64,
    },
    /// The text isn't two numbers with a slash between them.
    #[error("permits are malformed: expected how many to take of how many there are, as in 2/10")]
    Malformed,
}

impl Permits {
    /// The most permits that a resource may have.
    pub const TOTAL_MAX: u32 = 1_000_000;

    /// `count` of `total` permits.
    ///
    /// # Errors
    ///
    /// [`InvalidPermits::Total`] unless `total` is 1 to [`Permits::TOTAL_MAX`], and [`InvalidPermits::Count`]
    /// unless `count` is 1 to `total`.
    pub fn new(count: u64, total: u64) -> Result<Self, InvalidPermits> {
        let up_to = |number, max| u32::try_from(number).ok().filter(|number| (1..=max).contains(number));
        let checked = up_to(total, Self::TOTAL_MAX).ok_or(InvalidPermits::Total { total })?;
        let count = up_to(count, checked).ok_or(InvalidPermits::Count { count, total })?;
        Ok(Self { count, total: checked })
    }

    /// Reads the form `2/10`.
    ///
    /// # Errors
    ///
    /// [`InvalidPermits::Malformed`] for any other form; otherwise as [`Permits::new`].
    pub fn parse(text: &str) -> Result<Self, InvalidPermits> {
        let number = |text: &str| text.parse().ok().filter(|_| !text.starts_with('+'));
        let numbers = text.split_once('/').and_then(|(count, total)| number(count).zip(number(total)));
        let (count, total) = numbers.ok_or(InvalidPermits::Malformed)?;
        Self::new(count, total)
    }

    /// How many permits the holder takes.
    pub const fn count(self) -> u64 {
        self.count as u64
    }

    /// How many permits the resource has.
    pub const fn total(self) -> u64 {
        self.total as u64
    }
}

impl LockMode {
    /// The mode without its numbers.
    pub const fn name(self) -> ModeName {
        match self {
            Self::Exclusive => ModeName::Exclusive,
            Self::Shared => ModeName::Shared,
            Self::Permits(_) => ModeName::Permits,
        }
    }

    /// Whether the holder is alone.
    pub const fn is_exclusive(self) -> bool {
        matches!(self, Self::Exclusive)
    }

    /// The permits, if the mode is `Permits`.
    pub const fn permits(self) -> Option<Permits> {
        match self {
            Self::Exclusive | Self::Shared => None,
            Self::Permits(permits) => Some(permits),
        }
    }

    /// Whether two holders' modes are compatible: both are shared, or both are permits of the same total.
    pub const fn goes_with(self, other: Self) -> bool {
        match (self, other) {
            (Self::Shared, Self::Shared) => true,
            (Self::Permits(one), Self::Permits(other)) => one.total == other.total,
            _ => false,
        }
    }
}

/// As in `2/10`.
impl fmt::Display for Permits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.count, self.total)
    }
}

/// As in `shared` or `permits 2/10`.
impl fmt::Display for LockMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name().as_str())?;
        self.permits().map_or(Ok(()), |permits| write!(f, " {permits}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permits_at_their_limits_are_taken_and_beyond_them_refused() {
        assert!(Permits::parse("1/1").is_ok() && Permits::parse("1000000/1000000").is_ok());
        for total in [0, 1_000_001, (1 << 32) + 1] {
            assert_eq!(Permits::new(1, total), Err(InvalidPermits::Total { total }));
        }
        for count in [0, 11, (1 << 32) + 1] {
            assert_eq!(Permits::new(count, 10), Err(InvalidPermits::Count { count, total: 10 }));
        }
        for text in ["", "2", "2/", "/2", "+1/2", "-1/2", "1/2/3", "1 /2"] {
            assert_eq!(Permits::parse(text), Err(InvalidPermits::Malformed), "{text}");
        }
    }
}
