//! Runs random histories in which every command meets every other.
//!
//! A history begins with one cluster at a random feature level. Its clients and its operator send commands of all kinds. The
//! cluster imports keys, becomes the root of up to three cells, is lost and restored from any of its backups, and splits and merges as a
//! priority cluster. `phase` says which commands each part of a history favours.
//! `checks` says what must hold after every entry, and `observer` what must hold from one entry to the next.
//!
//! A failure prints its seed and its last entries. `KUNCI_MODEL_SEEDS=42..43` repeats it with all entries, and a wider range
//! searches longer.
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test fails by panicking")]

mod cells;
mod checks;
mod cluster;
mod history;
mod imports;
mod jobs;
mod keys;
mod kinds;
mod leases;
mod log;
mod moves;
mod observer;
mod phase;
mod random;
mod restores;
mod settings;
mod topology;

use history::RandomHistory;
use kinds::CommandKind;
use std::collections::BTreeSet;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// How many histories CI runs.
const HISTORIES: u64 = 80;

#[test]
fn every_command_meets_every_other() {
    let (mut met, mut failures) = (BTreeSet::new(), Vec::new());
    let seeds = chosen_seeds().unwrap_or_else(|| {
        let batch: u64 = std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().unwrap());
        batch * HISTORIES..(batch + 1) * HISTORIES
    });
    let shown = if seeds.end - seeds.start == 1 { usize::MAX } else { 5 };

    for seed in seeds {
        let mut history = RandomHistory::new(seed);
        if catch_unwind(AssertUnwindSafe(|| history.run())).is_err() {
            failures.push(format!("seed {seed} has failed after:\n{}", history.last_steps(shown)));
        }
        let kinds = history.effective_kinds();
        met.extend(kinds.iter().flat_map(|one| kinds.iter().map(|other| (*one, *other))));
    }

    assert!(failures.is_empty(), "{} histories have failed:\n{}", failures.len(), failures.join("\n"));
    let pairs = CommandKind::ALL.iter().flat_map(|one| CommandKind::ALL.iter().map(|other| (*one, *other)));
    let missing: Vec<_> = pairs.filter(|pair| pair.0 <= pair.1 && !met.contains(pair)).collect();
    assert!(
        missing.is_empty() || chosen_seeds().is_some(),
        "these never had an effect in one history: {missing:?}"
    );
}

fn chosen_seeds() -> Option<Range<u64>> {
    let text = std::env::var("KUNCI_MODEL_SEEDS").ok()?;
    let ends = text.split_once("..").and_then(|(first, end)| Some(first.parse().ok()?..end.parse().ok()?));
    Some(ends.unwrap_or_else(|| panic!("KUNCI_MODEL_SEEDS is {text:?}: expected a range such as 0..1000")))
}
