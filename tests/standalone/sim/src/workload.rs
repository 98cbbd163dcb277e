//! Runs the clients of a simulation, and has all their answers checked.

mod access;
mod beliefs;
mod finish;
mod fleets;
mod holders;
mod jobs;
mod keys;
mod kinds;
mod large_table;
mod latecomer;
mod long_waits;
mod policy;
mod pools;
mod recording_client;
mod service_probe;
mod sessions;
mod store;

pub(crate) use access::{
    AccessRecord, LEASES_MAX, LIMITED, rights_in, token as access_token, token_with_all_rights,
};
pub(crate) use beliefs::{Belief, Beliefs};
pub(crate) use fleets::{JOBS, run_trial as run_job_trial};
pub(crate) use keys::{
    COUNTER, Count, ImportCopy, KeyClaim, KeyHold, KeyRecord, LifeOf, NameSet, PromisedLife, REDLOCK,
    RecordedImport, SeenKey, Sighting, WAKE_UPS, WatchRecord, ZnodeEventType, ZnodeHeard, ZnodeHold,
    ZnodeShown, ZnodeSighting, ZnodeWatch,
};
#[cfg(kunci_inject)]
pub(crate) use large_table::PREFIX as LARGE_TABLE;
pub(crate) use long_waits::run as run_long_waits;
pub(crate) use policy::HOLD_MS_MIN;
pub(crate) use pools::POOLS;
pub(crate) use recording_client::now_us;
pub(crate) use sessions::{SESSION_HOLDS, run_trial as run_session_trial};
pub(crate) use store::Write;

use crate::invariants::{self, LoadRecord};
use crate::network::{HostEnd, HostNetwork};
use crate::simulation::Simulation;
use finish::Finish;
use holders::HolderContext;
use jobs::Worker;
use kunci_oracle::History;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// The longest lock-delay that a client asks for, in ms.
pub(crate) const LOCK_DELAY_MS_MAX: u64 = 600;
/// The number of HTTP clients.
const CALLERS: u64 = 5;
/// The number of programs with the product's own client.
const HOLDERS: u64 = 3;
/// The interval at which clients are asked which locks they believe they hold, to check that these don't conflict.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// How long clients may take to finish their work.
const FINISH_WITHIN: Duration = Duration::from_secs(60);

/// Lets clients work until the cluster has been healthy for a while, and checks all their answers.
pub(crate) async fn run(sim: Simulation) {
    let history = History::default();
    let shared = HolderContext {
        sim: sim.clone(),
        beliefs: Beliefs::default(),
        store: store::Store::default(),
        keys: keys::KeyHistory::default(),
        transferred: Arc::default(),
        finish: Finish::watch(&sim),
    };
    let mut clients = JoinSet::new();
    let access = access::begin(&sim, &shared.finish, &mut clients).await;
    for number in 1..=CALLERS {
        clients.spawn(call(sim.clone(), number, history.clone(), shared.finish.clone()));
    }
    for number in 1..=HOLDERS {
        clients.spawn(holders::live(shared.clone(), number));
    }
    clients.spawn(latecomer::work(sim.clone(), CALLERS + 1, history.clone(), shared.finish.clone()));
    if sim.plan().table_leases > 0 {
        clients.spawn(large_table::live(shared.clone()));
    }
    keys::begin(&shared, &mut clients);
    sessions::begin(&shared, &mut clients);
    pools::begin(&shared, &mut clients);
    fleets::begin(&sim, &shared.finish, &mut clients);
    let looking = tokio::spawn(look(shared.clone()));
    tokio::spawn(crate::bugs::provoke(sim.clone()));
    let all = async {
        while let Some(ended) = clients.join_next().await {
            if ended.is_err() {
                sim.broken("simulator", || "a client of the load panicked".to_owned());
            }
        }
    };
    shared.finish.finished().await;
    if timeout(FINISH_WITHIN, all).await.is_err() {
        sim.broken("l2_one_answer", || format!("clients didn't come to an end within {FINISH_WITHIN:?}"));
    }
    looking.abort();
    let well = shared.finish.well_us(&sim);
    let (calls, writes, access) = (history.calls(), shared.store.journal(), access.record());
    let keys = shared.keys.lock().clone();
    let retry_window_ms = sim.plan().constants.retry_window_ms;
    let counter_resets_us = sim.ledger().counter_resets_us.clone();
    let gathered = LoadRecord { calls, writes, access, keys, well, retry_window_ms, counter_resets_us };
    invariants::check_all(&sim, &gathered);
}

/// Runs one HTTP client, with all its restarts.
async fn call(sim: Simulation, number: u64, history: History, finish: Finish) {
    restart_until_calm(&sim, &format!("c{number}"), |host, life| {
        let (mut worker, finish) = (Worker::new(&sim, number, life, host, &history), finish.clone());
        async move {
            while !finish.is_finished() {
                worker.job().await;
            }
        }
    })
    .await;
}

/// Runs `work` in a client process that is paused, killed and restarted until the faults are over. `work` gets the host and the
/// number of the process.
async fn restart_until_calm<F>(sim: &Simulation, name: &str, work: impl Fn(HostNetwork, u64) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let mut random = sim.random(&format!("fate of {name}"));
    for life in 1_u64.. {
        let host = sim.network().attach_host(name);
        let title = format!("{name}.{life}");
        let process =
            crate::randomness::seeded_host(sim.plan().seed, &title).with_network(host.clone()).start(title);
        let running = process.spawn(work(host, life));
        loop {
            let quiet = Duration::from_millis(random.between(5_000, 40_000));
            if timeout(quiet, sim.calm().cancelled()).await.is_ok() {
                // The client finishes its work, and its last calls are checked like all others.
                if running.await.is_err() {
                    sim.broken("simulator", || format!("{name} panicked"));
                }
                return;
            }
            if random.below(3) == 0 {
                sim.network().detach_host(name, HostEnd::Process);
                process.kill();
                sim.trace().tell(name, || "dies".to_owned());
                break;
            }
            process.pause();
            sleep(Duration::from_millis(random.between(20, 5_000))).await;
            process.resume();
        }
        sleep(Duration::from_millis(random.below(1_000))).await;
    }
}

/// Checks the holders' beliefs at each interval.
async fn look(shared: HolderContext) {
    loop {
        sleep(LOOK_EVERY).await;
        if check_beliefs(&shared) {
            shared.sim.counts().overlap += LOOK_EVERY;
        }
    }
}

/// Checks which locks the clients believe they hold, and returns whether some conflict. In a run with Redis and etcd clients, it
/// also records the beliefs, to compare them later with those clients' locks.
fn check_beliefs(shared: &HolderContext) -> bool {
    let mut beliefs = shared.beliefs.ask();
    invariants::session_losses::check_against_log(&shared.sim, &mut beliefs);
    let overlaps = invariants::beliefs::check(&shared.sim, &beliefs);
    if shared.sim.plan().has_keys {
        let now_us = now_us(&shared.sim);
        let believed = beliefs.into_iter().filter(|belief| belief.is_promised);
        shared.keys.lock().beliefs.extend(believed.map(|belief| (now_us, belief)));
    }
    overlaps
}
