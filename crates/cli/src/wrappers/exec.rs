//! `kunci exec`: acquires a lock, runs and supervises a command, and releases the lock.
//!
//! The command never runs without the lock, and the lock isn't released while a process of the command runs.

mod args;
mod checks;
mod fence_postgres;
mod help;
mod lookup;
mod taking;

pub(crate) use args::ExecArgs;

use super::{cannot_start, warn_without_proc};
use crate::cluster::environment;
use crate::exit::{Exit, Failure};
use crate::flags::WaitArguments;
use crate::output::Output;
use crate::text::names;
pub(crate) use help::AFTER_HELP;
use kunci_api::wire::Code;
use kunci_supervision::exec::{ExecError, LockedCommand};
use kunci_supervision::grace::GraceSettings;
use kunci_supervision::signals::AllSignals;
use kunci_types::LockSet;
use lookup::{CommandLookup, look_up};
use std::time::Duration;
use taking::NotTaken;

/// Runs the command under the lock.
pub(crate) async fn run(args: &ExecArgs, output: &Output) -> Result<Exit, Failure> {
    let settings =
        GraceSettings::new(args.ttl, args.grace).map_err(|error| Failure::usage(error.to_string()))?;
    let target = args.cluster.target()?.for_locks(args.lock.best_effort);
    let locks = args.lock.locks()?;
    let job = args.job.options(&locks)?;
    // A job's record is to show a missing command, so such a job asks for its lock all the same. It doesn't stand by.
    let missing = match is_there(args) {
        Err(failure) if job.is_none() => return Err(failure.and("the lock wasn't asked for")),
        found => found.err(),
    };
    let wait = if missing.is_some() { WaitArguments::Try } else { args.wait() };
    warn_without_proc(output);
    let options = args.fence_postgres.then(|| fence_postgres::inherited(&locks)).transpose()?;
    let signals = AllSignals::catch().map_err(|error| {
        Failure::new(Exit::Unavailable, format!("catch signals: {error}; nothing was started"))
    })?;
    let taken = taking::take(args, &locks, (job, wait), &target, settings, &signals, output).await;
    if let Some(failure) = missing {
        if let Ok(lock) = taken {
            lock.give_back_as_failed(&format!("its command couldn't be started: {failure}"), output).await;
        }
        return Err(failure);
    }
    let lock = match taken {
        Ok(lock) => lock,
        Err(NotTaken::Interrupted(signal)) => return Ok(Exit::Signal(signal.as_raw())),
        Err(NotTaken::Refused(failure)) => return refused(args, &locks, failure, output),
    };
    let cluster = environment::of_cluster(&target, args.access_token.sharing());
    let first = args.lock.first_of(lock.held().resources());
    let mut environment = environment::of_lock(cluster, lock.held(), first);
    if let Some(existing) = options {
        let options = fence_postgres::options(&existing, first, lock.held().token().get());
        environment.set(fence_postgres::VARIABLE, options);
    }
    let (command, signal_to, is_job) = (&args.command, args.signal_to, args.job.is_job());
    match (LockedCommand { command, environment, settings, signals, signal_to, is_job, output })
        .run(lock)
        .await
    {
        Ok(end) => Ok(end.into()),
        Err(ExecError::Lost | ExecError::CutShort) => Ok(Exit::Lost),
        Err(ExecError::Unrecorded(text)) => Err(Failure::new(Exit::Lost, text)),
        Err(ExecError::Interrupted(signal)) => Ok(Exit::Signal(signal.as_raw())),
        Err(ExecError::NotStarted(error)) => {
            Err(cannot_start(command, &error).and("the lock was given back"))
        }
        Err(ExecError::TooLate) => {
            let resources = names::asked(&locks);
            let text = format!(
                "the lock on {resources} was nearly over when it was got; the command was not started"
            );
            Err(Failure::new(Exit::Unavailable, text))
        }
    }
}

/// Refuses a command that a shell couldn't start either.
fn is_there(args: &ExecArgs) -> Result<(), Failure> {
    let Some(command) = args.command.first() else { return Err(Failure::usage("name a command after --")) };
    match look_up(command, std::env::var_os("PATH").as_deref()) {
        CommandLookup::Executable => Ok(()),
        CommandLookup::NotExecutable => {
            Err(Failure::new(Exit::NotExecutable, format!("{} can't be executed", command.display())))
        }
        CommandLookup::Nothing => {
            Err(Failure::new(Exit::NotFound, format!("{} isn't there", command.display())))
        }
    }
}

/// The exit code and the message when the lock wasn't granted.
fn refused(args: &ExecArgs, locks: &LockSet, failure: Failure, output: &Output) -> Result<Exit, Failure> {
    let (exit, resources) = (not_acquired(&failure), names::asked(locks));
    let is_skipped = if args.job.is_job() {
        failure.code == Some(Code::Done)
    } else {
        exit == Exit::Busy && args.skip_ok && (failure.is_done() || !args.fail_if_busy)
    };
    if is_skipped {
        // cron mails any output, and a job that is done is nothing to report.
        if !args.job.is_job() || output.reaches_terminal() {
            let until = opens_at(&failure).map(|at| format!("; its next run can begin at about {at:.0}"));
            let again = if args.job.is_job() { ", and --again repeats it now" } else { "" };
            let until = until.map(|until| until + again).unwrap_or_default();
            output.message(&format!("{resources}: {failure}; the command was skipped{until}"));
        }
        return Ok(Exit::Done);
    }
    let text = format!("{resources}: {failure}; the command was not started");
    Err(Failure { exit, text, ..failure })
}

/// When a closed resource opens by this machine's clock, if the cluster has a leader until then.
fn opens_at(failure: &Failure) -> Option<jiff::Timestamp> {
    let left_ms = failure
        .problem()
        .filter(|problem| matches!(problem.code, Code::Closed | Code::LockDelay | Code::Done))?
        .remaining_ms?;
    kunci_process::wall_now().checked_add(Duration::from_millis(left_ms))?.try_into().ok()
}

/// The exit code when the lock wasn't granted.
fn not_acquired(failure: &Failure) -> Exit {
    match failure.exit {
        Exit::Refused => match failure.code {
            Some(
                Code::Held
                | Code::TimedOut
                | Code::LockDelay
                | Code::Closed
                | Code::WaitersAhead
                | Code::AttemptsUsed
                | Code::OtherSchedule
                | Code::Cancelled
                | Code::LeaseEnded,
            ) => Exit::Busy,
            _ => Exit::NotAllowed,
        },
        // A waiter that has lost its right may still have a place in the queue, but no retry will help it.
        Exit::Unknown if matches!(failure.code, Some(Code::Forbidden | Code::Unauthenticated)) => {
            Exit::NotAllowed
        }
        Exit::Unknown => Exit::Unavailable,
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kunci_api::wire::Problem;

    fn refused(code: Code) -> Failure {
        Failure::refusal(&Problem::new(code, "no"))
    }

    /// Each reason for not getting the lock has an exit code that the user's command is unlikely to use.
    #[test]
    fn a_busy_lock_is_told_from_no_quorum_and_from_other_refusals() {
        for code in
            [Code::Held, Code::TimedOut, Code::LockDelay, Code::Closed, Code::WaitersAhead, Code::Cancelled]
        {
            assert_eq!(not_acquired(&refused(code)), Exit::Busy, "{code:?}");
        }
        assert_eq!(not_acquired(&refused(Code::OtherMode)), Exit::NotAllowed);
        assert_eq!(not_acquired(&refused(Code::OverLimit)), Exit::NotAllowed);
        assert_eq!(
            not_acquired(&Failure { exit: Exit::Unknown, ..refused(Code::Forbidden) }),
            Exit::NotAllowed
        );
        assert_eq!(not_acquired(&Failure::new(Exit::Unknown, "?")), Exit::Unavailable);
        assert_eq!(not_acquired(&Failure::new(Exit::Unavailable, "?")), Exit::Unavailable);
        assert_eq!(not_acquired(&Failure::usage("?")), Exit::Usage);
    }
}
