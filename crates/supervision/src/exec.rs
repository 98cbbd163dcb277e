//! Runs the command of `kunci exec`. It never runs without its lock, and the lock is kept while one of its processes runs.

mod keeper;
mod lock;
mod supervise;

pub use supervise::SignalTo;

use crate::environment::Environment;
use crate::grace::{GraceSettings, reaper_kills_at};
use crate::leftovers::Leftovers;
use crate::messages::Messages;
use crate::release::{ReleaseKind, UnusedLock, WorkEnded, WorkMayRun};
use crate::signals::AllSignals;
use crate::term::TermRecipients;
use crate::tree::{CommandEnd, KillCause, ProcessesEnded, Tree, TreePurpose};
use keeper::CommandKeeper;
use kunci_process::BootClock;
use lock::ExecLock;
use rustix::process::Signal;
use std::ffi::OsString;
use std::io;
use supervise::{ExecOutcome, Supervisor};

/// A command, and how it is run under a lock.
pub struct LockedCommand<'a> {
    /// The program and its arguments.
    pub command: &'a [OsString],
    /// Its variables.
    pub environment: Environment,
    /// TTL and grace.
    pub settings: GraceSettings,
    /// The signals that this process gets.
    pub signals: AllSignals,
    /// Which processes they are passed to.
    pub signal_to: SignalTo,
    /// Whether the lock is that of a job's run, whose success the cluster has to record.
    pub is_job: bool,
    /// Where messages go.
    pub output: &'a dyn Messages,
}

/// Why a command didn't run to its end under its lock.
pub enum ExecError {
    /// This signal came before the start.
    Interrupted(Signal),
    /// The lease was nearly over before the start.
    TooLate,
    /// The command couldn't be started.
    NotStarted(io::Error),
    /// The lock was lost, or processes of the command are left. The user was told.
    Lost,
    /// The command has exited with 0, but others of its processes had to be ended, or it is a job that was told to stop. The user was told.
    CutShort,
    /// The job has succeeded, but the cluster hasn't confirmed that. The text says so, and why.
    Unrecorded(String),
}

impl ExecError {
    /// What the record of a job says about a run that has ended so.
    fn cause(&self) -> String {
        match self {
            Self::Interrupted(signal) => {
                format!("{} before its command was started", CommandEnd::Signal(signal.as_raw()))
            }
            Self::TooLate => "its lease was nearly over before its command was started".to_owned(),
            Self::NotStarted(error) => format!("its command couldn't be started: {error}"),
            Self::Lost => "it lost its lock".to_owned(),
            Self::CutShort => "it was told to stop, or processes of its command had to be ended".to_owned(),
            Self::Unrecorded(text) => text.clone(),
        }
    }
}

impl LockedCommand<'_> {
    /// Runs the command, and releases the lock once all its processes have ended.
    pub async fn run(self, lock: UnusedLock) -> Result<CommandEnd, ExecError> {
        let alarm = BootClock::current().alarm();
        let mut tree = match self.prepare(&lock).await {
            Ok(tree) => tree,
            Err(error) => {
                self.give_back(lock, &error).await;
                return Err(error);
            }
        };
        let lock = lock.begin_work();
        tree.set_deadline(reaper_kills_at(lock.deadline()));
        tree.start();
        let Self { settings, signals, signal_to, is_job, output, .. } = self;
        let keeper = CommandKeeper::new(settings);
        let mut leftovers = Leftovers::new(settings.grace(), output);
        let supervisor = Supervisor {
            tree: &mut tree,
            keeper,
            settings,
            lock: ExecLock::new(&lock),
            signals: &signals,
            signal_to,
            term: TermRecipients::default(),
            leftovers: &mut leftovers,
            output,
        };
        let ExecOutcome { is_lost, was_told_to_stop, proof } = supervisor.run(alarm).await;

        if matches!(tree.killed(), Some(KillCause::ReaperDied(_))) {
            output.write("the command's reaper has died, so the command got KILL");
        }
        if let Some(daemons) = proof.as_ref().and_then(ProcessesEnded::daemons) {
            output
                .write(&format!("the command has left a daemon, which runs on without the lock: {daemons}"));
        }
        let result = match (tree.failure(), tree.ended()) {
            (Some(error), _) => Err(ExecError::NotStarted(error)),
            (None, Some(end)) if !is_lost && proof.is_some() => match leftovers.judge(end) {
                Some(CommandEnd::Code(0)) if is_job && was_told_to_stop => {
                    output.write(
                        "the command has exited with 0 after it was told to stop, so the job isn't done",
                    );
                    Err(ExecError::CutShort)
                }
                end => end.ok_or(ExecError::CutShort),
            },
            (None, _) => Err(ExecError::Lost),
        };
        tree.dismiss();
        let work = proof.as_ref().map(WorkEnded::by_exit);
        let cause = result.as_ref().map_or_else(ExecError::cause, CommandEnd::to_string);
        let kind = match (&result, &work) {
            (Err(ExecError::Lost), _) if lock.held().is_final() => ReleaseKind::AtHoldLimit,
            (Err(ExecError::Lost), _) => ReleaseKind::AfterLoss,
            (Ok(CommandEnd::Code(0)), Some(work)) if is_job => {
                return lock.report_success(work, &signals).await.map_err(ExecError::Unrecorded).and(result);
            }
            _ if is_job => ReleaseKind::JobFailed(&cause),
            _ => ReleaseKind::Plain,
        };
        lock.settle(
            work.ok_or_else(|| WorkMayRun("a process of the command still runs".to_owned())),
            kind,
            output,
        )
        .await;
        result
    }

    /// Releases a lock whose command couldn't be started. For a job that is a failed run.
    async fn give_back(&self, lock: UnusedLock, error: &ExecError) {
        if self.is_job {
            lock.give_back_as_failed(&error.cause(), self.output).await;
        } else {
            lock.give_back(self.output).await;
        }
    }

    async fn prepare(&self, lock: &UnusedLock) -> Result<Tree, ExecError> {
        let preparing =
            Tree::prepare(self.command, &self.environment, self.signals.inherited(), TreePurpose::Locked);
        let tree = tokio::select! {
            biased;
            signal = self.signals.next_ending() => return Err(ExecError::Interrupted(signal)),
            tree = preparing => tree.map_err(ExecError::NotStarted),
        };
        match self.signals.ending_by_now() {
            Some(signal) => Err(ExecError::Interrupted(signal)),
            None if lock.held().remaining() <= self.settings.notice() => Err(ExecError::TooLate),
            None => tree,
        }
    }
}
