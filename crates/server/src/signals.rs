//! Catches the signals that a serving process gets in everyday use, so that none of them ends it silently.
//!
//! TERM, INT and QUIT stop it. HUP stops it when its terminal was closed, and otherwise reloads its settings. USR1, USR2 and ALRM
//! have no effect.

use std::future::poll_fn;
use std::io;
use std::task::Poll;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// The action that a signal asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignalAction {
    /// To stop; with the signal's number.
    Stop(i32),
    /// To read the settings again.
    Reload,
    /// Nothing; with the signal's name.
    Nothing(&'static str),
}

const fn known() -> [(SignalKind, &'static str); 7] {
    [
        (SignalKind::terminate(), "TERM"),
        (SignalKind::interrupt(), "INT"),
        (SignalKind::quit(), "QUIT"),
        (SignalKind::hangup(), "HUP"),
        (SignalKind::user_defined1(), "USR1"),
        (SignalKind::user_defined2(), "USR2"),
        (SignalKind::alarm(), "ALRM"),
    ]
}

/// The signal's name.
pub fn name(signal: i32) -> &'static str {
    let found = known().into_iter().find(|(kind, _)| kind.as_raw_value() == signal);
    found.map_or("a signal", |(_, name)| name)
}

/// Signals, caught from when this is made.
#[derive(Debug)]
pub struct Signals {
    caught: Vec<(SignalKind, Signal)>,
    /// Whether this process has a terminal, and should stop when that is closed.
    has_terminal: bool,
}

impl Signals {
    /// Catches all of them from now on.
    ///
    /// # Errors
    /// When the system refuses to install a signal handler.
    pub fn catch() -> io::Result<Self> {
        // `nohup` ignores HUP, so that the process outlives its terminal.
        let has_terminal = !ignores_hangup() && is_terminal_there();
        let caught = known().into_iter().map(|(kind, _)| Ok((kind, signal(kind)?)));
        Ok(Self { caught: caught.collect::<io::Result<_>>()?, has_terminal })
    }

    /// The action for the next signal. Cancel-safe.
    pub async fn next(&mut self) -> SignalAction {
        let kind = poll_fn(|context| {
            for (kind, caught) in &mut self.caught {
                if let Poll::Ready(Some(())) = caught.poll_recv(context) {
                    return Poll::Ready(*kind);
                }
            }
            Poll::Pending
        })
        .await;
        let stops = [SignalKind::terminate(), SignalKind::interrupt(), SignalKind::quit()];
        if stops.contains(&kind) || kind == SignalKind::hangup() && self.take_terminal_loss() {
            SignalAction::Stop(kind.as_raw_value())
        } else if kind == SignalKind::hangup() {
            SignalAction::Reload
        } else {
            SignalAction::Nothing(name(kind.as_raw_value()))
        }
    }

    /// Whether the terminal was closed since the last call. It is true only once, because the shell and the system may both send
    /// HUP.
    fn take_terminal_loss(&mut self) -> bool {
        let is_lost = self.has_terminal && is_terminal_closed();
        self.has_terminal &= !is_lost;
        is_lost
    }
}

fn is_terminal_there() -> bool {
    std::fs::File::open("/dev/tty").is_ok()
}

fn is_terminal_closed() -> bool {
    if cfg!(all(target_os = "linux", not(feature = "portable"))) {
        return !is_terminal_there();
    }
    // On macOS a closed terminal can be opened until its shell has ended, but even an empty write fails: see `cttyopen` and
    // `ptswrite` in the kernel's source.
    let terminal = std::fs::File::options().write(true).open("/dev/tty");
    !terminal.is_ok_and(|terminal| rustix::io::retry_on_intr(|| rustix::io::write(&terminal, &[])).is_ok())
}

/// Whether this process was started with HUP ignored; false if the system doesn't tell.
#[expect(unsafe_code, reason = "rustix can't read a signal's action")]
fn ignores_hangup() -> bool {
    // SAFETY: Zeros are a valid `sigaction`. Without a new action, the call only writes the current one to it.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(libc::SIGHUP, std::ptr::null(), &raw mut action) == 0
            && action.sa_sigaction == libc::SIG_IGN
    }
}
