//! `kunci import`: guides the cut-over from a running Redis, etcd or ZooKeeper.
//!
//! The cluster knows how far an import has come, so the command keeps no state, and may be killed at any point.

mod abort;
mod address;
mod args;
mod arrivals;
mod cut_off;
mod cut_over;
mod etcd;
mod old_server;
mod quiet;
mod read;
mod redis;
mod repeat;
mod report;
mod risk;
mod shell;
mod stage;
mod steps;
mod zookeeper;

pub(crate) use args::ImportArgs;

use crate::exit::{Exit, Failure};
use crate::output::Output;
use address::OldAddress;
use report::ImportReport;
use stage::ImportProgress;
use steps::ImportSteps;

/// What all parts of one run of the command share.
struct ImportRun<'a> {
    args: &'a ImportArgs,
    steps: ImportSteps,
    progress: ImportProgress,
    output: &'a Output,
}

pub(crate) fn run(args: &ImportArgs, output: &Output) -> Result<Exit, Failure> {
    // The old server is read with blocking calls. The worker keeps the other connections alive meanwhile.
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let runtime = runtime.map_err(|error| Failure::usage(format!("start the runtime: {error}")))?;
    let _entered = runtime.enter();
    let address = OldAddress::read(args)?;
    let steps = ImportSteps::new(args, &address.databases)?;
    let run = ImportRun { args, steps, progress: ImportProgress::reported_at_signals(args, output)?, output };
    let ended = match args.abort {
        true => abort::run(&run, address),
        false => cut_over::run(&run, address),
    };
    let mut report = ended.map_err(|failure| run.progress.explain(failure))?;
    report.stop = report.is_refused().then(|| run.progress.ways());
    output.answer(&report, ImportReport::text)?;
    Ok(if report.is_refused() { Exit::Refused } else { Exit::Done })
}
