//! The keeper's work for sessions: it sends their keeps, and passes each session's state on to its locks.
//!
//! A session is one entry of the renewer. A lease in it gets an entry of its own only near the hold limit that its grant has
//! named, because only a renewal of the lease itself finds out whether that limit was raised.
//!
//! A session's deadline is that of its locks. If it has only waiters then, it *lapses*: the keeps go on, because cluster time stands
//! still in an outage, and the first one that is answered gives it a new deadline.

mod requests;

use super::{Keeper, LockKey, ManagedLease};
use crate::keeper::grant::LeaseNames;
use crate::keeper::published::StatePublisher;
use crate::lease::renewer::{Granted, LeaseTime, Renewal, RenewalKey, Renewer};
use crate::lease::state::{Ending, LeaseFacts, Loss};
use crate::links::Round;
use crate::session::{Kept, Retirement, Session, SessionUse};
use kunci_api::wire::SessionGrant;
use kunci_process::Moment;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::{CancellationToken, DropGuard};

/// A lease that was granted in a session.
#[derive(Debug)]
pub(crate) struct Join {
    pub(crate) lock: LockKey,
    pub(crate) lease: LeaseNames,
    pub(crate) grant: SessionGrant,
    /// The time before its acquire was sent.
    pub(crate) sent_at: Moment,
    pub(crate) shared: StatePublisher,
    pub(crate) session: SessionUse,
}

pub(super) struct ManagedSession {
    session: Arc<Session>,
    /// The newest keep that the renewer was given.
    newest: Kept,
    leases: BTreeMap<LockKey, SessionLease>,
    /// Whether it is past its deadline. Its entry in the renewer then only schedules keeps, and that entry's state means nothing.
    has_lapsed: bool,
}

pub(super) struct SessionLease {
    pub(super) lease: LeaseNames,
    pub(super) shared: StatePublisher,
    /// Its `lost_count` is the session's count at which the lease was last known to be current.
    grant: SessionGrant,
    /// Whether the lease has its own entry in the renewer, and no longer follows the session's state.
    is_single: bool,
    _session: SessionUse,
    /// Stops the HTTP call that waits for the end of the lease.
    _listens: Option<DropGuard>,
}

impl SessionLease {
    /// Gives the lock the session's state. Returns false if the keeper has to do more: see [`Keeper::separate`].
    fn follow(&self, session: &Session, facts: LeaseFacts, newest: &Kept) -> bool {
        self.is_single
            || (newest.lease_near_limit(self.grant, session.timing).is_none() && self.shared.publish(facts))
    }
}

pub(super) struct KeepResult {
    key: RenewalKey,
    kept: Result<Kept, Renewal>,
    /// Set once the leases were listed: those that were in doubt at the keep's answer, and the tokens in the list.
    listed: Option<(Vec<LockKey>, BTreeSet<u64>)>,
    /// The attempts of this keep that may still be answered.
    round: Round,
    record: fn(&mut Renewer, RenewalKey, Renewal, Moment) -> Option<LeaseFacts>,
}

impl Keeper {
    pub(super) fn keep_session(&mut self, session: Arc<Session>) {
        self.renewer.keep(session.key, &session.as_lease());
        let (_, newest) = session.current();
        self.sessions.insert(
            session.key,
            ManagedSession { session, newest, leases: BTreeMap::new(), has_lapsed: false },
        );
    }

    pub(super) fn join(&mut self, join: Join) {
        let Join { lock, lease, grant, sent_at, shared, session } = join;
        // The session's state may have changed since the lock took it.
        let (facts, newest) = session.current();
        if let Some(loss) = facts.lost {
            return shared.lose(loss);
        }
        let listens = self.listen_for_end(lock, &lease).map(CancellationToken::drop_guard);
        let Some(managed) = self.sessions.get_mut(&session.key) else { return };
        let joined =
            SessionLease { lease, shared, grant, is_single: false, _session: session, _listens: listens };
        let follows = joined.follow(&managed.session, facts, &newest);
        managed.leases.insert(lock, joined);
        if managed.has_lapsed {
            // The lock was made just before the deadline.
            let key = managed.session.key;
            return self.lose_session(key, Loss::Deadline);
        }
        if !follows {
            self.separate(lock);
        }
        self.check_early_ends(lock, sent_at);
    }

    /// The lock of a session that has this grant token.
    pub(super) fn find_in_sessions(&self, token: u64) -> Option<LockKey> {
        let first = LockKey { token, key: RenewalKey(0), session: None };
        let next = self.sessions.values().filter_map(|managed| managed.leases.range(first..).next());
        next.map(|(lock, _)| *lock).find(|lock| lock.token == token)
    }

    pub(super) fn take_from_session(&mut self, lock: LockKey) -> Option<SessionLease> {
        self.sessions.get_mut(&lock.session?)?.leases.remove(&lock)
    }

    /// Sends the keep that is due, unless the session has been idle for its TTL.
    pub(super) fn send_keep(&mut self, key: RenewalKey) {
        let Some(session) = self.sessions.get(&key).map(|managed| managed.session.clone()) else { return };
        if self.retire_if_idle(&session, session.timing.ttl) {
            return;
        }
        let links = self.links.clone();
        self.keeps.push(Box::pin(async move {
            let mut round = Round::default();
            let kept =
                session.over.run_until_cancelled(requests::try_once(&links, &session, &mut round)).await?;
            Some(KeepResult { key, kept, listed: None, round, record: Renewer::record })
        }));
    }

    /// Passes the result of a keep to the renewer. If the session may have lost a lease, its leases are listed first.
    pub(super) fn record_keep(&mut self, result: KeepResult) {
        let KeepResult { key, kept, listed, mut round, record } = result;
        let Some(managed) = self.sessions.get_mut(&key) else { return };
        let session = managed.session.clone();
        if let Ok(kept) = kept {
            let in_doubt = if listed.is_none() { managed.in_doubt(kept.lost_count) } else { Vec::new() };
            if !in_doubt.is_empty() {
                let links = self.links.clone();
                return self.keeps.push(Box::pin(async move {
                    let (kept, listed) =
                        match session.over.run_until_cancelled(requests::list(&links, &session)).await? {
                            Ok(tokens) => (Ok(kept), Some((in_doubt, tokens))),
                            Err(failed) => (Err(failed), None),
                        };
                    Some(KeepResult { key, kept, listed, round, record })
                }));
            }
            if kept.time.sent_at >= managed.newest.time.sent_at {
                managed.newest = kept;
            }
            if managed.has_lapsed {
                return self.revive(key);
            }
            let missing =
                listed.map(|(in_doubt, tokens)| managed.confirm(in_doubt, &tokens, kept.lost_count));
            missing.into_iter().flatten().for_each(|lock| self.end_lock(lock, Ending::Unknown));
        }
        let renewal = kept.map_or_else(|other| other, |kept| Renewal::Renewed(kept.time));
        if let Some(facts) = record(&mut self.renewer, key, renewal, self.clock.now()) {
            self.publish_session(key, facts);
        }
        if round.awaits_more() {
            self.keeps.push(Box::pin(async move {
                let kept = session.over.run_until_cancelled(requests::late(&mut round)).await??;
                Some(KeepResult { key, kept, listed: None, round, record: Renewer::record_late })
            }));
        }
    }

    /// Gives a session's new state to all its locks.
    pub(super) fn publish_session(&mut self, key: RenewalKey, facts: LeaseFacts) {
        let Some(ManagedSession { session, newest, leases, has_lapsed }) = self.sessions.get(&key) else {
            return;
        };
        match facts.lost {
            Some(Loss::Deadline) if leases.is_empty() && session.has_only_requests() => {
                return self.lapse(key);
            }
            Some(loss) => return self.lose_session(key, loss),
            None if *has_lapsed => return,
            None => {}
        }
        session.publish(facts, *newest);
        let others = leases.iter().filter(|(_, lease)| !lease.follow(session, facts, newest));
        for lock in others.map(|(lock, _)| *lock).collect::<Vec<_>>() {
            self.separate(lock);
        }
    }

    /// Goes on keeping a session whose deadline has passed, and which the renewer has therefore dropped.
    fn lapse(&mut self, key: RenewalKey) {
        let Some(managed) = self.sessions.get_mut(&key) else { return };
        managed.has_lapsed = true;
        let (timing, now) = (managed.session.timing, self.clock.now());
        let schedule = LeaseTime { sent_at: now, remaining: timing.ttl, is_final: false, queue_length: 0 };
        self.renewer.keep(key, &Granted::new(timing, schedule, 0));
        self.renewer.renew_now(key, now);
    }

    /// Gives a lapsed session the deadline of its newest keep.
    fn revive(&mut self, key: RenewalKey) {
        let Some(managed) = self.sessions.get_mut(&key) else { return };
        managed.has_lapsed = false;
        self.renewer.forget(key);
        let facts = self.renewer.keep(key, &Granted::new(managed.session.timing, managed.newest.time, 0));
        self.publish_session(key, facts);
    }

    /// Handles a lease that can't follow its session. Near its hold limit, it is renewed singly from now on. If its
    /// holder may have seen its deadline pass, it is lost, and unless that was near its limit, so is the session.
    fn separate(&mut self, lock: LockKey) {
        let Some(key) = lock.session else { return };
        let Some(managed) = self.sessions.get_mut(&key) else { return };
        let Some(joined) = managed.leases.get_mut(&lock) else { return };
        let (timing, (_, newest)) = (managed.session.timing, managed.session.current());
        let with_promised_time = |mut granted: Granted| {
            // The deadline that the holder already has is as safe as the new one, and may be a little later.
            let promised = joined.shared.facts().deadline.plus(timing.margin()).since(granted.time.sent_at);
            granted.time.remaining = granted.time.remaining.max(promised);
            granted
        };
        match newest.lease_near_limit(joined.grant, timing).map(with_promised_time) {
            Some(granted) if joined.shared.publish(granted.facts()) => {
                joined.is_single = true;
                let (lease, shared) = (joined.lease.clone(), joined.shared.clone());
                self.kept.insert(lock.key, ManagedLease { lock, lease, timing, shared, forgotten: None });
                let facts = self.renewer.keep(lock.key, &granted);
                self.publish(lock.key, facts);
            }
            Some(_) => {
                joined.shared.lose(Loss::Deadline);
                managed.session.forbid_end();
                managed.leases.remove(&lock);
            }
            // Further keeps would extend a lease that nobody uses or releases.
            None => self.lose_session(key, Loss::Deadline),
        }
    }

    /// Stops keeping a session, and makes all its locks lost.
    fn lose_session(&mut self, key: RenewalKey, loss: Loss) {
        self.renewer.forget(key);
        let Some(ManagedSession { session, newest, leases, .. }) = self.sessions.remove(&key) else { return };
        session.publish(LeaseFacts { lost: Some(loss), ..session.current().0 }, newest);
        session.over.cancel();
        let locks = leases.len();
        for (lock, joined) in leases {
            match loss {
                _ if !joined.is_single => joined.shared.lose(loss),
                Loss::Ended(how) => self.end_lock(lock, how),
                // The renewer reports every other loss of a lease at its limit.
                _ if joined.shared.facts().ends_at_limit => {}
                // Its renewals would keep the session, and with it the leases that are lost.
                _ => self.publish(lock.key, LeaseFacts { lost: Some(loss), ..joined.shared.facts() }),
            }
        }
        // The holders are told first, because a write to the log can block.
        if locks > 0 {
            tracing::warn!(session = %session.proof.id, locks, %loss, "a session's locks were lost");
        }
    }

    /// A server has refused an acquire because its session is over.
    pub(super) fn end_session(&mut self, key: RenewalKey, how: Ending) {
        self.lose_session(key, Loss::Ended(how));
    }

    /// Retires the sessions that have no lock and no acquire now.
    pub(super) fn retire_unused_sessions(&mut self) {
        for session in self.sessions.values().map(|managed| managed.session.clone()).collect::<Vec<_>>() {
            self.retire_if_idle(&session, Duration::ZERO);
        }
    }

    fn retire_if_idle(&mut self, session: &Arc<Session>, idle: Duration) -> bool {
        let Some(retirement) = session.retire_if_idle(idle) else { return false };
        self.end_session(session.key, Ending::Released);
        if retirement == Retirement::End {
            let (links, session) = (self.links.clone(), session.clone());
            self.others.push(Box::pin(async move { requests::end(&links, &session).await }));
        }
        true
    }
}

impl ManagedSession {
    /// The leases that may have ended, given the session's count of lost leases.
    fn in_doubt(&self, lost_count: u64) -> Vec<LockKey> {
        let differing = self.leases.iter().filter(|(_, lease)| lease.grant.lost_count != lost_count);
        differing.map(|(lock, _)| *lock).collect()
    }

    /// Notes that the leases with these tokens are current at this count, and returns the others of `in_doubt`.
    fn confirm(
        &mut self,
        mut in_doubt: Vec<LockKey>,
        tokens: &BTreeSet<u64>,
        lost_count: u64,
    ) -> Vec<LockKey> {
        for lock in in_doubt.extract_if(.., |lock| tokens.contains(&lock.token)) {
            if let Some(lease) = self.leases.get_mut(&lock) {
                lease.grant.lost_count = lost_count;
            }
        }
        in_doubt
    }
}
