//! Runs all scenarios with each driver, and reports the failures. A failed scenario is never retried.

use crate::checker::{CheckerSettings, ScenarioChecker};
use crate::log::SharedLog;
use crate::script::{self, Scenario};
use crate::wait::checks_latency;
use anyhow::ensure;
use clap::Args;
use futures::StreamExt as _;
use std::num::NonZeroUsize;
use std::path::Path;
use std::time::Duration;
use tokio::time::Instant;

/// How much later than the scenario says something may happen.
const ROOM: Duration = Duration::from_millis(500);

#[derive(Args)]
pub(crate) struct ScenariosArguments {
    /// The shell command of each driver.
    #[arg(required = true, value_name = "DRIVER")]
    drivers: Vec<String>,
    /// Run only the scenarios with this text in their name. May be repeated.
    #[arg(long, value_name = "TEXT")]
    only: Vec<String>,
    /// How many scenarios are run at a time.
    #[arg(long, value_name = "N", default_value = "6")]
    jobs: NonZeroUsize,
    /// For slow machines: an answer may come this many times 0.5 s later than the scenario says.
    ///
    /// Without KUNCI_CHECK_LATENCY=1 this applies only to times that a lease's own clock decides. Other answers may be 20 s
    /// late.
    #[arg(long, value_name = "N", env = "KUNCI_ROOM", default_value = "1")]
    room: u32,
    /// Turn on sessions for every client. The steps that ask for the length of a queue are skipped.
    #[arg(long)]
    sessions: bool,
}

pub(crate) async fn run(kunci: &Path, arguments: &ScenariosArguments) -> anyhow::Result<()> {
    let ScenariosArguments { drivers, only, jobs, room, sessions } = arguments;
    let mut scenarios = script::read(script::SCRIPT)?;
    scenarios.retain(|scenario| only.is_empty() || only.iter().any(|text| scenario.name.contains(text)));
    ensure!(!scenarios.is_empty(), "no scenario has {only:?} in its name; see docs/conformance.txt");

    let pairs = drivers.iter().flat_map(|driver| scenarios.iter().map(move |scenario| (driver, scenario)));
    let check = async |(driver, scenario): (&String, &Scenario)| {
        let (began_at, log) = (Instant::now(), SharedLog::new());
        let settings = CheckerSettings { command: driver, room: ROOM * *room, has_sessions: *sessions };
        let outcome = ScenarioChecker::scenarios(kunci, settings, scenario, &log).await;
        let title = format!("{:5.1} s  {driver}: {}", began_at.elapsed().as_secs_f64(), scenario.name);
        match &outcome {
            Ok(()) => println!("ok     {title}"),
            Err(error) => println!("FAILED {title}\n{log}{error:#}\n"),
        }
        outcome.err().map(|error| format!("{driver}: {}: {error:#}", scenario.name))
    };
    let (alone, together): (Vec<_>, Vec<_>) =
        pairs.partition(|(_, scenario)| checks_latency() && scenario.measures_hand_off());
    let mut failures: Vec<String> = Vec::new();
    for (pairs, jobs) in [(together, jobs.get()), (alone, 1)] {
        let runs = futures::stream::iter(pairs).map(&check).buffer_unordered(jobs);
        failures.extend(runs.collect::<Vec<_>>().await.into_iter().flatten());
    }

    let passed = drivers.len() * scenarios.len() - failures.len();
    println!("conformance: {passed} passed, {} failed", failures.len());
    ensure!(
        failures.is_empty(),
        "run one alone with `--only 'a part of its name'`:\n{}",
        failures.join("\n")
    );
    Ok(())
}
