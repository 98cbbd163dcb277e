//! The work of one HTTP client, one job after another.
//!
//! The jobs mix holds with single and batched renewals, waits, tries, cancels, lost answers, retries with the same request id on
//! another node, late proofs, and reads.

mod mixed;

use super::kinds::{CLOSED_MS_MAX, WantedLocks};
use super::recording_client::{RecordingClient, new_client};
use super::{LOCK_DELAY_MS_MAX, policy};
use crate::randomness::Seeded;
use crate::report::{KindUse, SentOver};
use crate::simulation::Simulation;
use kunci_oracle::{History, Operation, ParsedAnswer};
use std::time::Duration;

/// How often a call is repeated before its outcome stays unknown: about 15 s of a cluster without a leader.
const TRIES: u32 = 40;
/// How many of a hundred jobs lose an answer on purpose.
const LOST_ANSWERS: u64 = 10;
/// The percentage of requests that use their client's common owner name instead of a unique one.
const SHARED_OWNERS: u64 = 15;
/// The percentage of jobs before which a client changes the policy, if that client changes it at all.
const POLICY_CHANGES: u64 = 4;
/// The clients move to new resource names after this time, so that the history of each resource stays short.
const EPOCH: Duration = Duration::from_secs(15);
/// The number of contended resources, at any time, that are only used as plain exclusive locks. The oracle measures how fast they
/// pass to the next waiter.
pub(super) const HOT: u64 = 2;

/// One client and its random choices.
pub(super) struct Worker {
    sim: Simulation,
    number: u64,
    life: u64,
    /// How many requests it has made.
    requests: u64,
    caller: RecordingClient,
    random: Seeded,
    /// Whether this client changes the limits.
    changes_policy: bool,
    /// Whether the current job is about the resources with all kinds of locks.
    is_mixed: bool,
}

/// A lease that this client was granted.
struct HeldLease {
    /// Any one of its resources.
    resource: String,
    lease: String,
    ttl_ms: u64,
}

/// The current prefix of the contended resources that are only used as plain exclusive locks.
pub(super) fn plain_prefix(sim: &Simulation) -> String {
    format!("hot/{}-", epoch(sim))
}

/// The prefix of the contended resources with all kinds of locks, at this time.
pub(super) fn mixed_prefix(sim: &Simulation) -> String {
    format!("hot/mixed-{}-", epoch(sim))
}

fn epoch(sim: &Simulation) -> u64 {
    // In a federation the same names must be used before and after a move.
    if sim.plan().cells.is_some() { 0 } else { sim.began().elapsed().as_secs() / EPOCH.as_secs() }
}

impl Worker {
    pub(super) fn new(
        sim: &Simulation,
        number: u64,
        life: u64,
        host: crate::network::HostNetwork,
        history: &History,
    ) -> Self {
        let random = sim.random(&format!("client {number}.{life}"));
        let changes_policy = sim.random("policies").below(3) > 0;
        let caller = new_client(sim, number, host, history);
        Self { sim: sim.clone(), number, life, requests: 0, caller, random, changes_policy, is_mixed: false }
    }

    fn percent(&mut self, of_hundred: u64) -> bool {
        self.random.below(100) < of_hundred
    }

    async fn pause(&mut self, from_ms: u64, to_ms: u64) {
        let ms = self.random.between(from_ms, to_ms);
        kunci_process::sleep(Duration::from_millis(ms)).await;
    }

    /// The prefix of the resources that the current job contends for.
    fn prefix(&self) -> String {
        if self.is_mixed { mixed_prefix(&self.sim) } else { plain_prefix(&self.sim) }
    }

    fn hot(&mut self) -> WantedLocks {
        let prefix = self.prefix();
        if self.is_mixed {
            WantedLocks::drawn(&prefix, &mut self.random)
        } else {
            WantedLocks::exclusive(format!("{prefix}{}", self.random.below(HOT)))
        }
    }

    fn count(&self, kind: KindUse) {
        self.sim.counts().add_kind(SentOver::Http, kind);
    }

    /// Now and then sends a request whose answer is lost. The retry finds out the outcome.
    async fn lose_answer(&mut self, op: &Operation) {
        if self.percent(LOST_ANSWERS) {
            let within = Duration::from_millis(self.random.between(1, 12));
            drop(self.caller.once_within(op, within).await);
            self.caller.turn();
        }
    }

    async fn settle(&mut self, op: &Operation, tries: u32) -> Option<ParsedAnswer> {
        self.caller.settle(op, tries).await.map(|(parsed, _)| parsed)
    }

    /// Runs one random job, and pauses before the next.
    pub(super) async fn job(&mut self) {
        self.sim.rest().await;
        if self.percent(25) {
            self.caller.turn();
        }
        if self.changes_policy && self.percent(POLICY_CHANGES) {
            policy::change(&mut self.caller, &mut self.random).await;
        }
        self.is_mixed = self.percent(self.sim.plan().mixed_percent);
        match self.random.below(100) {
            0..22 => self.look().await,
            22..32 => self.give_up_waiting().await,
            32..38 if self.is_mixed => self.close().await,
            32..46 if !self.is_mixed => self.hold_many().await,
            46..52 if !self.is_mixed => self.hold_alone().await,
            _ => self.hold().await,
        }
        self.pause(0, 550).await;
    }

    /// The owner for the next request. A read of a queue shows owners, not requests, so most requests get a unique owner by which
    /// the checks can identify them. The rest share one, to test an owner that asks again while it still waits or holds.
    fn owner(&mut self) -> String {
        self.requests += 1;
        if self.percent(SHARED_OWNERS) {
            format!("client-{}", self.number)
        } else {
            format!("client-{}.{}.{}", self.number, self.life, self.requests)
        }
    }

    fn fresh_id(&mut self) -> String {
        format!("{:016x}{:016x}", self.random.bits(), self.random.bits())
    }

    fn acquire(&mut self, wanted: &WantedLocks, wait_ms: u64) -> Operation {
        let has_delay = self.percent(if self.is_mixed { 40 } else { 15 });
        Operation::Acquire {
            resource: wanted.resource.clone(),
            also: wanted.also.clone(),
            mode: wanted.mode,
            owner: self.owner(),
            request: self.fresh_id(),
            ttl_ms: self.random.between(1_000, 3_000),
            wait_ms,
            delay_ms: if has_delay { self.random.between(100, LOCK_DELAY_MS_MAX) } else { 0 },
        }
    }

    async fn hold(&mut self) {
        let wait_ms = if self.percent(70) { self.random.between(200, 6_000) } else { 0 };
        let wanted = self.hot();
        self.hold_as(&wanted, wait_ms).await;
    }

    /// Holds a lock on a resource that nobody else asks for.
    async fn hold_alone(&mut self) {
        let resource = format!("own/{}-{}", self.number, self.random.below(3));
        self.hold_as(&WantedLocks::exclusive(resource), 0).await;
    }

    async fn hold_as(&mut self, wanted: &WantedLocks, wait_ms: u64) {
        let op = &self.acquire(wanted, wait_ms);
        let Operation::Acquire { resource, also, ttl_ms, .. } = op else { return };
        self.lose_answer(op).await;
        let lease = match self.settle(op, TRIES).await {
            Some(ParsedAnswer::Granted { lease, token, epoch, .. }) => {
                wanted.count(&self.sim, SentOver::Http, (token, epoch));
                lease
            }
            Some(ParsedAnswer::Refused(refused)) if refused.code == "closed" => {
                return self.count(KindUse::MetClosure);
            }
            _ => return,
        };
        let resource = also.get(self.random.index(also.len() + 1)).unwrap_or(resource).clone();
        let mut mine = HeldLease { resource, lease, ttl_ms: *ttl_ms };
        while self.is_mixed && self.percent(15) {
            mine = self.transfer(mine).await;
        }
        if self.percent(10) {
            // The same request again gets the same lease.
            self.caller.turn();
            drop(self.settle(op, 3).await);
        }
        match self.random.below(100) {
            0..12 => self.forget(&mine).await,
            12..28 => self.keep(&mine).await,
            _ => {
                self.pause(0, 250).await;
                self.release(&mine).await;
            }
        }
        if self.percent(10) {
            // Retry the same request long after its lease has ended.
            self.pause(0, 2_000).await;
            self.caller.turn();
            drop(self.settle(op, 3).await);
        }
    }

    /// Holds for longer than the TTL.
    async fn keep(&mut self, mine: &HeldLease) {
        for _ in 0..self.random.between(1, 6) {
            kunci_process::sleep(Duration::from_millis(mine.ttl_ms / 3)).await;
            let renew = Operation::Renew { resource: mine.resource.clone(), lease: mine.lease.clone() };
            // Each attempt is short, so that several nodes can be asked before the lease ends.
            let within = Duration::from_millis(mine.ttl_ms / 4);
            match self.caller.settle_within(&renew, 6, within).await {
                Some((ParsedAnswer::Renewed { .. }, _)) | None => {}
                Some(_) => return,
            }
        }
        self.release(mine).await;
    }

    /// Lets the lease lapse; sometimes comes back too late, as a paused client does.
    async fn forget(&mut self, mine: &HeldLease) {
        if self.percent(50) {
            return;
        }
        self.pause(mine.ttl_ms + 200, mine.ttl_ms + 1_500).await;
        let renew = Operation::Renew { resource: mine.resource.clone(), lease: mine.lease.clone() };
        drop(self.settle(&renew, 3).await);
        self.release(mine).await;
    }

    async fn release(&mut self, mine: &HeldLease) {
        let close_ms =
            if self.is_mixed && self.percent(15) { self.random.between(1, CLOSED_MS_MAX) } else { 0 };
        let release =
            Operation::Release { resource: mine.resource.clone(), lease: mine.lease.clone(), close_ms };
        self.lose_answer(&release).await;
        if matches!(self.settle(&release, TRIES).await, Some(ParsedAnswer::Released { .. })) && close_ms > 0 {
            self.count(KindUse::StayClosed);
        }
    }

    /// Holds several resources of its own, and renews them with one call.
    async fn hold_many(&mut self) {
        let mut mine = Vec::new();
        for place in 0..self.random.between(2, 4) {
            let op = self.acquire(&WantedLocks::exclusive(format!("many/{}-{place}", self.number)), 0);
            let Operation::Acquire { resource, ttl_ms, .. } = &op else { return };
            if let Some(ParsedAnswer::Granted { lease, .. }) = self.settle(&op, 3).await {
                mine.push(HeldLease { resource: resource.clone(), lease, ttl_ms: *ttl_ms });
            }
        }
        let leases: Vec<_> = mine.iter().map(|mine| (mine.resource.clone(), mine.lease.clone())).collect();
        if leases.is_empty() {
            return;
        }
        for _ in 0..self.random.between(1, 3) {
            self.pause(200, 900).await;
            drop(self.caller.renew_all(&leases).await);
        }
        for mine in &mine {
            self.release(mine).await;
        }
    }

    /// Queues, hangs up, and cancels; a grant that came first is given back.
    async fn give_up_waiting(&mut self) {
        // Some requests ask for a long wait, although the client hangs up early.
        let most_ms = if self.percent(60) { 90_000 } else { 6_000 };
        let (wanted, wait_ms) = (self.hot(), self.random.between(500, most_ms));
        let op = self.acquire(&wanted, wait_ms);
        let Operation::Acquire { resource, owner, request, ttl_ms, .. } = &op else { return };
        // A client that hangs up at once may be granted the lock, and never learn of it.
        let is_hasty = self.percent(25);
        let within = Duration::from_millis(self.random.between(1, if is_hasty { 6 } else { 1_500 }));
        drop(self.caller.once_within(&op, within).await);
        self.caller.turn();
        if self.percent(if is_hasty { 80 } else { 40 }) {
            // The client leaves without a cancel.
            return;
        }
        let cancel =
            Operation::Cancel { resource: resource.clone(), owner: owner.clone(), request: request.clone() };
        if let Some(ParsedAnswer::Granted { lease, .. }) = self.settle(&cancel, TRIES).await {
            self.release(&HeldLease { resource: resource.clone(), lease, ttl_ms: *ttl_ms }).await;
        }
        if self.percent(40) {
            // After the cancel no grant may follow.
            drop(self.settle(&op, 3).await);
        }
    }

    async fn look(&mut self) {
        let resource = self.hot().resource;
        let op = match self.random.below(10) {
            0..6 => Operation::Status { resource },
            6..9 => Operation::Queue { resource },
            _ => Operation::List { prefix: "hot/".to_owned() },
        };
        drop(self.settle(&op, 5).await);
    }
}
