//! A whole run of CI.
//!
//! Owns: what runs beside the steps, when a failure ends the run, and the table of times. Never: what a step does.

use crate::background::Background;
use crate::repo::Repo;
use crate::step::CiStep;
use crate::{deny, foreign, sim};
use anyhow::{Context, ensure};
use std::time::{Duration, Instant};

/// The unit of the times in `/proc`, on every architecture that Linux has today.
const TICK: Duration = Duration::from_millis(10);

/// A part of the run that has ended.
struct Part {
    name: &'static str,
    took: Duration,
    /// Of the programs that ended during it.
    processor_time: Duration,
    result: anyhow::Result<()>,
}

/// Runs every step in order, and closes with what each took and with what failed.
///
/// A failure before the tests ends the run. A later one doesn't, so that one hour shows all that is wrong.
pub(crate) fn run(repo: &Repo) -> anyhow::Result<()> {
    let (mut parts, mut worlds, mut installations) = (Vec::new(), None, Vec::new());
    let mut goes_on = false;
    for step in CiStep::ALL {
        // The tests of the browser and of the foreign clients are timed: nothing runs beside them.
        if let Some(worlds) = worlds.take_if(|_| step == CiStep::Ui) {
            parts.push(Part::run("the wait for the last worlds", || Background::finish(worlds)));
            parts.push(Part::run("the wait for the installations", || {
                // What failed here is installed by its own step, which says why if it fails again.
                installations.drain(..).for_each(|installation| drop(Background::finish(installation)));
                Ok(())
            }));
        }
        goes_on |= step == CiStep::Test;
        let part = Part::run(step.command(), || step.run(repo));
        let ends_run = part.result.is_err() && !goes_on;
        parts.push(part);
        if ends_run {
            break;
        } else if step == CiStep::Sim {
            worlds = Some(sim::start_worlds(repo)?);
        } else if step == CiStep::Zombie {
            // Not earlier: they write gigabytes, and tests of faults time their disks.
            let log = |name: &str| repo.target().join(format!("installation-{name}.log"));
            installations.push(Background::start(&foreign::installation(repo), log("foreign"))?);
            installations.push(Background::start(&deny::installation(repo), log("deny"))?);
        }
    }
    close(&parts)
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
    println!("==> all {} steps passed", CiStep::ALL.len());
    Ok(())
}

impl Part {
    #[expect(
        clippy::disallowed_methods,
        reason = "how long a step took is for people; no product code runs here"
    )]
    fn run(name: &'static str, work: impl FnOnce() -> anyhow::Result<()>) -> Self {
        println!("==> {name}");
        // The table is advice: a system without `/proc` shows zeros in it.
        let used = || processor_time_of_children().unwrap_or_default();
        let (started, used_before) = (Instant::now(), used());
        let result = work();
        let (took, processor_time) = (started.elapsed(), used().saturating_sub(used_before));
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
    let stat = std::fs::read_to_string("/proc/self/stat")?;
    let (_, after_name) = stat.rsplit_once(") ").context("no name")?;
    let ticks = after_name.split(' ').skip(13).take(2).map(str::parse::<u32>);
    Ok(TICK * ticks.sum::<Result<u32, _>>()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use anyhow::bail;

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
