//! Reads strace's output, and chooses the faults to try for the calls in it.

use std::fmt;

/// The errors of calls that get a resource. Such a shortage can last.
const SHORTAGES: [(&str, &str); 3] = [
    (
        "EMFILE",
        "open openat socket socketpair pipe2 accept4 dup eventfd2 epoll_create1 timerfd_create signalfd4 pidfd_open memfd_create",
    ),
    ("EAGAIN", "clone clone3 fork vfork"),
    ("ENOMEM", "mmap mremap mprotect epoll_ctl"),
];
/// The errors of other calls. A call that is in neither list, such as `getpid`, has no plausible error, and is only delayed.
/// That includes `close`, which strace would skip, while the kernel closes the descriptor in spite of an error.
const ERRORS: [(&str, &str); 5] = [
    (
        "ENOMEM",
        "read pread64 recvfrom recvmsg getdents64 statx fstat newfstatat readlink readlinkat access faccessat2 execve poll ppoll",
    ),
    ("ENOBUFS", "sendto sendmsg writev connect setsockopt getsockopt getsockname getpeername shutdown"),
    ("EINTR", "epoll_wait epoll_pwait wait4 waitid getrandom dup2 dup3"),
    (
        "EPERM",
        "kill tgkill pidfd_send_signal prctl setpgid setsid getpgid getsid prlimit64 ioctl fcntl close_range timerfd_settime",
    ),
    ("EIO", "write"),
];
/// No other process sees these calls, so a delay of one is like a delay of the next call. Only the first of each name is delayed.
const PRIVATE: &str = "mmap munmap mprotect madvise brk rt_sigaction rt_sigprocmask sigaltstack fcntl getpid gettid statx \
    fstat newfstatat lseek epoll_ctl prlimit64 getrandom futex";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CallFault {
    Fails(&'static str),
    /// This call and all later ones of its name fail, for longer than the lease.
    KeepsFailing(&'static str),
    Delayed,
    /// The call never returns. Only a control has this fault.
    Hangs,
}

impl fmt::Display for CallFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fails(error) => write!(f, "fails with {error}"),
            Self::KeepsFailing(error) => write!(f, "keeps failing with {error}"),
            Self::Delayed => write!(f, "is delayed"),
            Self::Hangs => write!(f, "hangs"),
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct TracedCall {
    pub(super) name: String,
    /// Its number among its thread's calls of this name, as strace's `when=` counts.
    pub(super) number: usize,
    /// Its first arguments, without what differs from run to run.
    pub(super) subject: String,
    pub(super) line: String,
}

/// Parses the trace of one thread.
pub(super) fn parse(trace: &str) -> Vec<TracedCall> {
    let mut calls: Vec<TracedCall> = Vec::new();
    for line in trace.lines().filter(|line| line.starts_with(char::is_lowercase)) {
        let Some((name, arguments)) = line.split_once('(') else { continue };
        let number = calls.iter().rfind(|call| call.name == name).map_or(1, |call| call.number + 1);
        calls.push(TracedCall {
            name: name.to_owned(),
            number,
            subject: subject(name, arguments),
            line: line.to_owned(),
        });
    }
    calls
}

/// Keeps descriptors, paths and named constants of the first two arguments.
fn subject(name: &str, arguments: &str) -> String {
    let stable = |argument: &str| match argument.split_once('<') {
        Some((number, file)) if number.parse::<u32>().is_ok() => {
            let file = if file.starts_with("/proc") { file } else { file.rsplit('/').next()? };
            // These two come in loops over descriptors.
            let number = if matches!(name, "close" | "fcntl") { "" } else { number };
            Some(format!("{number}<{}", file.replace(|c: char| c.is_ascii_digit() || "[]".contains(c), "")))
        }
        None if argument.starts_with("\"/") || argument.starts_with(char::is_uppercase) => {
            Some(argument.replace('"', ""))
        }
        _ => None,
    };
    let arguments = arguments.split(')').next().unwrap_or_default();
    // strace ends an interrupted line with a remark such as `<detached ...>`.
    let arguments = arguments.split(" <").next().unwrap_or_default();
    let has_data = matches!(name, "read" | "pread64" | "write" | "recvfrom" | "sendto");
    arguments.split(", ").take(if has_data { 1 } else { 2 }).filter_map(stable).collect::<Vec<_>>().join(" ")
}

/// The faults for one thread's calls. Of the calls with one name and subject, the first two and the last stand for all.
/// The word says which of them a call is.
pub(super) fn faults(calls: &[TracedCall]) -> Vec<(&TracedCall, &'static str, CallFault)> {
    let mut faults = Vec::new();
    for (index, call) in calls.iter().enumerate() {
        let is_alike = |other: &&TracedCall| other.name == call.name && other.subject == call.subject;
        let earlier = calls[..index].iter().filter(is_alike).count();
        if earlier >= 2 && calls[index + 1..].iter().any(|other| is_alike(&other)) {
            continue;
        }
        // Such as each directory of PATH that lacks the command.
        if call.line.contains(" = -1 ENOENT") {
            continue;
        }
        let place = ["first", "second", "last"][earlier.min(2)];
        let is_in = |names: &str| names.split(' ').any(|name| name == call.name);
        let error_in = |list: &[(&'static str, &str)]| Some(list.iter().find(|(_, names)| is_in(names))?.0);
        let shortage = error_in(&SHORTAGES);
        let error = shortage.or(error_in(&ERRORS)).filter(|_| call.can_fail());
        let is_delayed = !is_in(PRIVATE) || calls[..index].iter().all(|other| other.name != call.name);
        let chosen = [
            error.map(CallFault::Fails),
            shortage.filter(|_| earlier == 0 && call.can_fail()).map(CallFault::KeepsFailing),
            is_delayed.then_some(CallFault::Delayed),
        ];
        faults.extend(chosen.into_iter().flatten().map(|fault| (call, place, fault)));
    }
    faults
}

impl TracedCall {
    fn can_fail(&self) -> bool {
        match self.name.as_str() {
            // The kernel allocates nothing to pass an event, a timer's tick or a signal.
            "read" | "write" => !self.subject.contains("anon_inode"),
            "epoll_ctl" => !self.subject.contains("EPOLL_CTL_DEL"),
            "fcntl" => !self.subject.contains("F_GET"),
            _ => true,
        }
    }

    /// Whether it receives a grant or starts a process. A wrapper holds nothing before the first such call.
    pub(super) fn begins_holding(&self) -> bool {
        match self.name.as_str() {
            "recvfrom" => self.line.contains(", \"A A "),
            "clone" | "clone3" | "fork" | "vfork" => !self.line.contains("CLONE_THREAD"),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_are_numbered_by_name_and_lose_what_differs_between_runs() {
        let calls = parse(
            "kill(-7, SIGTERM) = 0\n--- SIGCHLD (x) ---\nread(9</proc/41/stat>, \"41 (sh)\", 32) = 7\nkill(8, SIGKILL <detached ...>",
        );
        let found: Vec<_> = calls.iter().map(|call| (call.number, call.subject.as_str())).collect();
        assert_eq!(found, [(1, "SIGTERM"), (1, "9</proc//stat>"), (2, "SIGKILL")]);
    }

    #[test]
    fn the_first_two_calls_of_a_loop_and_its_last_stand_for_all() {
        let calls = parse(&"openat(AT_FDCWD</a>, \"/proc\", O_RDONLY) = 9\n".repeat(9));
        let numbers = |wanted| -> Vec<_> {
            faults(&calls)
                .iter()
                .filter(|(.., fault)| *fault == wanted)
                .map(|(call, ..)| call.number)
                .collect()
        };
        assert_eq!(numbers(CallFault::Fails("EMFILE")), [1, 2, 9]);
        assert_eq!(numbers(CallFault::Delayed), [1, 2, 9]);
        assert_eq!(numbers(CallFault::KeepsFailing("EMFILE")), [1]);
    }
}
