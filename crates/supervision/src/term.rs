//! Decides which processes of a command get TERM.
//!
//! A program that handles TERM stops its own children, and may need them until then, as Terraform needs its providers. Many
//! programs give up their clean-up at a second signal. So TERM goes to parents first, and a process gets it once.

use crate::proc::{self, ProcessInfo};
use rustix::process::{Pid, Signal};

/// A shell passes no signal on, and runs a trap only after its foreground child has ended.
const SHELLS: [&str; 7] = ["sh", "ash", "bash", "dash", "ksh", "mksh", "zsh"];

/// Which processes have been asked to stop. Each `work` has the command's living processes, parents first.
#[derive(Default)]
pub(crate) struct TermRecipients {
    /// They have got the latest TERM.
    terminated: Vec<Pid>,
    /// They ran when that TERM came.
    addressed: Vec<Pid>,
    /// They have got INT or QUIT.
    interrupted: Vec<Pid>,
}

impl TermRecipients {
    /// Notes a new TERM that goes to these processes, and to no others while the command runs.
    pub(crate) fn note_term(&mut self, processes: impl IntoIterator<Item = Pid>) {
        *self = Self { terminated: processes.into_iter().collect(), ..Self::default() };
    }

    /// Notes that these processes have got INT or QUIT.
    pub(crate) fn note_interrupt(&mut self, signal: Signal, processes: &[ProcessInfo]) {
        let hearing = processes.iter().filter(|process| !process.ignores(signal));
        self.interrupted = hearing.map(|process| process.id).collect();
    }

    /// The first recipients of a new TERM.
    pub(crate) fn first(&mut self, work: &[ProcessInfo]) -> Vec<ProcessInfo> {
        *self = Self { addressed: work.iter().map(|process| process.id).collect(), ..Self::default() };
        self.next(work, |_, _| true)
    }

    /// The processes that get TERM now: those without a parent that are due, and the children of those that can't pass it on.
    pub(crate) fn next(
        &mut self,
        work: &[ProcessInfo],
        is_due: impl Fn(&Self, &ProcessInfo) -> bool,
    ) -> Vec<ProcessInfo> {
        // The system uses the ids of ended processes again.
        for known in [&mut self.terminated, &mut self.addressed, &mut self.interrupted] {
            known.retain(|id| work.iter().any(|process| process.id == *id));
        }
        let (mut chosen, mut passed_through) = (Vec::new(), Vec::new());
        for process in work {
            let is_reached = match parent(process, work) {
                Some(parent) => passed_through.contains(&parent),
                None => is_due(self, process),
            };
            if is_reached && !self.terminated.contains(&process.id) {
                self.terminated.push(process.id);
                chosen.push(*process);
                passed_through.extend(keeps_term_to_itself(process).then_some(process.id));
            }
        }
        chosen
    }

    /// Whether the process ran when the latest TERM came.
    pub(crate) fn is_addressed(&self, process: &ProcessInfo) -> bool {
        self.addressed.contains(&process.id)
    }

    /// Whether the process has got INT or QUIT since then.
    pub(crate) fn is_interrupted(&self, process: &ProcessInfo) -> bool {
        self.interrupted.contains(&process.id)
    }

    /// Whether a process gets the latest TERM if its parent ends.
    pub(crate) fn is_any_waiting(&self) -> bool {
        self.addressed.iter().any(|id| !self.terminated.contains(id))
    }

    /// Whether every process without a parent has got TERM.
    pub(crate) fn has_reached_all_orphans(&self, work: &[ProcessInfo]) -> bool {
        work.iter().all(|process| self.terminated.contains(&process.id) || parent(process, work).is_some())
    }
}

fn parent(process: &ProcessInfo, work: &[ProcessInfo]) -> Option<Pid> {
    process.parent.filter(|parent| work.iter().any(|other| other.id == *parent))
}

fn keeps_term_to_itself(process: &ProcessInfo) -> bool {
    // The name of a login shell begins with a dash.
    let is_shell = |path: String| path.rsplit(['/', '-']).next().is_some_and(|name| SHELLS.contains(&name));
    process.ignores(Signal::TERM) || proc::program(process.id).is_some_and(is_shell)
}
