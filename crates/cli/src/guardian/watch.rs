//! Waits for the processes of a guarded program, and passes signals on to them.

use crate::exec::{CommandEnd, Tree};
use crate::exit::Exit;
use crate::output::Output;
use crate::signals::{Signals, is_from_terminal};
use rustix::process::{Signal, kill_process};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// How long the program's descendants may outlive it before that is reported, and how long they get after a signal to end.
const LEFTOVERS_WITHIN: Duration = Duration::from_secs(1);

/// What to wait for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Until {
    /// The end of every descendant.
    AllHaveExited,
    /// The end of the command, which is a guardian itself and passes signals on.
    CommandHasExited,
}

/// Waits, and returns how the command ended. After its end, a signal to end the guardian stops the wait for its descendants.
pub(super) async fn watch(tree: &mut Tree, signals: &mut Signals, until: Until, output: &Output) -> Exit {
    let exit = loop {
        tree.look();
        match tree.ended() {
            Some(CommandEnd::Code(code)) => break Exit::Child(code),
            Some(CommandEnd::Signal(number)) => break Exit::Signal(number),
            None => {}
        }
        let signal = signals.next().await;
        // The terminal has sent such a signal to the command too.
        if signal != Signal::CHILD && !(tree.has_terminal() && is_from_terminal(signal)) {
            // A process that may not be signalled runs on, as it would without the guardian.
            let _ = if until == Until::AllHaveExited && is_for_all(signal) {
                tree.signal(signal)
            } else {
                kill_process(tree.command(), signal)
            };
        }
        if signal == Signal::TSTP && tree.has_terminal() {
            signals.stop();
        }
    };
    if until == Until::AllHaveExited {
        wait_for_leftovers(tree, signals, output).await;
    }
    exit
}

async fn wait_for_leftovers(tree: &mut Tree, signals: &mut Signals, output: &Output) {
    let (mut report_at, mut give_up_at) = (Some(Instant::now() + LEFTOVERS_WITHIN), None);
    while tree.has_children() {
        let wake_at = give_up_at.or(report_at);
        tokio::select! {
            signal = signals.next() => if matches!(signal, Signal::TERM | Signal::INT | Signal::QUIT | Signal::HUP) {
                let _ = tree.signal(signal);
                give_up_at.get_or_insert(Instant::now() + LEFTOVERS_WITHIN);
            },
            () = sleep_until(wake_at.unwrap_or_else(Instant::now)), if wake_at.is_some() => {
                if give_up_at.is_some() {
                    return;
                }
                report_at = None;
                output.say("the program has exited; waiting for the processes that it left");
            }
        }
        tree.look();
    }
}

/// Whether a signal goes to the program's descendants too. Others, such as HUP, have a meaning that only the program knows.
fn is_for_all(signal: Signal) -> bool {
    matches!(signal, Signal::TERM | Signal::INT | Signal::QUIT | Signal::TSTP | Signal::CONT)
}
