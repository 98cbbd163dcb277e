//! Starts a command so that its processes can't outlive this one, signals them, and learns when they have ended.
//!
//! This process, the *wrapper*, starts a *reaper*, and that starts the command. When one of the two dies, the other kills every
//! descendant. When both die at once, the kernel kills what `tripwire` names.
//!
//! macOS has neither a subreaper nor a tripwire. There the command always has its own process group: see `groups` and `terminal`.

mod channel;
mod children;
mod command_end;
mod daemons;
mod family;
mod groups;
mod launch;
mod own_child;
pub(crate) mod reaper;
mod standby;
mod systemd;
mod term_sweep;
mod terminal;
mod tripwire;

pub(crate) use channel::TreePurpose;
pub use command_end::CommandEnd;
pub(crate) use family::{KILL_MAX, look_pause};
pub(crate) use reaper::{REPEAT_AFTER, REPEATS_MAX};
pub(crate) use term_sweep::TermReach;

use crate::environment::Environment;
use crate::orphans::bury_ended;
use crate::parent::adopt_orphans;
use crate::proc::{self, ProcessInfo};
use crate::signals::{Inherited, is_stopping};
use channel::{LaunchOrder, ProcessGroup, ReaperChannel, ReaperOrder, ReaperReport};
use children::Subreaper;
use daemons::SortedProcesses;
use family::{Family, Recipients, is_sent};
use groups::KnownGroups;
use kunci_process::{MachineDeadline, Moment, boot_now};
use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitOptions, getpid, kill_process, kill_process_group, test_kill_process, waitpid,
};
use std::ffi::OsString;
use std::io::{self, Write as _};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use term_sweep::TermSweep;
use terminal::LentTerminal;
use tripwire::Tripwire;

/// What has happened to a command without the wrapper's asking.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KillCause {
    /// The moment of [`Tree::set_deadline`] has come.
    Overdue,
    /// The reaper has died, as was noticed at this moment.
    ReaperDied(Moment),
}

/// Proof that a command and all its processes have ended, except daemons. Only a [`Tree`] can make one.
pub(crate) struct ProcessesEnded {
    daemons: Vec<ProcessInfo>,
}

impl ProcessesEnded {
    /// The daemons that run on, for a message.
    pub(crate) fn daemons(&self) -> Option<String> {
        (!self.daemons.is_empty()).then(|| proc::describe(&self.daemons))
    }
}

/// A command and its descendants. Dropping it without [`Self::dismiss`] has the same effect as the wrapper's death.
pub(crate) struct Tree {
    /// `None` once it is collected.
    reaper: Option<Pid>,
    purpose: TreePurpose,
    channel: ReaperChannel,
    tripwire: Tripwire,
    /// Closing it starts [`TreePurpose::OnLoss`].
    trigger: Option<UnixStream>,
    family: Family,
    place: ProcessGroup,
    terminal: Option<LentTerminal>,
    /// This process, which gets the reaper's children if that dies, and the descendants that it had before the command, such as
    /// `tee` in `exec kunci exec … > >(tee log)`. `None` for a hook, whose orphans couldn't be told from those of other hooks.
    heir: Option<(Subreaper, Vec<Pid>)>,
    stopped_by: Option<Signal>,
    terms: TermSweep,
    killed: Option<KillCause>,
    /// The error number, if the command couldn't be executed.
    failure: Option<i32>,
    has_descendants: bool,
    was_interrupted: bool,
}

impl Tree {
    /// Makes the command's process, and gets every resource that is needed to stop it. The command waits for [`Self::start`]. It
    /// ignores and blocks the same signals as this process did at its start.
    pub(crate) async fn prepare(
        command: &[OsString],
        environment: &Environment,
        inherited: Inherited,
        purpose: TreePurpose,
    ) -> io::Result<Self> {
        adopt_orphans().map_err(|error| {
            io::Error::other(format!("become a subreaper: {error}; under qemu-user, use a newer version"))
        })?;
        let own = proc::own().ok();
        let place = match purpose {
            TreePurpose::OnGain | TreePurpose::OnLoss | TreePurpose::HealthCheck => ProcessGroup::Hook,
            _ if !cfg!(portable) && own.is_some_and(|own| own.has_terminal) => ProcessGroup::Shared,
            _ => ProcessGroup::New,
        };
        let heir = (place != ProcessGroup::Hook).then(own_descendants).transpose()?;
        let (trigger, far_end) = (purpose == TreePurpose::OnLoss).then(UnixStream::pair).transpose()?.unzip();
        let order = LaunchOrder {
            command: command.to_vec(),
            purpose: purpose.clone(),
            wrapper: getpid().as_raw_pid(),
            place,
            inherited,
            trigger: far_end.as_ref().map(AsRawFd::as_raw_fd),
        };
        // The error's kind is dropped, so that it isn't taken for a missing command.
        let (reaper, mut channel) = reaper::spawn(environment, far_end)
            .map_err(|error| io::Error::other(format!("run kunci again as its reaper: {error}")))?;
        channel.send(&[order]);
        let (command, group) = match channel.next().await {
            Some(ReaperReport::Prepared { command, group }) => (Pid::from_raw(command), Pid::from_raw(group)),
            Some(ReaperReport::Failed(errno)) => return Err(io::Error::from_raw_os_error(errno)),
            _ => (None, None),
        };
        let command = command.ok_or_else(|| io::Error::other("its reaper has died"))?;
        Ok(Self {
            reaper: Some(reaper),
            purpose,
            channel,
            tripwire: if trigger.is_some() { Tripwire::default() } else { Tripwire::over(command, group)? },
            trigger,
            family: Family::new(reaper, command, group)?,
            place,
            terminal: LentTerminal::between(
                own.and_then(|own| own.group),
                group.filter(|_| place == ProcessGroup::New),
            ),
            heir,
            stopped_by: None,
            terms: TermSweep::default(),
            killed: None,
            failure: None,
            has_descendants: true,
            was_interrupted: false,
        })
    }

    /// Lets the command run, unless its deadline has passed.
    pub(crate) fn start(&mut self) {
        match self.trigger.take() {
            // The byte starts the hook even if a new child of this process still has a copy of the socket.
            Some(mut trigger) => drop(trigger.write_all(&[0])),
            None => self.channel.send(&[ReaperOrder::Start]),
        }
    }

    /// Whether this is `--on-loss`, and it certainly hasn't begun to run.
    pub(crate) fn is_on_standby(&self) -> bool {
        self.trigger.as_ref().is_some_and(|trigger| matches!(channel::has_input(trigger), Ok(false)))
    }

    /// Why the command couldn't be executed, if it has ended for that reason.
    pub(crate) fn failure(&self) -> Option<io::Error> {
        self.failure.map(io::Error::from_raw_os_error)
    }

    /// Whether it shares a terminal with us.
    pub(crate) fn has_terminal(&self) -> bool {
        self.place == ProcessGroup::Shared || self.terminal.is_some()
    }

    /// The command's process id.
    pub(crate) fn command(&self) -> Pid {
        self.family.command
    }

    /// How the command ended, once it has.
    pub(crate) fn ended(&self) -> Option<CommandEnd> {
        self.family.ended
    }

    /// Whether the command has failed after a signal from elsewhere had asked it to end.
    pub(crate) fn was_interrupted(&self) -> bool {
        self.was_interrupted
    }

    /// Why the command was killed, if that wasn't by a call of this process.
    pub(crate) fn killed(&self) -> Option<KillCause> {
        self.killed
    }

    /// Sends a signal to every process but daemons. Returns the system's error if it refused to signal any of them.
    pub(crate) fn signal(&mut self, signal: Signal) -> Result<(), Errno> {
        self.look();
        if signal == Signal::CONT {
            self.terminal.iter().for_each(LentTerminal::lend_if_interactive);
        }
        if !self.is_followed() {
            return Ok(());
        }
        let recipients = self.recipients(signal);
        self.family.signal(signal, &recipients)
    }

    /// As [`Self::work`], for a caller that is about to give some of these processes TERM. `None` if they can't be listed.
    pub(crate) fn work_before_term(&mut self) -> Option<Vec<ProcessInfo>> {
        self.look();
        if !self.is_followed() {
            return Some(Vec::new());
        }
        self.recipients(Signal::TERM);
        self.family.work()
    }

    /// Handles a signal that the terminal has sent to our process group, and returns the processes that have got it.
    ///
    /// A command that has made a group of its own, as `timeout` does, gets the signal from us. At a shell's prompt that group
    /// would have been the terminal's.
    pub(crate) fn share_terminal_signal(&mut self, signal: Signal) -> Vec<ProcessInfo> {
        if matches!(signal, Signal::INT | Signal::QUIT) {
            self.note_signal_from_elsewhere();
        }
        let (own, command) = (proc::group_of(getpid()).unwrap_or_default(), Some(self.command()));
        let mut reached = self.work();
        reached.retain(|process| process.group == own || process.group == command);
        if reached.iter().any(|process| process.group == command) {
            // A group that we may not signal runs on, as under any other signal.
            let _ = kill_process_group(self.command(), signal);
        }
        reached
    }

    /// A signal that asks the work to end has reached its processes without our help, and may have ended parents already.
    fn note_signal_from_elsewhere(&mut self) {
        self.family.roles.note_unseen_processes();
        self.family.roles.note_request_to_end();
        self.channel.offer(ReaperOrder::Learn(self.family.roles.clone()));
    }

    /// Notes that this process has got TERM. [`Self::take_term`] says a moment later what to do about it.
    pub(crate) fn note_term(&mut self) {
        self.terms.note_at_wrapper(boot_now());
    }

    /// A TERM for this process or its reaper, once it is known whether the command has got it too.
    pub(crate) fn take_term(&mut self) -> Option<TermReach> {
        let reach = self.terms.take(boot_now())?;
        if reach == TermReach::Everybody {
            self.note_signal_from_elsewhere();
        }
        Some(reach)
    }

    /// Sends a signal to these of its processes, and then CONT, since a stopped process can't end before it continues.
    pub(crate) fn signal_each(&mut self, processes: &[ProcessInfo], signal: Signal) -> Result<(), Errno> {
        if processes.is_empty() {
            return Ok(());
        }
        let mut sent = Ok(());
        for process in processes {
            sent = sent.and(is_sent(kill_process(process.id, signal)));
        }
        sent.and(self.signal(Signal::CONT))
    }

    /// Whether another of its processes has made this one's group, within a session. `timeout` does that, and signals the group.
    pub(crate) fn is_led(&self, process: &ProcessInfo) -> bool {
        let own = proc::group_of(getpid()).unwrap_or_default();
        ![own, self.family.group, Some(process.id), process.session].contains(&process.group)
    }

    /// The processes that are seen to run, except daemons. Parents come first.
    pub(crate) fn work(&self) -> Vec<ProcessInfo> {
        if self.is_followed() { self.family.find().0.work } else { Vec::new() }
    }

    /// The processes that look like daemons, and count as work because of a failure or a signal. Parents come first.
    pub(crate) fn apparent_daemons(&self) -> Vec<ProcessInfo> {
        if self.is_followed() { self.family.apparent_daemons() } else { Vec::new() }
    }

    /// The reaper learns of them too, because it has to kill the same processes if we are stopped.
    fn recipients(&mut self, signal: Signal) -> Recipients {
        let recipients = self.family.recipients(signal);
        self.channel.offer(ReaperOrder::Learn(self.family.roles.clone()));
        recipients
    }

    /// Whether it has processes, and we know where to look for them.
    pub(crate) fn is_followed(&self) -> bool {
        self.has_descendants && !(self.place == ProcessGroup::Hook && self.channel.is_closed())
    }

    /// Sends a signal to the command alone. The error is `SRCH` if that has ended.
    pub(crate) fn signal_command(&mut self, signal: Signal) -> Result<(), Errno> {
        self.look();
        if self.ended().is_some() {
            return Err(Errno::SRCH);
        }
        self.recipients(signal);
        kill_process(self.command(), signal)
    }

    /// Has the reaper stop the work at this moment, even while we are stopped. Replaces the earlier moment.
    pub(crate) fn set_deadline(&self, at: Moment) {
        self.channel.offer(ReaperOrder::Deadline(MachineDeadline::at(at)));
    }

    /// Tests whether the system lets us signal the command itself.
    pub(crate) fn is_in_reach(&self) -> Result<(), Errno> {
        if self.ended().is_some() { Ok(()) } else { is_sent(test_kill_process(self.command())) }
    }

    /// The proof that none of its processes runs any more, daemons aside.
    pub(crate) fn work_ended(&self) -> Option<ProcessesEnded> {
        if self.is_followed() {
            self.family.only_daemons().map(|daemons| ProcessesEnded { daemons })
        } else {
            self.all_ended()
        }
    }

    /// The proof that no descendant is left, not even a daemon.
    pub(crate) fn all_ended(&self) -> Option<ProcessesEnded> {
        (!self.has_descendants).then(|| ProcessesEnded { daemons: Vec::new() })
    }

    /// The processes that are seen to run, except daemons, or else the daemons, for a message.
    pub(crate) fn describe_left(&self) -> String {
        let left = if self.is_followed() { self.family.find().0 } else { SortedProcesses::default() };
        proc::describe(if left.work.is_empty() { &left.daemons } else { &left.work })
    }

    /// If the command was stopped since the last call and still is, the signal by which the wrapper should stop too.
    pub(crate) fn take_stop(&mut self) -> Option<Signal> {
        self.stopped_by
            .take()
            .filter(|_| proc::of(self.command()).is_ok_and(|command| command.is_stopped))
            .filter(|signal| !self.terminal.as_ref().is_some_and(|terminal| terminal.resolve_stop(*signal)))
    }

    /// Returns when [`Self::look`] or [`Self::take_term`] may find something new. May be dropped and called again.
    pub(crate) async fn changed(&self) {
        match self.killed {
            Some(KillCause::ReaperDied(at)) if self.is_followed() => {
                tokio::time::sleep(look_pause(boot_now().since(at))).await;
            }
            _ => match self.terms.due_at() {
                Some(at) => drop(tokio::time::timeout(at.since(boot_now()), self.channel.readable()).await),
                None => self.channel.readable().await,
            },
        }
    }

    /// Notes what happened to the command, and collects our ended children.
    pub(crate) fn look(&mut self) {
        while let Some(report) = self.channel.take() {
            self.note(report);
        }
        if self.channel.is_closed() && self.reaper.is_some() {
            self.end_reaper();
            if self.has_descendants {
                self.take_over();
            }
        }
        // A stopped reaper would report nothing.
        if let Some(reaper) = self.reaper
            && let Ok(Some((_, status))) = waitpid(Some(reaper), WaitOptions::NOHANG | WaitOptions::UNTRACED)
            && status.stopped()
        {
            let _ = kill_process(reaper, Signal::CONT);
        }
        self.family.update_groups();
        let has_children = bury_ended();
        if self.channel.is_closed() && self.is_followed() {
            self.has_descendants = cfg!(portable) || has_children && !self.family.has_only_others();
            self.family.kill();
        }
    }

    fn note(&mut self, report: ReaperReport) {
        match report {
            ReaperReport::Stopped(number) => {
                let signal = Signal::from_named_raw(number).filter(|signal| is_stopping(*signal));
                self.stopped_by = signal.or(Some(Signal::TSTP));
            }
            ReaperReport::Failed(errno) => self.failure = Some(errno),
            ReaperReport::Ended(end) => {
                self.family.ended = Some(end);
                // A lent terminal comes back, so that Ctrl-C can end the wait for what the command left.
                self.terminal = None;
                if self.purpose == TreePurpose::OnGain {
                    self.tripwire.disarm();
                }
            }
            ReaperReport::Terminated { is_by_systemd } => {
                self.terms.note_at_reaper(boot_now(), is_by_systemd);
            }
            ReaperReport::Interrupted => self.was_interrupted = true,
            ReaperReport::AllExited => self.has_descendants = false,
            ReaperReport::Overdue(roles) => {
                self.killed = Some(KillCause::Overdue);
                self.family.roles.learn(roles);
                self.family.groups.iter().for_each(KnownGroups::forget_if_old);
            }
            ReaperReport::Prepared { .. } => {}
        }
    }

    /// Begins to kill the command after its reaper's death.
    fn take_over(&mut self) {
        self.killed = Some(KillCause::ReaperDied(boot_now()));
        self.family.roles.forget_daemons();
        if let Some((own, others)) = self.heir.take() {
            self.family.move_to(own, others);
        } else if cfg!(portable) && self.purpose != TreePurpose::OnLoss && self.ended().is_none() {
            self.family.kill();
        }
        // Closing its sockets kills the command and its group.
        self.tripwire = Tripwire::default();
        self.family.ended.get_or_insert(CommandEnd::Signal(Signal::KILL.as_raw()));
    }

    /// Ends the reaper, and lets the processes that are left run on.
    pub(crate) fn dismiss(mut self) {
        self.tripwire.disarm();
        self.end_reaper();
    }

    fn end_reaper(&mut self) {
        // Only a child that wasn't collected yet is sure to have its id.
        if let Some(reaper) = self.reaper.take()
            && matches!(waitpid(Some(reaper), WaitOptions::NOHANG), Ok(None))
            && kill_process(reaper, Signal::KILL).is_ok()
        {
            while matches!(waitpid(Some(reaper), WaitOptions::empty()), Err(Errno::INTR)) {}
        }
    }
}

/// This process and the descendants that it has now.
fn own_descendants() -> io::Result<(Subreaper, Vec<Pid>)> {
    let own = Subreaper::open(getpid())?;
    let mut others = Vec::new();
    if bury_ended() {
        others.extend(own.children()?.unwrap_or_default());
        others.extend(proc::descendants(own.id, &[]).unwrap_or_default().iter().map(|other| other.id));
    }
    Ok((own, others))
}
