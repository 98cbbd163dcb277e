//! Runs a scenario in many orders of its threads. The same source always gives the same runs.

use crate::races::Race;
use crate::scheduled::kunci_process::all_tasks_ended;
use crate::stalls::Stalls;
use shuttle::{Config, MaxSteps, Runner};
use std::cell::Cell;

/// The runs of a scenario, unless `KUNCI_THREADS_RUNS` says otherwise.
const RUNS: u64 = 1_000;
/// A run takes some hundred steps. One that takes this many doesn't end.
const STEPS_MAX: usize = 100_000;

thread_local! {
    static INJECTED: Cell<Option<&'static str>> = const { Cell::new(None) };
}

/// Whether the running test has turned on the race `name`. Called by the code that `build.rs` puts into the product's files.
pub(crate) fn is_injected(name: &str) -> bool {
    INJECTED.get() == Some(name)
}

/// Fails if the scenario panics in any run, or if it or a task that it has caused never ends.
pub(crate) fn holds(scenario: impl AsyncFn() + Copy + Send + Sync + 'static) {
    let runs = std::env::var("KUNCI_THREADS_RUNS").map_or(RUNS, |runs| runs.parse().unwrap());
    let run = move || {
        shuttle::future::block_on(async {
            scenario().await;
            all_tasks_ended().await;
        });
    };
    let mut config = Config::new();
    config.max_steps = MaxSteps::FailAfter(STEPS_MAX);
    // Shuttle warns that it takes every atomic for sequentially consistent.
    config.silence_warnings = true;
    Runner::new(Stalls::new(runs), config).run(run);
}

/// Fails unless the scenario fails with this race, with `words` in its message.
pub(crate) fn finds(race: &Race, words: &str, scenario: impl AsyncFn() + Copy + Send + Sync + 'static) {
    let name = race.name;
    // Use a new thread, because a failed run leaves its state behind in the thread that ran it.
    let explored = std::thread::spawn(move || {
        INJECTED.set(Some(name));
        holds(scenario);
    });
    let Err(failure) = explored.join() else {
        panic!("not found: {name}; if the build warns that its place is gone, change it in races.rs");
    };
    let text = failure.downcast_ref::<String>().map(String::as_str);
    let text = text.or(failure.downcast_ref::<&str>().copied()).unwrap_or_default();
    assert!(text.contains(words), "{name}: expected a failure with `{words}`, found `{text}`");
}
