//! Programs that use the product's own client. They hold locks of all kinds, pass them on to each other, are paused
//! for longer than their leases last, die, cancel requests, and write to the protected store.

mod fate;

pub(super) use fate::ProgramProcess;

use super::access;
use super::beliefs::Beliefs;
use super::finish::Finish;
use super::keys::KeyHistory;
use super::kinds::{CLOSED_MS_MAX, WantedLocks};
use super::recording_client::now_us;
use super::service_probe::ServiceProbe;
use super::store::{SentWrite, Store};
use crate::invariants::renewing_holder::{self, LostLock};
use crate::network::HostNetwork;
use crate::randomness::Seeded;
use crate::report::{KindUse, RarePath, SentOver};
use crate::simulation::Simulation;
use kunci_client::{Client, ClientBuilder, ErrorKind, HeldLock, InDoubt, LockRequest, State, Transferred};
use kunci_oracle::AskedMode;
use kunci_process::Moment;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::sleep;

/// The prefix of the resources for short holds, which are of all kinds.
pub(super) const SHORT_HOLDS: &str = "held/";
/// The owner of transferred leases, whichever program adopts them.
const HEIR: &str = "heir";
/// The number of contended resources for long holds, which are exclusive.
const RESOURCES: u64 = 2;
/// A lease of this TTL outlives any election, with time for a client to find the new leader.
pub(super) const SURVIVES: Duration = Duration::from_secs(9);
/// The fewest and most steps of some long holds. A step is a write and a pause of up to half the TTL, so a hold may outlast its
/// TTL.
const STEPS_OF_LONG: (u64, u64) = (2, 7);
/// The largest rate error of a program's clock, in millionths, as docs/guarantees.md states it.
const RATE_PPM: u64 = 500;

/// The parts that all programs share.
#[derive(Clone)]
pub(super) struct HolderContext {
    pub(super) sim: Simulation,
    pub(super) beliefs: Beliefs,
    pub(super) store: Store,
    pub(super) keys: KeyHistory,
    pub(super) finish: Finish,
    /// Leases that wait for a program to adopt them.
    pub(super) transferred: Arc<Mutex<Vec<(Transferred, AskedMode)>>>,
}

impl HolderContext {
    /// Sends a write to the protected store. It has left the program, so the program's death doesn't stop it.
    pub(super) fn send(&self, write: SentWrite, after_ms: u64) {
        let shared = self.clone();
        self.finish.deliver(async move {
            sleep(Duration::from_millis(after_ms)).await;
            let is_in = shared.store.write(&write, now_us(&shared.sim));
            shared.sim.counts().operations += 1;
            shared.sim.counts().add_path(RarePath::FencedWrite, u64::from(!is_in));
            let (what, SentWrite { resource, token, who, .. }) =
                (if is_in { "lets in" } else { "refuses" }, write);
            shared.sim.trace().tell("store", || format!("{what} token {token} of {who} for {resource}"));
        });
    }
}

/// The parameters of an acquire, which the program needs while it holds the lock.
struct HoldTerms {
    owner: String,
    mode: AskedMode,
    ttl: Duration,
}

/// Runs one process after another, with faults until the time of faults is over.
pub(super) async fn live(shared: HolderContext, number: u64) {
    let name = format!("h{number}");
    let mut random = shared.sim.random(&format!("fate of {name}"));
    for life in 1_u64.. {
        let work = |program, host| Holder::new(shared.clone(), &name, life, (program, host)).work();
        if !live_once(&shared.sim, (&name, life), &mut random, work).await {
            return;
        }
        sleep(Duration::from_millis(random.below(2_000))).await;
        if shared.finish.is_finished() {
            return;
        }
    }
}

/// Runs `work` in one process of a program, with faults. Returns whether a fault has killed it.
pub(super) async fn live_once<F: Future<Output = ()> + Send + 'static>(
    sim: &Simulation,
    (name, life): (&str, u64),
    random: &mut Seeded,
    work: impl FnOnce(ProgramProcess, HostNetwork) -> F,
) -> bool {
    let host = sim.network().attach_host(name);
    let title = format!("{name}.{life}");
    let process =
        crate::randomness::seeded_host(sim.plan().seed, &title).with_network(host.clone()).start(title);
    let rate = i32::try_from(random.below(2 * RATE_PPM + 1)).unwrap_or(0) - 500;
    process.set_rate(rate + crate::bugs::program_rate_ppm());
    sim.trace().tell(name, || format!("life {life} begins, its clock off by {rate} ppm"));
    let program = ProgramProcess::new(process.clone());
    let running = process.spawn(work(program.clone(), host));
    program.befall(sim, name, random).await;
    if process.is_killed() {
        return true;
    }
    // There are no more faults, so the program ends by itself.
    if running.await.is_err() {
        sim.broken("simulator", || format!("{name} panicked"));
    }
    false
}

/// The options that every client of the product needs in this run.
pub(super) fn builder(sim: &Simulation, owner: &str) -> ClientBuilder {
    let builder = Client::builder().owner(owner).best_effort(sim.plan().priority.is_some());
    match access::token(sim) {
        Some(token) => builder.access_token(token),
        None => builder,
    }
}

/// Connects a client of the product, and returns it with its endpoints; `None` if the load finishes first.
pub(super) async fn connect(
    shared: &HolderContext,
    builder: impl Fn() -> ClientBuilder,
) -> Option<(Client, Vec<String>)> {
    while !shared.finish.is_finished() {
        let mut endpoints = shared.sim.addresses();
        // In a federation, two programs of three know only one cell.
        let mut random = shared.sim.random(&format!("endpoints at {}", now_us(&shared.sim)));
        if let Some(home) = random.pick(&shared.sim.announced()).filter(|_| random.below(3) > 0) {
            endpoints.retain(|endpoint| endpoint.starts_with(home.letter()));
        }
        match builder().connect(endpoints.clone()).await {
            Ok(client) => return Some((client, endpoints)),
            Err(_) => kunci_process::sleep(Duration::from_millis(100)).await,
        }
    }
    None
}

/// Tries once, waits, or gives up while it waits. `None` if it has dropped the acquire.
pub(super) async fn acquire(
    asked: LockRequest,
    wait: Duration,
    random: &mut Seeded,
) -> Option<Result<HeldLock, kunci_client::Error>> {
    match random.below(10) {
        0 | 1 => Some(asked.try_acquire().await),
        2 => {
            let time_limit = Duration::from_millis(random.between(1, 1_500));
            kunci_process::timeout(time_limit, asked.wait(wait).acquire()).await.ok()
        }
        _ => Some(asked.wait(wait).acquire().await),
    }
}

struct Holder {
    shared: HolderContext,
    name: String,
    process: ProgramProcess,
    host: HostNetwork,
    /// The addresses that its client was given.
    endpoints: Vec<String>,
    /// When it began to ask for its current lock, by its own clock.
    asked_at: Moment,
    random: Seeded,
}

impl Holder {
    fn new(
        shared: HolderContext,
        name: &str,
        life: u64,
        (process, host): (ProgramProcess, HostNetwork),
    ) -> Self {
        let random = shared.sim.random(&format!("{name}.{life}"));
        Self {
            shared,
            name: name.to_owned(),
            asked_at: process.process.boot_now(),
            process,
            host,
            endpoints: Vec::new(),
            random,
        }
    }

    fn tell(&self, what: impl FnOnce() -> String) {
        self.shared.sim.trace().tell(&self.name, what);
    }

    fn count(&self, kind: KindUse) {
        self.shared.sim.counts().add_kind(SentOver::Native, kind);
    }

    fn transferred(&self) -> MutexGuard<'_, Vec<(Transferred, AskedMode)>> {
        self.shared.transferred.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn pause(&mut self, from_ms: u64, to_ms: u64) {
        let ms = self.random.between(from_ms, to_ms);
        kunci_process::sleep(Duration::from_millis(ms)).await;
    }

    async fn work(mut self) {
        let Some((client, endpoints)) = connect(&self.shared, || builder(&self.shared.sim, &self.name)).await
        else {
            return;
        };
        self.endpoints = endpoints;
        while !self.shared.finish.is_finished() {
            self.shared.sim.rest().await;
            self.asked_at = self.process.process.boot_now();
            let offered = self.transferred().pop();
            match offered {
                Some((lease, mode)) => self.adopt(&client, lease, mode).await,
                None => self.hold(&client).await,
            }
            self.pause(0, 300).await;
        }
        client.close().await;
    }

    async fn hold(&mut self, client: &Client) {
        // A long lease outlasts any election, so it must never be lost while the cluster answers its holder.
        let is_long = self.random.below(if self.shared.finish.is_well() { 3 } else { 6 }) == 0;
        let ttl_ms =
            if is_long { self.random.between(9_000, 12_000) } else { self.random.between(1_000, 3_000) };
        let ttl = Duration::from_millis(ttl_ms);
        let wanted = if is_long {
            WantedLocks::exclusive(format!("long/{}", self.random.below(RESOURCES)))
        } else {
            WantedLocks::drawn(SHORT_HOLDS, &mut self.random)
        };
        let WantedLocks { resource, mode, .. } = &wanted;
        let delay = if self.random.below(6) == 0 { Duration::from_millis(300) } else { Duration::ZERO };
        let wait = Duration::from_millis(self.random.between(500, 6_000));
        let asked = wanted.request(client).ttl(ttl).lock_delay(delay);
        self.shared.sim.counts().operations += 1;
        let Some(asked) = acquire(asked, wait, &mut self.random).await else {
            return self.tell(|| format!("drops its acquire of {resource}"));
        };
        match asked {
            Ok(lock) => {
                wanted.count(
                    &self.shared.sim,
                    SentOver::Native,
                    (lock.grant_token().get(), lock.token().get()),
                );
                self.use_lock(Arc::new(lock), &HoldTerms { owner: self.name.clone(), mode: *mode, ttl })
                    .await;
            }
            Err(error) => {
                if matches!(error.kind(), ErrorKind::ResourceClosed { .. }) {
                    self.count(KindUse::MetClosure);
                }
                self.tell(|| format!("doesn't get {resource}: {error}"));
            }
        }
    }

    async fn adopt(&mut self, client: &Client, lease: Transferred, mode: AskedMode) {
        let (token, terms) = (lease.grant_token, HoldTerms { owner: HEIR.to_owned(), mode, ttl: lease.ttl });
        self.shared.sim.counts().operations += 1;
        match client.adopt(lease).await {
            Ok(lock) => {
                self.count(KindUse::Transfer);
                self.use_lock(Arc::new(lock), &terms).await;
            }
            Err(error) => self.tell(|| format!("doesn't adopt token {token}: {error}")),
        }
    }

    async fn use_lock(&mut self, lock: Arc<HeldLock>, terms: &HoldTerms) {
        let ttl = terms.ttl;
        let (resource, token) = (lock.resource().to_string(), lock.grant_token().get());
        let was_well = self.shared.finish.is_well() && ttl >= SURVIVES;
        self.tell(|| format!("holds {resource} with token {token}"));
        self.shared.beliefs.add(&self.process, &self.name, (terms.mode, ttl), &lock);
        super::check_beliefs(&self.shared);
        let ttl_ms = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
        let witness = (ttl >= SURVIVES)
            .then(|| ServiceProbe::begin(&self.shared.sim, &self.host, &self.endpoints, &lock));
        let steps = match self.random.below(4) {
            0 | 1 if witness.is_some() => self.random.between(STEPS_OF_LONG.0, STEPS_OF_LONG.1),
            0 => self.random.between(4, 14),
            _ => self.random.between(0, 3),
        };
        for _ in 0..steps {
            if lock.check().is_err() && lock.state() == State::Lost {
                break;
            }
            self.write(&lock, &terms.owner, ttl_ms);
            self.pause(50, ttl_ms / 2).await;
        }
        if let Err(InDoubt::Lost(loss)) = lock.check() {
            self.tell(|| format!("lost {resource} with token {token}: {loss}"));
            let served_for = witness.as_ref().map(ServiceProbe::served_for).unwrap_or_default();
            let was_frozen = !self.process.frozen_since(self.asked_at).is_zero();
            let lost = LostLock {
                who: &self.name,
                resource: &resource,
                token,
                loss,
                was_well,
                was_frozen,
                served_for,
            };
            renewing_holder::check(&self.shared.sim, &lost);
        }
        self.shared.sim.counts().operations += 1;
        if let Some(lock) = Arc::into_inner(lock) {
            self.let_go(lock, terms).await;
        }
    }

    async fn let_go(&mut self, lock: HeldLock, terms: &HoldTerms) {
        let (resource, is_short) = (lock.resource().to_string(), terms.ttl < SURVIVES);
        let (how, ended) = match self.random.below(5) {
            0 => return self.tell(|| format!("drops {resource}")),
            1 if is_short => {
                let transferred = lock.transfer(HEIR).await;
                ("transferred", transferred.map(|lease| self.transferred().push((lease, terms.mode))))
            }
            2 if is_short => {
                let closed_for = Duration::from_millis(self.random.between(500, CLOSED_MS_MAX));
                let released = lock.release_and_stay_closed(closed_for).await;
                ("released and closed", released.inspect(|()| self.count(KindUse::StayClosed)))
            }
            _ => ("released", lock.release().await),
        };
        self.tell(|| format!("{how} {resource}: {ended:?}"));
    }

    /// Writes to the protected store. The write is in flight for a while, sometimes for longer than the lease lasts.
    fn write(&mut self, lock: &HeldLock, owner: &str, ttl_ms: u64) {
        let Some(resource) = self.random.pick(lock.resources()) else { return };
        let (token, grant_token) = (lock.token().get(), lock.grant_token().get());
        let ms =
            if self.random.below(10) == 0 { self.random.below(ttl_ms * 2) } else { self.random.below(20) };
        let (resource, held_name) = (resource.to_string(), resource.to_string());
        self.shared.send(SentWrite { resource, held_name, token, grant_token, who: owner.to_owned() }, ms);
    }
}
