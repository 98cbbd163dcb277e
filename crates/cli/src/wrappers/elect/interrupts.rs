//! Turns signals into requests to exit or to suspend, so that a leader can step down first.

use crate::exit::Exit;
use crate::output::Output;
use crate::serving::{ignore_terminal_output_stop, next_stop};
use kunci_server::signals::Signals;
use kunci_supervision::elect::StepDownRequest;
use kunci_supervision::orphans::bury_ended;
use kunci_supervision::signals::{AllSignals, Caught, Inherited, SignalOrigin, is_fatal, is_stopping};
use rustix::process::Signal;
use std::cell::OnceCell;
use std::convert::Infallible;
use std::io;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// The signals that stop the sidecar. They are read from the kernel's queue, because tokio loses a signal if its handler's write
/// fails. tokio gets them only if they were ignored at the start.
const STOPPING: [Signal; 3] = [Signal::TERM, Signal::INT, Signal::QUIT];
/// The other signals that mean the same as for every serving process.
const SERVING: [Signal; 5] = [Signal::HUP, Signal::USR1, Signal::USR2, Signal::ALARM, Signal::TTOU];

/// What signals have asked of the sidecar.
pub(super) struct Interrupts {
    others: AllSignals,
    exit: OnceCell<(Exit, StepDownRequest)>,
    exiting: CancellationToken,
    /// The signal that asks to suspend, until it is obeyed or CONT withdraws it.
    suspension: watch::Sender<Option<Signal>>,
}

impl Interrupts {
    /// Catches all signals. The second value is for [`Self::listen`].
    pub(super) fn catch() -> io::Result<(Self, Signals)> {
        ignore_terminal_output_stop();
        let others = AllSignals::catch_except(&SERVING)?;
        let (exiting, suspension) = (CancellationToken::new(), watch::Sender::new(None));
        Ok((Self { others, exit: OnceCell::new(), exiting, suspension }, Signals::catch()?))
    }

    /// The signals that a hook starts with. A service that it starts hears INT and HUP even if the sidecar began in the background.
    pub(super) fn for_hooks(&self) -> Inherited {
        self.others
            .inherited()
            .without_ignored(&[&STOPPING[..], &SERVING, &[Signal::PIPE, Signal::CHILD]].concat())
    }

    /// Notes each signal, and collects the processes that hooks have left when these end.
    pub(super) async fn listen(&self, mut serving: Signals, output: &Output) -> Infallible {
        loop {
            tokio::select! {
                signal = next_stop(&mut serving, output) => self.stop(signal),
                caught = self.others.next() => self.note(caught),
            }
        }
    }

    fn note(&self, Caught { signal, origin, .. }: Caught) {
        if origin == SignalOrigin::Own {
            bury_ended();
        } else if STOPPING.contains(&signal) {
            self.stop(signal.as_raw());
        } else if is_fatal(signal) {
            self.ask_to_exit(Exit::Signal(signal.as_raw()), StepDownRequest::Exit);
        } else if is_stopping(signal) {
            self.suspension.send_replace(Some(signal));
        } else if signal == Signal::CONT {
            self.suspension.send_replace(None);
        }
    }

    fn stop(&self, signal: i32) {
        let is_term = signal == Signal::TERM.as_raw();
        self.ask_to_exit(
            Exit::Done,
            if is_term { StepDownRequest::Terminate } else { StepDownRequest::Exit },
        );
    }

    fn ask_to_exit(&self, exit: Exit, request: StepDownRequest) {
        self.exit.get_or_init(|| (exit, request));
        self.exiting.cancel();
    }

    /// The exit code, once a signal has asked to exit.
    pub(super) fn exit(&self) -> Option<Exit> {
        self.exit.get().map(|(exit, _)| *exit)
    }

    /// Waits until a signal asks a leader to step down.
    pub(super) async fn until_asked(&self) -> StepDownRequest {
        let mut suspension = self.suspension.subscribe();
        tokio::select! {
            biased;
            () = self.exiting.cancelled() => self.exit.get().map_or(StepDownRequest::Exit, |(_, request)| *request),
            _ = suspension.wait_for(Option::is_some) => StepDownRequest::Suspend,
        }
    }

    /// Runs what a follower does, and suspends the process whenever that is asked for. `None` if it has to exit.
    pub(super) async fn obey_during<T>(&self, following: impl Future<Output = T>) -> Option<T> {
        let mut following = std::pin::pin!(following);
        while self.exit().is_none() {
            if let Some(signal) = self.suspension.send_replace(None) {
                self.others.stop(signal);
            }
            tokio::select! {
                biased;
                _ = self.until_asked() => {}
                done = &mut following => return Some(done),
            }
        }
        None
    }
}
