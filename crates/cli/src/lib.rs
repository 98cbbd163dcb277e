//! The `kunci` binary: a node under `kunci server`, and one verb for each thing that a client does.
//!
//! Owns: reading the command line, choosing the verb, the exit code. Never: a rule of the locks, or output that
//! isn't in `--json` too.

mod args;
mod core_dump;
mod dev_cluster;
mod duration;
mod elect;
mod environment;
mod exec;
mod exit;
mod files;
mod grace;
mod kinds;
mod login_file;
mod names;
mod orphans;
mod output;
mod parent;
mod proc;
mod refusal;
mod scrape;
mod server;
mod serving;
mod signals;
mod target;
mod test_server;
mod trouble;
mod variables;
mod verbs;
mod waiting;

use args::{Cli, Verb};
use clap::Parser as _;
use exit::{Exit, Failure};
use output::Output;
use std::process::ExitCode;

/// Runs the command that the arguments of this process name.
pub fn main() -> ExitCode {
    core_dump::switch_off();
    let cli = match Cli::try_parse_from(args::with_plain_lease_ids(std::env::args_os())) {
        Ok(cli) => cli,
        Err(error) => {
            // If this can't be printed, no other message can.
            let _ = error.print();
            return ExitCode::from(if error.use_stderr() { exit::USAGE } else { exit::DONE });
        }
    };
    let output = Output::new(cli.verb.form());
    let exit = match look_at_variables(&cli.verb, &output).and_then(|()| run(cli, &output)) {
        Ok(exit) => exit,
        Err(failure) => {
            output.report(&failure);
            failure.exit
        }
    };
    ExitCode::from(exit.code())
}

/// Warns of misspelt variables in the environment. A node refuses to start with one, as with a misspelt setting in its
/// file.
fn look_at_variables(verb: &Verb, output: &Output) -> Result<(), Failure> {
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    let misspelt = variables::misspelt(names);
    let is_of_node = matches!(verb, Verb::Server(_)) || matches!(verb, Verb::Config(args) if args.is_check());
    if is_of_node && !misspelt.is_empty() {
        return Err(Failure::usage(misspelt.join("; ")));
    }
    misspelt.iter().for_each(|text| output.say(text));
    Ok(())
}

fn run(cli: Cli, output: &Output) -> Result<Exit, Failure> {
    match cli.verb {
        Verb::Server(args) => server::run(args),
        Verb::Config(args) => server::run_config(args, output),
        Verb::Repair(args) => verbs::repair::run(&args, output),
        Verb::Audit(args) => verbs::audit::run(&args, output),
        Verb::Bench(args) => verbs::bench::run(&args, output),
        Verb::Cert(args) => verbs::cert::run(&args, output),
        Verb::Fence(args) => verbs::fence::run(&args, output),
        Verb::Logout(args) => verbs::login::logout(&args, output),
        Verb::Completions(args) => verbs::completions::run(&args, output),
        Verb::Man(args) => verbs::man::run(&args, output),
        // One thread: the kernel ties a child's parent-death signal to the thread that started the child.
        verb => tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| Failure::usage(format!("start the runtime: {error}")))?
            .block_on(talk(verb, output)),
    }
}

/// The verbs that talk to a server.
async fn talk(verb: Verb, output: &Output) -> Result<Exit, Failure> {
    match verb {
        Verb::Acquire(args) => verbs::acquire::run(&args, output).await,
        Verb::Renew(args) => verbs::renew::run(&args, output).await,
        Verb::Release(args) => verbs::release::run(&args, output).await,
        Verb::Cancel(args) => verbs::cancel::run(&args, output).await,
        Verb::Status(args) => verbs::status::run(&args, output).await,
        Verb::Ls(args) => verbs::ls::run(&args, output).await,
        Verb::Queue(args) => verbs::queue::run(&args, output).await,
        Verb::Watch(args) => verbs::watch::run(&args, output).await,
        Verb::History(args) => verbs::history::run(&args, output).await,
        Verb::Policy(args) => verbs::policy::run(&args, output).await,
        Verb::ForceRelease(args) => verbs::force_release::run(&args, output).await,
        Verb::Transfer(args) => verbs::transfer::run(&args, output).await,
        Verb::Close(args) => verbs::close::run(&args, output).await,
        Verb::Open(args) => verbs::open::run(&args, output).await,
        Verb::Closures(args) => verbs::closures::run(&args, output).await,
        Verb::Top(args) => verbs::top::run(&args, output).await,
        Verb::Cluster(args) => verbs::cluster::run(&args, output).await,
        Verb::Ready(args) => verbs::probe::ready(&args, output).await,
        Verb::Live(args) => verbs::probe::live(&args, output).await,
        Verb::Doctor(args) => verbs::doctor::run(&args, output).await,
        Verb::Backup(args) => verbs::backup::run(&args, output).await,
        Verb::DevCluster(args) => dev_cluster::run(&args, output).await,
        Verb::TestServer(args) => test_server::run(&args, output).await,
        Verb::Access(args) => verbs::access::run(&args, output).await,
        Verb::Login(args) => verbs::login::login(&args, output).await,
        Verb::Whoami(args) => verbs::login::who_am_i(&args, output).await,
        Verb::Elect(args) => elect::run(&args, output).await,
        Verb::Exec(args) => exec::run(&args, output).await,
        Verb::Server(_)
        | Verb::Config(_)
        | Verb::Repair(_)
        | Verb::Audit(_)
        | Verb::Bench(_)
        | Verb::Cert(_)
        | Verb::Logout(_)
        | Verb::Fence(_)
        | Verb::Completions(_)
        | Verb::Man(_) => Ok(Exit::Done),
    }
}
