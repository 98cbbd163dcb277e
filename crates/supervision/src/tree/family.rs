//! Finds the processes of a command by their descent, signals them, and proves that only daemons are left.

use super::children::Subreaper;
use super::command_end::CommandEnd;
use super::daemons::{SessionRoles, SortedProcesses};
use super::groups::KnownGroups;
use crate::proc::{self, ProcessInfo};
use crate::signals::{is_harmless, is_stopping};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process, kill_process_group, test_kill_process};
use std::io;
use std::time::Duration;

/// A process that still exists this long after KILL hangs in the kernel, or we may not signal it.
pub(crate) const KILL_MAX: Duration = Duration::from_secs(5);

/// The pause between two looks at processes that were asked to end this long ago. KILL is repeated at each look, because a process
/// may have started another one just before it died, and because its hidden children show only afterwards.
pub(crate) fn look_pause(waited: Duration) -> Duration {
    (waited / 10).clamp(Duration::from_millis(5), Duration::from_millis(250))
}

/// The command and its descendants.
pub(super) struct Family {
    pub(super) command: Pid,
    /// How the command ended. From then on its id may name another process.
    pub(super) ended: Option<CommandEnd>,
    /// The process group that was made for the command.
    pub(super) group: Option<Pid>,
    /// The process that gets the command's orphans.
    root: Subreaper,
    /// Descendants of `root` that the command didn't start.
    others: Vec<Pid>,
    pub(super) roles: SessionRoles,
    /// The roles as they were before any signal.
    first_roles: SessionRoles,
    /// Whether the system's list of processes may lack some.
    hides_processes: bool,
    /// `None` on Linux, where orphans stay descendants of `root`.
    pub(super) groups: Option<KnownGroups>,
}

/// The processes that a signal goes to.
pub(super) struct Recipients {
    work: Vec<ProcessInfo>,
    /// Whether there may be further ones.
    is_partial: bool,
}

impl Family {
    /// The family of a command that `root` has prepared, and that doesn't run yet.
    pub(super) fn new(root: Pid, command: Pid, group: Option<Pid>) -> io::Result<Self> {
        let roles = SessionRoles::new(command, proc::session_of(command)?);
        Ok(Self {
            command,
            ended: None,
            group,
            root: Subreaper::open(root)?,
            others: Vec::new(),
            first_roles: roles.clone(),
            roles,
            hides_processes: proc::hides_processes(),
            groups: cfg!(portable).then(|| KnownGroups::new(command, group)),
        })
    }

    /// Looks among the descendants of `root` from now on, except `others`.
    pub(super) fn move_to(&mut self, root: Subreaper, others: Vec<Pid>) {
        (self.root, self.others) = (root, others);
    }

    /// Whether the root is known to have no children but the others.
    pub(super) fn has_only_others(&self) -> bool {
        matches!(self.children(), Ok(Some(children)) if children.is_empty())
    }

    fn children(&self) -> io::Result<Option<Vec<Pid>>> {
        let own = |all: Vec<Pid>| all.into_iter().filter(|child| !self.others.contains(child)).collect();
        Ok(self.root.children()?.map(own))
    }

    /// The living descendants that the system's list shows, with the root's `children` that it hides.
    fn descendants(&self, children: &[Pid]) -> io::Result<Vec<ProcessInfo>> {
        match &self.groups {
            Some(groups) => groups.descendants(self.root.id, &self.others),
            None => proc::descendants_with_hidden(self.root.id, &self.others, children),
        }
    }

    /// Brings the known groups up to date, if that is due.
    pub(super) fn update_groups(&self) {
        if self.groups.as_ref().is_some_and(KnownGroups::is_stale) {
            drop(self.descendants(&[]));
        }
    }

    /// The processes that can be found, and whether there may be further ones.
    pub(super) fn find(&self) -> (SortedProcesses, bool) {
        let children = self.children().ok().flatten().unwrap_or_default();
        let listed = self.descendants(&children);
        let is_partial = listed.is_err() || self.hides_processes;
        let found = listed.unwrap_or_else(|_| {
            children.iter().map(|child| ProcessInfo::hidden(*child, self.root.id)).collect()
        });
        (self.roles.sort(found, self.ended), is_partial)
    }

    /// The processes that can be seen, except daemons. `None` if the system has no list, or if that lacks the running command.
    pub(super) fn work(&self) -> Option<Vec<ProcessInfo>> {
        let children = self.children().ok()?.unwrap_or_default();
        let work = self.roles.sort(self.descendants(&children).ok()?, self.ended).work;
        (self.ended.is_some() || work.iter().any(|process| process.id == self.command)).then_some(work)
    }

    /// The processes that look like daemons, and count as work because of a failure or a signal.
    pub(super) fn apparent_daemons(&self) -> Vec<ProcessInfo> {
        self.first_roles.sort(self.find().0.work, None).daemons
    }

    /// The daemons, if it is certain that the command has ended and that they are all that it left.
    pub(super) fn only_daemons(&self) -> Option<Vec<ProcessInfo>> {
        self.ended?;
        let look = |children: &[Pid]| {
            let sorted = self.roles.sort(self.descendants(children).ok()?, self.ended);
            sorted.work.is_empty().then_some(sorted.daemons)
        };
        if cfg!(portable) {
            return look(&[]);
        }
        // A list lacks both a process that ended while it was read, and the child that this started last. So two looks must agree.
        let (daemons, is_whole) = if let Some(children) = self.children().ok()? {
            let daemons = look(&children)?;
            let has_all = children.iter().all(|child| daemons.iter().any(|daemon| daemon.id == *child));
            (daemons, has_all && self.children().ok()? == Some(children))
        } else {
            (look(&[])?, !self.hides_processes && look(&[]).is_some())
        };
        // That nothing at all is left, only `wait` can prove.
        (is_whole && !daemons.is_empty()).then_some(daemons)
    }

    /// Finds the processes that get a signal, and remembers which of the others are daemons.
    pub(super) fn recipients(&mut self, signal: Signal) -> Recipients {
        let (sorted, is_partial) = self.find();
        if !(is_harmless(signal) || is_stopping(signal) || signal == Signal::CONT) {
            self.roles.remember(&sorted, self.command);
            if is_partial && self.ended.is_none() {
                self.roles.note_unseen_processes();
            }
        }
        if matches!(signal, Signal::TERM | Signal::INT | Signal::QUIT | Signal::KILL) {
            self.roles.note_request_to_end();
        }
        Recipients { work: sorted.work, is_partial }
    }

    /// Sends a signal. Returns the system's error if it refused to signal any of the processes.
    pub(super) fn signal(&self, signal: Signal, recipients: &Recipients) -> Result<(), Errno> {
        let Recipients { work, is_partial } = recipients;
        let has_command =
            |group| self.ended.is_none() && proc::group_of(self.command).ok() == Some(Some(group));
        // A group's id stays reserved while it has a member. If no member can be seen, a process with that id shows that the id was
        // used again. A signal to the group also reaches processes that are just starting.
        let group = self.group.filter(|group| {
            work.iter().any(|process| process.group == Some(*group))
                || has_command(*group)
                || *is_partial && test_kill_process(*group) == Err(Errno::SRCH)
        });
        let mut result = match group.map(|group| kill_process_group(group, signal)) {
            // macOS says this of a group whose members have all just ended. A real refusal shows below.
            Some(Err(Errno::PERM)) if cfg!(portable) => Ok(()),
            sent => sent.map_or(Ok(()), is_sent),
        };
        let group = group.filter(|_| result.is_ok());
        // Without /proc only the command is known.
        let command = (work.is_empty() && self.ended.is_none())
            .then(|| ProcessInfo::hidden(self.command, self.root.id));
        for process in work.iter().chain(&command) {
            let is_signalled = group.is_some() && process.group == group;
            // A signal to the group succeeds if it reaches any one process, so each process in the group is tested separately.
            let sent =
                if is_signalled { test_kill_process(process.id) } else { kill_process(process.id, signal) };
            result = result.and(is_sent(sent));
        }
        result
    }

    /// Sends KILL once to all processes but daemons. The caller repeats that until none is left.
    pub(super) fn kill(&mut self) {
        let recipients = self.recipients(Signal::KILL);
        let _ = self.signal(Signal::KILL, &recipients);
    }
}

/// Treats "no such process" as success: a process that has ended needs no signal.
pub(crate) fn is_sent(sent: rustix::io::Result<()>) -> Result<(), Errno> {
    if sent == Err(Errno::SRCH) { Ok(()) } else { sent }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::process::{Command, Stdio};

    /// The ended child may have started a process that the list lacks.
    #[test]
    #[cfg_attr(portable, ignore = "only Linux lists the children of a process")]
    fn an_unreaped_child_prevents_the_conclusion_that_only_daemons_remain() {
        let script = "sleep 60 & echo $!; setsid sh -c 'echo $$; exec sleep 60' & exec cat";
        let mut shell = Command::new("sh");
        let mut root =
            shell.args(["-c", script]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(root.stdout.take().unwrap()).lines().map(Result::unwrap);
        let [command, daemon] =
            [(); 2].map(|()| Pid::from_raw(lines.next().unwrap().parse().unwrap()).unwrap());
        // The echo shows that the shell has become `cat`, which collects no child.
        writeln!(root.stdin.as_ref().unwrap()).unwrap();
        lines.next().unwrap();
        let mut family = Family::new(Pid::from_child(&root), command, None).unwrap();
        kill_process(command, Signal::KILL).unwrap();
        while proc::of(command).unwrap().is_alive {
            std::thread::yield_now();
        }
        family.ended = Some(CommandEnd::Code(0));

        let with_ended_child = family.only_daemons();
        family.others.push(command);
        let without_it = family.only_daemons().map(|daemons| daemons[0].id);

        kill_process(daemon, Signal::KILL).unwrap();
        root.wait().unwrap();
        assert_eq!((with_ended_child, without_it), (None, Some(daemon)));
    }
}
