//! Tracks which simulated process runs on this thread.
//!
//! A program that simulates nothing never touches the thread-local variable.

use crate::process::Process;
use std::cell::RefCell;
use std::mem;
use std::sync::atomic::{AtomicBool, Ordering};

/// Whether there ever was a simulated process. Until then every look-up of the current process is skipped.
static IS_SIMULATING: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// `None` is the real process.
    static CURRENT: RefCell<Option<Process>> = const { RefCell::new(None) };
}

/// Turns on the look-up of the current process, which is skipped until the first simulated process exists.
pub(crate) fn simulate() {
    IS_SIMULATING.store(true, Ordering::Relaxed);
}

/// The simulated process that runs on this thread; `None` outside a simulated process.
pub(crate) fn current() -> Option<Process> {
    look(Clone::clone)
}

/// Calls `read` with the simulated process that runs.
pub(crate) fn look<R>(read: impl FnOnce(&Process) -> R) -> Option<R> {
    if !IS_SIMULATING.load(Ordering::Relaxed) {
        return None;
    }
    // A thread that is ending has no current process any more.
    CURRENT.try_with(|current| current.borrow().as_ref().map(read)).ok().flatten()
}

/// Makes a process the current one of this thread until dropped. Meanwhile the field `process` holds the previous one.
pub(crate) struct Scope<'a> {
    process: &'a mut Option<Process>,
}

impl<'a> Scope<'a> {
    pub(crate) fn enter(process: &'a mut Option<Process>) -> Self {
        exchange(process);
        Self { process }
    }
}

impl Drop for Scope<'_> {
    fn drop(&mut self) {
        exchange(self.process);
        if std::thread::panicking()
            && let Some(process) = self.process
        {
            process.panicked();
        }
    }
}

fn exchange(process: &mut Option<Process>) {
    // Once the thread's storage is gone, nothing asks for the current process.
    let _ = CURRENT.try_with(|current| mem::swap(&mut *current.borrow_mut(), process));
}
