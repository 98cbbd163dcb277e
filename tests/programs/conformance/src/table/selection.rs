//! Chooses a seeded sample, or one of several parts, of the table's cells or of the search's faults.

use anyhow::{Context, ensure};
use clap::Args;
use std::fmt;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::num::NonZeroU64;

#[derive(Args)]
pub(super) struct CaseSelection {
    /// Run about one case in N, and the controls.
    #[arg(long, value_name = "N", default_value = "1")]
    sample: NonZeroU64,
    /// Decides the sample. Without it, a seed is drawn.
    #[arg(long, value_name = "N", default_value_t = rand::random(), hide_default_value = true)]
    seed: u32,
    /// Run only part I of N, counted from 1, and the controls. Each case is in exactly one part, whatever the seed is.
    #[arg(long, value_name = "I/N", default_value = "1/1", value_parser = parse_part)]
    part: (u64, u64),
}

impl CaseSelection {
    /// The answer depends on no other case. So the parts fit together even if two jobs of the search record different calls.
    pub(super) fn has(&self, title: &str) -> bool {
        let (hasher, (part, parts)) = (BuildHasherDefault::<DefaultHasher>::new(), self.part);
        hasher.hash_one(title) % parts + 1 == part && hasher.hash_one((self.seed, title)) % self.sample == 0
    }

    pub(super) fn is_whole(&self) -> bool {
        self.sample.get() == 1 && self.part == (1, 1)
    }
}

impl fmt::Display for CaseSelection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "--sample {} --seed {} --part {}/{}", self.sample, self.seed, self.part.0, self.part.1)
    }
}

fn parse_part(text: &str) -> anyhow::Result<(u64, u64)> {
    let (part, parts) = text.split_once('/').context("expected I/N, such as 1/2")?;
    let (part, parts) = (part.parse()?, parts.parse()?);
    ensure!((1..=parts).contains(&part), "expected a part from 1 to {parts}");
    Ok((part, parts))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(sample: u64, seed: u32, part: (u64, u64)) -> Vec<u32> {
        let selection = CaseSelection { sample: sample.try_into().unwrap(), seed, part };
        (0..800).filter(|case: &u32| selection.has(&case.to_string())).collect()
    }

    #[test]
    fn each_case_is_in_one_part_whatever_the_seeds_are() {
        let mut all = [chosen(1, 7, (1, 3)), chosen(1, 8, (2, 3)), chosen(1, 9, (3, 3))].concat();
        all.sort_unstable();
        assert_eq!(all, Vec::from_iter(0..800));
    }

    #[test]
    fn the_seed_decides_which_eighth_is_the_sample() {
        assert!((60..140).contains(&chosen(8, 1, (1, 1)).len()));
        assert_ne!(chosen(8, 1, (1, 1)), chosen(8, 2, (1, 1)));
    }
}
