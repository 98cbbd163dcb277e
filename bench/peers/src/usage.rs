//! Reads from `/proc` how much processor time and memory processes use.

use anyhow::Context;
use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

/// One reading of some processes.
pub(crate) struct Usage {
    at: Instant,
    /// User and system time of each process.
    cpu_seconds: Vec<f64>,
    /// The voluntary and the involuntary switches of each thread.
    switches: HashMap<PathBuf, [f64; 2]>,
    memory_mib: Vec<f64>,
    memory_peak_mib: Vec<f64>,
}

/// What processes used between two readings.
#[derive(Clone, Debug)]
pub(crate) struct Used {
    /// Seconds of a processor in each second, of all together.
    pub(crate) processors: f64,
    /// The same of the process that used most.
    pub(crate) processors_of_busiest: f64,
    /// Thread switches in each second. Those of a thread that has ended before the second reading are missing.
    pub(crate) switches: f64,
    /// The involuntary ones among them.
    pub(crate) involuntary_switches: f64,
    /// Resident memory of each process at the end.
    pub(crate) memory_mib: Vec<f64>,
    /// The most that each has ever had.
    pub(crate) memory_peak_mib: Vec<f64>,
}

impl Usage {
    /// Reads the processes with these ids.
    pub(crate) fn of(pids: impl Iterator<Item = u32>) -> anyhow::Result<Self> {
        let (mut cpu, mut switches, mut memory_mib, mut memory_peak_mib) =
            (vec![], HashMap::new(), vec![], vec![]);
        for directory in pids.map(|pid| PathBuf::from(format!("/proc/{pid}"))) {
            cpu.push(cpu_seconds(&directory)?);
            let status = read(&directory.join("status"))?;
            memory_mib.push(field(&status, "VmRSS:").context("a server has ended")? / 1_024.0);
            memory_peak_mib.push(field(&status, "VmHWM:")? / 1_024.0);
            for thread in fs::read_dir(directory.join("task")).context("list the threads")?.flatten() {
                // It may have ended just now.
                let Ok(status) = read(&thread.path().join("status")) else { continue };
                let both = [
                    field(&status, "voluntary_ctxt_switches:")?,
                    field(&status, "nonvoluntary_ctxt_switches:")?,
                ];
                switches.insert(thread.path(), both);
            }
        }
        Ok(Self { at: Instant::now(), cpu_seconds: cpu, switches, memory_mib, memory_peak_mib })
    }

    /// Reads this process, which runs the callers.
    pub(crate) fn own() -> anyhow::Result<Self> {
        Self::of(std::iter::once(std::process::id()))
    }

    /// What was used since an earlier reading of the same processes.
    pub(crate) fn since(&self, before: &Self) -> Used {
        let seconds = (self.at - before.at).as_secs_f64();
        let processors =
            || self.cpu_seconds.iter().zip(&before.cpu_seconds).map(|(new, old)| (new - old) / seconds);
        let [voluntary, involuntary] = [0, 1].map(|kind| {
            let old = |thread| before.switches.get(thread).map_or(0.0, |old| old[kind]);
            self.switches.iter().map(|(thread, new)| new[kind] - old(thread)).sum::<f64>() / seconds
        });
        Used {
            processors: processors().sum(),
            processors_of_busiest: processors().fold(0.0, f64::max),
            switches: voluntary + involuntary,
            involuntary_switches: involuntary,
            memory_mib: self.memory_mib.clone(),
            memory_peak_mib: self.memory_peak_mib.clone(),
        }
    }
}

/// User and system time of the process or thread that has this directory in `/proc`.
pub(crate) fn cpu_seconds(directory: &Path) -> anyhow::Result<f64> {
    let stat = read(&directory.join("stat"))?;
    // The name in parentheses may hold spaces; utime and stime are the 12th and 13th field after it.
    let fields = stat.rsplit_once(')').context("find the name's end in stat")?.1;
    let ticks = fields.split_whitespace().skip(11).take(2).map(str::parse::<f64>).sum::<Result<f64, _>>();
    Ok(ticks.context("read a CPU time")? / rustix::param::clock_ticks_per_second() as f64)
}

/// The number in the line of a `status` that begins with `name`.
fn field(status: &str, name: &str) -> anyhow::Result<f64> {
    let number =
        status.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next()?.parse().ok());
    number.with_context(|| format!("found no {name} in a process' status"))
}

fn read(path: &Path) -> anyhow::Result<String> {
    fs::read_to_string(path).with_context(|| format!("read {}: the process has ended", path.display()))
}
