//! Runs the random tests with seeds that nobody ran before.

use crate::passed::{Passed, require_plain_environment};
use crate::repo::Repo;
use crate::{resume, steps};
use anyhow::ensure;
use std::hash::{BuildHasher as _, RandomState};

/// A release needs at least this many simulated hours.
pub(crate) const HOURS: f64 = 20.0;

/// The simulator's seeds run in batches of this size, so that the replay of a failed one takes only minutes.
const BATCH: u64 = 110;
/// The simulated hours that a batch counts for. A seed has about 71 s on average.
const BATCH_HOURS: f64 = 2.0;

/// Its name in the record of what has passed.
const CHECK: &str = "cargo xtask soak";

/// Replays the seeds that haven't passed. Then runs the simulator for so many simulated hours, and the other random tests once.
pub(crate) fn run(repo: &Repo, hours: f64) -> anyhow::Result<()> {
    ensure!((0.0..=10_000.0).contains(&hours), "found {hours} hours, expected 0 to 10000");
    require_plain_environment(std::env::vars_os().map(|(name, _)| name))?;
    // Short enough to be typed.
    let seed = RandomState::new().hash_one(()) % 1_000_000;
    let passed = Passed::of(repo);
    let whole = (hours >= HOURS).then(|| passed.begin(CHECK)).transpose()?;
    let list = seeded_steps(seed, hours);
    steps::close(&resume::seeded(repo, &passed, &list)?)?;
    passed.require_no_failure()?;
    let Some(whole) = whole else { return Ok(()) };
    // A step during which the checkout had changes doesn't count.
    passed.require("soak", list.iter().map(String::as_str))?;
    whole.end(Ok(()))
}

/// No step draws a seed itself, so its line is enough to replay it.
fn seeded_steps(seed: u64, hours: f64) -> Vec<String> {
    let batches = (0..u32::MAX).take_while(|batch| f64::from(*batch) * BATCH_HOURS < hours).map(|batch| {
        let first = (seed + 1) * 1_000_000 + u64::from(batch) * BATCH;
        format!("cargo xtask sim --seeds {first}..{}", first + BATCH)
    });
    let others = [
        format!("PROPTEST_RNG_SEED={seed} cargo test --locked --no-fail-fast"),
        format!("PROPTEST_RNG_SEED={seed} cargo xtask system model"),
        format!("PROPTEST_RNG_SEED={seed} cargo xtask system system oracle"),
        format!("KUNCI_FAULTS_SEED={seed} cargo xtask system faults everything:: soak::"),
        format!("cargo xtask long-run --duration 3600s --seed {seed}"),
    ];
    batches.chain(others).collect()
}

/// Fails unless a soak of [`HOURS`] has passed for this content.
pub(crate) fn require(repo: &Repo) -> anyhow::Result<()> {
    Passed::of(repo).require("soak", [CHECK])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_step_has_its_seed_in_its_line() {
        let (one, other) = (seeded_steps(1, 3.0), seeded_steps(2, 3.0));

        assert_eq!(one[1], "cargo xtask sim --seeds 2000110..2000220");
        assert!(one.iter().all(|step| !other.contains(step)), "{one:?}");
    }
}
