//! `kunci guard`: runs a program, and ends its sessions when all its processes have exited.

mod cells;
mod file;

use super::{cannot_start, warn_without_proc};
use crate::cluster::environment::{self, TokenSharing};
use crate::cluster::trouble::explain_delay;
use crate::exit::{Exit, Failure};
use crate::flags::EndpointsArgs;
use crate::output::Output;
use crate::text::duration::parse;
use clap::Args;
use file::GuardFile;
use kunci_client::unstable::wire::Calls;
use kunci_supervision::guard::{self, GuardedEnd};
use kunci_supervision::proc;
use kunci_supervision::release::{self, WorkEnded};
use kunci_supervision::signals::AllSignals;
use kunci_types::SessionSecret;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

const HELP: &str = "\
Example:
  kunci guard -- python worker.py

Without this command (the guardian), the locks of a crashed program stay held until they expire.

The guardian sets KUNCI_GUARD and KUNCI_ENDPOINTS for the program. kunci's libraries, `kunci exec`
and `kunci acquire` then take their locks in sessions. The guardian ends these sessions as soon as
the program and all its descendants, including daemons, have exited. The guardian never renews a
lease, so the locks of a paused program expire as usual.

The guardian waits for the processes that the program leaves, and says so once. But if the program
has exited with a lock, they get TERM and KILL before that lock expires, except for the daemons of a
successful program. To learn of such a lock, the guardian needs the right `read` for all resources.
Without an answer, it ends what a failed program has left after one second. A daemon that a failed
program leaves gets TERM after 5s at the latest.

Every signal that can be caught goes to the program alone, so that it can stop its own workers.
After the program has exited, its remaining processes get any TERM, INT or QUIT that the program
got, and all later signals.

The program's parent is a second process, lock-reaper. If either the guardian or the reaper gets
KILL, the other kills the program and all its descendants, including daemons.
If the guardian and its reaper get KILL at once, processes that the program started may run on.

Under systemd the program gets the unit's sockets and watchdog. For Type=notify or a watchdog, set
NotifyAccess=all.

The exit code is the program's, or 128 plus the signal that ended the program, even if the cluster
can't be reached. 126 and 127 mean that the program couldn't be started. The code is 76 instead of 0
if the guardian had to end a process. It is also 76 if a signal ends the wait for daemons, and the
locks then aren't released.";

const NEEDS_LINUX: &str = "a guardian needs Linux: this system can't prove that all processes of a program have exited; \
    use `kunci exec`, or run the program without a guardian, so that its locks end by their TTL";

/// `kunci guard`.
#[derive(Debug, Args)]
#[command(after_help = if cfg!(portable) { format!("Note: {NEEDS_LINUX}.\n\n{HELP}") } else { HELP.to_owned() })]
pub(crate) struct GuardArgs {
    /// Store the secret that identifies this run's sessions in a file, so that --end can end them later.
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Run no program, and end the sessions of the run that wrote this file with --file. Use this only when no process
    /// of that run is left, for example in systemd's ExecStopPost or when a container restarts. The command refuses if
    /// it can see such a process. A missing file isn't an error.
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
    let calls = target.calls(args.retry_timeout)?;
    if let Some(path) = &args.end {
        return end_from_file(path, &calls, args, output).await;
    }
    if cfg!(portable) {
        return Err(Failure::usage(format!("{NEEDS_LINUX}; nothing was started")));
    }
    let signals = AllSignals::catch().map_err(|error| Failure::usage(format!("catch signals: {error}")))?;
    let secret = draw_secret().map_err(|error| Failure::usage(format!("draw a secret: {error}")))?;
    // The reaper and the program need /proc for `KUNCI_GUARD`.
    proc::own()
        .map_err(|error| Failure::usage(format!("read /proc/self/stat: {error}; a guardian needs /proc")))?;
    warn_without_proc(output);
    let file = args.file.as_deref().map(|path| GuardFile::create(path, &secret)).transpose()?;
    let environment = environment::of_cluster(&target, TokenSharing::Passed);

    let mut other_cells = Vec::new();
    let ran = tokio::select! {
        biased;
        ran = guard::run(&args.command, &environment, &secret, &calls, &signals, output) => ran,
        never = cells::learn_addresses(&calls, &mut other_cells) => match never {},
    };
    let GuardedEnd { end, proof } = ran.map_err(|error| cannot_start(&args.command, &error))?;
    let exit = end.map_or(Exit::Lost, Exit::from);
    let Some(proof) = proof else { return Ok(exit) };
    let others = other_cells
        .iter()
        .filter_map(|cell| target.clone().at(&cell.join(",")).ok()?.calls(args.retry_timeout).ok());
    let ending =
        cells::end_everywhere(end_sessions(&calls, &secret, &proof, args, output), others, &secret, &proof);
    let ended = tokio::select! {
        biased;
        ended = ending => ended.map_err(|failure| failure.text),
        _ = signals.next_ending() => Err("interrupted".to_owned()),
    };
    match ended {
        Ok(_) => file.into_iter().for_each(GuardFile::clear),
        Err(why) => output.message(&format!("end the program's sessions: {why}; its locks end by their TTL")),
    }
    Ok(exit)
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
        let proof = guard::confirm_end(&secret).await.map_err(|left| {
            let text = format!(
                "the run of {} has left {left}: end those first, or let its locks end by their TTL",
                path.display()
            );
            Failure::new(Exit::Refused, text)
        })?;
        let count = end_sessions(calls, &secret, &proof, args, output).await?;
        file.clear();
        output.message(&format!("sessions ended: {count}"));
    }
    Ok(Exit::Done)
}

/// Returns how many sessions were ended.
async fn end_sessions(
    calls: &Calls,
    secret: &SessionSecret,
    proof: &WorkEnded,
    args: &GuardArgs,
    output: &Output,
) -> Result<u64, Failure> {
    Ok(explain_delay(calls, args.retry_timeout, output, release::end_sessions(calls, secret, proof)).await?)
}
