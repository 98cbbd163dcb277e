//! What one client of the workload does, one job after another.

use super::kinds::{Kinds, Wanted};
use crate::client::{Caller, TRIES};
use crate::clock::{now_us, since};
use kunci_client::unstable::safety_margin;
use kunci_oracle::{AskedMode, Operation, ParsedAnswer, Random};
use std::time::Duration;
use tokio::time::sleep;

/// The percentage of calls whose response is lost on purpose.
const LOST_ANSWERS: u64 = 10;

/// The effects of faults that clients noticed in spite of their retries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    /// Calls that stayed undecided after all retries.
    unsettled: u64,
    /// Leases whose renewal was refused while their holder could still rely on them.
    lost: u64,
}

impl Tally {
    pub(super) fn plus(self, other: Self) -> Self {
        Self { unsettled: self.unsettled + other.unsettled, lost: self.lost + other.lost }
    }
}

/// One client and its random number generator.
pub(super) struct Worker {
    name: u64,
    caller: Caller,
    random: Random,
    kinds: Kinds,
    pub(super) tally: Tally,
}

/// A lease that this client was granted.
struct Mine {
    resource: String,
    lease: String,
    ttl_ms: u64,
}

impl Worker {
    pub(super) fn new(name: u64, kinds: Kinds, caller: Caller) -> Self {
        Self { name, caller, random: Random::new(crate::seed(), name), kinds, tally: Tally::default() }
    }

    /// Retries a call until its answer is final, at most `tries` times.
    async fn settle(&mut self, op: &Operation, tries: u32) -> Option<ParsedAnswer> {
        let settled = self.caller.settle(op, tries).await;
        if settled.is_none() && tries >= TRIES {
            self.tally.unsettled += 1;
        }
        settled.map(|(parsed, _)| parsed)
    }

    /// Decides, with this probability in percent, whether to do something that only a workload of all kinds does.
    fn mixes_in(&mut self, percent: u64) -> bool {
        self.kinds == Kinds::All && self.random.percent(percent)
    }

    /// Sometimes sends a call and disconnects. The call may have been applied, and the retry finds that out.
    async fn lose_answer(&mut self, op: &Operation, within_us_max: u64) {
        if self.random.percent(LOST_ANSWERS) {
            let within = Duration::from_micros(self.random.between(50, within_us_max));
            drop(self.caller.once_within(op, within).await);
        }
    }

    /// Picks one of a job's resources at random. A request or lease for several resources can be addressed by any of them.
    fn any_of(&mut self, wanted: &Wanted) -> String {
        let other = wanted.also.iter().find(|_| self.random.percent(40));
        other.unwrap_or(&wanted.resource).clone()
    }

    pub(super) async fn job(&mut self, wanted: &Wanted) {
        if self.random.percent(30) {
            self.caller.turn();
        }
        match self.random.between(0, 99) {
            0..20 => self.look(&wanted.resource).await,
            20..28 => self.give_up_waiting(wanted).await,
            _ => self.hold(wanted).await,
        }
    }

    fn acquire(&mut self, wanted: &Wanted) -> Operation {
        let wait_ms = if self.random.percent(65) { self.random.between(200, 3_000) } else { 0 };
        self.acquire_within(wanted, wait_ms)
    }

    fn acquire_within(&mut self, wanted: &Wanted, wait_ms: u64) -> Operation {
        Operation::Acquire {
            resource: wanted.resource.clone(),
            also: wanted.also.clone(),
            mode: wanted.mode,
            owner: format!("client-{}", self.name),
            request: self.random.request_id(),
            ttl_ms: self.random.between(1_000, 2_500),
            wait_ms,
            delay_ms: if self.random.percent(15) { self.random.between(100, 600) } else { 0 },
        }
    }

    async fn hold(&mut self, wanted: &Wanted) {
        let op = self.acquire(wanted);
        let Operation::Acquire { ttl_ms, .. } = op else { return };
        let asked_us = now_us();
        self.lose_answer(&op, 6_000).await;
        let Some(ParsedAnswer::Granted { lease, .. }) = self.settle(&op, TRIES).await else { return };
        let mut mine = Mine { resource: self.any_of(wanted), lease, ttl_ms };
        if self.random.percent(10) {
            // A client may repeat a granted acquire, and must get the same lease again.
            drop(self.settle(&op, 3).await);
        }
        if wanted.mode != AskedMode::Exclusive && self.random.percent(40) {
            self.join_in(wanted).await;
        }
        if self.mixes_in(15) {
            mine = self.transfer(mine).await;
        }
        // With all kinds of locks, long holds are made rarer. A request for several locks that waits behind one
        // blocks all its queues.
        let is_brief = self.mixes_in(60);
        match self.random.between(0, 99) {
            0..4 if !is_brief => self.forget(&mine).await,
            4..20 if !is_brief => self.keep(&mine, asked_us).await,
            _ => {
                let ms = self.random.between(0, 60);
                sleep(Duration::from_millis(ms)).await;
                self.release(&mine).await;
            }
        }
    }

    /// Briefly takes a second lease while this client holds the first. It doesn't wait: behind an exclusive
    /// waiter it would deadlock.
    async fn join_in(&mut self, wanted: &Wanted) {
        let op = self.acquire_within(wanted, 0);
        let Operation::Acquire { ttl_ms, .. } = op else { return };
        if let Some(ParsedAnswer::Granted { lease, .. }) = self.settle(&op, TRIES).await {
            self.release(&Mine { resource: wanted.resource.clone(), lease, ttl_ms }).await;
        }
    }

    /// Transfers the lease to another owner, and continues as that owner. If that is refused, it keeps the old lease.
    async fn transfer(&mut self, mine: Mine) -> Mine {
        let op = Operation::Transfer {
            resource: mine.resource.clone(),
            lease: mine.lease.clone(),
            to: format!("heir-{}", self.name),
            request: self.random.request_id(),
            ttl_ms: mine.ttl_ms,
        };
        self.lose_answer(&op, 6_000).await;
        let Some(ParsedAnswer::Granted { lease, .. }) = self.settle(&op, TRIES).await else { return mine };
        // The next node must refuse the old lease id too.
        self.caller.turn();
        drop(self.settle(&Operation::Renew { resource: mine.resource.clone(), lease: mine.lease }, 3).await);
        Mine { lease, ..mine }
    }

    /// Keeps the lease for a while by renewing it up to four times. Its TTL began at `sure_from_us` or later.
    async fn keep(&mut self, mine: &Mine, mut sure_from_us: u64) {
        let ttl = Duration::from_millis(mine.ttl_ms);
        for _ in 0..self.random.between(1, 4) {
            sleep(Duration::from_millis(mine.ttl_ms / 3)).await;
            let renew = Operation::Renew { resource: mine.resource.clone(), lease: mine.lease.clone() };
            // This timeout leaves time to try three nodes before the lease expires.
            let within = Duration::from_millis(mine.ttl_ms / 5);
            let asked_us = now_us();
            match self.caller.settle_within(&renew, 20, within).await {
                Some((ParsedAnswer::Renewed { .. }, _)) => sure_from_us = asked_us,
                None => {}
                Some(_) => {
                    self.tally.lost += u64::from(since(sure_from_us) + safety_margin(ttl) < ttl);
                    return;
                }
            }
        }
        self.release(mine).await;
    }

    /// Lets the lease lapse; sometimes comes back too late, as a paused client does.
    async fn forget(&mut self, mine: &Mine) {
        if self.random.percent(50) {
            return;
        }
        sleep(Duration::from_millis(mine.ttl_ms + self.random.between(200, 800))).await;
        let renew = Operation::Renew { resource: mine.resource.clone(), lease: mine.lease.clone() };
        drop(self.settle(&renew, 3).await);
        self.release(mine).await;
    }

    async fn release(&mut self, mine: &Mine) {
        let close_ms = if self.mixes_in(12) { self.random.between(50, 250) } else { 0 };
        let release =
            Operation::Release { resource: mine.resource.clone(), lease: mine.lease.clone(), close_ms };
        self.lose_answer(&release, 4_000).await;
        drop(self.settle(&release, TRIES).await);
    }

    /// Queues, hangs up, and cancels; a grant that came first is given back.
    async fn give_up_waiting(&mut self, wanted: &Wanted) {
        let op = self.acquire(wanted);
        let Operation::Acquire { owner, request, ttl_ms, .. } = &op else { return };
        let within = Duration::from_millis(self.random.between(1, 400));
        drop(self.caller.once_within(&op, within).await);
        let (owner, request) = (owner.clone(), request.clone());
        let cancel = Operation::Cancel { resource: self.any_of(wanted), owner, request };
        if let Some(ParsedAnswer::Granted { lease, .. }) = self.settle(&cancel, TRIES).await {
            self.release(&Mine { resource: wanted.resource.clone(), lease, ttl_ms: *ttl_ms }).await;
        }
        if self.random.percent(30) {
            // After the cancel no grant may follow.
            drop(self.settle(&op, 3).await);
        }
    }

    async fn look(&mut self, resource: &str) {
        let resource = resource.to_owned();
        let op = match self.random.between(0, 9) {
            0..6 => Operation::Status { resource },
            6..9 => Operation::Queue { resource },
            _ => Operation::List { prefix: "work/".to_owned() },
        };
        drop(self.settle(&op, 5).await);
    }
}
