//! Programs that use the product's own client with sessions. Each holds several locks at a time in two sessions, and has the faults
//! of every program. Most run under a guardian. An operator ends their leases and sessions.

mod guardian;
mod operator;
mod trials;

pub(super) use operator::Operator;
pub(crate) use trials::run as run_trial;

use super::holders::{self, HolderContext, ProgramProcess, SURVIVES};
use super::kinds::{CLOSED_MS_MAX, WantedLocks};
use crate::invariants::renewing_holder::{self, LostLock};
use crate::invariants::session_leaks::UnheldLeases;
use crate::invariants::session_losses::MissingLeases;
use crate::randomness::Seeded;
use crate::report::RarePath;
use guardian::Guardian;
use kunci_client::{Client, Ending, HeldLock, Loss};
use kunci_oracle::AskedMode;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// The prefix of their resources. No other client uses these, since only the checks of sessions allow for an operator's force.
pub(crate) const SESSION_HOLDS: &str = "kept/";
/// The number of programs.
const PROGRAMS: u64 = 2;
/// The number of a program's tasks that contend for locks. One more holds a lock of its own for long.
const CONTENDERS: u64 = 2;
/// The interval at which the leader's table is compared with the programs' beliefs, once the faults are over.
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// Starts the programs and the operator, if the run's plan says so.
pub(super) fn begin(shared: &HolderContext, clients: &mut JoinSet<()>) {
    if shared.sim.plan().sessions.is_none() {
        return;
    }
    for number in 1..=PROGRAMS {
        clients.spawn(live(shared.clone(), format!("s{number}")));
    }
    clients.spawn(operator::work(shared.clone()));
    if shared.sim.plan().cells.is_none() {
        clients.spawn(look(shared.clone()));
    }
}

/// Runs one process after another, until the time of faults is over.
async fn live(shared: HolderContext, name: String) {
    let mut random = shared.sim.random(&format!("fate of {name}"));
    for life in 1_u64.. {
        let title = format!("{name}.{life}");
        let guardian = (random.below(4) > 0).then(|| Guardian::of(&shared.sim, &title));
        let work = |process, _| Program { shared: shared.clone(), title, process }.work();
        if !holders::live_once(&shared.sim, (&name, life), &mut random, work).await {
            return;
        }
        // Sometimes the guardian dies too.
        if let Some(guardian) = guardian.filter(|_| random.below(4) > 0) {
            tokio::spawn(async move { guardian.end_sessions(SURVIVES).await });
        }
        sleep(Duration::from_millis(random.below(2_000))).await;
        if shared.finish.is_finished() {
            return;
        }
    }
}

/// Compares the leader's table with the programs' beliefs while there are no faults.
async fn look(shared: HolderContext) {
    let (sim, mut unheld, mut missing) = (&shared.sim, UnheldLeases::default(), MissingLeases::default());
    while timeout(LOOK_EVERY, shared.finish.finished()).await.is_err() {
        let Some((.., replica)) = sim.leader().filter(|_| shared.finish.is_still_well()) else { continue };
        let beliefs = shared.beliefs.ask();
        replica.local_view(|table| {
            unheld.check(sim, table, &beliefs);
            missing.check(sim, table, &beliefs);
        });
    }
}

/// One process of a program.
struct Program {
    shared: HolderContext,
    /// The name of the process, which is also the owner of its leases.
    title: String,
    process: ProgramProcess,
}

impl Program {
    fn tell(&self, what: impl FnOnce() -> String) {
        self.shared.sim.trace().tell(&self.title, what);
    }

    async fn work(self) {
        let builder = || holders::builder(&self.shared.sim, &self.title).sessions(true);
        let Some((client, _)) = holders::connect(&self.shared, builder).await else { return };
        let mut random = self.shared.sim.random(&self.title);
        let ttls = [random.between(1_500, 3_000), random.between(9_000, 12_000)].map(Duration::from_millis);
        let tasks =
            (0..=CONTENDERS).map(|task| self.hold_in_turn(&client, task, ttls, Seeded::new(random.bits())));
        futures::future::join_all(tasks).await;
        client.close().await;
    }

    async fn hold_in_turn(
        &self,
        client: &Client,
        task: u64,
        [short, long]: [Duration; 2],
        mut random: Seeded,
    ) {
        while !self.shared.finish.is_finished() {
            self.shared.sim.rest().await;
            let (wanted, hold_ms_max) = if task == 0 {
                // Long enough to reach the shortest hold limit.
                (WantedLocks::exclusive(format!("{SESSION_HOLDS}{}", self.title)), 25_000)
            } else {
                (WantedLocks::drawn(SESSION_HOLDS, &mut random), 1_200)
            };
            let ttl = if random.below(2) == 0 { short } else { long };
            let delay = if random.below(6) == 0 { Duration::from_millis(300) } else { Duration::ZERO };
            let wait = Duration::from_millis(random.between(500, 6_000));
            let asked = wanted.request(client).ttl(ttl).lock_delay(delay);
            self.shared.sim.counts().operations += 1;
            match holders::acquire(asked, wait, &mut random).await {
                Some(Ok(lock)) => {
                    let (lock, time) = (Arc::new(lock), Duration::from_millis(random.below(hold_ms_max)));
                    self.hold(&lock, (wanted.mode, ttl), time).await;
                    if let Some(lock) = Arc::into_inner(lock) {
                        self.let_go(lock, ttl, &mut random).await;
                    }
                }
                Some(Err(error)) => self.tell(|| format!("doesn't get {}: {error}", wanted.resource)),
                None => self.tell(|| format!("drops its acquire of {}", wanted.resource)),
            }
            kunci_process::sleep(Duration::from_millis(random.between(50, 600))).await;
        }
    }

    /// Holds a lock until `time` has passed, the lock is lost, or the load finishes.
    async fn hold(&self, lock: &Arc<HeldLock>, (mode, ttl): (AskedMode, Duration), time: Duration) {
        let (shared, resource, token) = (&self.shared, lock.resource().as_str(), lock.grant_token().get());
        self.tell(|| format!("holds {resource} with token {token}"));
        shared.beliefs.add(&self.process, &self.title, (mode, ttl), lock);
        super::check_beliefs(shared);
        // A lock inherits its session's deadline, which an earlier fault may have brought near.
        let was_well = shared.finish.is_well() && ttl >= SURVIVES && lock.remaining() > ttl / 2;
        let loss = tokio::select! {
            biased;
            loss = lock.lost() => loss,
            _ = kunci_process::timeout(time, shared.finish.finished()) => return,
        };
        self.tell(|| format!("lost {resource} with token {token}: {loss}"));
        shared.sim.counts().add_path(RarePath::LossListed, u64::from(loss == Loss::Ended(Ending::Unknown)));
        if loss == Loss::Deadline {
            let (who, served_for) = (self.title.as_str(), Duration::ZERO);
            let lost = LostLock { who, resource, token, loss, was_well, was_frozen: false, served_for };
            renewing_holder::check(&shared.sim, &lost);
        }
    }

    async fn let_go(&self, lock: HeldLock, ttl: Duration, random: &mut Seeded) {
        let (resource, token) = (lock.resource().to_string(), lock.grant_token());
        self.shared.sim.counts().operations += 1;
        let (how, ended) = match random.below(10) {
            0 | 1 => return self.tell(|| format!("drops {resource} with token {token}")),
            // Nobody adopts the new lease, so it holds the resource outside of any session until it expires.
            2 if ttl < SURVIVES => ("transferred", lock.transfer("nobody").await.map(drop)),
            3 => {
                let closed_for = Duration::from_millis(random.between(500, CLOSED_MS_MAX));
                ("released and closed", lock.release_and_stay_closed(closed_for).await)
            }
            _ => ("released", lock.release().await),
        };
        self.tell(|| format!("{how} {resource} with token {token}: {ended:?}"));
    }
}
