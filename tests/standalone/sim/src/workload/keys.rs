//! Starts the Redis, etcd and ZooKeeper clients of a run, and has the code that they share.

mod etcd;
mod grpc;
mod import;
mod import_record;
mod recipes;
mod record;
mod redis;
mod redlock;
mod resp;
mod rivals;
mod store;
mod watcher;
mod znode_record;
mod zookeeper;

pub(crate) use import_record::{ImportCopy, RecordedImport};
pub(super) use record::KeyHistory;
pub(crate) use record::{
    Count, KeyClaim, KeyHold, KeyRecord, LifeOf, NameSet, PromisedLife, RangePick, SeenKey, Sighting,
    WatchRecord,
};
pub(crate) use znode_record::{ZnodeEventType, ZnodeHeard, ZnodeHold, ZnodeShown, ZnodeSighting, ZnodeWatch};

use super::holders::{HolderContext, SHORT_HOLDS};
use super::kinds::WantedLocks;
use super::recording_client::now_us;
use super::store::SentWrite;
use super::{jobs, restart_until_calm};
use crate::network::{CLIENTS, HostNetwork, SimStream};
use crate::randomness::Seeded;
use crate::report::{FederationStep, KeyUse, RarePath};
use crate::simulation::Simulation;
use import_record::SwitchedImport;
use kunci_api::wire::import::OldSystem;
use std::io;
use std::sync::MutexGuard;
use std::time::Duration;
use tokio::task::JoinSet;

/// The number of Redis clients with one address, and of those with three.
const REDIS_CLIENTS: u64 = 2;
/// The number of etcd clients that lock.
const ETCD_CLIENTS: u64 = 3;
/// The number of ZooKeeper clients.
const ZOOKEEPER_CLIENTS: u64 = 4;
/// The prefix of the names that only Redis and etcd clients lock.
const KEYS_ONLY: &str = "keys/";
/// The counter of the Redis clients.
pub(crate) const COUNTER: &str = "counters/0";
/// The prefix of the lists with which releases wake waiters.
pub(crate) const WAKE_UPS: &str = "wake/";
/// The key for which each node answers as a server of Redlock.
pub(crate) const REDLOCK: &str = "redlock/0";
/// The name of the lock whose clients queue with a key each.
const QUEUE: &str = "queue/0";
/// Clients begin their jobs at multiples of this time, so that some requests arrive during the same commit.
const BEAT_US: u64 = 400_000;
/// How long a client waits for a connection.
const CONNECT_WITHIN: Duration = Duration::from_millis(500);

/// Starts the clients, if the run's plan says so.
pub(super) fn begin(shared: &HolderContext, clients: &mut JoinSet<()>) {
    import::begin(shared, clients);
    if shared.sim.plan().has_znodes {
        for number in 1..=ZOOKEEPER_CLIENTS {
            clients.spawn(live(shared.clone(), format!("z{number}"), zookeeper::work));
        }
        clients.spawn(live(shared.clone(), "rival".to_owned(), zookeeper::rival));
        if rivals::take_part(shared.sim.plan()) {
            clients.spawn(live(shared.clone(), "queuer".to_owned(), rivals::queue_through_etcd));
            clients.spawn(live(shared.clone(), "closer".to_owned(), rivals::close_now_and_then));
        }
    }
    if !shared.sim.plan().has_keys {
        return;
    }
    for number in 1..=REDIS_CLIENTS {
        clients.spawn(live(shared.clone(), format!("r{number}"), redis::work));
    }
    for number in 1..=ETCD_CLIENTS {
        clients.spawn(live(shared.clone(), format!("e{number}"), recipes::work));
    }
    // Redlock and the checks of watches need a lone cluster.
    if shared.sim.plan().cells.is_some() {
        clients.spawn(live(shared.clone(), "counter".to_owned(), redis::count_across_cells));
        clients.spawn(live(shared.clone(), "writer".to_owned(), store::work));
        return;
    }
    for number in 1..=REDIS_CLIENTS {
        clients.spawn(live(shared.clone(), format!("l{number}"), redlock::work));
    }
    clients.spawn(live(shared.clone(), "w1".to_owned(), watcher::work));
}

async fn live<F>(shared: HolderContext, name: String, work: fn(KeyClient) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    restart_until_calm(&shared.sim, &name, |host, life| {
        let name = format!("{name}.{life}");
        let random = shared.sim.random(&name);
        work(KeyClient { link: KeyLink { shared: shared.clone(), host, name }, random })
    })
    .await;
}

/// One process of a client, from its start to its death, and its random choices.
struct KeyClient {
    link: KeyLink,
    random: Seeded,
}

/// A client's access to the record, and to the nodes of one cluster.
#[derive(Clone)]
struct KeyLink {
    shared: HolderContext,
    host: HostNetwork,
    name: String,
}

impl KeyLink {
    fn sim(&self) -> &Simulation {
        &self.shared.sim
    }

    fn has_cells(&self) -> bool {
        self.sim().plan().cells.is_some()
    }

    fn now_us(&self) -> u64 {
        now_us(self.sim())
    }

    fn record(&self) -> MutexGuard<'_, KeyRecord> {
        self.shared.keys.lock()
    }

    fn count(&self, used: KeyUse) {
        self.sim().counts().add_key_use(used);
    }

    fn tell(&self, what: impl FnOnce() -> String) {
        self.sim().trace().tell(&self.name, what);
    }

    /// Reports an answer that the protocol doesn't have for this request.
    fn nonsense(&self, what: impl std::fmt::Debug) {
        self.sim().broken("every_answer", || format!("{} is answered {what:?}", self.name));
    }

    /// The import for whose names clients come to kunci now.
    fn switched_import(&self) -> Option<SwitchedImport> {
        self.record().imports.switched.clone()
    }

    /// Notes that the client is about to ask for a name of that import.
    fn asks_of(&self, import: &SwitchedImport) {
        let is_unfinished = self.record().imports.all[import.number].finished.is_none();
        self.sim().counts().add_path(RarePath::ImportMet, u64::from(is_unfinished));
    }

    /// Records a number from the counter of that import, or a sequence number under its lock.
    fn counted_in(&self, import: &SwitchedImport, number: u64) {
        self.sim().counts().add_path(RarePath::CountAfterImport, 1);
        self.record().imports.all[import.number].numbers.push(number);
    }

    /// Connects to any node.
    async fn connect(&self, random: u64) -> io::Result<SimStream> {
        let names = self.sim().names();
        let node = names.get(random as usize % names.len().max(1)).ok_or(io::ErrorKind::NotFound)?;
        self.tell(|| format!("connects to {node}"));
        let address = format!("{node}:{CLIENTS}");
        let stream = kunci_process::timeout(CONNECT_WITHIN, self.host.connect(&address)).await;
        // If the cluster was lost meanwhile, its successor may have the address.
        stream.ok().filter(|_| !self.sim().names().is_empty()).ok_or(io::ErrorKind::TimedOut)?
    }

    /// Records what a call that has just ended says about the state of some keys.
    fn saw(&self, began_us: u64, names: NameSet, claim: KeyClaim, revision: Option<u64>) {
        let (who, during_us) = (self.name.clone(), began_us..self.now_us());
        self.tell(|| format!("sees {claim:?} of {names:?} at revision {revision:?}"));
        self.record().sightings.push(Sighting {
            who,
            place: self.sim().place(),
            during_us,
            names,
            claim,
            revision,
        });
    }

    /// Records that the client holds a lock from now on. Returns the number of that hold.
    fn holds(&self, lock: &str, key: SeenKey, life: LifeOf, asked_us: u64) -> usize {
        self.tell(|| format!("holds {lock} by {key:?}"));
        let (who, lock, answered_us) = (self.name.clone(), lock.to_owned(), self.now_us());
        let mut record = self.record();
        record.holds.push(KeyHold { who, lock, key, life, asked_us, answered_us, ending_us: u64::MAX });
        record.holds.len() - 1
    }

    /// Records that the client is about to end a hold.
    fn lets_go(&self, hold: usize) {
        let now_us = self.now_us();
        let hold = &mut self.record().holds[hold];
        hold.ending_us = hold.ending_us.min(now_us);
    }
}

impl KeyClient {
    fn is_finished(&self) -> bool {
        self.link.shared.finish.is_finished()
    }

    fn percent(&mut self, of_hundred: u64) -> bool {
        self.random.below(100) < of_hundred
    }

    async fn pause(&mut self, from_ms: u64, to_ms: u64) {
        kunci_process::sleep(Duration::from_millis(self.random.between(from_ms, to_ms))).await;
    }

    /// In a federation, turns to the cell that has a name or last had it, and now and then to any cell. These protocols aren't
    /// routed between cells. Returns whether that is another cell than before.
    fn turn_to(&mut self, name: &str) -> bool {
        if !self.link.has_cells() {
            return false;
        }
        let owner = self.link.sim().ledger().last_owner(name).filter(|_| self.random.below(10) > 0);
        self.turn_to_place(owner)
    }

    /// Turns to the cluster at this place if it is in use, and otherwise to any that is.
    fn turn_to_place(&mut self, place: Option<usize>) -> bool {
        let (cells, before) = (self.link.sim().announced(), self.link.sim().place());
        if let Some(cell) = cells.iter().find(|cell| Some(cell.place()) == place).or(self.random.pick(&cells))
        {
            self.link.shared.sim = cell.clone();
        }
        self.link.sim().place() != before
    }

    /// Pauses, and turns to the cell of a name. If a cell seals or takes over its namespace meanwhile, the client turns to that
    /// cell at once. Returns whether that is another cell than before.
    async fn pause_and_follow(&mut self, name: &str) -> bool {
        let mut changes = self.link.sim().ledger().owner_changes();
        let next_change = async {
            loop {
                let (place, namespace) = changes.recv().await.ok()?;
                if name.starts_with(namespace) {
                    return Some(place);
                }
            }
        };
        let pause = Duration::from_millis(self.random.between(100, 1_000));
        let Ok(Some(place)) = kunci_process::timeout(pause, next_change).await else {
            return self.turn_to(name);
        };
        if self.link.sim().ledger().is_sealed(name) {
            self.link.sim().counts().add_cell_step(FederationStep::AskedWhileSealed);
        }
        self.turn_to_place(Some(place))
    }

    async fn next_beat(&self) {
        kunci_process::sleep(Duration::from_micros(BEAT_US - self.link.now_us() % BEAT_US)).await;
    }

    /// The name of a lock that is one key. At least half of them are names that HTTP and native clients ask for too.
    fn lock_name(&mut self) -> String {
        if let Some(import) =
            self.link.switched_import().filter(|import| import.system != OldSystem::ZooKeeper)
            && self.percent(20)
        {
            self.link.asks_of(&import);
            return import.lock();
        }
        let sim = self.link.sim();
        match self.random.below(6) {
            0 => format!("{}{}", jobs::plain_prefix(sim), self.random.below(jobs::HOT)),
            1 => WantedLocks::drawn(&jobs::mixed_prefix(sim), &mut self.random).resource,
            2 => WantedLocks::drawn(SHORT_HOLDS, &mut self.random).resource,
            _ => format!("{KEYS_ONLY}{}", self.random.below(2)),
        }
    }

    /// Writes to the protected store under the token of a hold, if the client knows it. The write may arrive after the
    /// hold's end.
    fn write(&mut self, hold: usize, owner: String) {
        let KeyHold { lock, key, .. } = self.link.record().holds[hold].clone();
        let Some(token) = key.token else { return };
        let after_ms = if self.percent(15) { self.random.below(4_000) } else { self.random.below(20) };
        let write = SentWrite { resource: lock, held_name: key.name, token, grant_token: token, who: owner };
        self.link.shared.send(write, after_ms);
    }
}
