//! Lists the processes of this machine, and finds the descendants of one.

#[cfg_attr(target_os = "linux", path = "proc/linux.rs")]
#[cfg_attr(target_os = "macos", path = "proc/macos.rs")]
mod system;

pub use system::{all, has_variable, hides_processes, name, of, own, own_program, program, set_own_name};

use rustix::process::{Pid, RawPid, Signal, getpid};
use std::io;

/// How many processes a message names.
const NAMED_MAX: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessInfo {
    pub id: Pid,
    /// Its parent: the process that started it, or got it as an orphan. `None` for the first ones.
    pub parent: Option<Pid>,
    pub group: Option<Pid>,
    pub session: Option<Pid>,
    /// Whether it has a terminal.
    pub has_terminal: bool,
    /// Whether it still runs, or is stopped. An ended process that waits to be collected doesn't count.
    pub is_alive: bool,
    /// Whether a signal has stopped it.
    pub is_stopped: bool,
    /// Whether it has got a signal that ends it, or has begun to exit.
    pub is_dying: bool,
    /// One bit for each signal that it is known to ignore. The lowest bit is signal 1.
    pub ignored: u64,
}

impl ProcessInfo {
    /// Whether it is known to ignore the signal.
    pub(crate) fn ignores(&self, signal: Signal) -> bool {
        self.ignored & (1 << (signal.as_raw() - 1)) != 0
    }

    /// What system calls tell of a process that the list doesn't show. It counts as alive, and in doubt as one of our session.
    pub(crate) fn hidden(id: Pid, parent: Pid) -> Self {
        Self {
            id,
            parent: Some(parent),
            group: group_of(id).unwrap_or_default(),
            session: session_of(id).or_else(|_| session_of(getpid())).unwrap_or_default(),
            has_terminal: false,
            is_alive: true,
            is_stopped: false,
            is_dying: false,
            ignored: 0,
        }
    }
}

/// The session of a process; `None` if that lies outside our PID namespace.
#[expect(unsafe_code, reason = "rustix can't return the session 0")]
pub(crate) fn session_of(id: Pid) -> io::Result<Option<Pid>> {
    // SAFETY: the call takes no pointer.
    returned_id(unsafe { libc::getsid(id.as_raw_pid()) })
}

/// The group of a process; `None` if that lies outside our PID namespace.
#[expect(unsafe_code, reason = "rustix can't return the group 0")]
pub(crate) fn group_of(id: Pid) -> io::Result<Option<Pid>> {
    // SAFETY: the call takes no pointer.
    returned_id(unsafe { libc::getpgid(id.as_raw_pid()) })
}

fn returned_id(id: RawPid) -> io::Result<Option<Pid>> {
    if id < 0 { Err(io::Error::last_os_error()) } else { Ok(Pid::from_raw(id)) }
}

/// The first few processes for a message, such as `4711 (nginx), 4712 (nginx)`.
pub(crate) fn describe(processes: &[ProcessInfo]) -> String {
    let one = |ProcessInfo { id, .. }: &ProcessInfo| {
        name(*id).map_or_else(|| id.to_string(), |name| format!("{id} ({name})"))
    };
    let named = processes.iter().take(NAMED_MAX).map(one).collect::<Vec<_>>().join(", ");
    match processes.len() {
        0 => "processes that /proc doesn't show".to_owned(),
        1..=NAMED_MAX => named,
        count => format!("{named} and {} more", count - NAMED_MAX),
    }
}

/// The living descendants of `root`, parents first, without `others` and their descendants.
pub fn descendants(root: Pid, others: &[Pid]) -> io::Result<Vec<ProcessInfo>> {
    descendants_and_groups(root, others, &[])
}

/// The same, with the members of these process groups and their descendants.
pub(crate) fn descendants_and_groups(
    root: Pid,
    others: &[Pid],
    groups: &[Pid],
) -> io::Result<Vec<ProcessInfo>> {
    Ok(descend(of_own_namespace()?, root, others, groups))
}

/// As [`descendants`], with these children of `root` even if the list hides them.
pub(crate) fn descendants_with_hidden(
    root: Pid,
    others: &[Pid],
    children: &[Pid],
) -> io::Result<Vec<ProcessInfo>> {
    let mut all = of_own_namespace()?;
    for child in children {
        if !all.iter().any(|process| process.id == *child) {
            all.push(ProcessInfo::hidden(*child, root));
        }
    }
    Ok(descend(all, root, others, &[]))
}

/// Fails if no process can be listed, because /proc is missing or has other ids than ours.
pub fn check_list() -> io::Result<()> {
    if own()?.id == getpid() {
        Ok(())
    } else {
        Err(io::Error::other("/proc belongs to another PID namespace"))
    }
}

fn of_own_namespace() -> io::Result<Vec<ProcessInfo>> {
    check_list().and_then(|()| all())
}

fn descend(mut rest: Vec<ProcessInfo>, root: Pid, others: &[Pid], groups: &[Pid]) -> Vec<ProcessInfo> {
    let mut found = Vec::new();
    let (mut parent, mut at) = (Some(root), 0);
    while parent.is_some() {
        found
            .extend(rest.extract_if(.., |process| process.parent == parent && !others.contains(&process.id)));
        if at == found.len() {
            found.extend(
                rest.extract_if(.., |process| process.group.is_some_and(|group| groups.contains(&group))),
            );
        }
        parent = found.get(at).map(|process| process.id);
        at += 1;
    }
    found.retain(|process| process.is_alive);
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::{Command, Stdio};

    #[test]
    fn a_child_is_a_descendant_unless_it_is_among_the_others() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        let id = Pid::from_child(&child);
        let is_found =
            |others: &[Pid]| descendants(getpid(), others).unwrap().iter().any(|found| found.id == id);

        assert_eq!([is_found(&[]), is_found(&[id])], [true, false]);

        child.wait().unwrap();
    }

    #[test]
    fn an_orphan_is_found_by_its_group_when_the_root_has_no_child() {
        let [root, group, id] = [2, 10, 11].map(|id| Pid::from_raw(id).unwrap());
        let orphan = ProcessInfo { group: Some(group), ..ProcessInfo::hidden(id, Pid::INIT) };

        assert_eq!(descend(vec![orphan], root, &[], &[group]), [orphan]);
    }
}
