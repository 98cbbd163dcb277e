//! What each command does in the reference model.

use super::paths::Path;
use super::{DAY_MS, Reference};
use kunci_core::FeatureLevel;
use kunci_core::command::{Command, SetPolicy};
use kunci_core::event::EventKind;
use kunci_core::reply::{AcquireReply, RaiseRevisionReply, Reply, SetPolicyReply};
use kunci_types::{ClusterPolicy, Revision};

impl Reference {
    pub(super) fn command(&mut self, command: &Command) -> (Reply, u64) {
        let reply = match command {
            Command::Acquire(acquire) => {
                Reply::Acquire(self.acquire(acquire).unwrap_or_else(AcquireReply::Refused))
            }
            Command::Renew(renew) => {
                Reply::Renew(renew.leases.iter().map(|renewal| self.renew(renewal)).collect())
            }
            Command::Release(release) => Reply::Release(self.release(release)),
            Command::Cancel(cancel) => Reply::Cancel(self.cancel(cancel)),
            Command::Detach(detach) => Reply::Detach(self.detach(detach)),
            Command::Abandon(abandon) => Reply::Abandon(self.abandon(abandon)),
            Command::ForceRelease(force) => Reply::ForceRelease(self.force(force)),
            Command::Transfer(transfer) => Reply::Transfer(self.transfer(transfer)),
            Command::Close(close) => Reply::Close(self.close(close)),
            Command::Open(open) => Reply::Open(self.open(open)),
            Command::TakeOver => self.take_over(),
            Command::SetClock(_) => Reply::SetClock,
            Command::SetPolicy(set) => Reply::SetPolicy(self.set_policy(set)),
            Command::RaiseRevision(raise) => Reply::RaiseRevision(self.raise(raise.floor)),
            Command::RaiseFeatureLevel(raise) => {
                Reply::RaiseFeatureLevel(self.raise_level(raise.level.get()))
            }
            // Other tests cover these commands, such as the transcripts in `crates/core/tests`.
            Command::ChangeAccess(_)
            | Command::RemoveJob(_)
            | Command::Configure(_)
            | Command::Keys(_)
            | Command::Session(_)
            | Command::Merge(_)
            | Command::Import(_)
            | Command::Cell(_) => {
                panic!("the naive table knows nothing of access, keys, sessions, merges and cells")
            }
        };
        (reply, self.revision)
    }

    fn set_policy(&mut self, set: &SetPolicy) -> SetPolicyReply {
        if set.replaces.get() != self.policy_revision {
            return SetPolicyReply::OtherRevision { current: Revision::new(self.policy_revision).unwrap() };
        }
        if let Err(invalid) = set.policy.check() {
            return SetPolicyReply::Invalid(invalid);
        }
        self.change_policy(set.policy.clone());
        SetPolicyReply::Changed { policy_revision: Revision::new(self.policy_revision).unwrap() }
    }

    fn change_policy(&mut self, policy: ClusterPolicy) {
        self.happened_kind(EventKind::PolicyChanged);
        self.policy = policy;
        self.policy_revision = self.revision;
        self.hand_on_from("", Path::AfterMoreHolders);
    }

    fn raise_level(&mut self, level: u32) -> FeatureLevel {
        let is_new = self.term == 1 && self.policy_revision == 0;
        let total_hold_ms_max = self.policy.total_hold_ms_max;
        if is_new && self.level < 7 && level >= 7 {
            self.policy = ClusterPolicy { total_hold_ms_max, ..ClusterPolicy::of_new_cluster() };
        }
        if self.level < 9 && level >= 9 && total_hold_ms_max == DAY_MS {
            let policy = ClusterPolicy { total_hold_ms_max: 366 * DAY_MS, ..self.policy.clone() };
            if is_new {
                self.policy = policy;
            } else {
                self.change_policy(policy);
            }
        }
        self.level = self.level.max(level);
        FeatureLevel::new(self.level)
    }

    fn take_over(&mut self) -> Reply {
        self.term += 1;
        if let Some(clock) = &mut self.clock {
            clock.taken_over.get_or_insert(self.revision);
        }
        let anybody_waits = self.waiting().next().is_some();
        self.presence_until = anybody_waits.then_some(self.now + 2_000);
        for lease in &mut self.leases {
            let least = self.now + self.policy.failover_grace_ms.min(lease.terms.ttl);
            if !lease.graced && least > lease.until {
                lease.graced = true;
                lease.until = least;
            }
        }
        let several = self.leases.iter().any(|lease| lease.graced && lease.terms.locks.is_several());
        self.reach_if(several, Path::SeveralGraced);
        Reply::TakeOver
    }

    fn raise(&mut self, floor: Revision) -> RaiseRevisionReply {
        let max = Revision::new(1 << 52).unwrap();
        if floor > max {
            return RaiseRevisionReply::TooHigh { max };
        }
        if floor.get() <= self.revision {
            return RaiseRevisionReply::AlreadyAbove;
        }
        self.revision = floor.get() - 1;
        self.happened_kind(EventKind::RevisionRaised);
        RaiseRevisionReply::Raised
    }
}
