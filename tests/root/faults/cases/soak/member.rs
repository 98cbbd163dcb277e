//! One client of a thousand: what it does, round after round, until the soak ends.

use super::beliefs::Beliefs;
use super::renewals::Renewals;
use super::tally::Tally;
use crate::clock::now_us;
use kunci_client::{Certainty, Client, Error, ErrorKind, HeldLock, InDoubt};
use kunci_oracle::Random;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Resources that everybody wants.
const HOT: u64 = 60;
/// An acquire counts as hung once it has exceeded its wait by this much.
const HANGS_AFTER: Duration = Duration::from_secs(25);

/// What all clients share.
#[derive(Clone)]
pub(super) struct Shared {
    pub(super) endpoints: Vec<String>,
    pub(super) seed: u64,
    pub(super) ends_us: u64,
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
    fn is_over(&self) -> bool {
        now_us() >= self.ends_us
    }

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
                .connect(self.endpoints.clone())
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
    let mut random = Random::new(shared.seed, number);
    sleep(ms(random.between(0, 3_000))).await;
    let client = shared.connect(number).await;
    let mut member = Member { shared, number, random, client };
    while !member.shared.is_over() {
        member.round().await;
        let pause = ms(member.random.between(2_000, 16_000));
        member.spend(pause).await;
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
        let acquired = timeout(secs(10) + HANGS_AFTER, request.acquire()).await;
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
        let acquired = timeout(wait + HANGS_AFTER, request.acquire()).await;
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
        let acquired = timeout(wait + HANGS_AFTER, request.acquire()).await;
        let hold = ms(self.random.between(0, 100));
        self.use_it(acquired.map_err(|_| "an acquire of several locks"), "several", secs(3), hold).await;
    }

    /// A try, which doesn't wait for the lock.
    async fn tried(&mut self) {
        let name = self.hot_name();
        let request = self.client.lock(name).ttl(secs(2));
        let acquired = timeout(HANGS_AFTER, request.try_acquire()).await;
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
        self.shared.tally.got(&format!("locks had: {how}"));
        let left = self.shared.ends_us.saturating_sub(now_us());
        let hold = hold.min(Duration::from_micros(left));
        match timeout(hold, belief.lock().lost()).await {
            Ok(loss) => self.shared.tally.add(&format!("locks lost: {loss:?}")),
            Err(_) => match belief.lock().check() {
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
        match timeout(secs(6), lock.release()).await {
            Ok(Ok(())) => self.shared.tally.add("locks released"),
            Ok(Err(error)) => self.failed(&error),
            Err(_) => self.hangs("a release"),
        }
    }

    /// A pause that ends with the soak.
    async fn spend(&self, pause: Duration) {
        let left = self.shared.ends_us.saturating_sub(now_us());
        sleep(pause.min(Duration::from_micros(left))).await;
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

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}
