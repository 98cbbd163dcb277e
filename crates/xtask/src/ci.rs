//! A whole run of CI.
//!
//! Owns: when each step runs and beside which, and the table of times. Never: what a step does.
//!
//! Tests wait for most of their time. So the steps that only compute run beside them, on what processor time is left.

use crate::background::Background;
use crate::repo::Repo;
use crate::step::CiStep;
use crate::{foreign, fuzz, sim, test};
use anyhow::{Context, ensure};
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

/// These take seconds, and their failure ends the run. A later one doesn't, so that one hour shows all that is wrong.
const FIRST: [CiStep; 3] = [CiStep::Fmt, CiStep::Tidy, CiStep::Layers];
/// These need only the unoptimised `kunci`, so the optimised one is built beside them.
const BEFORE_TESTS: [CiStep; 7] = [
    CiStep::Deny,
    CiStep::Examples,
    CiStep::Site,
    CiStep::Openapi,
    CiStep::Recipes,
    CiStep::Packages,
    CiStep::Sdk,
];
/// It ends before the tests: with the preparations it writes gigabytes, and tests of faults time their disks.
const BESIDE_BUILDS: CiStep = CiStep::Growth;
/// Not earlier: they hold a lock of cargo's that the steps before the tests need.
const BESIDE_TESTS: [CiStep; 2] = [CiStep::Clippy, CiStep::Docs];
/// The worlds go on beside these.
const AFTER_TESTS: [CiStep; 4] = [CiStep::Zombie, CiStep::Conformance, CiStep::Foreign, CiStep::Fuzz];
/// Chromium starts a session of its own. Linux shares the processors among sessions first, so the worlds wouldn't give way to it.
const ALONE: CiStep = CiStep::Ui;

/// CI waits for the worlds until so long after its start, so that a run ends within an hour.
const WORLDS_WITHIN: Duration = Duration::from_secs(54 * 60);
/// The unit of the times in `/proc`, on every architecture that Linux has today.
const TICK: Duration = Duration::from_millis(10);

/// A part of the run that has ended.
struct Part {
    name: &'static str,
    /// How long the run did nothing else but wait for it.
    took: Duration,
    processor_time: Duration,
    result: anyhow::Result<()>,
}

/// Runs every step, and closes with what each took and with what failed.
pub(crate) fn run(repo: &Repo) -> anyhow::Result<()> {
    let worlds_until = now() + WORLDS_WITHIN;
    let run_step = |step: CiStep| Part::run(step.command(), || step.run(repo));
    let have_passed = |parts: &[Part]| parts.iter().all(|part| part.result.is_ok());
    let mut parts = Vec::from(FIRST.map(run_step));
    if !have_passed(&parts) {
        return close(&parts);
    }

    let optimised = Background::start(&sim::building(repo, &["kunci", "kunci-sim"]), log(repo, "builds"))?;
    parts.push(Part::run("the builds for cargo xtask test", || test::build(repo)));
    if !have_passed(&parts) {
        return close(&parts);
    }
    let beside = start(repo, BESIDE_BUILDS)?;
    let preparations = [
        Background::start(&fuzz::building(repo)?, log(repo, "fuzz"))?,
        Background::start(&foreign::installation(repo), log(repo, "foreign"))?,
    ];
    parts.extend(BEFORE_TESTS.map(run_step));
    parts.push(Part::run("the optimised builds", || optimised.finish()));
    parts.push(finish((BESIDE_BUILDS, beside)));
    parts.push(Part::run("the preparations for fuzz and foreign", || {
        // What failed here is done again by its own step, which then says why.
        preparations.into_iter().for_each(|preparation| drop(preparation.finish()));
        Ok(())
    }));

    let worlds = start(repo, CiStep::Sim)?;
    let mut beside = Ok(Vec::new());
    let once_running = || beside = start_all(repo, &BESIDE_TESTS);
    parts.push(Part::run(CiStep::Test.command(), || test::run(repo, &[], once_running)));
    parts.extend(beside?.into_iter().map(finish));
    parts.extend(AFTER_TESTS.map(run_step));
    parts.push(Part::run(CiStep::Sim.command(), || finish_worlds(repo, worlds, worlds_until)));
    parts.push(run_step(ALONE));
    close(&parts)
}

/// Starts this program once more for a step.
fn start(repo: &Repo, step: CiStep) -> anyhow::Result<Background> {
    let words: Vec<_> = step.command().split(' ').skip(2).collect();
    let mut command = Command::new(std::env::current_exe().context("find this program")?);
    command.args(&words).current_dir(repo.root());
    Background::start(&command, log(repo, words[0]))
}

fn start_all(repo: &Repo, steps: &[CiStep]) -> anyhow::Result<Vec<(CiStep, Background)>> {
    steps.iter().map(|step| Ok((*step, start(repo, *step)?))).collect()
}

fn finish((step, work): (CiStep, Background)) -> Part {
    Part::run(step.command(), || work.finish())
}

fn log(repo: &Repo, name: &str) -> PathBuf {
    repo.target().join(format!("ci-{name}.log"))
}

/// Waits for the simulator, which begins no more worlds after `until`.
fn finish_worlds(repo: &Repo, mut simulator: Background, until: Instant) -> anyhow::Result<()> {
    while simulator.runs() && now() < until {
        std::thread::sleep(Duration::from_secs(1));
    }
    let stop_file = sim::stop_file(repo);
    fs::write(&stop_file, "").with_context(|| format!("make {}", stop_file.display()))?;
    let finished = simulator.finish();
    fs::remove_file(&stop_file).with_context(|| format!("remove {}", stop_file.display()))?;
    finished
}

#[expect(clippy::disallowed_methods, reason = "CI's own time; no product code runs here")]
fn now() -> Instant {
    Instant::now()
}

/// Prints the table, and fails if a part did.
fn close(parts: &[Part]) -> anyhow::Result<()> {
    println!("==> {:>6} {:>10}", "took", "processor");
    for Part { name, took, processor_time, result } in parts {
        let mark = if result.is_ok() { "" } else { "  FAILED" };
        println!("{:>8} s {:>8} s  {name}{mark}", took.as_secs(), processor_time.as_secs());
    }
    let failure = |part: &Part| part.result.as_ref().err().map(|error| format!("{}: {error:#}", part.name));
    let failures: Vec<_> = parts.iter().filter_map(failure).collect();
    ensure!(failures.is_empty(), "CI failed; a step's name runs it alone\n{}", failures.join("\n"));
    println!("==> all steps passed");
    Ok(())
}

impl Part {
    fn run(name: &'static str, work: impl FnOnce() -> anyhow::Result<()>) -> Self {
        println!("==> {name}");
        // The table is advice: a system without `/proc` shows zeros in it.
        let used = || processor_time_of_children().unwrap_or_default();
        let (started, used_before) = (now(), used());
        let result = work();
        let (took, processor_time) = (now() - started, used().saturating_sub(used_before));
        let verdict = if result.is_ok() { "ok" } else { "FAILED" };
        println!(
            "==> {verdict} after {} s, with {} s of a processor",
            took.as_secs(),
            processor_time.as_secs()
        );
        Self { name, took, processor_time, result }
    }
}

/// What the programs used that this one has waited for: `cutime` and `cstime` of proc_pid_stat(5).
fn processor_time_of_children() -> anyhow::Result<Duration> {
    let stat = fs::read_to_string("/proc/self/stat")?;
    let (_, after_name) = stat.rsplit_once(") ").context("no name")?;
    let ticks = after_name.split(' ').skip(13).take(2).map(str::parse::<u32>);
    Ok(TICK * ticks.sum::<Result<u32, _>>()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use anyhow::bail;
    use clap::{Parser as _, ValueEnum as _};

    #[test]
    fn every_step_runs_once_and_can_be_run_alone_by_the_command_it_names() {
        let single = [BESIDE_BUILDS, CiStep::Sim, CiStep::Test, ALONE];
        let all = [&FIRST[..], &BEFORE_TESTS, &BESIDE_TESTS, &AFTER_TESTS, &single].concat();
        for step in CiStep::value_variants() {
            assert_eq!(all.iter().filter(|listed| *listed == step).count(), 1, "{step:?}");
            let words = step.command().split(' ').skip(1);
            assert!(crate::Cli::try_parse_from(words).is_ok(), "{} isn't a command", step.command());
        }
    }

    #[test]
    fn a_run_fails_with_every_part_that_failed() {
        let parts = [
            Part::run("first", || bail!("a test failed")),
            Part::run("second", || Ok(())),
            Part::run("third", || bail!("a seed failed")),
        ];

        let error = close(&parts).unwrap_err().to_string();

        assert!(error.ends_with("\nfirst: a test failed\nthird: a seed failed"), "{error}");
        assert!(close(&parts[1..2]).is_ok());
    }
}
