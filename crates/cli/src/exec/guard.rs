//! Kills a command that was stopped by Ctrl-Z before its lease ends.
//!
//! A child process does that, because this process is stopped too. The child exists only during the stop.

use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitOptions, kill_process, setpgid, waitpid};
use rustix::thread::{ClockId, NanosleepRelativeResult, clock_nanosleep_relative};
use rustix::time::Timespec;
use std::io;
use std::time::Duration;

/// Kills some processes after a while, unless it is dropped before.
#[derive(Debug)]
pub(super) struct Guard {
    id: Pid,
}

impl Guard {
    /// Starts the child. The processes are stopped, so none of them starts another, and each keeps its id.
    pub(super) fn over(processes: &[Pid], kill_after: Duration) -> io::Result<Self> {
        let left = Timespec {
            tv_sec: i64::try_from(kill_after.as_secs()).unwrap_or(i64::MAX),
            tv_nsec: kill_after.subsec_nanos().into(),
        };
        #[expect(unsafe_code, reason = "it has to go on while this whole process is stopped")]
        // SAFETY: until it ends, the child only makes system calls: it allocates nothing and takes no lock.
        let forked = unsafe { libc::fork() };
        match forked {
            0 => kill_later(processes, left),
            id => Pid::from_raw(id.max(0)).map(|id| Self { id }).ok_or_else(io::Error::last_os_error),
        }
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        // Nobody has waited for this child yet, so its id still names it.
        if kill_process(self.id, Signal::KILL).is_ok() {
            while matches!(waitpid(Some(self.id), WaitOptions::empty()), Err(Errno::INTR)) {}
        }
    }
}

/// Sleeps, then kills the processes: the whole life of the child.
fn kill_later(processes: &[Pid], mut left: Timespec) -> ! {
    // The child leaves the process group that gets the terminal's keys. If it can't, a key may end it together with the
    // command.
    let _ = setpgid(None, None);
    while let NanosleepRelativeResult::Interrupted(rest) = clock_nanosleep_relative(ClockId::Boottime, &left)
    {
        left = rest;
    }
    for process in processes {
        // An error is ignored, since nobody could be told. The parent finds surviving processes when it continues.
        let _ = kill_process(*process, Signal::KILL);
    }
    #[expect(unsafe_code, reason = "an ordinary exit would run what belongs to the parent")]
    // SAFETY: it ends the process and does nothing else.
    unsafe {
        libc::_exit(0)
    }
}
