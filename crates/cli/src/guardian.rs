//! `kunci guard`: runs a program, and ends its sessions when all its processes have exited.
//!
//! It never renews, and only the kernel's word that no descendant is left counts as proof of their end.

mod file;
mod watch;

use crate::duration::parse;
use crate::environment::Environment;
use crate::exec::Tree;
use crate::exit::{Exit, Failure};
use crate::flags::EndpointsArgs;
use crate::output::Output;
use crate::signals::Signals;
use crate::trouble::patiently;
use clap::Args;
use file::GuardFile;
use kunci_api::Code;
use kunci_client::unstable::{Calls, guard, problem};
use kunci_types::SessionSecret;
use rustix::io::Errno;
use rustix::process::{Pid, WaitOptions, getpid, wait};
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;
use watch::Until;

const HELP: &str = "\
The program gets KUNCI_GUARD and KUNCI_ENDPOINTS. kunci's libraries, `kunci exec` and
`kunci acquire` then take their locks in sessions, and the locks are free as soon as the program
and all its descendants have exited, daemons too. The guardian never renews: the locks of a stopped
program expire as usual. Signals are passed on, and if the guardian is killed, so is the program.

The exit code is the program's, or 128 plus the signal that ended it, even if the cluster can't be
reached. 126 and 127 mean that it couldn't be started.";

/// `kunci guard`.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(crate) struct GuardArgs {
    /// Store this run's secret in a file, for a later --end.
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Run nothing, and end the sessions of the run that wrote this file. Use it only when no process of that run is left, as
    /// in systemd's ExecStopPost or at the restart of a container. A missing file is no error.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["file", "command"])]
    end: Option<PathBuf>,
    /// How long to retry ending the sessions while no node or no quorum is reachable.
    #[arg(long, default_value = "10s", value_parser = parse, value_name = "DURATION")]
    retry_timeout: Duration,
    #[command(flatten)]
    cluster: EndpointsArgs,
    /// The program and its arguments.
    #[arg(last = true, required_unless_present = "end", value_name = "CMD")]
    command: Vec<OsString>,
}

/// Guards a program, or ends the sessions of an earlier run.
pub(crate) async fn run(args: &GuardArgs, output: &Output) -> Result<Exit, Failure> {
    let target = args.cluster.target()?;
    // This connects at once, so that the end needs no handshake, and outlasts a replacement of the members.
    let calls = target.calls(args.retry_timeout)?;
    if let Some(path) = &args.end {
        return end_from_file(path, &calls, args, output).await;
    }
    let mut signals =
        Signals::catch_all().map_err(|error| Failure::usage(format!("catch signals: {error}")))?;
    if has_strangers() {
        return run_in_child(&mut signals, output).await;
    }
    let secret = draw_secret().map_err(|error| Failure::usage(format!("draw a secret: {error}")))?;
    let variable =
        guard::value(&secret).map_err(|error| Failure::usage(format!("read /proc/self/stat: {error}")))?;
    let file = args.file.as_deref().map(|path| GuardFile::create(path, &secret)).transpose()?;
    let mut environment = Environment::of_cluster(&target);
    environment.pass_access_token(&target);
    environment.set(guard::VARIABLE, variable);
    let mut tree = start(&args.command, &environment, &signals)?;

    let exit = watch::watch(&mut tree, &mut signals, Until::AllHaveExited, output).await;
    if tree.has_children() {
        output.say("processes of the program still run, so its locks end by their TTL");
        return Ok(exit);
    }
    let ended = tokio::select! {
        biased;
        ended = end_sessions(&calls, &secret, args, output) => ended.map_err(|failure| failure.text),
        _ = signals.next_ending() => Err("interrupted".to_owned()),
    };
    match ended {
        Ok(_) => file.into_iter().for_each(GuardFile::clear),
        Err(why) => output.say(&format!("end the program's sessions: {why}; its locks end by their TTL")),
    }
    Ok(exit)
}

/// Whether this process has or may get children that the program didn't start: as the first process of a container, or after a
/// shell's `exec`.
fn has_strangers() -> bool {
    getpid() == Pid::INIT || !matches!(wait(WaitOptions::NOHANG), Err(Errno::CHILD))
}

/// Runs the guardian in a new process, whose children are all the program's.
async fn run_in_child(signals: &mut Signals, output: &Output) -> Result<Exit, Failure> {
    let own =
        std::env::current_exe().map_err(|error| Failure::usage(format!("find this program: {error}")))?;
    let command: Vec<OsString> = std::iter::once(own.into()).chain(std::env::args_os().skip(1)).collect();
    let mut tree = start(&command, &Environment::default(), signals)?;
    Ok(watch::watch(&mut tree, signals, Until::CommandHasExited, output).await)
}

fn start(command: &[OsString], environment: &Environment, signals: &Signals) -> Result<Tree, Failure> {
    Tree::start(command, environment, signals.inherited()).map_err(|error| {
        let exit = if error.kind() == io::ErrorKind::NotFound { Exit::NotFound } else { Exit::NotExecutable };
        let name = command.first().map(|name| name.display().to_string()).unwrap_or_default();
        Failure::new(exit, format!("start {name}: {error}"))
    })
}

fn draw_secret() -> io::Result<SessionSecret> {
    let mut bytes = [0; 16];
    kunci_process::fill_random(&mut bytes)?;
    Ok(SessionSecret::from_bytes(bytes))
}

async fn end_from_file(
    path: &Path,
    calls: &Calls,
    args: &GuardArgs,
    output: &Output,
) -> Result<Exit, Failure> {
    if let Some((file, secret)) = GuardFile::open(path)? {
        let count = end_sessions(calls, &secret, args, output).await?;
        file.clear();
        output.say(&format!("sessions ended: {count}"));
    }
    Ok(Exit::Done)
}

/// Returns how many sessions were ended.
async fn end_sessions(
    calls: &Calls,
    secret: &SessionSecret,
    args: &GuardArgs,
    output: &Output,
) -> Result<u64, Failure> {
    match patiently(calls, args.retry_timeout, output, calls.end_guarded(secret)).await {
        Ok(ended) => Ok(ended.sessions),
        // These are the answers of a cluster below feature level 3, and of an older node by each protocol.
        Err(error)
            if problem(&error).is_some_and(|problem| {
                matches!(problem.code, Code::NotEnabled | Code::Invalid | Code::NotFound)
            }) =>
        {
            Err(Failure {
                text: "the cluster has no sessions: upgrade it, and run `kunci cluster raise-level`"
                    .to_owned(),
                ..error.into()
            })
        }
        Err(error) => Err(error.into()),
    }
}
