//! Checks the simulator itself: a seed gives the same run each time.

use crate::{Arguments, elsewhere};
use kunci_sim::plan::Plan;
use kunci_sim::report::SimulationReport;
use kunci_sim::simulation;
use kunci_sim::trace::TraceLines;
use std::ops::Range;
use std::process::Command;

/// Runs each seed twice at the same time in this process, once in a fresh one, and once as on another machine.
pub(crate) fn check(seeds: Range<u64>, cli: &Arguments) -> bool {
    let count = seeds.end - seeds.start;
    for seed in seeds {
        if let Err(why) = same(&cli.plan(seed)) {
            println!("seed {seed} doesn't give the same run each time: {why}");
            return false;
        }
    }
    println!(
        "{count} seeds give the same runs each time, in one process, in a fresh one, and as on another machine"
    );
    true
}

fn same(plan: &Plan) -> Result<(), String> {
    let here = std::thread::scope(|scope| {
        // One run keeps its trace lines and the other doesn't, which must make no difference.
        let threads = [TraceLines::Kept, TraceLines::Dropped]
            .map(|lines| scope.spawn(move || simulation::run(plan, lines)));
        threads.map(|thread| thread.join().unwrap_or_else(|_| Err("the simulator panicked".to_owned())))
    });
    let [first, second] = here;
    let (first, second) = (first?, second?);
    if first.hash != second.hash {
        return Err(format!(
            "in one process: {}",
            difference(&first, &simulation::run(plan, TraceLines::Kept)?)
        ));
    }
    let here = format!("{:016x}", first.hash);
    let fresh = [("in a fresh one", fresh(plan, |_| {})?), ("elsewhere", fresh(plan, elsewhere::begin)?)];
    match fresh.iter().find(|(_, hash)| *hash != here) {
        Some((place, hash)) => Err(format!("{here} in this process, {hash} {place}")),
        None => Ok(()),
    }
}

/// The first difference between two traces.
fn difference(first: &SimulationReport, second: &SimulationReport) -> String {
    let mut lines = first.trace.lines().zip(second.trace.lines()).enumerate();
    match lines.find(|(_, (first, second))| first != second) {
        Some((number, (first, second))) => format!("line {number} is\n{first}\nand\n{second}"),
        None => format!("{:016x} and another hash, behind the same lines", first.hash),
    }
}

/// The trace hash of a run in its own process, whose start `prepare` may change.
fn fresh(plan: &Plan, prepare: impl FnOnce(&mut Command)) -> Result<String, String> {
    let program = std::env::current_exe().map_err(|error| format!("find this program: {error}"))?;
    let mut command = Command::new(program);
    command.arg(plan.seed.to_string()).args(plan.cells.map(|_| "--cells"));
    prepare(&mut command);
    let output = command.output().map_err(|error| format!("start a fresh process: {error}"))?;
    let shown = String::from_utf8_lossy(&output.stdout);
    let last = shown.lines().last().unwrap_or_default();
    last.rsplit(' ').next().map(str::to_owned).ok_or_else(|| "the fresh process showed nothing".to_owned())
}
