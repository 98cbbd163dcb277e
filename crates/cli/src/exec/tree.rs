//! Starts the command, signals all its processes, finds those that still run, and collects those that have ended.
//!
//! On a terminal the command stays in this process's group, so that keys, job control and the rest of a pipeline work as
//! without us. Without a terminal it leads a group of its own, so that a signal to our group doesn't reach it twice. In both
//! cases its processes are found by their descent, not by their group.

use super::guard::Guard;
use crate::core_dump;
use crate::environment::Environment;
use crate::parent::die_with;
use crate::proc::{self, ProcessInfo};
use crate::signals::Inherited;
use rustix::io::Errno;
use rustix::process::{
    Pid, Resource, Signal, WaitOptions, WaitStatus, getpid, kill_process, kill_process_group,
    set_child_subreaper, setrlimit, test_kill_process, wait,
};
use std::cell::RefCell;
use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::Duration;

/// How the command itself ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommandEnd {
    /// With this code.
    Code(u8),
    /// By this signal.
    Signal(i32),
}

/// What happened to the command since the last look.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TreeChange {
    /// The command was stopped.
    Stopped,
    /// Nothing, or something else.
    Nothing,
}

/// Whose process group the command is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProcessGroup {
    /// Ours, on a terminal.
    OurGroup,
    /// Its own.
    OwnGroup,
}

/// A command that was started, and its descendants.
#[derive(Debug)]
pub(crate) struct Tree {
    command: Pid,
    place: ProcessGroup,
    ended: Option<CommandEnd>,
    /// Children that we had before the command, such as `tee` in `exec kunci exec … > >(tee log)`. They don't belong to
    /// the command.
    others: Vec<Pid>,
    /// Sessions that living processes of the command had started when it was signalled, as `su -c` does.
    sessions: RefCell<Vec<Pid>>,
    has_children: bool,
}

impl Tree {
    /// Starts the command in this environment. It ignores and blocks the same signals as this process did at its start.
    pub(crate) fn start(
        command: &[OsString],
        environment: &Environment,
        inherited: Inherited,
    ) -> io::Result<Self> {
        let [program, arguments @ ..] = command else {
            return Err(io::Error::new(io::ErrorKind::NotFound, "no command was given"));
        };
        // The system gives the command's orphans to us, so that we see them end. A container's first process may not
        // watch them.
        set_child_subreaper(Some(getpid()))?;
        let has_terminal = proc::own().is_ok_and(|own| own.has_terminal);
        let place = if has_terminal { ProcessGroup::OurGroup } else { ProcessGroup::OwnGroup };
        let ours = |process: &ProcessInfo| process.parent == Some(getpid());
        let others = proc::all().unwrap_or_default().into_iter().filter(ours).map(|other| other.id).collect();
        let mut child = Command::new(program);
        child.args(arguments);
        if place == ProcessGroup::OwnGroup {
            child.process_group(0);
        }
        environment.give_to(&mut child);
        let wrapper = getpid();
        let core_limit = core_dump::inherited_limit();
        let before_exec = move || {
            die_with(wrapper)?;
            setrlimit(Resource::Core, core_limit)?;
            inherited.restore()
        };
        #[expect(
            unsafe_code,
            reason = "only the child itself can set its parent-death signal and its signals"
        )]
        // SAFETY: `before_exec` only makes system calls: it allocates nothing, takes no lock, and touches no memory of
        // other threads.
        unsafe {
            child.pre_exec(before_exec);
        }
        let child = child.spawn()?;
        let id = i32::try_from(child.id()).ok().and_then(Pid::from_raw);
        let id = id.ok_or_else(|| io::Error::other("the system gave a process id of 0"))?;
        Ok(Self { command: id, place, ended: None, others, sessions: RefCell::default(), has_children: true })
    }

    /// Whether it shares a terminal with us.
    pub(crate) fn has_terminal(&self) -> bool {
        self.place == ProcessGroup::OurGroup
    }

    /// The command's process id.
    pub(crate) fn command(&self) -> Pid {
        self.command
    }

    /// How the command ended, once it has.
    pub(crate) fn ended(&self) -> Option<CommandEnd> {
        self.ended
    }

    /// Sends a signal to every process. Returns the system's error if it refused to signal any of them.
    pub(crate) fn signal(&self, signal: Signal) -> Result<(), Errno> {
        // New sessions are recorded first: once the signal has ended their parents, their processes would look like daemons.
        if !matches!(signal, Signal::USR1 | Signal::USR2 | Signal::WINCH) {
            self.follow_new_sessions();
        }
        // The group's id stays reserved until the command was waited for. A signal to the group also reaches processes
        // that are just starting.
        let group = (self.place == ProcessGroup::OwnGroup && self.ended.is_none()).then_some(self.command);
        let mut result = group.map_or(Ok(()), |group| is_sent(kill_process_group(group, signal)));
        for process in self.alive().unwrap_or_else(|_| Vec::new()) {
            let is_signalled = group.is_some() && process.group == group;
            // A signal to the group succeeds if it reaches any one process, so each process in the group is tested separately.
            let sent =
                if is_signalled { test_kill_process(process.id) } else { kill_process(process.id, signal) };
            result = result.and(is_sent(sent));
        }
        result
    }

    /// Starts a guard that kills the stopped processes after this time, even while we are stopped too. Dropping the
    /// guard calls it off.
    pub(super) fn kill_after(&self, left: Duration) -> io::Result<Guard> {
        let stopped: Vec<Pid> = self.alive()?.iter().map(|process| process.id).collect();
        Guard::over(&stopped, left)
    }

    /// Tests whether the system lets us signal the command itself.
    pub(super) fn is_in_reach(&self) -> Result<(), Errno> {
        if self.ended.is_some() { Ok(()) } else { is_sent(test_kill_process(self.command)) }
    }

    /// Whether none of its processes runs any more.
    pub(super) fn is_empty(&self) -> bool {
        // If /proc can't be read, only the absence of any child proves it.
        self.ended.is_some() && (!self.has_children || self.alive().is_ok_and(|alive| alive.is_empty()))
    }

    /// Whether this process had any child at the last look. Every descendant has a child of ours among its ancestors, or is one.
    pub(crate) fn has_children(&self) -> bool {
        self.has_children
    }

    /// Collects our ended children, with the command's orphans, and notes what happened to the command.
    pub(crate) fn look(&mut self) -> TreeChange {
        let mut change = TreeChange::Nothing;
        loop {
            match wait(WaitOptions::NOHANG | WaitOptions::UNTRACED) {
                Ok(Some((id, status))) if id == self.command && self.ended.is_none() => {
                    self.ended = ended(status);
                    change = if status.stopped() { TreeChange::Stopped } else { TreeChange::Nothing };
                }
                Ok(Some((id, status))) if !status.stopped() => self.others.retain(|other| *other != id),
                Ok(Some(_)) | Err(Errno::INTR) => {}
                Ok(None) => {
                    self.has_children = true;
                    return change;
                }
                Err(_) => {
                    self.has_children = false;
                    return change;
                }
            }
        }
    }

    /// Adds the sessions that children of the command's living processes have started.
    fn follow_new_sessions(&self) {
        while let (Ok(alive), Ok(all)) = (self.alive(), proc::all()) {
            let is_in = |id| alive.iter().any(|process| Some(process.id) == id);
            let mut sessions = self.sessions.borrow_mut();
            let outside = all
                .iter()
                .filter(|process| process.is_alive && is_in(process.parent) && !is_in(Some(process.id)));
            // A child that started between the two reads of /proc may be in a session that is already followed.
            let is_new = |session: &Pid| {
                !sessions.contains(session) && alive.iter().all(|process| process.session != Some(*session))
            };
            let Some(session) = outside.filter_map(|process| process.session).find(is_new) else { return };
            sessions.push(session);
        }
    }

    /// The processes that run: the command and its descendants, except those in a session that isn't followed, such as
    /// daemons.
    fn alive(&self) -> io::Result<Vec<ProcessInfo>> {
        let (all, own) = (proc::all()?, proc::own()?);
        let mut family = vec![own];
        let mut at = 0;
        while let Some(parent) = family.get(at).map(|parent| parent.id) {
            let is_child = |process: &&ProcessInfo| {
                process.parent == Some(parent)
                    && !self.others.contains(&process.id)
                    && (process.session == own.session
                        || process.session == Some(self.command)
                        || process.session.is_some_and(|session| self.sessions.borrow().contains(&session)))
            };
            family.extend(all.iter().filter(is_child));
            at += 1;
        }
        Ok(family.into_iter().skip(1).filter(|process| process.is_alive).collect())
    }
}

/// Treats "no such process" as success: a process that has ended needs no signal.
fn is_sent(sent: rustix::io::Result<()>) -> Result<(), Errno> {
    if sent == Err(Errno::SRCH) { Ok(()) } else { sent }
}

fn ended(status: WaitStatus) -> Option<CommandEnd> {
    let code = status.exit_status().map(|code| CommandEnd::Code(u8::try_from(code).unwrap_or(u8::MAX)));
    code.or_else(|| status.terminating_signal().map(CommandEnd::Signal))
}
