//! Tests client libraries against the scenarios in `tests/vectors/conformance.txt`. `contributing/conformance.md` explains how.
//!
//! The harness never calls a library itself; it talks to the library's driver. A signal ends all child processes.
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a tool for people: its output is its product"
)]

mod checker;
mod driver;
mod failover;
mod log;
mod nodes;
mod operator;
mod proxy;
mod scenarios;
mod script;
mod scripted;
mod table;
mod test_server;
mod wait;

use anyhow::{Context, anyhow};
use clap::{Parser, Subcommand};
use rustix::process::{Resource, Rlimit, getrlimit, setpriority_process, setrlimit};
use std::path::PathBuf;
use std::process::ExitCode;
use tokio::signal::unix::{SignalKind, signal};

/// The nice value of the harness, and so of its nodes and clients. A client that gets no processor loses its lease, so builds
/// on the same machine have to give way.
const NICENESS: i32 = -10;

/// Tests client libraries against real nodes under faults.
///
/// A library takes part through its driver, a small program that contributing/conformance.md describes. Name each driver by the shell
/// command that starts it, such as 'python3 driver.py'.
#[derive(Parser)]
#[command(bin_name = "cargo xtask conformance")]
struct HarnessArguments {
    /// The program `kunci`.
    #[arg(long, env = "KUNCI_BIN", value_name = "FILE")]
    kunci: PathBuf,
    #[command(subcommand)]
    task: HarnessTask,
}

#[derive(Subcommand)]
enum HarnessTask {
    /// Run the scenarios of tests/vectors/conformance.txt with each driver, each against a cluster of its own.
    Scenarios(scenarios::ScenariosArguments),
    /// Measure the time from a SIGSTOP of the leader to the next grant: for each driver, the command line, and plain HTTP.
    Failover(failover::FailoverArguments),
    /// Run every way to hold a lock under every disturbance. This needs root.
    Table(table::TableArguments),
    /// Make each system call of the wrappers fail in turn, and delay it, under the table's judge. This needs root.
    Search(table::search::SearchArguments),
    /// Give the table's judge the reports of programs that took turns at one lock. Each file has those of one program.
    Judge { files: Vec<PathBuf> },
}

fn main() -> ExitCode {
    // A nice value belongs to one thread, and to those that it starts later. So this comes before the runtime. Only root may raise its
    // priority, and the scenarios run without that too.
    let _ = setpriority_process(None, NICENESS);
    match run(HarnessArguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

// The proxies run on the worker. So no renewal waits while the main thread starts or kills a process.
#[tokio::main(worker_threads = 1)]
async fn run(HarnessArguments { kunci, task }: HarnessArguments) -> anyhow::Result<()> {
    let kunci = kunci.canonicalize().with_context(|| format!("find {}", kunci.display()))?;
    // Each connection of each client costs the proxy two descriptors.
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).context("allow more open files")?;
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let work = async {
        match task {
            HarnessTask::Scenarios(arguments) => scenarios::run(&kunci, &arguments).await,
            HarnessTask::Failover(arguments) => failover::run(&kunci, &arguments).await,
            HarnessTask::Judge { files } => table::turns::judge(&files),
            HarnessTask::Search(arguments) => table::search::run(&kunci, &arguments).await,
            HarnessTask::Table(arguments) => table::run(&kunci, &arguments).await,
        }
    };
    // Dropping the work kills its nodes and drivers, and removes their directories.
    tokio::select! {
        result = work => result,
        _ = interrupt.recv() => Err(anyhow!("interrupted")),
        _ = terminate.recv() => Err(anyhow!("terminated")),
    }
}
