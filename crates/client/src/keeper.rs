//! The keeper: a client's one background task for each cell. It renews, releases and transfers leases, and cancels requests
//! whose callers have gone.
//!
//! The renewer decides when each lease is renewed, and when it is lost. The keeper passes that on to the holders.
//!
//! Invariants, beside those of the renewer:
//!
//! 1. The renewer has one entry for each session, and one for each lease that doesn't follow a session. It has no others.
//! 2. A lock that its holder may have seen as lost stays lost, even if the keeper read the clock before the deadline and has a
//!    renewal to publish. A loss is published once.
//! 3. Each loss wakes the holder, also when the keeper itself ends or panics.

mod command;
pub(crate) mod grant;
pub(crate) mod hooks;
pub(crate) mod published;
pub(crate) mod release;
pub(crate) mod renew;
mod sessions;
#[cfg(test)]
mod tests;
pub(crate) mod transfer;

use crate::lease::clock::LeaseClock;
use crate::lease::renewer::{Renewal, RenewalKey, Renewer};
use crate::lease::state::{Ending, LeaseEnded, LeaseFacts, Loss};
use crate::lease::timing::Timing;
use crate::links::{Links, Round};
use command::OrderQueue;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use grant::LeaseNames;
use kunci_process::Moment;
use published::StatePublisher;
use sessions::{KeepResult, ManagedSession};
use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

pub(crate) use command::{Keep, KeeperCommand, LockKey, Orders};
pub(crate) use sessions::Join;

/// The most leases for which an HTTP call stays open to learn of their end, since each call needs a connection. For other
/// leases, the next renewal reports the end.
const ENDS_HEARD_MAX: usize = 64;

/// The most entries of `early_ends`. If such a report is dropped, the lease's next renewal reports the end.
const EARLY_ENDS_MAX: usize = 256;

/// The most commands that are handled before the keeper looks for due renewals again.
const COMMANDS_AT_ONCE: usize = 64;

/// Starts a keeper, which ends when every handle is gone and its work is done. Called inside a runtime.
pub(crate) fn start(links: Links, clock: LeaseClock) -> Orders {
    // The queue needs no bound, because each lease or request causes only one order.
    let (orders, to_do) = mpsc::unbounded_channel();
    kunci_process::spawn(Keeper::new(links, clock).run(OrderQueue(to_do)));
    orders
}

struct ManagedLease {
    lock: LockKey,
    lease: LeaseNames,
    timing: Timing,
    shared: StatePublisher,
    /// Made for the first call about the lease. Most leases are released before they need one.
    forgotten: Option<CancellationToken>,
}

impl ManagedLease {
    /// A token that is cancelled when the lease is no longer kept, to stop the calls that are under way for it.
    fn forgotten(&mut self) -> CancellationToken {
        self.forgotten.get_or_insert_default().clone()
    }
}

struct Keeper {
    links: Links,
    clock: LeaseClock,
    renewer: Renewer,
    kept: BTreeMap<RenewalKey, ManagedLease>,
    sessions: BTreeMap<RenewalKey, ManagedSession>,
    /// Keeps that are under way, or whose answers are late.
    keeps: FuturesUnordered<BoxFuture<'static, Option<KeepResult>>>,
    /// Renewals that are under way. The answer for a lease that was released meanwhile is ignored.
    renewals: FuturesUnordered<BoxFuture<'static, Option<(RenewalKey, Renewal, Round)>>>,
    /// Renewals that timed out and are repeated on another connection. Their late answers still count.
    late: FuturesUnordered<BoxFuture<'static, Option<(RenewalKey, Renewal, Round)>>>,
    /// The open HTTP calls that each wait for the end of a lease. Native connections report an end without a call.
    ends: FuturesUnordered<BoxFuture<'static, Option<(LockKey, Ending)>>>,
    /// Reports of ended leases that came before the `Keep` command for that lease, with the times at which they came.
    early_ends: VecDeque<(LeaseEnded, Moment)>,
    /// Releases, transfers and cancellations.
    others: FuturesUnordered<BoxFuture<'static, ()>>,
    settling: Vec<oneshot::Sender<()>>,
}

impl Keeper {
    fn new(links: Links, clock: LeaseClock) -> Self {
        Self {
            links,
            clock,
            renewer: Renewer::default(),
            kept: BTreeMap::new(),
            sessions: BTreeMap::new(),
            keeps: FuturesUnordered::new(),
            renewals: FuturesUnordered::new(),
            late: FuturesUnordered::new(),
            ends: FuturesUnordered::new(),
            early_ends: VecDeque::new(),
            others: FuturesUnordered::new(),
            settling: Vec::new(),
        }
    }

    async fn run(mut self, mut orders: OrderQueue) {
        let mut alarm = self.clock.alarm();
        let mut ended = self.links.subscribe_to_ends();
        let mut news = self.links.leader_news();
        let mut is_wanted = true;
        let mut commands = Vec::new();
        while is_wanted || !self.others.is_empty() {
            // Setting the alarm is a system call, so it stays as it is until it rings or is needed sooner.
            let set_for = self.renewer.wake_at();
            let mut rings = pin!(alarm.ring_at(set_for.unwrap_or_default()));
            let mut has_rung = false;
            while (is_wanted || !self.others.is_empty()) && !has_rung && !self.is_due_before(set_for) {
                tokio::select! {
                    biased;
                    () = &mut rings, if set_for.is_some() => has_rung = true,
                    Some(renewal) = self.renewals.next() => self.record(renewal, Renewer::record),
                    Some(renewal) = self.late.next() => self.record(renewal, Renewer::record_late),
                    Some(kept) = self.keeps.next(), if !self.keeps.is_empty() => if let Some(kept) = kept {
                        self.record_keep(kept);
                    },
                    Some(()) = self.others.next() => {
                        // One read of a connection usually ends many releases.
                        while let Some(Some(())) = self.others.next().now_or_never() {}
                    }
                    Some(ended) = ended.recv() => self.record_end(ended),
                    Some(ended) = self.ends.next() => if let Some((key, how)) = ended {
                        self.end_lock(key, how);
                    },
                    () = news.next() => self.renewer.end_pauses(self.clock.now()),
                    // Commands are polled last, so that a flood of them doesn't delay renewals.
                    count = orders.0.recv_many(&mut commands, COMMANDS_AT_ONCE), if is_wanted => {
                        is_wanted = count > 0;
                        commands.drain(..).for_each(|command| self.handle(command));
                    }
                }
                self.send_due_renewals();
                if self.others.is_empty() && (!is_wanted || !self.settling.is_empty()) {
                    self.settle();
                }
            }
        }
    }

    /// Ends the sessions that nothing uses. Once that is done too, replies to those who wait for the background work.
    fn settle(&mut self) {
        self.retire_unused_sessions();
        if self.others.is_empty() {
            for waits in self.settling.drain(..) {
                let _ = waits.send(());
            }
        }
    }

    /// Whether an alarm that is set for this time, or isn't set, would ring too late.
    fn is_due_before(&self, set_for: Option<Moment>) -> bool {
        self.renewer.wake_at().is_some_and(|at| set_for.is_none_or(|set_for| at < set_for))
    }

    fn handle(&mut self, order: KeeperCommand) {
        match order {
            KeeperCommand::Keep(keep) => self.keep(keep),
            KeeperCommand::KeepSession(session) => self.keep_session(session),
            KeeperCommand::Join(join) => self.join(join),
            KeeperCommand::SessionEnded { key, how } => self.end_session(key, how),
            KeeperCommand::Forget { key } => self.forget(key),
            KeeperCommand::Release { key, lease, kind, reply } => {
                self.forget(key);
                let links = self.links.clone();
                self.others.push(Box::pin(async move {
                    let released = release::release_for_holder(&links, &lease, kind).await;
                    if let Some(reply) = reply {
                        let _ = reply.send(released);
                    }
                }));
            }
            KeeperCommand::Transfer { key, order } => {
                if let Some(kept) = self.kept.get(&key.key) {
                    kept.shared.lose(Loss::Ended(Ending::Transferred));
                } else if let Some(joined) = self.take_from_session(key) {
                    joined.shared.lose(Loss::Ended(Ending::Transferred));
                }
                self.forget(key);
                self.others.push(Box::pin(order.run(self.links.clone())));
            }
            KeeperCommand::Wake => {}
            KeeperCommand::Run(work) => self.others.push(work),
            KeeperCommand::Settle { reply } => self.settling.push(reply),
        }
    }

    fn keep(&mut self, keep: Keep) {
        let Keep { lock, lease, granted, shared } = keep;
        self.renewer.keep(lock.key, &granted);
        let forgotten = self.listen_for_end(lock, &lease);
        self.kept.insert(lock.key, ManagedLease { lock, lease, timing: granted.timing, shared, forgotten });
        self.check_early_ends(lock, granted.time.sent_at);
    }

    /// Over HTTP, opens a call that waits for the end of the lease. Returns the token that stops the call.
    fn listen_for_end(&mut self, lock: LockKey, lease: &LeaseNames) -> Option<CancellationToken> {
        if !self.links.are_http() || self.ends.len() >= ENDS_HEARD_MAX {
            return None;
        }
        let stop = CancellationToken::new();
        let (links, lease, forgotten) = (self.links.clone(), lease.clone(), stop.clone());
        self.ends.push(Box::pin(async move {
            let how = forgotten.run_until_cancelled(renew::wait_for_end(&links, &lease)).await?;
            Some((lock, how))
        }));
        Some(stop)
    }

    /// Applies a report that came before the keeper knew the lease, whose request was sent at `sent_at`.
    fn check_early_ends(&mut self, lock: LockKey, sent_at: Moment) {
        // A report from before the request is about another lease: a rebuilt cluster may use a token again.
        let is_it = |(ended, at): &&(LeaseEnded, Moment)| ended.token == lock.token && *at >= sent_at;
        if let Some((ended, _)) = self.early_ends.iter().find(is_it).copied() {
            self.end_lock(lock, ended.how);
        }
    }

    fn forget(&mut self, lock: LockKey) {
        self.take_from_session(lock);
        self.renewer.forget(lock.key);
        if let Some(forgotten) = self.kept.remove(&lock.key).and_then(|kept| kept.forgotten) {
            forgotten.cancel();
        }
    }

    /// Sends the renewals that are due, and publishes changes.
    fn send_due_renewals(&mut self) {
        let due = self.renewer.take_due(self.clock.now());
        for (key, facts) in due.changed {
            self.publish(key, facts);
        }
        assert_eq!(
            self.kept.len() + self.sessions.len(),
            self.renewer.count(),
            "invariant 1 of the keeper: a lease isn't renewed, or has no holder to tell"
        );
        for key in due.renew {
            if self.sessions.contains_key(&key) {
                self.send_keep(key);
                continue;
            }
            // The lease or the session may have been lost above, since the clock has moved on.
            let Some(kept) = self.kept.get_mut(&key) else { continue };
            let links = self.links.clone();
            let (lease, within) = (kept.lease.clone(), kept.timing.answer_within);
            let forgotten = kept.forgotten();
            self.renewals.push(Box::pin(async move {
                let mut round = Round::default();
                let renewal = renew::try_once(&links, &lease, within, &mut round);
                let renewal = forgotten.run_until_cancelled(renewal).await?;
                Some((key, renewal, round))
            }));
        }
    }

    /// Passes the result of a renewal to the renewer, and goes on waiting for its attempts that may still be answered.
    fn record(
        &mut self,
        renewal: Option<(RenewalKey, Renewal, Round)>,
        record: fn(&mut Renewer, RenewalKey, Renewal, Moment) -> Option<LeaseFacts>,
    ) {
        let Some((key, renewal, mut round)) = renewal else { return };
        if let Some(facts) = record(&mut self.renewer, key, renewal, self.clock.now()) {
            self.publish(key, facts);
        }
        let Some(kept) = self.kept.get_mut(&key).filter(|_| round.awaits_more()) else { return };
        let forgotten = kept.forgotten();
        self.late.push(Box::pin(async move {
            let renewal = forgotten.run_until_cancelled(renew::late(&mut round)).await??;
            Some((key, renewal, round))
        }));
    }

    /// The server reported, unasked, that a lease has ended.
    fn record_end(&mut self, ended: LeaseEnded) {
        let single = || self.kept.values().map(|kept| kept.lock).find(|lock| lock.token == ended.token);
        if let Some(lock) = self.find_in_sessions(ended.token).or_else(single) {
            self.end_lock(lock, ended.how);
        } else {
            self.early_ends.push_front((ended, self.clock.now()));
            self.early_ends.truncate(EARLY_ENDS_MAX);
        }
    }

    fn end_lock(&mut self, lock: LockKey, how: Ending) {
        if let Some(facts) = self.renewer.record_end(lock.key, how) {
            self.publish(lock.key, facts);
        } else if let Some(joined) = self.take_from_session(lock) {
            let loss = Loss::Ended(how);
            joined.shared.lose(loss);
            tracing::warn!(resource = %joined.lease.resource, %loss, "a lock was lost");
        }
    }

    /// Publishes the new state of an entry of the renewer: a lease or a session.
    fn publish(&mut self, key: RenewalKey, facts: LeaseFacts) {
        let Some(kept) = self.kept.get(&key) else { return self.publish_session(key, facts) };
        let was_final = facts.is_final && kept.shared.facts().is_final;
        let loss = match facts.lost {
            None if kept.shared.publish(facts) => None,
            // The deadline that the holder knows has passed since the renewer was given the time.
            None => Some(kept.shared.loss().unwrap_or(Loss::Deadline)),
            loss => loss,
        };
        if let Some(loss) = loss {
            kept.shared.lose(loss);
            if let Some(session) = kept.lease.session_unless_ended(Some(loss)) {
                session.forbid_end();
            }
            tracing::warn!(resource = %kept.lease.resource, %loss, "a lock was lost");
            self.forget(kept.lock);
        } else if facts.is_final && !was_final {
            tracing::warn!(resource = %kept.lease.resource, "a lock is near the limit on holding it");
        }
    }
}

/// The leases aren't renewed any more, so callers on other runtimes that wait for a loss are notified now.
impl Drop for Keeper {
    fn drop(&mut self) {
        for (key, facts) in self.renewer.give_up() {
            self.publish(key, facts);
        }
    }
}
