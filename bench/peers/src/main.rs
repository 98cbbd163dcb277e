//! kunci beside etcd, ZooKeeper and Redis: the same locks under the same load, on one machine, in alternating rounds.
//!
//! Each system is used as its own documentation says locks are made with it, through its ordinary Rust client, and each
//! is started fresh in each round, on a disk, with a sync before an answer.
//!
//! A failed run contributes no figure.
#![deny(unsafe_code)]

mod chart;
mod contender;
mod driver;
mod floor;
mod load;
mod machine;
mod manual;
mod model;
mod peers;
mod servers;
mod spread;
mod table;
mod usage;
mod zones;

use anyhow::{Context, ensure};
use clap::Parser;
use contender::{Contender, Program};
use driver::System;
use load::{Measured, Workload};
use peers::Peer;
use servers::Site;
use std::path::PathBuf;
use std::time::Duration;
use table::{Case, Results};
use tokio::signal::unix::{SignalKind, signal};
use zones::Zones;

/// How much longer than its measured time a run may take, with the start of its servers.
const OVERTIME_MAX: Duration = Duration::from_secs(180);

/// Measures kunci beside its peers, and writes the figures of docs/performance.md.
///
/// With `--only`, `--workloads`, `--zones` or `--steady` it only prints a report, and skips a system that isn't installed.
/// Needs etcd (Debian's `etcd-server`), `redis-server` and ZooKeeper (Debian's `zookeeper` and a Java runtime). Let nothing
/// else run on the machine.
#[derive(Debug, Parser)]
struct Args {
    /// The `kunci` program. Given more than once, each of kunci's systems runs with each program in turn, and gets a row for
    /// each. The manual needs the names `source` and `shipped`.
    #[arg(long, value_name = "[NAME=]FILE", required = true)]
    kunci: Vec<Program>,
    /// The number of rounds. Each runs every system once, and every second round reverses the order.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
    /// Seconds that each workload is measured for, after a warm-up.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=3600))]
    seconds: u64,
    /// Only these systems.
    #[arg(long, value_delimiter = ',', value_name = "NAME")]
    only: Vec<Peer>,
    /// Only these workloads, by their names in the table.
    #[arg(long, value_delimiter = ',', value_name = "NAME")]
    workloads: Vec<String>,
    /// etcd's program, where it isn't on the PATH.
    #[arg(long, default_value = "etcd", env = "ETCD", value_name = "FILE")]
    etcd: PathBuf,
    /// Redis' program, where it isn't on the PATH.
    #[arg(long, default_value = "redis-server", env = "REDIS_SERVER", value_name = "FILE")]
    redis: PathBuf,
    /// After loopback, run the nodes in three network namespaces with each of these round trips between them, and compare kunci
    /// with its model. Needs root.
    #[arg(long, value_delimiter = ',', value_name = "MS", value_parser = between::<200, 100_000>)]
    zones: Vec<f64>,
    /// The part of a core that each node in a zone gets. The default is a whole one, but a quarter of all cores at most.
    #[arg(long, value_name = "PART", value_parser = between::<100, 1_000>, requires = "zones")]
    share: Option<f64>,
    /// Instead of rounds, let 512 callers acquire and release without pause for this many periods of `--seconds`, and print a
    /// row for each period.
    #[arg(long, value_name = "PARTS", conflicts_with_all = ["zones", "workloads", "rounds"])]
    steady: Option<u32>,
    /// With `--steady`: begin this many cycles a second at fixed times. A latency then counts from the planned time.
    #[arg(long, value_name = "CYCLES", requires = "steady", value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Where to create the data directories. It must be on a disk, not in memory.
    #[arg(long, default_value = ".", value_name = "DIR")]
    disk: PathBuf,
    /// Also write the printed report to this file.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

impl Args {
    fn is_for_manual(&self) -> bool {
        self.only.is_empty() && self.workloads.is_empty() && self.zones.is_empty() && self.steady.is_none()
    }

    /// Where the nodes run, one after the other: on loopback, which has no round trip, and in zones.
    fn round_trips_ms(&self) -> Vec<Option<f64>> {
        std::iter::once(None).chain(self.zones.iter().copied().map(Some)).collect()
    }

    fn share(&self) -> f64 {
        self.share.unwrap_or_else(|| (machine::cores() as f64 / 4.0).min(1.0))
    }
}

/// Parses a number within bounds that are given in thousandths.
fn between<const LEAST: u32, const MOST: u32>(text: &str) -> anyhow::Result<f64> {
    let [least, most] = [LEAST, MOST].map(|thousandths| f64::from(thousandths) / 1_000.0);
    let number = text.parse()?;
    ensure!((least..=most).contains(&number), "expected {least} to {most}");
    Ok(number)
}

/// The same allocator serves the clients of all systems.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    if !args.zones.is_empty() {
        zones::leave_the_machines_network()?;
    }
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    // Servers, directories and cgroups are removed when the run is dropped.
    let report = tokio::select! {
        report = run(&args) => report?,
        _ = interrupt.recv() => anyhow::bail!("interrupted"),
        _ = terminate.recv() => anyhow::bail!("terminated"),
    };
    print!("{report}");
    if let Some(out) = &args.out {
        std::fs::write(out, report).with_context(|| format!("write {}", out.display()))?;
    }
    Ok(())
}

/// Measures what was asked for, and returns the report.
async fn run(args: &Args) -> anyhow::Result<String> {
    let (mut found, mut missing) = (Vec::new(), Vec::new());
    for contender in Contender::chosen(args) {
        match contender.version(args) {
            Ok(version) => found.push((contender, version)),
            Err(error) => missing.push(format!("{}: {error:#}", contender.name(args))),
        }
    }
    ensure!(!found.is_empty(), "none of the systems is installed: {}", missing.join("; "));
    if let Some(parts) = args.steady {
        return steady(args, &found, parts).await;
    }

    if args.is_for_manual() {
        let systems: Vec<String> = found.iter().map(|(contender, _)| contender.name(args)).collect();
        manual::check(kunci_harness::root(), &systems)?;
    }

    let workloads = chosen_workloads(args)?;
    let sync = machine::sync_time(&args.disk).context("measure the disk")?;
    let mut results = Results::new(&found, &missing, sync, args);
    let mut order: Vec<Contender> = found.iter().map(|(contender, _)| *contender).collect();
    for round in 1..=args.rounds {
        for round_trip_ms in args.round_trips_ms() {
            let zones = round_trip_ms
                .map(|ms| Zones::make(ms, args.share()))
                .transpose()
                .context("make the zones")?;
            let site = round_trip_ms.map(|ms| format!(", zones of {ms} ms")).unwrap_or_default();
            for contender in order.iter().copied().filter(|one| zones.is_none() || one.peer.runs_in_zones()) {
                for group in groups(args, contender, &workloads) {
                    let names: Vec<String> = group.iter().map(Workload::name).collect();
                    let name = format!("{}, {}{site}", contender.name(args), names.join(", "));
                    eprintln!("round {round} of {}: {name}", args.rounds);
                    let measured = measure(args, contender, &group, zones.as_ref()).await.context(name)?;
                    for (workload, measured) in group.into_iter().zip(measured) {
                        results.add(Case { contender, workload, round_trip_ms }, measured);
                    }
                }
            }
        }
        order.reverse();
    }
    if args.is_for_manual() {
        manual::write(kunci_harness::root(), &results.setup()?, &results.samples())?;
    }
    let model = if args.zones.is_empty() { String::new() } else { model::report(&results, args.share()) };
    Ok(format!("{results}{model}"))
}

fn chosen_workloads(args: &Args) -> anyhow::Result<Vec<Workload>> {
    let names: Vec<String> = Workload::all().iter().map(Workload::name).collect();
    if let Some(unknown) = args.workloads.iter().find(|name| !names.contains(name)) {
        anyhow::bail!("found no workload named {unknown:?}, expected some of {names:?}");
    }
    let is_chosen =
        |workload: &Workload| args.workloads.is_empty() || args.workloads.contains(&workload.name());
    Ok(Workload::all().into_iter().filter(is_chosen).collect())
}

/// The workloads that a system gets, in groups that each run on fresh servers. Only a system that needs a long warm-up has
/// several workloads in a group.
fn groups(args: &Args, contender: Contender, workloads: &[Workload]) -> Vec<Vec<Workload>> {
    let is_wanted =
        |workload: &Workload| !args.is_for_manual() || manual::shows(&contender.name(args), &workload.name());
    let workloads: Vec<Workload> = workloads
        .iter()
        .copied()
        .filter(|workload| contender.peer.can(workload) && is_wanted(workload))
        .collect();
    let share_servers = |one: &Workload, next: &Workload| {
        contender.peer.has_jit_compiler() && !one.ends_leader() && !next.ends_leader()
    };
    workloads.chunk_by(share_servers).map(<[Workload]>::to_vec).collect()
}

/// The steady load on each system in turn.
async fn steady(args: &Args, found: &[(Contender, String)], parts: u32) -> anyhow::Result<String> {
    let (part, mut report) = (Duration::from_secs(args.seconds), String::new());
    for (contender, version) in found {
        let load = async |system: &mut dyn System| {
            load::steady::run(system, &args.disk, parts, part, args.rate).await
        };
        let table =
            with_system(args, *contender, None, part * parts, load).await.context(contender.name(args))?;
        report += &format!("**{}** ({version})\n\n{table}\n", contender.name(args));
    }
    Ok(report)
}

/// A group of workloads, one after the other, on one system that was started for them.
async fn measure(
    args: &Args,
    contender: Contender,
    group: &[Workload],
    zones: Option<&Zones>,
) -> anyhow::Result<Vec<Measured>> {
    let lasts = Duration::from_secs(args.seconds);
    let floor = group.iter().any(Workload::is_serial).then(|| floor::request_time(&args.disk)).transpose()?;
    let load = async |system: &mut dyn System| {
        if contender.peer.has_jit_compiler() && !group.iter().any(Workload::ends_leader) {
            Workload::Cycles { callers: 64 }.run(system, load::JIT_WARM_UP).await.context("warm it up")?;
        }
        let mut all = Vec::new();
        for workload in group {
            let watch = zones.map(Zones::watch).transpose()?;
            let measured = workload.run(system, lasts).await?;
            let relay = watch.map(zones::Watch::end).transpose()?;
            let floor_ms = floor.filter(|_| workload.is_serial()).map(|floor| floor.as_secs_f64() * 1_000.0);
            eprintln!("    {measured}");
            all.push(Measured { floor_ms, relay, ..measured });
        }
        Ok(all)
    };
    with_system(args, contender, zones, lasts * u32::try_from(group.len())?, load).await
}

/// Starts a system, puts a load on it that `lasts` so long, and ends it.
async fn with_system<T>(
    args: &Args,
    contender: Contender,
    zones: Option<&Zones>,
    lasts: Duration,
    load: impl AsyncFnOnce(&mut dyn System) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let directory = tempfile::Builder::new()
        .prefix("bench-peers-")
        .tempdir_in(&args.disk)
        .with_context(|| format!("make a data directory in {}", args.disk.display()))?;
    let run = async {
        let mut system =
            contender.start(args, Site { directory: directory.path(), zones }).await.context("start it")?;
        load(&mut *system).await
    };
    let ended =
        tokio::time::timeout(lasts + OVERTIME_MAX, run).await.context("the run doesn't end").flatten();
    ended.inspect_err(|_| servers::show_last_words(directory.path()))
}
