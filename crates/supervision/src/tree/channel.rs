//! The messages between a wrapper and its reaper, as lines of JSON on a socket. The socket's end tells each of the other's death.
//!
//! The wrapper sends a [`LaunchOrder`], and then [`ReaperOrder`]s. The reaper sends [`ReaperReport`]s.

use super::command_end::CommandEnd;
use super::daemons::SessionRoles;
use crate::signals::Inherited;
use kunci_process::MachineDeadline;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::process::RawPid;
use rustix::time::Timespec;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::cell::Cell;
use std::ffi::OsString;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::Shutdown;
use std::os::fd::{AsRawFd as _, RawFd};
use std::os::unix::net::UnixStream;
use std::time::Duration;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// What the reaper has to prepare. It isn't in the reaper's arguments, so that `pkill -f` for the command doesn't find the reaper.
#[derive(Serialize, Deserialize)]
pub(super) struct LaunchOrder {
    pub(super) command: Vec<OsString>,
    pub(super) purpose: TreePurpose,
    pub(super) wrapper: RawPid,
    pub(super) place: ProcessGroup,
    pub(super) inherited: Inherited,
    /// The inherited socket through which the wrapper starts [`TreePurpose::OnLoss`] without the reaper's help.
    pub(super) trigger: Option<RawFd>,
}

/// What a command is run for.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum TreePurpose {
    /// The command of `exec`.
    Locked,
    /// The program of `guard`, with the secret for `KUNCI_GUARD`.
    Guarded(String),
    /// The hook that starts a leader's work. Once it has ended, nothing kills the processes that it left.
    OnGain,
    /// The hook that stops a leader's work. Whatever would kill another command starts this one.
    OnLoss,
    /// A health check. Its standard output is discarded.
    HealthCheck,
}

/// What the wrapper asks of the reaper.
#[derive(Serialize, Deserialize)]
pub(super) enum ReaperOrder {
    /// Let the command run.
    Start,
    /// Stop the work at this time, in place of an earlier one.
    Deadline(#[serde(with = "DeadlineFields")] MachineDeadline),
    /// Add what the wrapper knows of the command's sessions.
    Learn(SessionRoles),
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "MachineDeadline")]
struct DeadlineFields {
    boot: Duration,
    raw: Duration,
}

/// Which process group the command starts in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum ProcessGroup {
    /// The wrapper's, on a terminal, so that keys, job control and the rest of a pipeline work as without the wrapper.
    Shared,
    /// A new one, so that a signal to the wrapper's group doesn't arrive twice. The command doesn't lead it: a leader can't
    /// start a session, so `setsid` would fork and exit.
    New,
    /// A new one that a hook leads, with or without a terminal, so that `setsid service` starts a service and returns. A hook
    /// gets neither input, nor the terminal's keys, nor systemd's sockets.
    Hook,
}

/// What the reaper has seen or done.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum ReaperReport {
    /// The command's process waits for its start. `group` is 0 if it shares the wrapper's.
    Prepared { command: RawPid, group: RawPid },
    /// The command couldn't be prepared or executed, with this error number.
    Failed(i32),
    /// This signal has stopped the command.
    Stopped(i32),
    /// The reaper of `exec` or `guard` has got TERM.
    Terminated { is_by_systemd: bool },
    /// The command has failed after a signal had asked it, or the reaper, to end.
    Interrupted,
    /// The command has ended.
    Ended(CommandEnd),
    /// The reaper has no child left, and exits.
    AllExited,
    /// The deadline has come, so the reaper stops the work. This is what it knows of the command's sessions.
    Overdue(SessionRoles),
}

/// One end of the socket.
pub(super) struct ReaperChannel {
    socket: AsyncFd<UnixStream>,
    lines: BufReader<UnixStream>,
    is_closed: bool,
    /// Whether anything was read since `readable` last returned. The socket itself no longer shows that.
    was_read: Cell<bool>,
}

impl ReaperChannel {
    pub(super) fn new(socket: UnixStream) -> io::Result<Self> {
        let lines = BufReader::new(socket.try_clone()?);
        #[expect(unsafe_code, reason = "tokio can't check that a descriptor stays open")]
        // SAFETY: the stream owns its descriptor, and is never replaced.
        let socket = unsafe { AsyncFd::register_with_interest(socket, Interest::READABLE) }?;
        Ok(Self { socket, lines, is_closed: false, was_read: Cell::new(false) })
    }

    /// Sends messages with one write. If that fails, the other process finds the channel closed, and doesn't wait for them.
    pub(super) fn send(&self, messages: &[impl Serialize]) {
        let lines = messages.iter().filter_map(|message| serde_json::to_string(message).ok());
        let mut socket = self.socket.get_ref();
        if socket.write_all(lines.map(|line| line + "\n").collect::<String>().as_bytes()).is_err() {
            let _ = socket.shutdown(Shutdown::Write);
        }
    }

    /// Sends a message unless many are unread, so that a stopped reader blocks nobody.
    pub(super) fn offer(&self, message: impl Serialize) {
        if poll(&mut [PollFd::new(self.socket.get_ref(), PollFlags::OUT)], Some(&Timespec::default()))
            != Ok(0)
        {
            self.send(&[message]);
        }
    }

    /// The next message; `None` if the other process has ended.
    pub(super) async fn next<T: DeserializeOwned>(&mut self) -> Option<T> {
        loop {
            match self.take() {
                None if !self.is_closed => self.readable().await,
                message => return message,
            }
        }
    }

    /// A message that has arrived already.
    pub(super) fn take<T: DeserializeOwned>(&mut self) -> Option<T> {
        if self.is_closed {
            return None;
        }
        let has_input =
            if self.lines.buffer().is_empty() { has_input(self.socket.get_ref()) } else { Ok(true) };
        if matches!(has_input, Ok(false)) {
            return None;
        }
        let mut line = String::new();
        let read = has_input.and_then(|_| self.lines.read_line(&mut line));
        let message = read.ok().and_then(|_| serde_json::from_str(&line).ok());
        self.was_read.set(true);
        self.is_closed = message.is_none();
        message
    }

    /// Whether a read has failed, or has found that the other process has ended.
    pub(super) fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Returns when something may have arrived since the last call. The caller then takes all messages.
    pub(super) async fn readable(&self) {
        if self.was_read.take() {
            return;
        }
        match self.socket.readable().await {
            Ok(mut ready) if !self.is_closed => ready.clear_ready(),
            _ => std::future::pending().await,
        }
    }
}

/// Whether the socket has bytes to read, or is closed. Unlike `poll`, this works under any limit on descriptors.
#[expect(unsafe_code, reason = "the standard library can't peek at a Unix socket")]
pub(super) fn has_input(socket: &UnixStream) -> io::Result<bool> {
    let (mut byte, flags) = (0_u8, libc::MSG_PEEK | libc::MSG_DONTWAIT);
    // SAFETY: the descriptor is open, and the kernel writes at most the one byte.
    if unsafe { libc::recv(socket.as_raw_fd(), (&raw mut byte).cast(), 1, flags) } >= 0 {
        return Ok(true);
    }
    let error = io::Error::last_os_error();
    if error.kind() == io::ErrorKind::WouldBlock { Ok(false) } else { Err(error) }
}
