//! Waits for the processes that the command of `exec` or `guard` has left, and notes whether kunci has ended any process of the run.

use crate::messages::Messages;
use crate::proc::{self, ProcessInfo};
use crate::signals::{STOPPING_WORK, is_harmless, is_stopping};
use crate::term::TermRecipients;
use crate::tree::{CommandEnd, Tree};
use kunci_process::Moment;
use rustix::process::Signal;
use std::time::Duration;

/// The wait is reported after this time, so that a short one gives cron nothing to mail.
const REPORT_AFTER: Duration = Duration::from_secs(1);

/// The processes that outlive a command.
pub(crate) struct Leftovers<'a> {
    grace: Duration,
    output: &'a dyn Messages,
    /// Since when the command is known to have left any.
    since: Option<Moment>,
    was_reported: bool,
    /// Since when there are daemons that have to end.
    daemons_since: Option<Moment>,
    daemons: TermRecipients,
    was_cut_short: bool,
}

impl<'a> Leftovers<'a> {
    /// For a command that still runs.
    pub(crate) fn new(grace: Duration, output: &'a dyn Messages) -> Self {
        Self {
            grace,
            output,
            since: None,
            was_reported: false,
            daemons_since: None,
            daemons: TermRecipients::default(),
            was_cut_short: false,
        }
    }

    /// Whether [`Self::wait`] has been called.
    pub(crate) fn are_awaited(&self) -> bool {
        self.since.is_some()
    }

    /// Goes on waiting, and says once for what. Returns the pause until the next look.
    pub(crate) fn wait(&mut self, tree: &Tree, now: Moment) -> Duration {
        let waited = now.since(*self.since.get_or_insert(now));
        if waited >= REPORT_AFTER && !std::mem::replace(&mut self.was_reported, true) {
            let left = tree.describe_left();
            self.output
                .write(&format!("the command has exited; waiting for the processes that it left: {left}"));
        }
        // The reaper reports the end of the last process at once. The looks only find out that daemons are all that is left.
        (waited / 10).clamp(Duration::from_millis(5), Duration::from_secs(1))
    }

    /// Ends the daemons of a command that hasn't succeeded: with TERM after one grace, and with KILL after another. Such a process
    /// may be a task whose runner has failed, so it can't be let go, or it may never end, so it can't be waited for.
    pub(crate) fn end_daemons(&mut self, tree: &mut Tree, now: Moment) {
        let daemons = tree.apparent_daemons();
        if daemons.is_empty() {
            self.daemons_since = None;
            return;
        }
        let Some(late) = now.since(*self.daemons_since.get_or_insert(now)).checked_sub(self.grace) else {
            return;
        };
        let due = self.daemons.next(&daemons, |_, _| true);
        if !due.is_empty() {
            let names = proc::describe(&due);
            self.output.write(&format!(
                "the command has failed or was interrupted, so the daemons that it left get TERM: {names}"
            ));
        }
        // A process that may not be signalled is waited for.
        let _ = tree.signal_each(&due, Signal::TERM);
        if late >= self.grace {
            let _ = tree.signal_each(&daemons, Signal::KILL);
        }
        self.was_cut_short = true;
    }

    /// Notes a signal for this process before it is passed on. Once the command has exited, nobody else judges what the signal does.
    pub(crate) fn note_signal(&mut self, tree: &Tree, signal: Signal) {
        if !self.are_awaited() || is_harmless(signal) || is_stopping(signal) || signal == Signal::CONT {
            return;
        }
        // Ctrl-C and a supervisor's TERM may have ended the processes already.
        self.was_cut_short |= STOPPING_WORK.contains(&signal);
        self.note_sent(tree, &tree.work(), signal);
    }

    /// Notes that kunci sends a signal to these processes. The command's exit code says only what the signal did to the command.
    pub(crate) fn note_sent(&mut self, tree: &Tree, processes: &[ProcessInfo], signal: Signal) {
        self.was_cut_short |=
            processes.iter().any(|process| process.id != tree.command() && !process.ignores(signal));
    }

    /// Notes that kunci ends all processes that are left.
    pub(crate) fn note_all_are_ended(&mut self) {
        self.was_cut_short = true;
    }

    /// How the run has ended; `None` if the command's exit code 0 is no success. The user is told of that.
    pub(crate) fn judge(&self, end: CommandEnd) -> Option<CommandEnd> {
        if self.was_cut_short && end == CommandEnd::Code(0) {
            self.output
                .write("the command has exited with 0, but processes that it started had to be ended, so the run has failed");
            return None;
        }
        Some(end)
    }
}
