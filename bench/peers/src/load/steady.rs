//! A long workload of acquire and release, which shows whether the system slows down over time.

use super::{Measured, WARM_UP, latencies, note};
use crate::driver::System;
use crate::machine::DiskProbe;
use crate::table::short;
use crate::usage::Usage;
use anyhow::Context;
use hdrhistogram::Histogram;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

const CALLERS: usize = 512;
const HEAD: &str = "| until s | cycles a second | acquire p50 ms | p99 ms | slowest ms | slowest sync of a probe, ms | \
                    CPU-µs of all servers an operation | of the callers | MiB of each server | the most so far |\n\
                    | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: |\n";

/// Runs for `parts` periods of length `part`. Returns a table with a row for each part, and shows each row when it is known. A
/// cycle counts in the part in which it ends. With a `rate`, cycles begin at fixed times.
///
/// The callers' work is the same in each part, so their processor time tells how the machine's own speed has changed.
pub(crate) async fn run(
    system: &mut dyn System,
    disk: &Path,
    parts: u32,
    part: Duration,
    rate: Option<u32>,
) -> anyhow::Result<String> {
    let mut running = JoinSet::<anyhow::Result<()>>::new();
    let mut noted = Vec::new();
    let callers = system.callers(CALLERS).await.context("connect the callers")?;
    let first = Instant::now();
    for (number, mut caller) in callers.into_iter().enumerate() {
        let acquires = Arc::new(Mutex::new(latencies()?));
        noted.push(Arc::clone(&acquires));
        running.spawn(async move {
            let resource = format!("cycles/{number}");
            for cycle in (number as u64..).step_by(CALLERS) {
                let planned = rate.map(|rate| first + Duration::from_secs(cycle) / rate);
                if let Some(planned) = planned {
                    sleep_until(planned).await;
                }
                let start = planned.unwrap_or_else(Instant::now);
                caller.acquire(&resource).await.context("acquire")?;
                let acquired = start.elapsed();
                caller.release(&resource).await.context("release")?;
                note(&mut acquires.lock().unwrap_or_else(PoisonError::into_inner), acquired);
            }
            Ok(())
        });
    }
    let begin = Instant::now() + WARM_UP;
    sleep_until(begin).await;
    take(&noted)?;
    let probe = DiskProbe::start(disk)?;
    let (mut before, mut table) = (system.servers().usage()?, HEAD.to_owned());
    let mut own_before = Usage::own()?;
    eprint!("{table}");
    for until in (1..=parts).map(|number| part * number) {
        tokio::select! {
            () = sleep_until(begin + until) => {}
            Some(ended) = running.join_next() => ended.context("a caller")??,
        }
        let (acquires, usage, own) = (take(&noted)?, system.servers().usage()?, Usage::own()?);
        let used = usage.since(&before);
        let memory = [&used.memory_mib, &used.memory_peak_mib]
            .map(|servers| servers.iter().map(|mib| format!("{mib:.0}")).collect::<Vec<_>>().join(", "));
        let [run, own_run] =
            [used, own.since(&own_before)].map(|used| Measured::of(acquires.len(), part, used, &acquires));
        let [cpu_us, own_us] =
            [&run, &own_run].map(|run| run.each(|used| used.processors).map(|cycle| cycle * 1e6 / 2.0));
        let slowest_ms = Some(super::ms(acquires.max()));
        let sync_ms = Some(probe.take_slowest()?.as_secs_f64() * 1_000.0);
        let figures = [run.per_second, Some(run.p50_ms), run.p99_ms, slowest_ms, sync_ms, cpu_us, own_us];
        let figures = figures.map(|figure| figure.map(short).unwrap_or_default());
        let row = format!("| {} | {} | {} |\n", until.as_secs(), figures.join(" | "), memory.join(" | "));
        eprint!("{row}");
        table += &row;
        (before, own_before) = (usage, own);
    }
    Ok(table)
}

/// Merges the latencies that the callers have recorded, and resets them.
fn take(noted: &[Arc<Mutex<Histogram<u64>>>]) -> anyhow::Result<Histogram<u64>> {
    let mut all = latencies()?;
    for acquires in noted {
        let mut acquires = acquires.lock().unwrap_or_else(PoisonError::into_inner);
        all.add(&*acquires)?;
        acquires.reset();
    }
    Ok(all)
}
