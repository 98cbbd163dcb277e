//! Catches the signals that this process gets, records who sent them, and stops the process as Ctrl-Z does.

mod inherited;

pub(crate) use inherited::Inherited;

use inherited::was_ignored;
use rustix::process::{Signal, WaitOptions, wait};
use signal_hook_registry::register_sigaction;
use std::io;
use std::sync::atomic::{AtomicU32, Ordering};
use std::task::{Context, Poll, Waker};
use tokio::signal::unix::{Signal as Stream, SignalKind, signal};

/// The signals that ask a process to end.
const ENDING: [Signal; 4] = [Signal::TERM, Signal::INT, Signal::HUP, Signal::QUIT];
/// The other signals that `exec` handles.
const OTHERS: [Signal; 4] = [Signal::USR1, Signal::USR2, Signal::WINCH, Signal::TSTP];
/// Without these `exec` wouldn't notice that its command has ended, or that it was continued itself.
const NEEDED: [Signal; 2] = [Signal::CONT, Signal::CHILD];

/// One bit for each signal, set if the last one of its kind came from the kernel and not from a process.
static FROM_KERNEL: AtomicU32 = AtomicU32::new(0);
/// One bit for each signal, set when it arrives.
static CAME: AtomicU32 = AtomicU32::new(0);

/// The signals that are caught.
pub(crate) struct Signals {
    streams: Vec<(Signal, Stream)>,
    inherited: Inherited,
}

impl Signals {
    /// Catches the signals that ask a process to end.
    pub(crate) fn catch_ending() -> io::Result<Self> {
        Self::catch(&ENDING, Inherited::change(&[], &[])?)
    }

    /// Catches all signals that `exec` passes on or reacts to.
    pub(crate) fn catch_all() -> io::Result<Self> {
        // With TTOU blocked, this process can write to the terminal while its command is in the foreground, and isn't
        // stopped for it.
        let inherited = Inherited::change(&[Signal::TTOU], &NEEDED)?;
        Self::catch(&[&ENDING[..], &OTHERS[..], &NEEDED[..]].concat(), inherited)
    }

    fn catch(all: &[Signal], inherited: Inherited) -> io::Result<Self> {
        // A signal that was ignored at the start stays ignored, for the command too.
        let caught = all.iter().filter(|signal| NEEDED.contains(signal) || !was_ignored(**signal));
        let stream = |wanted: &Signal| {
            note_the_sender(*wanted)?;
            Ok((*wanted, signal(SignalKind::from_raw(wanted.as_raw()))?))
        };
        Ok(Self { streams: caught.map(stream).collect::<io::Result<_>>()?, inherited })
    }

    /// Which signals were ignored and blocked before this process caught any.
    pub(crate) fn inherited(&self) -> Inherited {
        self.inherited
    }

    /// The next signal. May be dropped and called again without losing one.
    pub(crate) async fn next(&mut self) -> Signal {
        std::future::poll_fn(|context| {
            for (signal, stream) in &mut self.streams {
                if let Poll::Ready(Some(())) = stream.poll_recv(context) {
                    return Poll::Ready(*signal);
                }
            }
            Poll::Pending
        })
        .await
    }

    /// A signal that has already asked the process to end and wasn't handled yet.
    pub(crate) fn ending_by_now(&mut self) -> Option<Signal> {
        ENDING.into_iter().find(|signal| self.take(*signal))
    }

    /// The next signal that asks the process to end. Meanwhile this stops the process when asked to, and collects
    /// orphans, which the first process of a container gets from the start.
    pub(crate) async fn next_ending(&mut self) -> Signal {
        loop {
            match self.next().await {
                Signal::TSTP => {
                    self.stop();
                }
                Signal::CHILD => while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {},
                signal if ENDING.contains(&signal) => return signal,
                _ => {}
            }
        }
    }

    /// Stops this process, see [`stop_self`]; `false` if the system didn't stop it.
    pub(crate) fn stop(&mut self) -> bool {
        CAME.fetch_and(!bit(Signal::CONT), Ordering::Relaxed);
        stop_self();
        // The same Ctrl-Z may have arrived a second time; it was obeyed already.
        self.take(Signal::TSTP);
        CAME.load(Ordering::Relaxed) & bit(Signal::CONT) != 0
    }

    /// Takes a signal if it has arrived already.
    fn take(&mut self, wanted: Signal) -> bool {
        let mut context = Context::from_waker(Waker::noop());
        let mut streams = self.streams.iter_mut().filter(|(signal, _)| *signal == wanted);
        streams.any(|(_, stream)| stream.poll_recv(&mut context).is_ready())
    }
}

/// Whether the terminal caused the last signal of this kind, by a key or a new size. The kernel sends these to the
/// whole process group in the foreground.
pub(crate) fn is_from_terminal(signal: Signal) -> bool {
    let is_given_to_all = matches!(signal, Signal::INT | Signal::QUIT | Signal::TSTP | Signal::WINCH);
    is_given_to_all && FROM_KERNEL.load(Ordering::Relaxed) & bit(signal) != 0
}

/// Ignores a signal from now on.
#[expect(unsafe_code, reason = "there is no safe way to ignore a signal")]
pub(crate) fn ignore(signal: Signal) {
    // SAFETY: ignoring a signal runs no code.
    let _ = unsafe { libc::signal(signal.as_raw(), libc::SIG_IGN) };
}

fn bit(signal: Signal) -> u32 {
    1 << signal.as_raw()
}

/// Registers a handler that records whether the kernel or a process sent `signal`. Call it before tokio's stream for that signal
/// is made, since handlers run in the order in which they were registered.
#[expect(unsafe_code, reason = "what a signal handler does is for the caller to check")]
fn note_the_sender(signal: Signal) -> io::Result<()> {
    let bit = bit(signal);
    let note = move |info: &libc::siginfo_t| {
        if info.si_code == libc::SI_KERNEL {
            FROM_KERNEL.fetch_or(bit, Ordering::Relaxed);
        } else {
            FROM_KERNEL.fetch_and(!bit, Ordering::Relaxed);
        }
        CAME.fetch_or(bit, Ordering::Relaxed);
    };
    // SAFETY: the handler only changes atomic numbers.
    unsafe { register_sigaction(signal.as_raw(), note) }.map(|_| ())
}

/// Stops this process as an uncaught Ctrl-Z does, until it is continued. The system doesn't stop it if no shell with
/// job control could continue it.
#[expect(unsafe_code, reason = "the default action can only be taken by the system")]
pub(crate) fn stop_self() {
    if was_ignored(Signal::TSTP) {
        return;
    }
    let mut caught = std::mem::MaybeUninit::<libc::sigaction>::uninit();
    // SAFETY: zeros are an empty mask, no flags and the default action; the old action is written to `caught` before it
    // is read, and put back unchanged.
    unsafe {
        let default: libc::sigaction = std::mem::zeroed();
        if libc::sigaction(libc::SIGTSTP, &raw const default, caught.as_mut_ptr()) == 0 {
            libc::raise(libc::SIGTSTP);
            libc::sigaction(libc::SIGTSTP, caught.as_ptr(), std::ptr::null_mut());
        }
    }
}
