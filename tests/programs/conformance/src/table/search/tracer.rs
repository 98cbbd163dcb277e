//! Attaches strace to the processes of one wrapper, to record their calls or to inject one fault.
//!
//! strace counts calls from the moment at which it attaches. That is a process's start, where `preload/gate.c` holds it, or the
//! step `mark`. So the number of renewals before the mark doesn't change the numbers of the calls after it.

use super::calls::{self, CallFault, TracedCall};
use crate::nodes::send_signal;
use crate::table::processes::ProgramProcess;
use anyhow::Context;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open};
use std::cell::{Cell, RefCell};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;
use std::{fmt, fs};
use tempfile::TempDir;
use tokio::io::AsyncReadExt as _;
use tokio::net::UnixListener;
use tokio::process::{Child, Command};
use tokio::time::{Instant, timeout};

/// How long a delay or a shortage lasts: longer than the TTL and the lock-delay together.
pub(super) const FAULT_LASTS: Duration = Duration::from_secs(6);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ProcessRole {
    Wrapper,
    /// Reapers are numbered in the order of their starts.
    Reaper(usize),
    /// The process that becomes `--on-loss`. Until the mark it is traced as a clone of its reaper.
    WaitingHook,
}

/// A part of the life of one process.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct TracedSpan {
    pub(super) role: ProcessRole,
    pub(super) is_after_mark: bool,
}

/// One fault of one call.
#[derive(Clone)]
pub(super) struct CallInjection {
    pub(super) span: TracedSpan,
    /// Otherwise the caller is another thread, or a child before its `execve`. strace can't single that out, so the fault
    /// meets the call with this number in each of them, and in the main thread.
    pub(super) is_in_main_thread: bool,
    pub(super) call: TracedCall,
    /// Its place among equal calls. Unlike its number, that is the same in each recording.
    pub(super) place: &'static str,
    pub(super) fault: CallFault,
}

impl CallInjection {
    /// The fault of the controls: after the mark, the first reaper hangs in its next call, whichever that is.
    pub(super) fn hung_reaper() -> Self {
        Self {
            span: TracedSpan { role: ProcessRole::Reaper(1), is_after_mark: true },
            is_in_main_thread: true,
            call: TracedCall { name: "all".to_owned(), number: 1, ..TracedCall::default() },
            place: "first",
            fault: CallFault::Hangs,
        }
    }
}

impl fmt::Display for CallInjection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let process = match self.span.role {
            ProcessRole::WaitingHook => "waiting hook".to_owned(),
            ProcessRole::Wrapper => "wrapper".to_owned(),
            ProcessRole::Reaper(number) => format!("reaper {number}"),
        };
        let thread = if self.is_in_main_thread { "" } else { " or its clone" };
        let phase = if self.span.is_after_mark { "end" } else { "start" };
        let TracedCall { name, subject, .. } = &self.call;
        write!(f, "{process}{thread} at the {phase}: the {} {name}({subject}) {}.", self.place, self.fault)
    }
}

pub(super) struct ThreadTrace {
    pub(super) span: TracedSpan,
    pub(super) is_main: bool,
    pub(super) calls: Vec<TracedCall>,
}

pub(in crate::table) struct WrapperTracer {
    /// Without one, all calls of all processes are recorded.
    pub(super) injection: Option<CallInjection>,
    gate: UnixListener,
    processes: RefCell<Vec<(Pid, OwnedFd, ProcessRole)>>,
    straces: RefCell<Vec<Child>>,
    is_after_mark: Cell<bool>,
    injected_at: Cell<Option<Instant>>,
    directory: TempDir,
}

impl WrapperTracer {
    pub(super) fn new(injection: Option<CallInjection>) -> anyhow::Result<Self> {
        let directory = kunci_harness::tempdir();
        let gate = UnixListener::bind(directory.path().join("gate"))?;
        let (processes, straces, is_after_mark, injected_at) = Default::default();
        Ok(Self { injection, gate, processes, straces, is_after_mark, injected_at, directory })
    }

    pub(super) fn gate(&self) -> PathBuf {
        self.directory.path().join("gate")
    }

    /// Lets new processes through the gate. Returns only with an error.
    pub(super) async fn admit(&self) -> anyhow::Result<()> {
        loop {
            let (waiting, _) = self.gate.accept().await?;
            let id = waiting.peer_cred()?.pid().and_then(Pid::from_raw).context("a process has no id")?;
            let Ok(handle) = pidfd_open(id, PidfdFlags::empty()) else { continue };
            let process = self.processes.borrow().len();
            let role = if process == 0 { ProcessRole::Wrapper } else { ProcessRole::Reaper(process) };
            self.processes.borrow_mut().push((id, handle, role));
            self.attach(process).await?;
        }
    }

    pub(super) async fn mark(&self, running: &[ProgramProcess]) -> anyhow::Result<()> {
        let reapers = || running.iter().filter(|one| one.is_named_reaper());
        for hook in reapers().filter(|one| reapers().any(|parent| one.is_child_of(parent.id))) {
            let id = Pid::from_raw(hook.id.try_into()?).context("a process has no id")?;
            self.processes.borrow_mut().push((id, hook.handle.try_clone()?, ProcessRole::WaitingHook));
        }
        if self.injection.is_none() {
            self.detach().await?;
        }
        self.is_after_mark.set(true);
        let count = self.processes.borrow().len();
        for process in 0..count {
            self.attach(process).await?;
        }
        Ok(())
    }

    /// The id of a process that still runs. That of an ended one may belong to a stranger by now.
    fn running(&self, process: usize) -> Option<Pid> {
        let (id, handle, _) = &self.processes.borrow()[process];
        (poll(&mut [PollFd::new(handle, PollFlags::IN)], Some(&Timespec::default())) == Ok(0)).then_some(*id)
    }

    async fn attach(&self, process: usize) -> anyhow::Result<()> {
        let span =
            TracedSpan { role: self.processes.borrow()[process].2, is_after_mark: self.is_after_mark.get() };
        let is_meant = self.injection.as_ref().is_none_or(|injection| injection.span == span);
        let Some(id) = self.running(process).filter(|_| is_meant) else { return Ok(()) };
        let mut command = Command::new("strace");
        command.args(["-y", "--detach-on=execve", "--output-separately", "-p", &id.as_raw_pid().to_string()]);
        command.arg("-o").arg(self.directory.path().join(format!("{process}.{}", span.is_after_mark)));
        if self.injection.as_ref().is_none_or(|injection| !injection.is_in_main_thread) {
            command.arg("--follow-forks");
        }
        if let Some(CallInjection { call: TracedCall { name, number, .. }, fault, .. }) = &self.injection {
            let effect = match fault {
                CallFault::Fails(error) => format!("error={error}:when={number}"),
                CallFault::KeepsFailing(error) => format!("error={error}:when={number}+"),
                CallFault::Delayed => format!("delay_enter={}s:when={number}", FAULT_LASTS.as_secs()),
                CallFault::Hangs => format!("delay_enter=3600s:when={number}"),
            };
            command.args([format!("--trace={name}"), format!("--inject={name}:{effect}")]);
        }
        let mut strace = command.stderr(Stdio::piped()).kill_on_drop(true).spawn().context("start strace")?;
        // Its first words say that it has attached, or that the process has just ended.
        strace.stderr.as_mut().context("strace has no output")?.read_u8().await?;
        self.straces.borrow_mut().push(strace);
        Ok(())
    }

    pub(super) async fn detach(&self) -> anyhow::Result<()> {
        for mut strace in self.straces.take() {
            send_signal(strace.id(), Signal::TERM)?;
            // strace hangs if it waits for a parent in `vfork` while it holds that parent's child. Killing it lets both go on.
            if timeout(FAULT_LASTS, strace.wait()).await.is_err() {
                strace.kill().await?;
            }
        }
        Ok(())
    }

    pub(super) fn traces(&self) -> Vec<ThreadTrace> {
        let read = |path: &PathBuf| {
            let mut parts = path.file_name()?.to_str()?.split('.');
            let (id, _, role) = self.processes.borrow()[parts.next()?.parse::<usize>().ok()?];
            let span = TracedSpan { role, is_after_mark: parts.next()?.parse().ok()? };
            let is_main = parts.next()?.parse() == Ok(id.as_raw_pid());
            Some(ThreadTrace { span, is_main, calls: calls::parse(&fs::read_to_string(path).ok()?) })
        };
        let files = fs::read_dir(&self.directory).into_iter().flatten().flatten();
        let mut paths: Vec<_> = files.map(|file| file.path()).collect();
        paths.sort();
        paths.iter().filter_map(read).collect()
    }

    /// The calls that met the fault first in their threads, by strace's own output.
    pub(super) fn injected(&self) -> Vec<TracedCall> {
        let Some(injection) = &self.injection else { return Vec::new() };
        // strace marks a call when it returns, which a delayed one may never do.
        let is_hit = |call: &TracedCall| {
            call.number == injection.call.number
                && (matches!(injection.fault, CallFault::Delayed | CallFault::Hangs)
                    || call.line.contains("(INJECTED)"))
        };
        self.traces().into_iter().flat_map(|trace| trace.calls).filter(is_hit).collect()
    }

    /// The time since this method first saw the fault.
    pub(super) fn fault_age(&self) -> Option<Duration> {
        if self.injected_at.get().is_none() && !self.injected().is_empty() {
            self.injected_at.set(Some(Instant::now()));
        }
        self.injected_at.get().map(|at| at.elapsed())
    }
}
