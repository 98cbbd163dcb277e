//! One simulation run, from its seed to its last check.
//!
//! A cluster is formed, clients work, faults occur and end, and then the cluster must be healthy again.

mod clusters;
mod members;
mod observations;
mod processes;

use crate::bugs;
use crate::cells::{self, CellLedger};
use crate::faults;
use crate::invariants::apply_record::ApplyRecord;
use crate::invariants::job_ledger::JobLedger;
use crate::invariants::pool_ledger::PoolLedger;
use crate::log;
use crate::network::Network;
use crate::node::Machine;
use crate::plan::Plan;
use crate::randomness::{Seeded, on_seeded_thread};
use crate::report::{BrokenProperty, SimulationCounts, SimulationReport};
use crate::runtime;
use crate::trace::{Trace, TraceLines};
use crate::upgrade;
use crate::workload;
use clusters::SimulatedCluster;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

pub use observations::Observations;
pub use processes::{ClaimedMachine, Death};

/// How long a whole run may take, not counting its lull (a planned idle time). If it takes longer, some fault never ended.
const ENDS_WITHIN: Duration = Duration::from_secs(15 * 60);
/// How long the clients may take to finish after the last fault.
const WELL_WITHIN: Duration = Duration::from_secs(150);
/// How long the first members may take to become a cluster.
const FORMED_WITHIN: Duration = Duration::from_secs(60);

/// One run, and the one of its clusters that calls about machines and members refer to. A clone is another handle to the same.
#[derive(Clone)]
pub struct Simulation {
    inner: Arc<SimulationState>,
    cluster: Arc<SimulatedCluster>,
}

struct SimulationState {
    plan: Plan,
    trace: Trace,
    network: Network,
    clusters: Mutex<Vec<Arc<SimulatedCluster>>>,
    /// How many processes each removed machine has had.
    starts_of_removed: Mutex<BTreeMap<String, u64>>,
    counts: Mutex<SimulationCounts>,
    broken: Mutex<Vec<BrokenProperty>>,
    ledger: Mutex<CellLedger>,
    #[cfg_attr(not(kunci_inject), expect(dead_code, reason = "only the nodes' hooks report entries"))]
    jobs: Mutex<JobLedger>,
    #[cfg_attr(not(kunci_inject), expect(dead_code, reason = "only the nodes' hooks report entries"))]
    pools: Mutex<PoolLedger>,
    /// Whether the run is in its lull.
    is_lull: watch::Sender<bool>,
    /// Cancelled when all faults are over.
    calm: CancellationToken,
}

/// Runs the simulation of a seed on a thread of its own.
///
/// # Errors
/// When the simulator itself panics.
pub fn run(plan: &Plan, lines: TraceLines) -> Result<SimulationReport, String> {
    on_seeded_thread(plan.seed, || match runtime::of(plan.seed) {
        Ok(runtime) => {
            let report = runtime.block_on(Simulation::live(plan.clone(), lines));
            drop(runtime);
            report
        }
        Err(error) => Err(format!("make a runtime: {error}")),
    })?
}

impl Simulation {
    async fn live(plan: Plan, lines: TraceLines) -> Result<SimulationReport, String> {
        bugs::begin(plan.bug);
        let trace = Trace::new(lines);
        let _logging = log::into(&trace, lines);
        let network = Network::new(plan.seed, plan.quality, trace.clone());
        let cluster = SimulatedCluster::first();
        let sim = Self {
            inner: Arc::new(SimulationState {
                plan,
                trace,
                network,
                clusters: Mutex::new(vec![Arc::clone(&cluster)]),
                starts_of_removed: Mutex::default(),
                counts: Mutex::default(),
                broken: Mutex::default(),
                ledger: Mutex::default(),
                jobs: Mutex::default(),
                pools: Mutex::default(),
                is_lull: watch::Sender::new(false),
                calm: CancellationToken::new(),
            }),
            cluster,
        };
        #[cfg(kunci_inject)]
        let _looking = crate::invariants::apply_record::WatcherGuard::at(&sim);
        tokio::spawn(sim.network().clone().run());
        let within = ENDS_WITHIN + sim.plan().lull;
        if timeout(within, sim.run()).await.is_err() {
            sim.broken("simulator", || format!("the run didn't end within {within:?}"));
        }
        Ok(sim.report())
    }

    async fn run(&self) {
        let plan = self.plan();
        self.tell(|| format!("a run with {} members: {plan:?}", plan.nodes));
        let forming = async {
            self.form(plan.nodes).await;
            upgrade::skip_releases(self).await;
        };
        if timeout(FORMED_WITHIN, forming).await.is_err() {
            self.broken("l4_serves", || format!("no cluster within {FORMED_WITHIN:?}"));
            return;
        }
        let working = tokio::spawn(workload::run(self.clone()));
        tokio::spawn(upgrade::raise_under_jobs(self.clone()));
        match plan.cells {
            Some(cells) => cells::storm(self, cells).await,
            None => self.clone().storm().await,
        }
        self.inner.calm.cancel();
        for cluster in self.announced() {
            cluster.heal().await;
        }
        self.tell(|| "calm: everything is mended".to_owned());
        if plan.priority.is_some() {
            crate::invariants::priority::check_heals(self).await;
        }
        // The clients watch `is_calm`, and stop by themselves once the cluster has been healthy for a while.
        match timeout(WELL_WITHIN, working).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) => self.broken("simulator", || "the load panicked".to_owned()),
            Err(_) => self.broken("l4_heals", || {
                format!("the load hasn't come to its end {WELL_WITHIN:?} after everything was mended")
            }),
        }
        for cluster in self.announced() {
            upgrade::finish(&cluster).await;
            cluster.check_at_the_end().await;
        }
        if plan.cells.is_some() {
            return cells::check_all_served(self).await;
        }
        if plan.delays_writes() {
            crate::late_writes::run(self).await;
        }
        if plan.delays_writes() && plan.has_keys {
            crate::written_once::run(self).await;
        }
        if plan.waits_long() {
            workload::run_long_waits(self).await;
        }
        if let Some(trial) = plan.sessions {
            workload::run_session_trial(self, trial).await;
        }
        if plan.has_jobs && !plan.has_old_data {
            workload::run_job_trial(self).await;
        }
        if let Some(priority) = plan.priority {
            crate::invariants::priority::check_waiters_leave(self).await;
            crate::trials::run(self, priority.trial).await;
            self.heal().await;
            self.check_at_the_end().await;
        }
    }

    /// Causes the faults and the upgrade of this cluster, and waits until they are over.
    pub(crate) async fn storm(self) {
        tokio::join!(biased; faults::storm(&self), upgrade::run(&self));
    }

    fn report(&self) -> SimulationReport {
        let mut counts = self.counts().clone();
        counts.seeds = 1;
        counts.seeds_of_five = u64::from(self.plan().nodes >= 5 && self.plan().priority.is_none());
        counts.seeds_by_priority = u64::from(self.plan().priority.is_some());
        counts.lulls = self.plan().lull;
        counts.time = self.began().elapsed();
        for cluster in self.clusters() {
            cluster.machines().values().for_each(|machine| counts.add_disk(machine.disk.counts()));
            cluster.observed().add_paths(&mut counts);
        }
        let mut broken = std::mem::take(&mut *lock(&self.inner.broken));
        broken.extend(log::panics().into_iter().map(|what| BrokenProperty { property: "no_panic", what }));
        SimulationReport {
            seed: self.plan().seed,
            hash: self.inner.trace.hash(),
            counts,
            broken,
            trace: self.inner.trace.text(),
        }
    }

    /// The parameters that follow from its seed.
    pub fn plan(&self) -> &Plan {
        &self.inner.plan
    }

    pub fn network(&self) -> &Network {
        &self.inner.network
    }

    pub fn trace(&self) -> &Trace {
        &self.inner.trace
    }

    /// When it began.
    pub fn began(&self) -> Instant {
        self.inner.trace.began()
    }

    /// Random numbers for one purpose, which follow from the seed and the cluster.
    pub fn random(&self, purpose: &str) -> Seeded {
        Seeded::of(self.plan().seed ^ ((self.place() as u64) << 48), purpose)
    }

    /// Cancelled when all faults are over.
    pub fn calm(&self) -> &CancellationToken {
        &self.inner.calm
    }

    /// Lets most clients rest for the lull of the plan.
    pub(crate) async fn lull(&self) {
        self.tell(|| "the lull begins".to_owned());
        self.inner.is_lull.send_replace(true);
        sleep(self.plan().lull).await;
        self.inner.is_lull.send_replace(false);
        self.tell(|| "the lull is over".to_owned());
    }

    /// Waits while the lull lasts.
    pub(crate) async fn rest(&self) {
        // The sender lives as long as this handle.
        drop(self.inner.is_lull.subscribe().wait_for(|is_lull| !is_lull).await);
    }

    /// Begins no more faults, and ends the current ones.
    pub(crate) fn end_storm(&self) {
        self.cluster.storm_over.cancel();
    }

    /// Waits until no more faults begin.
    pub(crate) async fn storm_over(&self) {
        self.cluster.storm_over.cancelled().await;
    }

    /// Whether no more faults begin.
    pub(crate) fn is_storm_over(&self) -> bool {
        self.cluster.storm_over.is_cancelled()
    }

    /// Whether faults are over.
    pub fn is_calm(&self) -> bool {
        self.inner.calm.is_cancelled()
    }

    /// Records a broken property. The run goes on, because its next events may explain it.
    pub fn broken(&self, property: &'static str, what: impl FnOnce() -> String) {
        let what = what();
        self.inner.trace.tell("BROKEN", || format!("{property}: {what}"));
        lock(&self.inner.broken).push(BrokenProperty { property, what });
    }

    pub fn counts(&self) -> MutexGuard<'_, SimulationCounts> {
        lock(&self.inner.counts)
    }

    pub fn count_fault(&self, kind: &'static str) {
        *self.counts().faults.entry(kind).or_default() += 1;
    }

    /// Adds an event of the simulator itself to the trace.
    pub fn tell(&self, what: impl FnOnce() -> String) {
        self.inner.trace.tell("sim", what);
    }

    fn machines(&self) -> MutexGuard<'_, BTreeMap<String, Machine>> {
        lock(&self.cluster.machines)
    }

    /// The observations of the nodes while they applied their log.
    pub(crate) fn watched(&self) -> MutexGuard<'_, ApplyRecord> {
        lock(&self.cluster.watched)
    }

    /// The history of a federation's resources. It is empty in a run without cells.
    pub(crate) fn ledger(&self) -> MutexGuard<'_, CellLedger> {
        lock(&self.inner.ledger)
    }

    /// The history of the jobs, in whichever cells.
    #[cfg(kunci_inject)]
    pub(crate) fn jobs(&self) -> MutexGuard<'_, JobLedger> {
        lock(&self.inner.jobs)
    }

    /// The history of the pools, in whichever cells.
    #[cfg(kunci_inject)]
    pub(crate) fn pools(&self) -> MutexGuard<'_, PoolLedger> {
        lock(&self.inner.pools)
    }

    fn observed(&self) -> MutexGuard<'_, Observations> {
        lock(&self.cluster.observed)
    }

    /// Locks out other changes of the members and other losses of a member's data, so that acknowledged data stays on a quorum.
    pub async fn changing(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.cluster.changing.lock().await
    }

    /// As [`Simulation::changing`], but `None` if it is locked.
    pub fn try_changing(&self) -> Option<tokio::sync::MutexGuard<'_, ()>> {
        self.cluster.changing.try_lock().ok()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
