//! The keeper: the one background task of a client. It renews, releases and transfers leases, and cancels requests whose
//! callers have gone.
//!
//! The renewer decides when each lease is renewed.

use crate::clock::LeaseClock;
use crate::error::Error;
use crate::links::{Links, Round};
use crate::release;
use crate::renew;
use crate::renewer::{Granted, Key, Renewal, Renewer};
use crate::shared::Shared;
use crate::state::{Ending, LeaseEnded, LeaseFacts};
use crate::timing::Timing;
use crate::transfer::TransferOrder;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use kunci_process::Moment;
use kunci_types::{CloseFor, FencingToken, LeaseId, Owner, RequestId, ResourceName};
use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

/// The most leases for which an HTTP call stays open to learn of their end, since each call needs a connection. For other
/// leases, the next renewal reports the end.
const ENDS_HEARD_MAX: usize = 64;

/// The most entries of `early_ends`. If such a report is dropped, the lease's next renewal reports the end.
const EARLY_ENDS_MAX: usize = 256;

/// The most commands that are handled before the keeper looks for due renewals again.
const COMMANDS_AT_ONCE: usize = 64;

/// A command for the keeper. It may come from any thread, or from a destructor.
#[derive(Debug)]
pub(crate) enum KeeperCommand {
    /// Renew a granted lease from now on.
    Keep(Keep),
    /// Release a lease, and stop renewing it.
    Release {
        key: Key,
        lease: LeaseNames,
        close: Option<CloseFor>,
        reply: Option<oneshot::Sender<Result<(), Error>>>,
    },
    /// Count a lease as lost, and then transfer it.
    Transfer { key: Key, order: Box<TransferOrder> },
    /// Stop renewing a lease.
    Forget { key: Key },
    /// Cancel a request whose caller has gone.
    TakeBack(OpenRequest),
    /// Reply when all work in the background is done.
    Settle { reply: oneshot::Sender<()> },
}

/// What identifies a lease in a request.
#[derive(Clone, Debug)]
pub(crate) struct LeaseNames {
    pub(crate) resource: ResourceName,
    pub(crate) lease_id: LeaseId,
}

/// What identifies an acquire that may have reached a server, so that it can be cancelled.
#[derive(Clone, Debug)]
pub(crate) struct OpenRequest {
    pub(crate) resource: ResourceName,
    pub(crate) owner: Owner,
    pub(crate) request_id: RequestId,
    pub(crate) unclaimed: UnclaimedGrant,
}

/// What becomes of a grant that came before the cancel of its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UnclaimedGrant {
    /// It is released, so that others needn't wait for its TTL.
    Release,
    /// It is left to expire. The caller chose the request id, and may hold that very lease after repeating the request.
    Leave,
}

#[derive(Debug)]
pub(crate) struct Keep {
    pub(crate) key: Key,
    pub(crate) lease: LeaseNames,
    pub(crate) token: FencingToken,
    pub(crate) granted: Granted,
    pub(crate) shared: Arc<Shared>,
}

/// How to reach the keeper. Sending works on every thread, outside a runtime and while unwinding.
pub(crate) type Orders = mpsc::UnboundedSender<KeeperCommand>;

/// Starts a keeper, which ends when every handle is gone and its work is done. Called inside a runtime.
pub(crate) fn start(links: Links, clock: LeaseClock) -> Orders {
    // The queue needs no bound, because each lease or request causes only one order.
    let (orders, to_do) = mpsc::unbounded_channel();
    kunci_process::spawn(Keeper::new(links, clock).run(to_do));
    orders
}

struct ManagedLease {
    lease: LeaseNames,
    token: FencingToken,
    timing: Timing,
    shared: Arc<Shared>,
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
    kept: BTreeMap<Key, ManagedLease>,
    /// Renewals that are under way. The answer for a lease that was released meanwhile is ignored.
    renewals: FuturesUnordered<BoxFuture<'static, Option<(Key, Renewal, Round)>>>,
    /// Renewals that timed out and are repeated on another connection. Their late answers still count.
    late: FuturesUnordered<BoxFuture<'static, Option<(Key, Renewal, Round)>>>,
    /// The open HTTP calls that each wait for the end of a lease. Native connections report an end without a call.
    ends: FuturesUnordered<BoxFuture<'static, Option<(Key, Ending)>>>,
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
            renewals: FuturesUnordered::new(),
            late: FuturesUnordered::new(),
            ends: FuturesUnordered::new(),
            early_ends: VecDeque::new(),
            others: FuturesUnordered::new(),
            settling: Vec::new(),
        }
    }

    async fn run(mut self, mut orders: mpsc::UnboundedReceiver<KeeperCommand>) {
        let mut alarm = self.clock.alarm();
        let mut ended = self.links.ended();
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
                    Some(()) = self.others.next() => {
                        // One read of a connection usually ends many releases.
                        while let Some(Some(())) = self.others.next().now_or_never() {}
                    }
                    Some(ended) = ended.recv() => self.ended(ended),
                    Some(ended) = self.ends.next() => if let Some((key, how)) = ended {
                        self.ended_so(key, how);
                    },
                    // Commands are polled last, so that a flood of them doesn't delay renewals.
                    count = orders.recv_many(&mut commands, COMMANDS_AT_ONCE), if is_wanted => {
                        is_wanted = count > 0;
                        commands.drain(..).for_each(|command| self.handle(command));
                    }
                }
                self.look();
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
            KeeperCommand::Forget { key } => self.forget(key),
            KeeperCommand::Release { key, lease, close, reply } => {
                self.forget(key);
                let links = self.links.clone();
                self.others.push(Box::pin(async move {
                    let released = release::give_back(&links, &lease, close).await;
                    if let Some(reply) = reply {
                        let _ = reply.send(released);
                    }
                }));
            }
            KeeperCommand::Transfer { key, order } => {
                if let (Some(facts), Some(kept)) =
                    (self.renewer.ended(key, Ending::Transferred), self.kept.get(&key))
                {
                    kept.shared.publish(facts);
                }
                self.forget(key);
                self.others.push(Box::pin(order.run(self.links.clone())));
            }
            KeeperCommand::TakeBack(request) => {
                let links = self.links.clone();
                self.others.push(Box::pin(async move {
                    release::take_back(&links, &request).await;
                }));
            }
            KeeperCommand::Settle { reply } => self.settling.push(reply),
        }
    }

    fn keep(&mut self, keep: Keep) {
        let Keep { key, lease, token, granted, shared } = keep;
        self.renewer.keep(key, &granted);
        let mut kept = ManagedLease { lease, token, timing: granted.timing, shared, forgotten: None };
        if self.links.are_http() && self.ends.len() < ENDS_HEARD_MAX {
            let (links, lease, forgotten) = (self.links.clone(), kept.lease.clone(), kept.forgotten());
            self.ends.push(Box::pin(async move {
                let how = forgotten.run_until_cancelled(renew::ended(&links, &lease)).await?;
                Some((key, how))
            }));
        }
        self.kept.insert(key, kept);
        // A report from before the request is about another lease: a rebuilt cluster may use a token again.
        let is_it =
            |(ended, at): &&(LeaseEnded, Moment)| ended.token == token.get() && *at >= granted.time.sent_at;
        if let Some((ended, _)) = self.early_ends.iter().find(is_it).copied() {
            self.ended_so(key, ended.how);
        }
    }

    fn forget(&mut self, key: Key) {
        self.renewer.forget(key);
        if let Some(forgotten) = self.kept.remove(&key).and_then(|kept| kept.forgotten) {
            forgotten.cancel();
        }
    }

    /// Sends the renewals that are due, and publishes changes.
    fn look(&mut self) {
        let due = self.renewer.due(self.clock.now());
        for (key, facts) in due.changed {
            self.publish(key, facts);
        }
        debug_assert_eq!(
            self.kept.len(),
            self.renewer.count(),
            "a lease isn't renewed, or has no holder to tell"
        );
        for key in due.renew {
            debug_assert!(self.kept.contains_key(&key), "lease {key} is due, and its names are unknown");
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
        if self.others.is_empty() {
            for waits in self.settling.drain(..) {
                let _ = waits.send(());
            }
        }
    }

    /// Passes the result of a renewal to the renewer, and goes on waiting for its attempts that may still be answered.
    fn record(
        &mut self,
        renewal: Option<(Key, Renewal, Round)>,
        record: fn(&mut Renewer, Key, Renewal, Moment) -> Option<LeaseFacts>,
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
    fn ended(&mut self, ended: LeaseEnded) {
        let is_it = |(_, kept): &(&Key, &ManagedLease)| kept.token.get() == ended.token;
        if let Some(key) = self.kept.iter().find(is_it).map(|(key, _)| *key) {
            self.ended_so(key, ended.how);
        } else {
            self.early_ends.push_front((ended, self.clock.now()));
            self.early_ends.truncate(EARLY_ENDS_MAX);
        }
    }

    fn ended_so(&mut self, key: Key, how: Ending) {
        if let Some(facts) = self.renewer.ended(key, how) {
            self.publish(key, facts);
        }
    }

    fn publish(&mut self, key: Key, facts: LeaseFacts) {
        let Some(kept) = self.kept.get(&key) else { return };
        kept.shared.publish(facts);
        if let Some(loss) = facts.lost {
            tracing::warn!(resource = %kept.lease.resource, %loss, "a lock was lost");
            self.forget(key);
        } else if facts.is_final {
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
