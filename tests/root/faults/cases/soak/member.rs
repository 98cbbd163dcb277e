//! One client of a thousand: what it does, round after round, until the soak ends.

use super::beliefs::Beliefs;
use super::renewals::Renewals;
use super::tally::Tally;
use crate::clock::ms;
use crate::testbed::address;
use kunci_client::{Certainty, Client, Error, ErrorKind, HeldLock, InDoubt};
use kunci_harness::HANG;
use kunci_oracle::Random;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// Resources that everybody wants.
const HOT: u64 = 60;

/// What all clients share.
#[derive(Clone, Default)]
pub(super) struct Shared {
    pub(super) ended: CancellationToken,
    pub(super) beliefs: Arc<Beliefs>,
    pub(super) renewals: Renewals,
    pub(super) tally: Arc<Tally>,
}

/// A client and its random number generator.
pub(super) struct Member {
    shared: Shared,
    number: u64,
    random: Random,
    client: Client,
}

impl Shared {
    /// Connects the client with this number, and retries if a node has just been killed.
    async fn connect(&self, number: u64) -> Client {
        loop {
            let name = format!("member-{number}");
            let counted = kunci_process::Host::default().with_network(self.renewals.clone()).start(&name);
            // Only the network belongs to the test. This clock is created outside it, so it runs on the machine's boot clock.
            let clock = kunci_client::unstable::MovableClock::default();
            match counted
                .enter(Client::builder)
                .clock(clock)
                .owner(name)
                .connect([1, 2, 3].map(|node| address(node).to_string()))
                .await
            {
                Ok(client) => return client,
                Err(error) => self.tally.failed(&error),
            }
            sleep(Duration::from_millis(500)).await;
        }
    }
}

/// Runs one client until the soak test ends. It leaves no lease or waiter behind.
pub(super) async fn live(shared: Shared, number: u64) {
    let mut random = Random::new(crate::seed(), number);
    sleep(ms(random.between(0, 3_000))).await;
    let client = shared.connect(number).await;
    let mut member = Member { shared, number, random, client };
    while !member.shared.ended.is_cancelled() {
        member.round().await;
        let pause = ms(member.random.between(2_000, 16_000));
        member.shared.ended.run_until_cancelled(sleep(pause)).await;
        if member.random.percent(1) {
            member.client.close().await;
            member.client = member.shared.connect(number).await;
            member.shared.tally.add("clients made anew");
        }
    }
    member.client.close().await;
}

impl Member {
    async fn round(&mut self) {
        match self.random.between(0, 99) {
            0..30 => self.own().await,
            30..75 => self.hot().await,
            75..87 => self.abandoned().await,
            87..92 => self.several().await,
            _ => self.tried().await,
        }
    }

    /// A lock that nobody else wants, held for longer than its lease lasts: it has to be renewed.
    async fn own(&mut self) {
        let ttl = ms(self.random.between(2_000, 10_000));
        let hold = ms(self.random.between(1_000, 20_000));
        let request = self.client.lock(format!("soak/own/{}", self.number)).ttl(ttl).wait(secs(10));
        let acquired = timeout(secs(10) + HANG, request.acquire()).await;
        self.use_it(acquired.map_err(|_| "an acquire"), "own", ttl, hold).await;
    }

    /// A lock that many want, mostly for a moment and sometimes for longer.
    async fn hot(&mut self) {
        let ttl = ms(self.random.between(2_000, 3_000));
        let hold = if self.random.percent(5) { (2_500, 5_000) } else { (0, 200) };
        let hold = ms(self.random.between(hold.0, hold.1));
        let wait = ms(self.random.between(500, 8_000));
        let name = self.hot_name();
        let request = self.client.lock(name).ttl(ttl).wait(wait);
        let acquired = timeout(wait + HANG, request.acquire()).await;
        self.use_it(acquired.map_err(|_| "an acquire"), "hot", ttl, hold).await;
    }

    /// An acquire that is dropped while it waits, or just when it is granted.
    async fn abandoned(&mut self) {
        let time_limit = ms(self.random.between(0, 600));
        let name = self.hot_name();
        let request = self.client.lock(name).ttl(secs(2));
        match timeout(time_limit, request.acquire()).await {
            // The client has to cancel or release the request, whatever became of it on the server.
            Err(_) => self.shared.tally.add("waits given up"),
            Ok(acquired) => self.use_it(Ok(acquired), "in time", secs(2), Duration::ZERO).await,
        }
    }

    /// Several locks in one lease.
    async fn several(&mut self) {
        let names: BTreeSet<String> = (0..3).map(|_| self.hot_name()).collect();
        let wait = ms(self.random.between(1_000, 6_000));
        let request = self.client.locks(names).ttl(secs(3)).wait(wait);
        let acquired = timeout(wait + HANG, request.acquire()).await;
        let hold = ms(self.random.between(0, 100));
        self.use_it(acquired.map_err(|_| "an acquire of several locks"), "several", secs(3), hold).await;
    }

    /// A try, which doesn't wait for the lock.
    async fn tried(&mut self) {
        let name = self.hot_name();
        let request = self.client.lock(name).ttl(secs(2));
        let acquired = timeout(HANG, request.try_acquire()).await;
        self.use_it(acquired.map_err(|_| "a try"), "tried", secs(2), Duration::ZERO).await;
    }

    /// Holds a lock for some time, or until it is lost.
    async fn use_it(
        &mut self,
        acquired: Result<Result<HeldLock, Error>, &'static str>,
        how: &str,
        ttl: Duration,
        hold: Duration,
    ) {
        let lock = match acquired {
            Ok(Ok(lock)) => lock,
            Ok(Err(error)) => return self.failed(&error),
            Err(what) => return self.hangs(what),
        };
        let Some(belief) = self.shared.beliefs.begin(lock) else {
            return self.shared.tally.add("locks lost before they were used");
        };
        self.shared.tally.add(&format!("locks had: {how}"));
        match timeout(hold, self.shared.ended.run_until_cancelled(belief.lock().lost())).await {
            Ok(Some(loss)) => self.shared.tally.add(&format!("locks lost: {loss:?}")),
            Ok(None) | Err(_) => match belief.lock().check() {
                Err(InDoubt::Uncertain { .. }) => self.shared.tally.add("locks in doubt at their end"),
                Err(InDoubt::Lost(loss)) => self.shared.tally.add(&format!("locks lost: {loss:?}")),
                Ok(()) => {}
            },
        }
        let (lock, had) = self.shared.beliefs.end(belief);
        self.shared.renewals.was_held(had, ttl);
        self.give_back(lock).await;
    }

    async fn give_back(&mut self, lock: HeldLock) {
        if self.random.percent(30) {
            self.shared.tally.add("locks dropped");
            return drop(lock);
        }
        match timeout(HANG, lock.release()).await {
            Ok(Ok(())) => self.shared.tally.add("locks released"),
            Ok(Err(error)) => self.failed(&error),
            Err(_) => self.hangs("a release"),
        }
    }

    fn hot_name(&mut self) -> String {
        format!("soak/hot/{}", self.random.between(1, HOT))
    }

    /// An error that a fault explains is counted; any other is a violation.
    fn failed(&self, error: &Error) {
        use ErrorKind::{Held, LeaseEnded, Lost, TimedOut, Unavailable, Unreachable, WaitersAhead};
        self.shared.tally.failed(error);
        if !matches!(
            error.kind(),
            Held { .. }
                | WaitersAhead { .. }
                | LeaseEnded(_)
                | Lost(_)
                | TimedOut
                | Unavailable(_)
                | Unreachable
        ) {
            self.shared.beliefs.report(format!("nothing explains {error:?}"));
        }
        if matches!(error.kind(), TimedOut | Held { .. } | WaitersAhead { .. })
            && error.certainty() != Certainty::NotApplied
        {
            self.shared.beliefs.report(format!("a refusal that isn't certain: {error:?}"));
        }
    }

    fn hangs(&self, what: &str) {
        self.shared.beliefs.report(format!("{what} of member {} hasn't returned", self.number));
    }
}

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}
