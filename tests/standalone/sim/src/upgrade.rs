//! Simulates an upgrade during the faults: nodes switch between the old and the next release, then all move to the next one, and
//! the cluster's feature level is raised.
//!
//! The next release is this code with a feature level that has no commands yet. So a run shows that releases and levels are kept
//! track of, and that no node meets a level that it doesn't know: that node would end, and break `node_lives`. It can't show
//! that a real next release writes the formats of this one; tests/upgrade does.

use crate::node::Machine;
use crate::plan::Plan;
use crate::randomness::Seeded;
use crate::simulation::Simulation;
use kunci_core::{FeatureLevel, LockTable};
use kunci_replica::NodeVersion;
use kunci_server::node::Founding;
use kunci_types::Origin;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const NEXT_LEVEL: FeatureLevel = FeatureLevel::NEWEST.next();
const OLD_LEVEL: FeatureLevel = FeatureLevel::new(FeatureLevel::LOWEST_SERVED.get() - 1);
/// From one step of the operator to the next.
const STEP: Duration = Duration::from_millis(500);
/// How long a cluster without faults may take until all nodes are at the next level.
const RAISED_WITHIN: Duration = Duration::from_secs(30);

/// The release of a machine's next process.
pub(crate) fn version_at_start(plan: &Plan, machine: &Machine) -> NodeVersion {
    let mut random = Seeded::of(plan.seed, &format!("release {} of {}", machine.starts, machine.name));
    let goes_back = machine.may_go_back && (machine.starts == 0 || random.below(2) == 0);
    if plan.has_old_data && machine.may_go_back && machine.starts == 0 {
        return NodeVersion { number: "earlier".to_owned(), feature_level: OLD_LEVEL };
    }
    if !plan.upgrades || goes_back {
        return NodeVersion::default();
    }
    NodeVersion { number: "next".to_owned(), feature_level: NEXT_LEVEL }
}

/// Stops the nodes that have formed a cluster with old data, starts them with this release, and checks their first leader.
pub(crate) async fn skip_releases(sim: &Simulation) {
    if !sim.plan().has_old_data {
        return;
    }
    while sim.leader().is_none() {
        sleep(STEP).await;
    }
    // Otherwise the first nodes would be started again while the last ones still run the earlier release.
    let _claims: Vec<_> = sim.names().iter().filter_map(|name| sim.claim_named(name)).collect();
    for name in sim.names() {
        sim.stop(&name).await;
    }
    sleep(STEP).await;
    for name in sim.names() {
        sim.start(&name, Founding::WhenAsked);
    }
    let (name, _, replica) = loop {
        match sim.leader() {
            Some(leader) => break leader,
            None => sleep(STEP / 50).await,
        }
    };
    let level = replica.local_view(LockTable::feature_level).value;
    if level < FeatureLevel::LOWEST_SERVED {
        sim.broken("level_served", || format!("{name} serves at feature level {level}"));
    }
    while sim.plan().has_jobs && !raise_to(sim, FeatureLevel::JOBS).await {}
}

/// In a run with old data, jobs begin at the first level that has them. This raises it while they work. A raise needs all members, so
/// it may succeed only after the faults.
pub(crate) async fn raise_under_jobs(sim: Simulation) {
    let plan = sim.plan();
    if plan.has_old_data && plan.has_jobs {
        sleep(plan.storm / 2).await;
        while !raise_to(&sim, FeatureLevel::SCHEDULES).await {}
    }
}

/// Upgrades every node, and ends soon after the faults.
pub(crate) async fn run(sim: &Simulation) {
    if !sim.plan().upgrades {
        return;
    }
    let count = tokio::spawn(count_mixed_time(sim.clone()));
    // During this time the faults restart nodes, with either release.
    sleep(sim.plan().storm * 2 / 3 + sim.plan().lull).await;
    for name in sim.names() {
        sim.with_machine(&name, |machine| machine.may_go_back = false);
    }
    while let Some(name) =
        sim.names().into_iter().find(|name| level_of(sim, name) == Some(FeatureLevel::NEWEST))
    {
        // Some node still runs the old release, so this request to raise the feature level must be refused.
        raise_to(sim, NEXT_LEVEL).await;
        if let Some(claimed) = sim.claim_named(&name) {
            sim.stop(&claimed.name).await;
            sleep(STEP / 5).await;
            sim.start(&claimed.name, Founding::WhenAsked);
        }
        sleep(STEP).await;
    }
    count.abort();
    if !raise_to(sim, NEXT_LEVEL).await && sim.plan().cells.is_some() {
        // No name moves to a cell of a lower level, so the removal of another cell may wait for this raise.
        let sim = sim.clone();
        tokio::spawn(async move { while !raise_to(&sim, NEXT_LEVEL).await {} });
    }
}

/// Raises the level in a run without faults, unless that has been done.
pub(crate) async fn finish(sim: &Simulation) {
    if !sim.plan().upgrades {
        return;
    }
    let is_raised = |name: &String| {
        sim.replica(name)
            .is_some_and(|replica| replica.local_view(|table| table.feature_level() == NEXT_LEVEL).value)
    };
    let raising = async {
        while !sim.names().iter().all(is_raised) {
            raise_to(sim, NEXT_LEVEL).await;
            sleep(STEP).await;
        }
    };
    if timeout(RAISED_WITHIN, raising).await.is_err() {
        sim.broken("l4_heals", || format!("not every node is at level {NEXT_LEVEL} after {RAISED_WITHIN:?}"));
    }
}

/// Asks once for a level, and returns whether the cluster has it now.
async fn raise_to(sim: &Simulation, level: FeatureLevel) -> bool {
    sim.ask_leader(|replica| async move { replica.raise_feature_level(level, Origin::UNKNOWN).await })
        .await
        .is_some()
}

/// The level that a machine's last process knew.
fn level_of(sim: &Simulation, name: &str) -> Option<FeatureLevel> {
    sim.with_machine(name, |machine| machine.version.feature_level)
}

async fn count_mixed_time(sim: Simulation) {
    loop {
        sleep(STEP).await;
        let levels: BTreeSet<FeatureLevel> =
            sim.running().iter().filter_map(|(name, _)| level_of(&sim, name)).collect();
        if levels.len() > 1 {
            sim.counts().mixed_releases += STEP;
        }
    }
}
