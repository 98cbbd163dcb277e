//! The simulator's command line: `cargo xtask sim --help`.
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a tool for people: its output is its product"
)]

mod batch;
mod elsewhere;
mod injection;
mod meta;
mod minimums;

use batch::{Batch, BatchResult};
use clap::Parser;
use kunci_sim::plan::Plan;
use kunci_sim::report::{SimulationCounts, SimulationReport};
use kunci_sim::trace::TraceLines;
use kunci_sim::{randomness, runtime, simulation};
use minimums::RunMinimums;
use std::ops::Range;
use std::process::ExitCode;

/// The system's allocator would take a tenth of a run's time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Runs kunci's own replica, server and clients in a simulation that is determined by a seed.
#[derive(Parser)]
#[command(bin_name = "cargo xtask sim")]
struct Arguments {
    /// Run this one seed.
    #[arg(required_unless_present_any = ["seeds", "hours", "meta", "inject", "injected_bugs", "check_injected_bugs", "check_injected_bug"])]
    seed: Option<u64>,
    /// Simulate three cells with moves and restores, in place of one cluster.
    #[arg(long)]
    cells: bool,
    /// Print every event of the run to stderr.
    #[arg(long, requires = "seed")]
    trace: bool,
    /// Run a range of seeds. The end of the range isn't included.
    #[arg(long, value_name = "A..B", value_parser = range, conflicts_with = "seed")]
    seeds: Option<Range<u64>>,
    /// Run new seeds until this many hours are simulated.
    #[arg(long, conflicts_with_all = ["seed", "seeds"])]
    hours: Option<f64>,
    /// First check that a seed always gives the same run: twice in this process, in a fresh one, and as on another machine.
    #[arg(long, value_name = "A..B", value_parser = range, conflicts_with_all = ["seed", "seeds", "hours"])]
    meta: Option<Range<u64>>,
    /// Inject this bug, and run seeds until it is found. Always fails, and names the property that the bug breaks.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["seed", "seeds", "hours", "meta"])]
    inject: Option<String>,
    /// Show all bugs that can be injected.
    #[arg(long)]
    injected_bugs: bool,
    /// Inject each bug, and fail unless each is found.
    #[arg(long)]
    check_injected_bugs: bool,
    /// How many seeds run at the same time.
    #[arg(long, value_name = "NUMBER", default_value_t = 2)]
    threads: usize,
    /// With --seeds or --hours: also fail if the runs had too little of any fault, kind of lock or rare path.
    #[arg(long)]
    check_coverage: bool,
    /// Inject this bug, and fail unless it is found. `--check-injected-bugs` starts one such process for each bug.
    #[arg(long, value_name = "NAME", hide = true)]
    check_injected_bug: Option<String>,
    /// Run the seed as on another machine: one core, another host name. `--meta` compares.
    #[arg(long, requires = "seed", hide = true)]
    elsewhere: bool,
}

impl Arguments {
    fn plan(&self, seed: u64) -> Plan {
        if self.cells { Plan::of_cells(seed) } else { Plan::drawn(seed) }
    }

    /// The command that shows the run of a seed line by line.
    fn trace_command(&self, seed: u64) -> String {
        format!("cargo xtask sim {seed}{} --trace", if self.cells { " --cells" } else { "" })
    }
}

/// The most violations that are printed for one run. One bug often causes many.
const BROKEN_SHOWN_MAX: usize = 8;

fn range(text: &str) -> Result<Range<u64>, String> {
    let bad = || format!("expected A..B, two seeds, the first the smaller one; found {text}");
    let (from, to) = text.split_once("..").ok_or_else(bad)?;
    let (from, to) = (from.parse().map_err(|_| bad())?, to.parse().map_err(|_| bad())?);
    if from < to { Ok(from..to) } else { Err(bad()) }
}

fn main() -> ExitCode {
    let cli = Arguments::parse();
    if cli.elsewhere {
        elsewhere::go();
    }
    if let Err(why) = randomness::check() {
        eprintln!("error: {why}");
        return ExitCode::FAILURE;
    }
    if !runtime::IS_REPRODUCIBLE {
        eprintln!(
            "warning: built without its flags, a seed doesn't always give the same run, and properties that watch the log may \
             fail falsely: use cargo xtask sim"
        );
    }
    let is_well = match &cli {
        Arguments { seed: Some(seed), .. } => one(*seed, &cli),
        Arguments { meta: Some(seeds), .. } => meta::check(seeds.clone(), &cli),
        Arguments { seeds: Some(seeds), .. } => many(seeds, &cli),
        Arguments { inject: Some(name), .. } => injection::run(name),
        Arguments { injected_bugs: true, .. } => injection::list(),
        Arguments { check_injected_bugs: true, .. } => injection::check(cli.threads),
        Arguments { check_injected_bug: Some(name), .. } => injection::check_one(name),
        Arguments { hours: Some(hours), .. } => soak(*hours, &cli),
        _ => true,
    };
    if is_well { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Runs one seed and prints its whole result.
fn one(seed: u64, cli: &Arguments) -> bool {
    let lines = if cli.trace { TraceLines::Shown } else { TraceLines::Dropped };
    match simulation::run(&cli.plan(seed), lines) {
        Ok(report) => {
            println!("{}", report.counts);
            show_broken(&report, cli);
            println!("trace hash       {:016x}", report.hash);
            report.broken.is_empty()
        }
        Err(why) => {
            println!("seed {seed}: the simulator failed: {why}");
            false
        }
    }
}

/// Runs a range of seeds.
fn many(seeds: &Range<u64>, cli: &Arguments) -> bool {
    println!("seeds {seeds:?}");
    is_well(&Batch::new(cli).run(seeds, |_| false), cli)
}

/// Runs seeds that nobody ran before.
fn soak(hours: f64, cli: &Arguments) -> bool {
    let mut bits = [0; 8];
    if let Err(error) = kunci_process::fill_random(&mut bits) {
        eprintln!("error: draw a seed to begin with: {error}");
        return false;
    }
    // Keep the seeds short enough to type.
    let from = u64::from_le_bytes(bits) % 1_000_000_000_000;
    println!("seeds from {from} on, for {hours} simulated hours");
    let is_enough = |counts: &SimulationCounts| counts.time.as_secs_f64() >= hours * 3_600.0;
    is_well(&Batch::new(cli).run(&(from..u64::MAX), is_enough), cli)
}

fn is_well(result: &BatchResult, cli: &Arguments) -> bool {
    let least = match (cli.check_coverage, cli.cells) {
        (false, _) => RunMinimums::default(),
        (true, false) => RunMinimums::of_seeds(result.seeds()),
        (true, true) => RunMinimums::of_cells(result.seeds()),
    };
    result.is_well(&least, cli)
}

fn show_broken(report: &SimulationReport, cli: &Arguments) {
    for broken in report.broken.iter().take(BROKEN_SHOWN_MAX) {
        println!("seed {}: {} is broken: {}", report.seed, broken.property, broken.what);
    }
    if let Some(more @ 1..) = report.broken.len().checked_sub(BROKEN_SHOWN_MAX) {
        println!("seed {}: and {more} more", report.seed);
    }
    if !report.broken.is_empty() {
        println!("seed {}: see it again with: {}", report.seed, cli.trace_command(report.seed));
    }
}
