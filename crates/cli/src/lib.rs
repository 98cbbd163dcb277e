//! The `kunci` program: parses the command line, runs the command, and returns its exit code.
//!
//! The lock rules are in the server. Whatever a command prints for people is also in its `--json` output.

mod cluster;
mod command_line;
mod commands;
mod exit;
mod files;
mod flags;
mod forcing;
mod output;
mod serving;
mod text;
mod waiting;
mod wrappers;

use clap::CommandFactory as _;
use command_line::{Cli, Command, variables};
use exit::{Exit, Failure};
use output::{Form, Output};
use std::process::ExitCode;

/// Runs the command that the arguments of this process name.
pub fn main() -> ExitCode {
    // A core dump would contain access tokens, keys and lease ids.
    kunci_supervision::core_dump::save_limit();
    kunci_server::node::leave_no_core();
    if let Some(code) = kunci_supervision::run_reaper_if_asked(&Output::new(Form::Human)) {
        return code;
    }
    let cli = match Cli::read(std::env::args_os()) {
        Ok(cli) => cli,
        Err(error) => {
            // If this can't be printed, no other message can.
            let _ = error.print();
            return ExitCode::from(if error.use_stderr() { exit::USAGE } else { exit::DONE });
        }
    };
    let output = Output::new(cli.command.form());
    let exit = match look_at_variables(&cli.command, &output).and_then(|warnings| run(cli, warnings, &output))
    {
        Ok(exit) => exit,
        Err(failure) => {
            output.report(&failure);
            failure.exit
        }
    };
    ExitCode::from(exit.code())
}

/// Warns of misspelt variables in the environment. A node refuses to start with one, as with a misspelt setting in its
/// file. The commands that read a node's settings also warn of other unknown variables. A node's warnings are returned, because
/// they belong in its log.
fn look_at_variables(command: &Command, output: &Output) -> Result<Vec<String>, Failure> {
    let misspelt = variables::misspelt(variables::names());
    let is_of_node =
        matches!(command, Command::Server(_)) || matches!(command, Command::Config(args) if args.is_check());
    if is_of_node && !misspelt.is_empty() {
        return Err(Failure::usage(misspelt.join("; ")));
    }
    misspelt.iter().for_each(|text| output.message(text));
    let ignored = variables::ignored(variables::names());
    if matches!(command, Command::Config(_)) || matches!(command, Command::Backup(args) if args.is_restore())
    {
        ignored.iter().for_each(|text| output.message(text));
    }
    Ok(ignored)
}

fn run(cli: Cli, warnings: Vec<String>, output: &Output) -> Result<Exit, Failure> {
    match cli.command {
        Command::Server(args) => commands::server::run(args, warnings),
        Command::Config(args) => commands::server::run_config(args, output),
        Command::Repair(args) => commands::repair::run(&args, output),
        Command::Bench(args) => commands::bench::run(&args, output),
        Command::Cert(args) => commands::cert::run(&args, output),
        Command::Fence(args) => commands::fence::run(&args, output),
        Command::Import(args) => commands::import::run(&args, output),
        Command::Logout(args) => commands::login::logout(&args, output),
        Command::Completions(args) => commands::completions::run(&args, Cli::command(), output),
        Command::Man(args) => commands::man::run(&args, Cli::command(), output),
        // One thread: the kernel ties a child's parent-death signal to the thread that started the child, and
        // `AllSignals` has to block signals before other threads exist.
        command => tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| Failure::usage(format!("start the runtime: {error}")))?
            .block_on(talk(command, output)),
    }
}

/// The commands that talk to a server.
async fn talk(command: Command, output: &Output) -> Result<Exit, Failure> {
    match command {
        Command::Acquire(args) => commands::acquire::run(&args, output).await,
        Command::Renew(args) => commands::renew::run(&args, output).await,
        Command::Release(args) => commands::release::run(&args, output).await,
        Command::Cancel(args) => commands::cancel::run(&args, output).await,
        Command::Status(args) => commands::status::run(&args, output).await,
        Command::Ls(args) => commands::ls::run(&args, output).await,
        Command::Queue(args) => commands::queue::run(&args, output).await,
        Command::Jobs(args) => commands::jobs::run(&args, output).await,
        Command::Sessions(args) => commands::sessions::run(&args, output).await,
        Command::Watch(args) => commands::watch::run(&args, output).await,
        Command::History(args) => commands::history::run(&args, output).await,
        Command::Policy(args) => commands::policy::run(&args, output).await,
        Command::ForceRelease(args) => commands::force_release::run(&args, output).await,
        Command::Transfer(args) => commands::transfer::run(&args, output).await,
        Command::Close(args) => commands::close::run(&args, output).await,
        Command::Open(args) => commands::open::run(&args, output).await,
        Command::Closures(args) => commands::closures::run(&args, output).await,
        Command::TokenFloor(args) => commands::token_floor::run(&args, output).await,
        Command::Top(args) => commands::top::run(&args, output).await,
        Command::Cluster(args) => commands::cluster::run(&args, output).await,
        Command::Cells(args) => commands::cells::run(&args, output).await,
        Command::Ready(args) => commands::probe::ready(&args, output).await,
        Command::Live(args) => commands::probe::live(&args, output).await,
        Command::Doctor(args) => commands::doctor::run(&args, output).await,
        Command::Backup(args) => commands::backup::run(&args, output).await,
        Command::DevCluster(args) => commands::dev_cluster::run(&args, output).await,
        Command::TestServer(args) => commands::test_server::run(&args, output).await,
        Command::Access(args) => commands::access::run(&args, output).await,
        Command::Audit(args) => commands::audit::run(&args, output).await,
        Command::Apply(args) => commands::apply::run(&args, output).await,
        Command::Export(args) => commands::export::run(&args, output).await,
        Command::Login(args) => commands::login::login(&args, output).await,
        Command::Whoami(args) => commands::login::who_am_i(&args, output).await,
        Command::Elect(args) => wrappers::elect::run(&args, output).await,
        Command::Guard(args) => wrappers::guardian::run(&args, output).await,
        Command::Exec(args) => wrappers::exec::run(&args, output).await,
        Command::Server(_)
        | Command::Config(_)
        | Command::Repair(_)
        | Command::Bench(_)
        | Command::Cert(_)
        | Command::Logout(_)
        | Command::Import(_)
        | Command::Fence(_)
        | Command::Completions(_)
        | Command::Man(_) => Ok(Exit::Done),
    }
}
