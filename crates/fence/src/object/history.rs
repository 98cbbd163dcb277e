//! The names of an object's last writes, kept in its metadata. A write's name is a random number.
//!
//! `object_store` repeats a write after a 5xx. If the first attempt was stored, the second fails its condition, just as
//! if another writer had come first. The history tells the two apart, also after further writes.

use object_store::{Attribute, Attributes};

/// Azure allows no hyphen in a key, and some proxies drop headers with an underscore.
const KEY: Attribute = Attribute::Metadata(std::borrow::Cow::Borrowed("kunciwrites"));
/// So many names take about half of the 2 KB of metadata that S3 allows.
const WRITES_MAX: usize = 60;
/// The name of the state before the first write.
const NOTHING: u64 = 0;

/// Names of consecutive writes, newest first. Never empty.
pub(super) struct History(Vec<u64>);

/// Whether a write was stored.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Landed {
    Yes,
    No,
    /// The history doesn't reach back far enough.
    Unknown,
}

impl History {
    /// The history of an object that doesn't exist.
    pub(super) fn of_nothing() -> Self {
        Self(vec![NOTHING])
    }

    /// Reads the history of an object whose content names the write `newest`. Metadata of another write is ignored.
    pub(super) fn read(newest: u64, attributes: &Attributes) -> Self {
        let names = attributes.get(&KEY).and_then(|text| {
            text.split(',').map(|name| u64::from_str_radix(name, 16).ok()).collect::<Option<Vec<_>>>()
        });
        Self(names.filter(|names| names.first() == Some(&newest)).unwrap_or_else(|| vec![newest]))
    }

    /// The metadata for the next write.
    pub(super) fn followed_by(&self, name: u64) -> Attributes {
        let names: Vec<_> =
            [&name].into_iter().chain(&self.0).take(WRITES_MAX).map(|name| format!("{name:x}")).collect();
        Attributes::from_iter([(KEY, names.join(","))])
    }

    /// Whether the write `name` was stored. `before` is the history that the write was based on.
    pub(super) fn has(&self, name: u64, before: &Self) -> Landed {
        if self.0.contains(&name) {
            Landed::Yes
        } else if before.0.first().is_some_and(|base| self.0.contains(base)) {
            Landed::No
        } else {
            Landed::Unknown
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(names: impl IntoIterator<Item = u64>) -> History {
        names
            .into_iter()
            .fold(History::of_nothing(), |before, name| History::read(name, &before.followed_by(name)))
    }

    #[test]
    fn a_write_is_found_below_later_ones_and_one_that_lost_the_race_is_not() {
        assert_eq!(after([1, 2, 3]).has(2, &after([1])), Landed::Yes);
        assert_eq!(after([1, 3, 4]).has(2, &after([1])), Landed::No);
        assert_eq!(after([3]).has(2, &after([])), Landed::No);
    }

    #[test]
    fn nothing_is_known_behind_too_many_writes_or_one_without_history() {
        assert_eq!(after(1..100).has(2, &after([1])), Landed::Unknown);
        assert_eq!(History::read(3, &Attributes::new()).has(2, &after([1])), Landed::Unknown);
        assert_eq!(History::read(3, &after([1]).followed_by(4)).has(2, &after([1])), Landed::Unknown);
    }
}
