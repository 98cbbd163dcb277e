//! The seeds of a run, in the order in which their worlds begin.
//!
//! Owns: which of them follow from a commit's id, so that each commit meets worlds that nobody ran, and meets the same ones again.
//! Never: a random seed.

use std::fmt;
use std::ops::Range;

/// One of this many worlds has a seed of the commit.
const OF_COMMIT_ONE_OF: u64 = 3;
/// The digits of a commit's id that make its first seed: few enough for the seed to be typed.
const DIGITS: usize = 10;

/// The seeds of a run.
#[derive(Clone, Debug)]
pub(crate) struct Seeds {
    asked: Range<u64>,
    /// The first seed of the commit.
    of_commit: Option<u64>,
}

/// The first seed of a commit.
pub(crate) fn of_commit(id: &str) -> Result<u64, String> {
    let seed = id.get(..DIGITS).and_then(|digits| u64::from_str_radix(digits, 16).ok());
    seed.ok_or_else(|| format!("expected at least {DIGITS} hexadecimal digits of a commit's id; found {id}"))
}

impl Seeds {
    /// As many seeds as `asked` has. With a commit, its seeds take the place of the last third, and take turns with the others.
    pub(crate) const fn new(asked: Range<u64>, of_commit: Option<u64>) -> Self {
        Self { asked, of_commit }
    }

    /// How many there are.
    pub(crate) const fn count(&self) -> u64 {
        self.asked.end - self.asked.start
    }

    /// The seed of the world that begins after this many others.
    pub(crate) fn at(&self, place: u64) -> Option<u64> {
        let is_of_commit = |_: &u64| (place + 1).is_multiple_of(OF_COMMIT_ONE_OF);
        let (asked, of_commit) = self.next_after(place);
        (place < self.count()).then(|| of_commit.filter(is_of_commit).unwrap_or(asked))
    }

    /// Those that are left after this many worlds.
    pub(crate) fn after(&self, count: u64) -> SeedRanges {
        let (from, to) = (self.next_after(count), self.next_after(self.count()));
        SeedRanges(std::iter::once(from.0..to.0).chain(from.1.zip(to.1).map(|(from, to)| from..to)).collect())
    }

    /// The next seed of those that were asked for, and that of the commit.
    fn next_after(&self, count: u64) -> (u64, Option<u64>) {
        let of_commit = self.of_commit.map_or(0, |_| count / OF_COMMIT_ONE_OF);
        (self.asked.start + count - of_commit, self.of_commit.map(|first| first + of_commit))
    }
}

/// Seeds, shown as the commands that run them.
pub(crate) struct SeedRanges(Vec<Range<u64>>);

impl fmt::Display for SeedRanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ranges = self.0.iter().filter(|range| !range.is_empty());
        let commands: Vec<_> = ranges.map(|range| format!("cargo xtask sim --seeds {range:?}")).collect();
        f.write_str(&commands.join(" && "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(seeds: &Seeds) -> Vec<u64> {
        (0..).map_while(|place| seeds.at(place)).collect()
    }

    #[test]
    fn every_third_seed_is_of_the_commit_and_the_rest_of_a_run_can_be_named() {
        let seeds = Seeds::new(10..17, Some(of_commit("00000003e8ffff").unwrap()));

        assert_eq!(all(&seeds), [10, 11, 1_000, 12, 13, 1_001, 14]);
        assert_eq!(
            seeds.after(4).to_string(),
            "cargo xtask sim --seeds 13..15 && cargo xtask sim --seeds 1001..1002"
        );
        assert_eq!(all(&Seeds::new(10..14, None)), [10, 11, 12, 13]);
        assert!(of_commit("3e8").is_err() && of_commit("not-a-commit").is_err());
    }
}
