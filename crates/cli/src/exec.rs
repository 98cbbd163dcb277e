//! `kunci exec`: a command that runs only while a lock is held.
//!
//! Owns: the order acquire, start, supervise, release, and the exit code. Never: lets the command run without the lock,
//! or releases the lock while a process of the command runs.

mod at_least;
mod environment;
mod fence_postgres;
mod guard;
mod help;
mod keeper;
mod lock;
mod lookup;
mod supervise;
mod taking;
mod tree;

use crate::args::ExecArgs;
use crate::exit::{Exit, Failure};
use crate::output::Output;
use crate::signals::Signals;
use environment::Environment;
pub(crate) use help::{CODES, LONG_HELP};
use keeper::{Keeper, Settings, StopReason};
use kunci_api::Code;
use kunci_client::unstable::{BootClock, Clock as _, Moment};
use lookup::{CommandLookup, look_up};
use std::io;
use std::time::Duration;
use supervise::{Outcome, ProcessesLeft, Supervisor};
use taking::NotTaken;
use tree::{CommandEnd, Tree};

/// How long a release may take. The client tries for 5 s and then knows what went wrong.
const RELEASE_MAX: Duration = Duration::from_millis(5_500);
/// How long a release may take after the lock was lost. It lets the next holder in early, and isn't worth a longer
/// wait.
const RELEASE_AFTER_LOSS: Duration = Duration::from_secs(1);

/// Runs the command under the lock.
pub(crate) async fn run(args: &ExecArgs, output: &Output) -> Result<Exit, Failure> {
    let settings = Settings::new(args.ttl, args.grace).map_err(|error| Failure::usage(error.to_string()))?;
    let target = args.cluster.target()?;
    is_there(args)?;
    let options = args.fence_postgres.then(fence_postgres::inherited).transpose()?;
    let mut signals = Signals::catch_all().map_err(|error| {
        Failure::new(Exit::Unavailable, format!("catch signals: {error}; nothing was started"))
    })?;
    let lock = match taking::take(args, &target, settings, &mut signals, output).await {
        Ok(lock) => lock,
        Err(NotTaken::Interrupted(signal)) => return Ok(Exit::Signal(signal.as_raw())),
        Err(NotTaken::Refused(failure)) => return refused(args, failure, output),
        Err(NotTaken::Lost(failure)) => return Err(failure),
    };
    let granted_by = BootClock.now();
    let mut environment = Environment::new(&lock, &target, args);
    if let Some(existing) = options {
        let options = fence_postgres::options(&existing, lock.resource(), lock.held.token().get());
        environment.set(fence_postgres::VARIABLE, options);
    }
    let tree = match Tree::start(&args.command, &environment, signals.inherited()) {
        Ok(tree) => tree,
        Err(error) => {
            lock.give_back(RELEASE_MAX, output).await;
            return Err(cannot_start(args, &error));
        }
    };
    let keeper = Keeper::new(settings);
    let supervisor = Supervisor { tree, keeper, settings, lock, signals, output };
    let keep_until = args.at_least.map(|at_least| granted_by.plus(at_least));
    Ok(conclude(supervisor.run().await, keep_until, output).await)
}

/// Refuses a command that a shell couldn't start either, before the server is asked for the lock.
fn is_there(args: &ExecArgs) -> Result<(), Failure> {
    let Some(command) = args.command.first() else { return Err(Failure::usage("name a command after --")) };
    match look_up(command, std::env::var_os("PATH").as_deref()) {
        CommandLookup::Executable => Ok(()),
        CommandLookup::NotExecutable => Err(Failure::new(
            Exit::NotExecutable,
            format!("{} can't be executed; the lock wasn't asked for", command.display()),
        )),
        CommandLookup::Nothing => Err(Failure::new(
            Exit::NotFound,
            format!("{} isn't there; the lock wasn't asked for", command.display()),
        )),
    }
}

fn cannot_start(args: &ExecArgs, error: &io::Error) -> Failure {
    let command = args.command.first().map(|command| command.display().to_string()).unwrap_or_default();
    let exit = if error.kind() == io::ErrorKind::NotFound { Exit::NotFound } else { Exit::NotExecutable };
    Failure::new(exit, format!("start {command}: {error}; the lock was given back"))
}

/// The exit code and the message when the lock wasn't granted.
fn refused(args: &ExecArgs, failure: Failure, output: &Output) -> Result<Exit, Failure> {
    let exit = not_acquired(&failure);
    if exit == Exit::Busy && args.skip_ok {
        output.say(&format!("{}: {failure}; the command was skipped", args.resource));
        return Ok(Exit::Done);
    }
    let text = format!("{}: {failure}; the command was not started", args.resource);
    Err(Failure { exit, text, ..failure })
}

/// The exit code when the lock wasn't granted.
fn not_acquired(failure: &Failure) -> Exit {
    match failure.exit {
        Exit::Refused => match failure.code {
            Some(Code::Held | Code::TimedOut | Code::LockDelay | Code::Cancelled | Code::LeaseEnded) => {
                Exit::Busy
            }
            _ => Exit::NotAllowed,
        },
        Exit::Unknown => Exit::Unavailable,
        other => other,
    }
}

/// Releases the lock after the command has ended, or keeps it for `--at-least`, and chooses the exit code.
async fn conclude(outcome: Outcome, keep_until: Option<Moment>, output: &Output) -> Exit {
    let Outcome { lock, ended, lost, processes_left, mut signals } = outcome;
    let keep_until = keep_until.filter(|until| BootClock.now() < *until);
    match (&lost, processes_left) {
        (_, ProcessesLeft::Yes) => {
            output.say(&format!(
                "a process of the command still runs, so the lock on {} isn't given back; its lease ends by itself",
                lock.resource()
            ));
            lock.leave();
        }
        // The lease was released, has expired or was ended by an operator: there is nothing to release.
        (Some(StopReason::Ended(_)), ProcessesLeft::No) => {}
        (Some(_), ProcessesLeft::No) => lock.give_back(RELEASE_AFTER_LOSS, output).await,
        (None, ProcessesLeft::No) => match keep_until {
            Some(until) => at_least::keep(lock, until, &mut signals, output).await,
            None => lock.give_back(RELEASE_MAX, output).await,
        },
    }
    match (lost, ended) {
        (Some(_), _) | (None, None) => Exit::Lost,
        (None, Some(CommandEnd::Code(code))) => Exit::Child(code),
        (None, Some(CommandEnd::Signal(number))) => Exit::Signal(number),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kunci_api::Problem;

    fn refused(code: Code) -> Failure {
        Failure::refusal(&Problem::new(code, "no"))
    }

    /// C73, C90: each way of not getting the lock has a code that the command can hardly have.
    #[test]
    fn a_busy_lock_is_told_from_no_quorum_and_from_other_refusals() {
        for code in [Code::Held, Code::TimedOut, Code::LockDelay, Code::Cancelled] {
            assert_eq!(not_acquired(&refused(code)), Exit::Busy, "{code:?}");
        }
        assert_eq!(not_acquired(&refused(Code::OverLimit)), Exit::NotAllowed);
        assert_eq!(not_acquired(&Failure::new(Exit::Unknown, "?")), Exit::Unavailable);
        assert_eq!(not_acquired(&Failure::new(Exit::Unavailable, "?")), Exit::Unavailable);
        assert_eq!(not_acquired(&Failure::usage("?")), Exit::Usage);
    }
}
