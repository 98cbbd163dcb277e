//! The reaper: the process between a wrapper and its command.
//!
//! On Linux it gets the command's orphans, so all processes of the command stay its descendants, whatever user or session they take. It
//! kills them when the wrapper dies, or lets the lease's deadline come. The reaper of `--on-loss` starts its hook then. A reaper never
//! talks to the cluster.

use super::channel::{LaunchOrder, ProcessGroup, ReaperChannel, ReaperOrder, ReaperReport, TreePurpose};
use super::command_end::CommandEnd;
use super::family::{Family, KILL_MAX, look_pause};
use super::groups::UPDATE_EVERY;
use super::launch::{self, Gate};
use super::own_child;
use super::term_sweep::is_systemd;
use super::terminal::LentTerminal;
use crate::environment::Environment;
use crate::messages::Messages;
use crate::signals::{Caught, ENDING, SignalOrigin, SignalQueue, SignalSet, is_stopping};
use crate::{core_dump, proc};
use kunci_process::{Alarm, BootClock, Moment, boot_now};
use rustix::io::{Errno, FdFlags, fcntl_setfd};
use rustix::process::{Pid, Resource, Signal, WaitOptions, getppid, kill_process, setrlimit, wait};
use std::ffi::CStr;
use std::io;
use std::os::fd::{AsRawFd as _, IntoRawFd as _, RawFd};
use std::os::unix::net::UnixStream;
use std::process::ExitCode;
use std::time::Duration;

/// The reaper's name in `ps`. It lacks "kunci", so that `pkill -9 kunci` leaves the reaper to do its work.
const NAME: &CStr = c"lock-reaper";
/// The first argument of a reaper, before the number of its socket.
const ARGUMENT: &str = "--reaper-socket=";
/// The longest pause between two looks, which make up for a signal or a timer that couldn't be read.
const LOOK_EVERY: Duration = if cfg!(portable) { UPDATE_EVERY } else { Duration::from_secs(1) };
/// How often an `--on-loss` that a signal has interrupted is run again, and after which pause. systemd signals new processes too,
/// until it finds no more.
pub(crate) const REPEATS_MAX: usize = 3;
pub(crate) const REPEAT_AFTER: Duration = Duration::from_millis(100);

/// Starts this program again as a reaper, with the command's environment. It inherits `trigger`.
///
/// A fork alone would share the wrapper's connections and file locks, and couldn't allocate, since the wrapper has threads.
pub(super) fn spawn(
    environment: &Environment,
    trigger: Option<UnixStream>,
) -> io::Result<(Pid, ReaperChannel)> {
    let (ours, theirs) = UnixStream::pair()?;
    let channel = ReaperChannel::new(ours)?;
    let arguments =
        [NAME.to_string_lossy().into_owned(), format!("{ARGUMENT}{}", theirs.as_raw_fd())].map(Into::into);
    let core_limit = core_dump::inherited_limit();
    let before_exec = move || {
        SignalSet::ALL.block();
        setrlimit(Resource::Core, core_limit)?;
        Ok(trigger.iter().chain([&theirs]).try_for_each(|socket| fcntl_setfd(socket, FdFlags::empty()))?)
    };
    #[expect(unsafe_code, reason = "only this child may inherit the socket")]
    // SAFETY: `before_exec` only makes system calls: it allocates nothing and takes no lock.
    let reaper = unsafe {
        own_child::spawn(&proc::own_program(), &arguments, &environment.with_inherited(), before_exec)
    };
    Ok((reaper?, channel))
}

/// Does a reaper's work if this process was started as one.
pub fn run_if_asked(output: &dyn Messages) -> Option<ExitCode> {
    let socket: RawFd = std::env::args_os().nth(1)?.to_str()?.strip_prefix(ARGUMENT)?.parse().ok()?;
    let socket = launch::inherited_socket(socket).ok()?;
    proc::set_own_name(NAME);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let ran = runtime.and_then(|runtime| runtime.block_on(run(socket, output)));
    Some(if ran.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn run(socket: UnixStream, output: &dyn Messages) -> io::Result<()> {
    let mut channel = ReaperChannel::new(socket)?;
    let signals = SignalQueue::open(SignalSet::ALL)?;
    let alarm = BootClock::current().alarm();
    let order: LaunchOrder = channel.next().await.ok_or(io::ErrorKind::UnexpectedEof)?;
    let report = |error: &io::Error| channel.send(&[ReaperReport::Failed(launch::error_number(error))]);
    let wrapper_group = proc::own().ok().and_then(|own| own.group);
    let (family, gate) = SignalSet::ALL.blocked_during(|| launch::prepare(&order)).inspect_err(report)?;
    let terminal =
        LentTerminal::between(wrapper_group, family.group.filter(|_| order.place == ProcessGroup::New));
    channel.send(&[ReaperReport::Prepared {
        command: family.command.as_raw_pid(),
        group: Pid::as_raw(family.group),
    }]);
    let (deadline, killing_since) = (None, None);
    Reaper {
        order,
        channel,
        signals,
        family,
        gate,
        terminal,
        deadline,
        killing_since,
        was_asked_to_end: false,
    }
    .watch(alarm, output)
    .await
}

struct Reaper {
    order: LaunchOrder,
    channel: ReaperChannel,
    signals: SignalQueue,
    family: Family,
    gate: Gate,
    terminal: Option<LentTerminal>,
    deadline: Option<Moment>,
    /// Set from the deadline until the work is dead.
    killing_since: Option<Moment>,
    /// Whether this process has got a signal that asks it to end, as it does when a supervisor signals all processes.
    was_asked_to_end: bool,
}

impl Reaper {
    /// Returns when no descendant is left, or after the wrapper's death.
    async fn watch(mut self, mut alarm: Alarm, output: &dyn Messages) -> io::Result<()> {
        loop {
            let has_descendants = self.collect();
            // The clock is read first, so that a pause of this process can't hide a renewal.
            let now = boot_now();
            self.take_orders()?;
            if self.channel.is_closed() && self.order.purpose == TreePurpose::OnLoss {
                return self.run_hook_without_sidecar(output).await;
            }
            if !has_descendants {
                break;
            }
            if self.channel.is_closed() {
                self.end_without_wrapper();
                break;
            }
            if self.deadline.take_if(|at| now >= *at).is_some() {
                self.stop_overdue_work(now)?;
            } else if self.killing_since.is_some() {
                self.family.kill();
                self.killing_since.take_if(|_| self.family.only_daemons().is_some());
            }
            self.family.update_groups();
            let pause = self.killing_since.map_or(LOOK_EVERY, |since| look_pause(now.since(since)));
            tokio::select! {
                () = tokio::time::sleep(pause) => {}
                caught = self.signals.next() => self.pass_up(caught),
                () = self.channel.readable() => {}
                () = alarm.ring_at(self.deadline.unwrap_or(now)), if self.deadline.is_some() => {}
            }
        }
        Ok(())
    }

    fn take_orders(&mut self) -> io::Result<()> {
        while let Some(order) = self.channel.take() {
            match order {
                ReaperOrder::Deadline(at) => self.deadline = Some(at.moment()),
                ReaperOrder::Learn(roles) => self.family.roles.learn(roles),
                ReaperOrder::Start if self.deadline.is_some_and(|at| boot_now() >= at) => {
                    self.stop_overdue_work(boot_now())?;
                }
                ReaperOrder::Start => {
                    self.terminal.iter().for_each(LentTerminal::lend_if_interactive);
                    self.gate.open()?;
                }
            }
        }
        Ok(())
    }

    fn may_kill(&self) -> bool {
        match self.order.purpose {
            TreePurpose::Locked | TreePurpose::Guarded(_) | TreePurpose::HealthCheck => true,
            TreePurpose::OnGain => self.family.ended.is_none() || self.killing_since.is_some(),
            TreePurpose::OnLoss => false,
        }
    }

    fn stop_overdue_work(&mut self, now: Moment) -> io::Result<()> {
        if self.order.purpose == TreePurpose::OnLoss {
            self.gate.open()?;
        } else if self.may_kill() {
            self.killing_since.get_or_insert(now);
            self.family.kill();
        } else {
            return Ok(());
        }
        self.channel.send(&[ReaperReport::Overdue(self.family.roles.clone())]);
        Ok(())
    }

    /// Nobody else is left to tell the user how `--on-loss` has ended.
    async fn run_hook_without_sidecar(&mut self, output: &dyn Messages) -> io::Result<()> {
        self.finish_hook().await?;
        for _ in 0..REPEATS_MAX {
            if !self.was_interrupted() {
                break;
            }
            tokio::time::sleep(REPEAT_AFTER).await;
            self.pass_up_arrived();
            self.was_asked_to_end = false;
            let (_trigger, far_end) = UnixStream::pair()?;
            self.order.trigger = Some(far_end.into_raw_fd());
            (self.family, self.gate) = SignalSet::ALL.blocked_during(|| launch::prepare(&self.order))?;
            self.finish_hook().await?;
        }
        output.write(if self.family.ended == Some(CommandEnd::Code(0)) {
            "the sidecar is gone, and --on-loss has succeeded; its lease ends by itself"
        } else {
            "the sidecar is gone, and --on-loss has failed; the work may go on beside the next leader"
        });
        Ok(())
    }

    async fn finish_hook(&mut self) -> io::Result<()> {
        self.gate.open()?;
        while self.collect() && self.family.ended.is_none() {
            if let Ok(caught) = tokio::time::timeout(LOOK_EVERY, self.signals.next()).await {
                self.pass_up(caught);
            }
        }
        Ok(())
    }

    /// Whether the command has failed after a signal had asked it, or this process, to end.
    fn was_interrupted(&self) -> bool {
        match self.family.ended {
            Some(CommandEnd::Signal(number)) => ENDING.iter().any(|signal| signal.as_raw() == number),
            Some(CommandEnd::Code(code)) => code != 0 && self.was_asked_to_end,
            None => false,
        }
    }

    fn end_without_wrapper(&mut self) {
        // The wrapper's tripwire may have killed `--on-gain` already.
        let was_killed = self.order.purpose == TreePurpose::OnGain
            && self.family.ended == Some(CommandEnd::Signal(Signal::KILL.as_raw()));
        if !(self.may_kill() || was_killed) {
            return;
        }
        // The command may have died with the wrapper, and its children then look like daemons.
        self.family.roles.forget_daemons();
        let mut waited = Duration::ZERO;
        while waited < KILL_MAX {
            self.family.kill();
            std::thread::sleep(look_pause(waited));
            waited += look_pause(waited);
            if !self.collect() || self.family.only_daemons().is_some() {
                return;
            }
        }
    }

    /// Collects ended children, and reports what happened to the command. Returns whether any descendant may be left.
    fn collect(&mut self) -> bool {
        let mut reports = Vec::new();
        let has_children = loop {
            match wait(WaitOptions::NOHANG | WaitOptions::UNTRACED) {
                Ok(Some((id, status))) if id == self.family.command && self.family.ended.is_none() => {
                    if let Some(signal) = status.stopping_signal() {
                        self.channel.offer(ReaperReport::Stopped(signal));
                    }
                    let code = status
                        .exit_status()
                        .map(|code| CommandEnd::Code(u8::try_from(code).unwrap_or(u8::MAX)));
                    self.family.ended = code.or_else(|| status.terminating_signal().map(CommandEnd::Signal));
                    if let Some(end) = self.family.ended {
                        // The signals that the command sent last arrive before its end.
                        self.pass_up_arrived();
                        reports.extend(self.was_interrupted().then_some(ReaperReport::Interrupted));
                        reports.extend(self.gate.failure().map(ReaperReport::Failed));
                        reports.push(ReaperReport::Ended(end));
                    }
                }
                Ok(Some(_)) | Err(Errno::INTR) => {}
                // Without a subreaper, orphans may be left. The reaper then stays until the wrapper ends it.
                Err(Errno::CHILD) => break cfg!(portable),
                Ok(None) | Err(_) => break true,
            }
        };
        reports.extend((!has_children).then_some(ReaperReport::AllExited));
        self.channel.send(&reports);
        has_children
    }

    fn pass_up_arrived(&mut self) {
        while let Some(caught) = self.signals.take() {
            self.pass_up(caught);
        }
    }

    /// Gives a signal to the wrapper, which is what `kill $PPID` in the command means. The reaper takes no part in job control.
    fn pass_up(&mut self, Caught { signal, origin, sender }: Caught) {
        self.was_asked_to_end |= ENDING.contains(&signal);
        if signal == Signal::TERM
            && matches!(self.order.purpose, TreePurpose::Locked | TreePurpose::Guarded(_))
        {
            // As a signal, it would merge with a TERM that the wrapper has got itself.
            self.channel.offer(ReaperReport::Terminated { is_by_systemd: sender.is_some_and(is_systemd) });
        } else if origin != SignalOrigin::Own
            && signal != Signal::CONT
            && !is_stopping(signal)
            && let Some(wrapper) = getppid().filter(|parent| parent.as_raw_pid() == self.order.wrapper)
        {
            // If the wrapper has just died, the socket shows that.
            let _ = kill_process(wrapper, signal);
        }
    }
}
