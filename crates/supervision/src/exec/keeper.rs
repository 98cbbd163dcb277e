//! Decides when the command gets TERM and KILL, so that it ends before the lock's deadline.
//!
//! It does no I/O: the caller passes in the time and the state of the lock.

use super::lock::LockFacts;
use crate::grace::{ENDED_GRACE_MAX, GraceSettings, kill_at};
use kunci_process::Moment;

/// Why the command is stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum StopReason {
    /// The deadline is near and no renewal got through.
    NotRenewed,
    /// The deadline passed while this process didn't run.
    Paused,
    /// The server said that the lease is over.
    Ended(String),
    /// The limit on the total time for which a lock may be held is reached.
    HoldLimit,
}

/// What the supervisor has to do now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum KeeperStep {
    /// Nothing before this moment, unless the state of the lock changes.
    Wait(Moment),
    /// Send TERM to the whole command.
    Terminate(StopReason),
    /// Send KILL to the whole command.
    Kill(StopReason),
}

/// Which signals the command has got so far.
#[derive(Clone, Debug, PartialEq, Eq)]
enum EndStage {
    Held,
    Stopping { kill_at: Moment, why: StopReason, end: End },
    Killed,
}

/// Whether the server has ended the lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Open,
    Reported,
}

/// Decides about the command under one lock.
#[derive(Clone, Debug)]
pub(super) struct CommandKeeper {
    settings: GraceSettings,
    stage: EndStage,
}

impl CommandKeeper {
    /// Begins with a command that may run.
    pub(super) fn new(settings: GraceSettings) -> Self {
        Self { settings, stage: EndStage::Held }
    }

    /// Whether the command isn't being stopped.
    pub(super) fn is_held(&self) -> bool {
        self.stage == EndStage::Held
    }

    /// What to do at `now`. [`KeeperStep::Terminate`] and [`KeeperStep::Kill`] are returned once each.
    pub(super) fn next(&mut self, now: Moment, facts: &LockFacts) -> KeeperStep {
        match self.stage.clone() {
            EndStage::Killed => KeeperStep::Wait(now.plus(self.settings.ttl())),
            EndStage::Held => self.held(now, facts),
            EndStage::Stopping { kill_at, why, end } => {
                let is_news = end == End::Open && facts.ended.is_some();
                let kill_at = if is_news { kill_at.min(now.plus(ENDED_GRACE_MAX)) } else { kill_at };
                if now >= kill_at || now >= facts.deadline {
                    self.stage = EndStage::Killed;
                    return KeeperStep::Kill(why);
                }
                let end = if is_news { End::Reported } else { end };
                self.stage = EndStage::Stopping { kill_at, why, end };
                KeeperStep::Wait(kill_at.min(facts.deadline))
            }
        }
    }

    fn held(&mut self, now: Moment, facts: &LockFacts) -> KeeperStep {
        let why = if facts.is_final { StopReason::HoldLimit } else { StopReason::NotRenewed };
        let (kill_at, terminate_at) = (kill_at(facts.deadline), self.settings.terminate_at(facts.deadline));
        if let Some(text) = &facts.ended {
            let kill_at = now.plus(self.settings.grace().min(ENDED_GRACE_MAX));
            self.stop(kill_at, StopReason::Ended(text.clone()), End::Reported)
        } else if now >= kill_at {
            // This process was paused and missed the moment for TERM.
            self.stage = EndStage::Killed;
            KeeperStep::Kill(if now >= facts.deadline { StopReason::Paused } else { why })
        } else if now >= terminate_at {
            self.stop(kill_at, why, End::Open)
        } else {
            KeeperStep::Wait(terminate_at)
        }
    }

    fn stop(&mut self, kill_at: Moment, why: StopReason, end: End) -> KeeperStep {
        self.stage = EndStage::Stopping { kill_at, why: why.clone(), end };
        KeeperStep::Terminate(why)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    /// A command under a lease of 30 s whose deadline is at 29.68 s, in virtual time.
    struct Fixture {
        keeper: CommandKeeper,
        now: Moment,
        facts: LockFacts,
    }

    const TTL: Duration = Duration::from_secs(30);

    fn at(seconds: f64) -> Moment {
        Moment::at(Duration::from_secs(1000) + Duration::from_secs_f64(seconds))
    }

    impl Fixture {
        fn new() -> Self {
            let settings = GraceSettings::new(TTL, None).unwrap();
            let deadline = at(0.0).plus(TTL.saturating_sub(settings.margin()));
            let facts = LockFacts { deadline, is_final: false, ended: None };
            Self { keeper: CommandKeeper::new(settings), now: at(0.0), facts }
        }

        /// Sleeps as the keeper says until there is something to do, and returns when and what.
        fn step(&mut self) -> (f64, KeeperStep) {
            loop {
                match self.keeper.next(self.now, &self.facts) {
                    KeeperStep::Wait(until) => self.now = until,
                    step => return (self.now.since(at(0.0)).as_secs_f64(), step),
                }
            }
        }
    }

    #[test]
    fn while_the_deadline_is_far_nothing_is_done_and_the_next_look_is_when_term_would_be_due() {
        let mut fixture = Fixture::new();
        assert_eq!(fixture.keeper.next(at(0.0), &fixture.facts), KeeperStep::Wait(at(24.58)));
        fixture.facts.deadline = at(50.0);
        assert_eq!(fixture.keeper.next(at(24.58), &fixture.facts), KeeperStep::Wait(at(44.9)));
        assert!(fixture.keeper.is_held());
    }

    #[test]
    fn without_a_renewal_the_group_gets_term_then_kill_and_is_dead_before_the_deadline() {
        let mut fixture = Fixture::new();
        // 30 s less 1 % and 20 ms is 29.68; KILL 100 ms before; TERM 5 s before that.
        assert_eq!(fixture.facts.deadline, at(29.68));
        assert_eq!(fixture.step(), (24.58, KeeperStep::Terminate(StopReason::NotRenewed)));
        assert!(!fixture.keeper.is_held());
        assert_eq!(fixture.step(), (29.58, KeeperStep::Kill(StopReason::NotRenewed)));
    }

    /// On resuming after the deadline there is no time left for an orderly end.
    #[test]
    fn after_a_pause_past_the_deadline_the_group_gets_kill_at_once() {
        let mut fixture = Fixture::new();
        fixture.now = at(60.0);
        assert_eq!(fixture.step(), (60.0, KeeperStep::Kill(StopReason::Paused)));
    }

    #[test]
    fn a_lease_that_the_server_has_ended_gets_term_now_and_kill_half_a_second_later() {
        let mut fixture = Fixture::new();
        fixture.now = at(10.0);
        fixture.facts.ended = Some("forced".to_owned());
        assert_eq!(fixture.step(), (10.0, KeeperStep::Terminate(StopReason::Ended("forced".to_owned()))));
        assert_eq!(fixture.step(), (10.5, KeeperStep::Kill(StopReason::Ended("forced".to_owned()))));
    }

    #[test]
    fn an_end_that_is_heard_of_after_term_brings_kill_nearer_once() {
        let mut fixture = Fixture::new();
        assert_eq!(fixture.step().1, KeeperStep::Terminate(StopReason::NotRenewed));
        fixture.now = at(25.0);
        fixture.facts.ended = Some("expired".to_owned());
        assert_eq!(fixture.step(), (25.5, KeeperStep::Kill(StopReason::NotRenewed)));
    }

    #[test]
    fn after_a_final_renewal_the_command_ends_at_the_hold_limit() {
        let mut fixture = Fixture::new();
        fixture.facts.is_final = true;
        assert_eq!(fixture.step().1, KeeperStep::Terminate(StopReason::HoldLimit));
    }

    #[test]
    fn a_renewal_that_comes_after_term_does_not_put_kill_off() {
        let mut fixture = Fixture::new();
        assert_eq!(fixture.step().1, KeeperStep::Terminate(StopReason::NotRenewed));
        fixture.facts.deadline = at(80.0);
        assert_eq!(fixture.step(), (29.58, KeeperStep::Kill(StopReason::NotRenewed)));
    }

    #[test]
    fn a_command_that_is_being_stopped_is_dead_at_the_deadline_whatever_moved_it() {
        let mut fixture = Fixture::new();
        assert_eq!(fixture.step().1, KeeperStep::Terminate(StopReason::NotRenewed));
        fixture.facts.deadline = at(26.0);
        assert_eq!(fixture.step(), (26.0, KeeperStep::Kill(StopReason::NotRenewed)));
    }
}
