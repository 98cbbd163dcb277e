//! Supervises the command until its last process is gone: handles signals, watches the lock, and does what `keeper` decides.

use super::keeper::{CommandKeeper, KeeperStep, StopReason};
use super::lock::{ExecLock, LockFacts, RenewalNotice};
use crate::grace::{GraceSettings, HOLD_LIMIT, reaper_kills_at};
use crate::leftovers::Leftovers;
use crate::messages::Messages;
use crate::proc::{self, ProcessInfo};
use crate::signals::{AllSignals, Caught, ENDING, SignalOrigin, is_stopping};
use crate::term::TermRecipients;
use crate::tree::{CommandEnd, KILL_MAX, KillCause, ProcessesEnded, TermReach, Tree, look_pause};
use clap::ValueEnum;
use kunci_process::{Alarm, Moment, boot_now};
use rustix::io::Errno;
use rustix::process::{Signal, getpid};

/// How many unread signals are handled before the command's end, so that a flood of them stops nothing.
const ARRIVED_MAX: usize = 64;

/// Which processes get a signal. KILL and CONT always go to all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum SignalTo {
    /// TERM goes to the command, to the children of a shell, and to each process whose parent ends. Other signals go to all.
    Parents,
    /// The command and everything that it started.
    All,
    /// The command alone while it runs, for one that stops its own workers.
    Command,
}

/// The command and all that is needed to supervise it.
pub(super) struct Supervisor<'a, 'b> {
    /// The command.
    pub(super) tree: &'a mut Tree,
    /// When to stop it.
    pub(super) keeper: CommandKeeper,
    /// TTL and grace.
    pub(super) settings: GraceSettings,
    /// The lock that it runs under.
    pub(super) lock: ExecLock<'a>,
    /// The signals that we get.
    pub(super) signals: &'a AllSignals,
    /// Which processes they are passed to.
    pub(super) signal_to: SignalTo,
    /// Which processes have been asked to stop.
    pub(super) term: TermRecipients,
    /// What outlives the command.
    pub(super) leftovers: &'a mut Leftovers<'b>,
    /// Where messages go.
    pub(super) output: &'a dyn Messages,
}

/// How the run ended.
pub(super) struct ExecOutcome {
    /// Whether the lock was lost while the command ran.
    pub(super) is_lost: bool,
    /// Whether TERM, INT or QUIT came meanwhile.
    pub(super) was_told_to_stop: bool,
    /// `None` if processes are left that KILL didn't end or didn't reach.
    pub(super) proof: Option<ProcessesEnded>,
}

/// What the supervisor has done and said so far.
#[derive(Debug, Default)]
struct ExecProgress {
    lost: Option<StopReason>,
    killed_at: Option<Moment>,
    /// Since when the processes that the command left are being stopped.
    stopping_since: Option<Moment>,
    /// When the latest TERM was sent.
    terminated_at: Option<Moment>,
    /// When the last of the processes that the command left got TERM.
    leftovers_since: Option<Moment>,
    was_asked_to_end: bool,
    /// INT or QUIT came while the command ran. It has stopped the run unless the command succeeds.
    was_interrupted: bool,
    /// The user no longer wants to wait for processes that survive KILL.
    gives_up: bool,
    was_hold_limit_reported: bool,
    /// This process was continued. The command is continued too if the lock is still held.
    goes_on: bool,
    was_out_of_reach_reported: bool,
    were_survivors_reported: bool,
}

impl Supervisor<'_, '_> {
    /// Supervises the command and its lock until no process of the command runs.
    pub(super) async fn run(mut self, mut alarm: Alarm) -> ExecOutcome {
        let mut progress = ExecProgress::default();
        loop {
            self.tree.look();
            if let Some(signal) = self.tree.take_stop() {
                self.stop_with_command(signal);
                continue;
            }
            self.warn_of_other_rights(&mut progress);
            if self.tree.ended().is_some() {
                // Ctrl-C may have ended the command, or what it left, before this process has read its own signal.
                for caught in self.signals.arrived().take(ARRIVED_MAX).collect::<Vec<_>>() {
                    self.handle(caught, &mut progress);
                }
            }
            self.act_on_term(&mut progress);
            let now = boot_now();
            let facts = self.lock.facts();
            if let Some(outcome) = self.note_end(&mut progress, &facts, now) {
                return outcome;
            }
            self.tree.set_deadline(reaper_kills_at(facts.deadline));
            self.warn_of_hold_limit(&facts, &mut progress);
            let wake = match self.keeper.next(now, &facts) {
                KeeperStep::Wait(until) => self.see_to_the_end(&mut progress, now).min(until),
                step => {
                    self.end(step, &mut progress, now);
                    continue;
                }
            };
            if std::mem::take(&mut progress.goes_on) {
                self.pass_on(Signal::CONT, &mut progress);
            }
            tokio::select! {
                biased;
                caught = self.signals.next() => self.handle(caught, &mut progress),
                () = self.tree.changed() => {}
                news = self.lock.changed() => if let Some(news) = news {
                    self.talk_about(news);
                },
                () = alarm.ring_at(wake) => {}
            }
        }
    }

    fn handle(&mut self, Caught { signal, origin, .. }: Caught, progress: &mut ExecProgress) {
        if origin != SignalOrigin::Own {
            progress.gives_up |= progress.were_survivors_reported && ENDING.contains(&signal);
            self.leftovers.note_signal(self.tree, signal);
        }
        if matches!(signal, Signal::INT | Signal::QUIT) {
            progress.was_interrupted = true;
            progress.was_asked_to_end |= self.leftovers.are_awaited();
        }
        match (signal, origin) {
            // The loop first asks the keeper whether the lock is still held after the pause.
            (Signal::CONT, _) => progress.goes_on = true,
            (Signal::TERM, _) => self.tree.note_term(),
            (_, SignalOrigin::Outside) => self.pass_on(signal, progress),
            (_, SignalOrigin::Terminal) => {
                let reached = self.tree.share_terminal_signal(signal);
                if matches!(signal, Signal::INT | Signal::QUIT) {
                    self.term.note_interrupt(signal, &reached);
                } else if is_stopping(signal) && self.leftovers.are_awaited() {
                    self.suspend(signal);
                }
            }
            (_, SignalOrigin::Own) => {}
        }
    }

    /// Passes a TERM on, unless the command's processes have got it themselves.
    fn act_on_term(&mut self, progress: &mut ExecProgress) {
        let Some(reach) = self.tree.take_term() else { return };
        progress.was_asked_to_end = true;
        match reach {
            TermReach::Wrapper => self.pass_on(Signal::TERM, progress),
            TermReach::Everybody => self.term.note_term(self.tree.work().iter().map(|process| process.id)),
        }
    }

    /// Records how the command has ended, if it has. Returns the outcome once nothing is left to supervise.
    fn note_end(&self, progress: &mut ExecProgress, facts: &LockFacts, now: Moment) -> Option<ExecOutcome> {
        if self.tree.killed() == Some(KillCause::Overdue) && progress.killed_at.is_none() {
            progress.killed_at = Some(now);
            let why = progress.lost.get_or_insert(StopReason::Paused);
            self.output.write(&format!(
                "{}: the command's reaper has used KILL",
                describe(why, self.lock.resources())
            ));
        }
        let proof = self.tree.work_ended();
        if proof.is_some() && progress.lost.is_none() && now >= facts.deadline {
            // The command ended while we were paused. It may have run after the deadline.
            let why = progress.lost.insert(StopReason::Paused);
            self.output.write(&describe(why, self.lock.resources()));
        }
        if proof.is_none() && !progress.gives_up {
            progress.killed_at.filter(|killed_at| now.since(*killed_at) > KILL_MAX)?;
            // Without /proc, what a successful command has left may be a daemon, which would never end.
            let may_be_daemon = self.tree.ended() == Some(CommandEnd::Code(0)) && proc::check_list().is_err();
            if facts.ended.is_none() && now < facts.deadline && !may_be_daemon {
                self.report_survivors(progress);
                return None;
            }
        }
        let was_told_to_stop = progress.was_asked_to_end || progress.was_interrupted;
        Some(ExecOutcome { is_lost: progress.lost.is_some(), was_told_to_stop, proof })
    }

    fn report_survivors(&self, progress: &mut ExecProgress) {
        if !std::mem::replace(&mut progress.were_survivors_reported, true) {
            self.output.write(&format!(
                "KILL hasn't ended {}; the lock on {} is kept while they run; to give up and let it expire: kill {}",
                self.tree.describe_left(),
                self.lock.resources(),
                getpid(),
            ));
        }
    }

    /// Carries out TERM or KILL.
    fn end(&mut self, step: KeeperStep, progress: &mut ExecProgress, now: Moment) {
        let (signal, name, why) = match step {
            KeeperStep::Terminate(why) => (Signal::TERM, "TERM", why),
            KeeperStep::Kill(why) => (Signal::KILL, "KILL", why),
            KeeperStep::Wait(_) => return,
        };
        if signal == Signal::KILL {
            progress.killed_at = Some(now);
        }
        let done = match self.send(signal, progress) {
            Ok(()) => format!("sent {name} to the command"),
            Err(why) => out_of_reach(why),
        };
        let cause =
            if why == StopReason::NotRenewed { self.lock.in_use.renewal_clause() } else { String::new() };
        self.output.write(&format!("{}: {done}{cause}", describe(&why, self.lock.resources())));
        progress.lost = Some(why);
    }

    /// Passes TERM on to new orphans, and waits for what the command left, or ends it after a stop. Returns when to look again.
    fn see_to_the_end(&mut self, progress: &mut ExecProgress, now: Moment) -> Moment {
        let is_grace_over = |since: &Moment| now.since(*since) >= self.settings.grace();
        if progress.killed_at.is_none() && progress.leftovers_since.as_ref().is_some_and(is_grace_over) {
            progress.killed_at = Some(now);
            self.leftovers.note_all_are_ended();
            let left = self.tree.describe_left();
            self.output.write(&format!(
                "the --grace is over, so the processes that the command left get KILL: {left}"
            ));
        }
        let mut pause = self.settings.reaper_update_interval();
        let has_failed = self.tree.ended() != Some(CommandEnd::Code(0));
        let is_stopped =
            progress.lost.is_some() || progress.was_asked_to_end || progress.was_interrupted && has_failed;
        let sent = match self.tree.ended() {
            _ if progress.killed_at.is_some() => self.tree.signal(Signal::KILL),
            None => self.terminate_orphans(),
            Some(_) if is_stopped => self.terminate_leftovers(progress, now),
            Some(_) => {
                pause = pause.min(self.leftovers.wait(self.tree, now));
                if has_failed || progress.was_interrupted {
                    self.leftovers.end_daemons(self.tree, now);
                }
                Ok(())
            }
        };
        self.warn(sent, progress);
        // The system tells us only of the end of the command and of its last descendant.
        let waiting_since = progress.terminated_at.filter(|_| self.term.is_any_waiting());
        let ending_since =
            progress.killed_at.or(progress.leftovers_since).or(progress.stopping_since).or(waiting_since);
        now.plus(ending_since.map_or(pause, |since| look_pause(now.since(since)).min(pause)))
    }

    /// While the command runs, gives the latest TERM to the processes whose parents have ended since.
    fn terminate_orphans(&mut self) -> Result<(), Errno> {
        let Some(work) = self.term.is_any_waiting().then(|| self.tree.work_before_term()).flatten() else {
            return Ok(());
        };
        let due =
            self.term.next(&work, |term, orphan| term.is_addressed(orphan) && !self.tree.is_led(orphan));
        self.terminate(&due)
    }

    /// After a stop, gives TERM to what the command left. A process that may be finishing already has one grace for that first.
    fn terminate_leftovers(&mut self, progress: &mut ExecProgress, now: Moment) -> Result<(), Errno> {
        let has_time = now.since(*progress.stopping_since.get_or_insert(now)) < self.settings.grace();
        let Some(work) = self.tree.work_before_term() else {
            let is_first = progress.leftovers_since.is_none();
            progress.leftovers_since.get_or_insert(now);
            self.leftovers.note_all_are_ended();
            return if is_first { self.send_to_all(Signal::TERM) } else { Ok(()) };
        };
        let due = self.term.next(&work, |term, orphan| {
            !(has_time && (term.is_interrupted(orphan) || self.tree.is_led(orphan)))
        });
        if self.term.has_reached_all_orphans(&work) {
            progress.leftovers_since.get_or_insert(now);
        }
        self.terminate(&due)
    }

    /// Sends a signal as `--signal-to` says.
    fn send(&mut self, signal: Signal, progress: &mut ExecProgress) -> Result<(), Errno> {
        if self.signal_to == SignalTo::Command && !matches!(signal, Signal::KILL | Signal::CONT) {
            match self.tree.signal_command(signal) {
                Err(Errno::SRCH) => {}
                sent => return sent.and(self.wake_for(signal)),
            }
        }
        match signal {
            Signal::TERM => {
                progress.terminated_at = Some(boot_now());
                match self.tree.work_before_term() {
                    Some(work) if self.signal_to != SignalTo::All => {
                        let first = self.term.first(&work);
                        return self.terminate(&first);
                    }
                    work => self.term.note_term(work.into_iter().flatten().map(|process| process.id)),
                }
            }
            Signal::INT | Signal::QUIT => self.term.note_interrupt(signal, &self.tree.work()),
            _ => {}
        }
        self.send_to_all(signal)
    }

    fn send_to_all(&mut self, signal: Signal) -> Result<(), Errno> {
        self.tree.signal(signal).and(self.wake_for(signal))
    }

    fn terminate(&mut self, processes: &[ProcessInfo]) -> Result<(), Errno> {
        self.leftovers.note_sent(self.tree, processes, Signal::TERM);
        self.tree.signal_each(processes, Signal::TERM)
    }

    /// A stopped process can't end before it continues, so a signal that asks it to end is followed by CONT.
    fn wake_for(&mut self, signal: Signal) -> Result<(), Errno> {
        if ENDING.contains(&signal) { self.tree.signal(Signal::CONT) } else { Ok(()) }
    }

    /// Passes a signal on to the command.
    fn pass_on(&mut self, signal: Signal, progress: &mut ExecProgress) {
        if let Err(why) = self.send(signal, progress) {
            self.output.write(&format!(
                "can't signal the command ({}): it runs on, and keeps the lock on {}",
                text(why),
                self.lock.resources()
            ));
        }
    }

    /// Warns once if the command runs as another user and we can't signal it, before the lock is in danger.
    fn warn_of_other_rights(&self, progress: &mut ExecProgress) {
        self.warn(self.tree.is_in_reach(), progress);
    }

    /// Says once that the hold limit is about to end the command.
    fn warn_of_hold_limit(&self, facts: &LockFacts, progress: &mut ExecProgress) {
        let was_reported = std::mem::replace(&mut progress.was_hold_limit_reported, facts.is_final);
        if facts.is_final && !was_reported && self.keeper.is_held() {
            let left = self.settings.terminate_at(facts.deadline).since(boot_now());
            self.output.write(&format!(
                "the lock on {} is about to reach {HOLD_LIMIT}, so the command gets TERM in {left:.1?}",
                self.lock.resources()
            ));
        }
    }

    fn warn(&self, sent: Result<(), Errno>, progress: &mut ExecProgress) {
        if let Err(why) = sent
            && !progress.was_out_of_reach_reported
        {
            progress.was_out_of_reach_reported = true;
            self.output.write(&format!("{}, should the lock be lost", out_of_reach(why)));
        }
    }

    /// Stops together with the command, as a shell with job control expects it of a job; returns when we continue.
    /// Without a shell that could continue us, only the command is stopped, and its lock is renewed.
    fn stop_with_command(&mut self, signal: Signal) {
        if self.tree.has_terminal() && self.suspend(signal) {
            return;
        }
        self.output.write(&format!(
            "the command is stopped and keeps the lock on {}; to go on: kill -CONT {}, to end it: kill {}",
            self.lock.resources(),
            self.tree.command(),
            getpid(),
        ));
    }

    /// Stops this process, and returns `true` when it continues. Returns `false` at once if no shell could continue it.
    fn suspend(&mut self, signal: Signal) -> bool {
        self.tree.set_deadline(reaper_kills_at(self.lock.facts().deadline));
        self.signals.stop(signal)
    }

    /// Reports that renewals fail or work again, unless the command is already being stopped.
    fn talk_about(&mut self, news: RenewalNotice) {
        let deadline = self.lock.facts().deadline;
        let resource = self.lock.resources();
        match news {
            RenewalNotice::Failing => {
                let left = self.settings.terminate_at(deadline).since(boot_now());
                self.output.write(&format!(
                    "renew {resource}: no answer yet; trying again, the command may run on for {left:.1?}{}",
                    self.lock.in_use.renewal_clause()
                ));
            }
            RenewalNotice::Safe if self.keeper.is_held() => {
                self.output.write(&format!("renew {resource}: done, the lock is safe"));
            }
            RenewalNotice::Safe => {}
        }
    }
}

/// The message when the system doesn't let us signal the command.
fn out_of_reach(why: Errno) -> String {
    format!("can't signal the command ({}): it may run on beside the next holder", text(why))
}

/// The system's error message, without the error number.
fn text(why: Errno) -> String {
    let text = std::io::Error::from(why).to_string();
    text.split(" (os error").next().unwrap_or_default().to_owned()
}

/// A sentence that says why the lock on `resource` was lost.
fn describe(why: &StopReason, resource: &str) -> String {
    match why {
        StopReason::NotRenewed => format!("the lock on {resource} is lost, no renewal got through"),
        StopReason::Paused => {
            format!("the lock on {resource} is lost, this process didn't run until its deadline had passed")
        }
        StopReason::Ended(text) => format!("the lock on {resource} is lost, the server says: {text}"),
        StopReason::HoldLimit => format!("the lock on {resource} is lost, it has reached {HOLD_LIMIT}"),
    }
}
