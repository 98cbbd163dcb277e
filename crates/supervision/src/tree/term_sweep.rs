//! Tells a TERM for the wrapper alone from a *sweep*, in which a supervisor signals every process of a unit.
//!
//! After a sweep the command has its TERM already, and many programs give up their clean-up at a second one. The kernel doesn't say
//! who else got a signal, so the sign of a sweep is that both the wrapper and its reaper get TERM within a moment.

use crate::proc;
use kunci_process::Moment;
use rustix::process::Pid;
use std::time::Duration;

/// How long after one of the two processes a sweep reaches the other. Every other TERM is passed on that much later.
const SWEEP_WITHIN: Duration = Duration::from_millis(100);
/// `kill $(pidof kunci)` looks like a sweep, and misses the command. So unless systemd is the sender, TERM is passed on after all
/// if the work still runs after this time.
const PASS_ON_AFTER: Duration = Duration::from_secs(5);

/// Which processes have got a TERM.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TermReach {
    /// Only the wrapper or its reaper, so it has to be passed on.
    Wrapper,
    /// The command and its descendants too.
    Everybody,
}

/// The TERMs that haven't been acted on.
#[derive(Default)]
pub(super) struct TermSweep {
    at_wrapper: Option<Moment>,
    at_reaper: Option<Moment>,
    is_by_systemd: bool,
    pass_on_at: Option<Moment>,
}

impl TermSweep {
    pub(super) fn note_at_wrapper(&mut self, now: Moment) {
        self.at_wrapper.get_or_insert(now);
    }

    pub(super) fn note_at_reaper(&mut self, now: Moment, is_by_systemd: bool) {
        self.at_reaper.get_or_insert(now);
        self.is_by_systemd = is_by_systemd;
    }

    /// When [`Self::take`] has something to return.
    pub(super) fn due_at(&self) -> Option<Moment> {
        let decided_at = match (self.at_wrapper, self.at_reaper) {
            (Some(at), Some(_)) => Some(at),
            (at_wrapper, at_reaper) => at_wrapper.or(at_reaper).map(|at| at.plus(SWEEP_WITHIN)),
        };
        decided_at.into_iter().chain(self.pass_on_at).min()
    }

    /// The TERM that has to be acted on by now.
    pub(super) fn take(&mut self, now: Moment) -> Option<TermReach> {
        self.due_at().filter(|at| now >= *at)?;
        if self.at_wrapper.take().and(self.at_reaper.take()).is_none() {
            self.pass_on_at = None;
            return Some(TermReach::Wrapper);
        }
        if !self.is_by_systemd {
            self.pass_on_at.get_or_insert(now.plus(PASS_ON_AFTER));
        }
        Some(TermReach::Everybody)
    }
}

/// Whether a signal's sender is the system's or a user's service manager. `ProtectProc=` hides the name of the former.
pub(super) fn is_systemd(sender: Pid) -> bool {
    proc::name(sender).map_or(sender == Pid::INIT, |name| name == "systemd")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Moment {
        Moment::at(Duration::from_millis(ms))
    }

    fn taken(sweep: &mut TermSweep) -> [Option<TermReach>; 4] {
        [50, 100, 5_050, 60_000].map(|ms| sweep.take(at(ms)))
    }

    #[test]
    fn a_term_for_one_of_the_two_processes_is_passed_on_once() {
        let (mut at_wrapper, mut at_reaper) = (TermSweep::default(), TermSweep::default());
        at_wrapper.note_at_wrapper(at(0));
        at_reaper.note_at_reaper(at(0), false);
        for mut sweep in [at_wrapper, at_reaper] {
            assert_eq!(taken(&mut sweep), [None, Some(TermReach::Wrapper), None, None]);
        }
    }

    #[test]
    fn a_sweep_is_passed_on_later_unless_it_is_by_systemd() {
        for (is_by_systemd, later) in [(true, None), (false, Some(TermReach::Wrapper))] {
            let mut sweep = TermSweep::default();
            sweep.note_at_wrapper(at(0));
            sweep.note_at_reaper(at(5), is_by_systemd);
            assert_eq!(taken(&mut sweep), [Some(TermReach::Everybody), None, later, None]);
        }
    }
}
