//! Runs the program of `kunci guard`, and passes signals on: to the program, and after its exit to what it left.
//!
//! Only the kernel's word that no descendant is left, not even a daemon, proves the end of its work. Nobody renews the locks of a
//! program that has exited, so the work that it left is ended before they expire.

mod expiry;

use crate::environment::Environment;
use crate::grace::{ENDED_GRACE_MAX, GRACE_DEFAULT_MAX};
use crate::leftovers::Leftovers;
use crate::messages::Messages;
use crate::proc;
use crate::release::WorkEnded;
use crate::signals::{AllSignals, Caught, STOPPING_WORK, SignalOrigin, is_stopping};
use crate::tree::{CommandEnd, TermReach, Tree, TreePurpose, look_pause};
use kunci_api::wire::secret_text;
use kunci_client::unstable::guard::VARIABLE;
use kunci_client::unstable::wire::Calls;
use kunci_process::{Alarm, BootClock, Moment, boot_now};
use kunci_types::SessionSecret;
use rustix::process::Signal;
use std::ffi::OsString;
use std::io;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long the processes of an earlier run, and daemons after a signal to end, get to exit.
const LEFTOVERS_WITHIN: Duration = Duration::from_secs(1);

/// How the run of a guarded program has ended.
pub struct GuardedEnd {
    /// How the program ended; `None` if it exited with 0, but others of its processes had to be ended, or still run.
    pub end: Option<CommandEnd>,
    /// The proof, if none of its processes is left.
    pub proof: Option<WorkEnded>,
}

/// Runs a program under this guard, until its processes have ended.
pub async fn run(
    command: &[OsString],
    environment: &Environment,
    guard: &SessionSecret,
    calls: &Calls,
    signals: &AllSignals,
    output: &dyn Messages,
) -> io::Result<GuardedEnd> {
    let (purpose, alarm) = (TreePurpose::Guarded(secret_text(guard)), BootClock::current().alarm());
    let tree = Tree::prepare(command, environment, signals.inherited(), purpose).await?;
    let leftovers = Leftovers::new(GRACE_DEFAULT_MAX, output);
    let mut guardian =
        Guardian { tree, signals, output, leftovers, owed: None, was_terminated: false, stopped_at: None };
    let started_at = boot_now();
    guardian.tree.start();
    let end = guardian.watch_program().await;
    guardian.watch_leftovers(until_lock_is_lost(calls, guard, started_at, end, alarm)).await;

    let Guardian { tree, leftovers, .. } = guardian;
    if tree.killed().is_some() {
        output.write("the program's reaper has died, so the program got KILL");
    }
    let (proof, failure) = (tree.all_ended(), tree.failure());
    let end = if proof.is_some() {
        leftovers.judge(end)
    } else {
        output.write(&format!(
            "processes of the program still run, so its locks end by their TTL: {}",
            tree.describe_left()
        ));
        Some(end).filter(|end| *end != CommandEnd::Code(0))
    };
    tree.dismiss();
    failure.map_or_else(|| Ok(GuardedEnd { end, proof: proof.as_ref().map(WorkEnded::by_exit) }), Err)
}

/// Accepts the user's statement that an earlier run is over, unless processes with its guard can still be seen. The error names them.
pub async fn confirm_end(guard: &SessionSecret) -> Result<WorkEnded, String> {
    // The run's reaper may be killing them just now.
    let (secret, give_up_at) = (secret_text(guard), Instant::now() + LEFTOVERS_WITHIN);
    loop {
        let mut left =
            proc::all().map_err(|error| format!("processes that can't be listed from /proc ({error})"))?;
        left.retain(|process| process.is_alive && proc::has_variable(process.id, VARIABLE, &secret));
        if left.is_empty() {
            return Ok(WorkEnded::by_statement());
        }
        if Instant::now() >= give_up_at {
            return Err(proc::describe(&left));
        }
        sleep(LEFTOVERS_WITHIN / 20).await;
    }
}

/// Returns when the work that the program left has to get TERM, with the reason and the moment for KILL.
async fn until_lock_is_lost(
    calls: &Calls,
    guard: &SessionSecret,
    started_at: Moment,
    end: CommandEnd,
    mut alarm: Alarm,
) -> (&'static str, Moment) {
    match expiry::until_near(calls, guard, started_at, &mut alarm).await {
        Some(kill_at) => ("nobody renews the program's locks, and they are about to expire", kill_at),
        // Without the cluster's word, a program that has succeeded is trusted to have released its locks.
        None if end == CommandEnd::Code(0) => std::future::pending().await,
        None => (
            "the program has failed, and the cluster doesn't tell when its locks expire",
            boot_now().plus(ENDED_GRACE_MAX),
        ),
    }
}

/// A guarded program and what signals have asked of it. A process that may not be signalled runs on, as it would without the guardian.
struct Guardian<'a> {
    tree: Tree,
    signals: &'a AllSignals,
    output: &'a dyn Messages,
    leftovers: Leftovers<'a>,
    /// The signal that the program has got, and that the processes which it leaves get too.
    owed: Option<Signal>,
    /// Whether the work has got TERM, or gets it at the program's exit.
    was_terminated: bool,
    /// When a signal asked to end the wait for the processes that the program left.
    stopped_at: Option<Moment>,
}

impl Guardian<'_> {
    /// Waits, and returns how the program ended.
    async fn watch_program(&mut self) -> CommandEnd {
        let end = loop {
            self.tree.look();
            if let Some(end) = self.tree.ended() {
                break end;
            }
            self.act_on_term();
            if let Some(signal) = self.tree.take_stop().filter(|_| self.tree.has_terminal()) {
                self.signals.stop(signal);
            }
            tokio::select! {
                caught = self.signals.next() => self.handle(caught),
                () = self.tree.changed() => {}
            }
        };
        // Ctrl-C and systemd signal all processes at once, so the signal that ended the program may still be unread here. It mustn't
        // count as a second one, which would interrupt the guardian.
        self.handle_arrived();
        self.act_on_term();
        if let Some(signal) = self.owed.take() {
            self.signal_leftovers(signal);
        }
        end
    }

    /// Waits until no process is left, or until a signal asks to end and only daemons are left.
    async fn watch_leftovers(&mut self, lock_is_lost: impl Future<Output = (&'static str, Moment)>) {
        let (mut lock_is_lost, mut kill_at) = (std::pin::pin!(lock_is_lost), None);
        while self.tree.all_ended().is_none() {
            self.act_on_term();
            let (now, has_work) = (boot_now(), self.tree.work_ended().is_none());
            if !has_work && self.stopped_at.is_some_and(|at| now.since(at) >= LEFTOVERS_WITHIN) {
                break;
            }
            let mut pause = self.leftovers.wait(&self.tree, now);
            match kill_at.filter(|_| has_work) {
                Some(at) if now >= at => {
                    self.leftovers.note_all_are_ended();
                    let _ = self.tree.signal(Signal::KILL);
                    pause = look_pause(now.since(at));
                }
                Some(at) => pause = pause.min(at.since(now)),
                None if self.was_terminated || self.tree.ended() == Some(CommandEnd::Code(0)) => {}
                None => self.leftovers.end_daemons(&mut self.tree, now),
            }
            tokio::select! {
                caught = self.signals.next() => self.handle(caught),
                () = self.tree.changed() => {}
                () = sleep(pause) => {}
                (why, at) = &mut lock_is_lost, if has_work && kill_at.is_none() => {
                    kill_at = Some(at);
                    let left = self.tree.describe_left();
                    self.output.write(&format!("{why}, so the processes that it left are ended: {left}"));
                    // A second signal would make many of them give up their clean-up.
                    if !self.was_terminated {
                        self.signal_leftovers(Signal::TERM);
                    }
                }
            }
            self.tree.look();
        }
        // A signal that has ended the last of them mustn't interrupt the guardian either.
        self.handle_arrived();
    }

    fn handle_arrived(&mut self) {
        for caught in self.signals.arrived().collect::<Vec<_>>() {
            self.handle(caught);
        }
    }

    fn handle(&mut self, Caught { signal, origin, .. }: Caught) {
        if origin != SignalOrigin::Own {
            self.leftovers.note_signal(&self.tree, signal);
        }
        match (signal, origin) {
            // Ctrl-Z stops all processes, so CONT goes to all.
            (Signal::CONT, _) => drop(self.tree.signal(Signal::CONT)),
            (Signal::TERM, _) => self.tree.note_term(),
            (_, SignalOrigin::Own) => {}
            (_, SignalOrigin::Outside) => self.pass_on(signal),
            (_, SignalOrigin::Terminal) => {
                self.tree.share_terminal_signal(signal);
                self.note_request(signal);
                if is_stopping(signal) && self.leftovers.are_awaited() {
                    self.signals.stop(signal);
                }
            }
        }
    }

    /// Passes a TERM on, unless the program's processes have got it themselves.
    fn act_on_term(&mut self) {
        match self.tree.take_term() {
            Some(TermReach::Wrapper) => self.pass_on(Signal::TERM),
            Some(TermReach::Everybody) => self.note_request(Signal::TERM),
            None => {}
        }
    }

    fn pass_on(&mut self, signal: Signal) {
        if self.leftovers.are_awaited() {
            self.signal_leftovers(signal);
        } else {
            let _ = self.tree.signal_command(signal);
            // Other signals, such as HUP, have a meaning that only the program knows.
            self.owed = Some(signal).filter(|signal| STOPPING_WORK.contains(signal)).or(self.owed);
        }
        self.note_request(signal);
    }

    fn signal_leftovers(&mut self, signal: Signal) {
        if STOPPING_WORK.contains(&signal) {
            self.leftovers.note_sent(&self.tree, &self.tree.work(), signal);
        }
        let _ = self.tree.signal(signal);
    }

    /// Notes a signal that has reached its recipients, if it asks the work to end.
    fn note_request(&mut self, signal: Signal) {
        if !STOPPING_WORK.contains(&signal) {
            return;
        }
        self.was_terminated |= signal == Signal::TERM;
        if self.leftovers.are_awaited() {
            self.stopped_at.get_or_insert(boot_now());
            // The background jobs of a script ignore INT and QUIT.
            let mut deaf = self.tree.work();
            deaf.retain(|process| process.ignores(signal));
            let _ = self.tree.signal_each(&deaf, Signal::TERM);
        }
    }
}
