//! Runs the commands of `--on-gain` and `--on-loss`, and kills a hook's process group when it times out or is abandoned.
//!
//! Processes that a finished hook leaves behind keep running, since `--on-gain` is meant to start services.

use crate::core_dump;
use crate::environment::Environment;
use crate::orphans::{Orphans, bury_all_but};
use crate::parent::die_with;
use rustix::process::{Pid, Resource, Signal, getpid, kill_process_group, setrlimit};
use std::cell::Cell;
use std::convert::Infallible;
use std::ffi::OsStr;
use std::io;
use std::process::Stdio;
use std::time::Duration;
use tokio::process::{Child, Command};
use tokio::time::timeout;

/// Runs hooks, one at a time.
#[derive(Debug, Default)]
pub(super) struct Hooks {
    /// The shell of the latest hook.
    latest: Cell<Option<Pid>>,
}

impl Hooks {
    /// Runs a shell command, if there is one, for up to `at_most`. An error says what the hook did. If this is dropped,
    /// the hook is killed.
    pub(super) async fn run(
        &self,
        script: Option<&OsStr>,
        environment: &Environment,
        at_most: Duration,
    ) -> Result<(), String> {
        let Some(script) = script else { return Ok(()) };
        let mut hook = RunningHook::start(script, environment)
            .map_err(|error| format!("couldn't be started with /bin/sh: {error}"))?;
        self.latest.set(hook.id());
        match timeout(at_most, hook.0.wait()).await {
            Ok(Ok(status)) if status.success() => Ok(()),
            Ok(Ok(status)) => Err(format!("failed ({status})")),
            Ok(Err(error)) => Err(format!("couldn't be waited for: {error}")),
            Err(_) => Err(format!("got KILL after {at_most:?}")),
        }
    }

    /// Reaps the orphans of hooks, which the system gives to this process if it is the first one of a container.
    pub(super) async fn bury_orphans(&self) -> Infallible {
        let mut orphans = Orphans::of_this_process();
        loop {
            orphans.next_end().await;
            bury_all_but(|child| Some(child) == self.latest.get());
        }
    }
}

/// A hook's shell. It has a process group of its own, so that Ctrl-C for `kunci elect` doesn't end `--on-loss`.
struct RunningHook(Child);

impl RunningHook {
    fn start(script: &OsStr, environment: &Environment) -> io::Result<Self> {
        let mut shell = Command::new("/bin/sh");
        shell.arg("-c").arg(script).stdin(Stdio::null()).process_group(0);
        environment.give_to(shell.as_std_mut());
        let (sidecar, core_limit) = (getpid(), core_dump::inherited_limit());
        let before_exec = move || {
            setrlimit(Resource::Core, core_limit)?;
            die_with(sidecar)
        };
        #[expect(unsafe_code, reason = "only the child itself can set its parent-death signal")]
        // SAFETY: `before_exec` only makes system calls: it allocates nothing and takes no lock.
        unsafe {
            shell.pre_exec(before_exec);
        }
        shell.spawn().map(Self)
    }

    /// The id of the shell and of its group; `None` once it was waited for, when the id may name another process.
    fn id(&self) -> Option<Pid> {
        Pid::from_raw(i32::try_from(self.0.id()?).ok()?)
    }
}

impl Drop for RunningHook {
    fn drop(&mut self) {
        if let Some(group) = self.id() {
            // This fails only if the hook now runs as another user, and then this process has no other way to end it.
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}
