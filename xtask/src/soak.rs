//! Runs the random tests with seeds that nobody ran before.

use crate::ci;
use crate::passed::Passed;
use crate::repo::Repo;
use std::hash::{BuildHasher as _, RandomState};

/// A release needs at least this many simulated hours: about 1,000 seeds.
pub(crate) const HOURS: f64 = 20.0;

/// Its name in the record of what has passed.
const CHECK: &str = "cargo xtask soak";

/// Runs the simulator for so many simulated hours, and the other random tests once. Each step's line has its seed.
pub(crate) fn run(repo: &Repo, hours: f64) -> anyhow::Result<()> {
    // Short enough to be typed.
    let seed = RandomState::new().hash_one(()) % 1_000_000;
    let steps = [
        format!("cargo xtask sim --hours {hours}"),
        format!("PROPTEST_RNG_SEED={seed} cargo test --locked --no-fail-fast"),
        format!("PROPTEST_RNG_SEED={seed} cargo xtask system model"),
        format!("PROPTEST_RNG_SEED={seed} cargo xtask system system oracle"),
        format!("KUNCI_FAULTS_SEED={seed} cargo xtask system faults everything:: soak::"),
        format!("cargo xtask conformance soak --seed {seed}"),
    ];
    let work = || ci::run_steps(repo, &steps);
    if hours < HOURS { work() } else { Passed::of(repo).record(CHECK, work) }
}

/// Fails unless a soak of [`HOURS`] has passed for this content.
pub(crate) fn require(repo: &Repo) -> anyhow::Result<()> {
    Passed::of(repo).require("soak", [CHECK])
}
