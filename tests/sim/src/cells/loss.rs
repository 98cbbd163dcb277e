//! Cells join. Then one is removed, or it loses all its machines, and a cluster that is restored from an old backup replaces it.

use super::ledger::TTL_MS_MAX;
use super::operator::CellOperator;
use super::{NAMES, RunningCell};
use crate::disk::Loss;
use crate::plan::CellsPlan;
use crate::randomness::seeded_host;
use crate::report::FederationStep;
use crate::simulation::{Death, Simulation};
use kunci_replica::backup::{Backup, RestoreOptions};
use kunci_types::CloseFor;
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Has a margin for the rates of clocks.
const CLOSE_FOR: CloseFor = CloseFor::from_ms(TTL_MS_MAX + 100);
/// How long a loss waits for a seal or a takeover.
const AIMS_FOR: Duration = Duration::from_secs(10);

pub(super) async fn join_and_lose(
    sim: &Simulation,
    cells: &mut [RunningCell],
    plan: CellsPlan,
    end: Instant,
) {
    let (mut operator, mut random) = (CellOperator::new(sim, "admin"), sim.random("losses"));
    for (cell, name) in cells.iter().zip(NAMES).skip(1) {
        operator.join(&cell.cluster, name, false).await;
    }
    if let Some(last) = cells.last().filter(|_| plan.shrinks) {
        sleep(Duration::from_millis(random.between(20_000, 50_000))).await;
        operator.remove_last().await;
        last.destroy(Death::Process).await;
        sim.counts().add_cell_step(FederationStep::CellRemoved);
    }
    let first = (sim.plan().seed % 3) as usize;
    let numbers = [first, random.index(cells.len())];
    let mut draw = |turn: usize| CellLoss {
        number: numbers[turn],
        nodes: plan.nodes[numbers[turn]],
        new_letter: ['q', 'r'][turn],
        operator: CellOperator::new(sim, ["admin-1", "admin-2"][turn]),
        pauses: [25_000, 30_000].map(|ms| Duration::from_millis(random.below(ms))),
    };
    let (one, other) = (draw(0), draw(1));
    if plan.losses == 2
        && random.below(3) > 0
        && let Ok([cell, other_cell]) = cells.get_disjoint_mut(numbers)
    {
        // Two cells are lost at about the same time.
        let other = CellLoss { pauses: one.pauses, ..other };
        tokio::join!(biased; lose(one, cell, end), lose(other, other_cell, end));
        return;
    }
    for loss in [one, other].into_iter().take(plan.losses as usize) {
        let cell = &mut cells[loss.number];
        lose(loss, cell, end).await;
    }
}

impl RunningCell {
    async fn destroy(&self, death: Death) {
        self.cluster.destroy(death);
        self.cluster.ledger().lose(&self.cluster);
        // Its faults first mend the routes that they have cut.
        sleep(Duration::from_millis(1)).await;
        self.faults.abort();
    }
}

struct CellLoss {
    number: usize,
    /// The members of the new cluster.
    nodes: usize,
    new_letter: char,
    operator: CellOperator,
    /// The time before the backup, and that from the backup to the loss.
    pauses: [Duration; 2],
}

async fn lose(loss: CellLoss, cell: &mut RunningCell, end: Instant) {
    let CellLoss { number, nodes, new_letter, mut operator, pauses } = loss;
    let sim = &cell.cluster.clone();
    let mut random = sim.random("loss");
    sleep(pauses[0]).await;
    let backup = operator.back_up(sim).await;
    sleep(pauses[1]).await;
    let mut changes = sim.ledger().owner_changes();
    let aim = async { while changes.recv().await.is_ok_and(|(place, _)| place != sim.place()) {} };
    if timeout(AIMS_FOR, aim).await.is_ok() {
        // The other cells may or may not hear of it.
        sleep(Duration::from_millis(random.below(20))).await;
    }
    sim.tell(|| format!("{} is lost", NAMES[number]));
    cell.destroy(if random.below(2) == 0 { Death::Process } else { Death::Machine(Loss::All) }).await;
    sleep(Duration::from_millis(random.below(8_000))).await;
    // Half of the new clusters have the addresses of the lost one.
    let new = sim.add_cluster(if random.below(2) == 0 { sim.letter() } else { new_letter });
    if let Err(why) = restore(&new, backup).await {
        return sim.broken("cell_joins", || format!("the restore of {} fails: {why}", NAMES[number]));
    }
    // Clients reach it before it has joined.
    new.announce();
    new.form(nodes).await;
    *cell = RunningCell::under_faults(new.clone(), end);
    sleep(Duration::from_millis(random.below(3_000))).await;
    operator.join(&new, NAMES[number], true).await;
    // A replacement doesn't spread from a cell that is lost or restored too, so the operator repeats it at others.
    while sim.plan().cells.is_some_and(|cells| cells.losses > 1) {
        sleep(Duration::from_secs(1)).await;
        let seen = operator.ask(&new.names(), "/cells", None).await;
        if seen.is_ok_and(|body| body["cells"][number]["state"] == "serving") {
            break;
        }
        operator.join(&new, NAMES[number], true).await;
    }
    sim.counts().add_cell_step(if number == 0 {
        FederationStep::RootRestored
    } else {
        FederationStep::CellRestored
    });
}

/// Gives a cluster its first machine, with the backup on its disk.
async fn restore(cluster: &Simulation, backup: Backup) -> Result<(), String> {
    let disk =
        cluster.with_machine(&cluster.add_machine(), |machine| machine.disk.clone()).ok_or("no machine")?;
    let title = format!("backup.{}", cluster.place());
    let process = seeded_host(cluster.plan().seed, &title).with_files(disk.mount()).start(title);
    let options = RestoreOptions { close_for: Some(CLOSE_FOR), ..RestoreOptions::default() };
    let restored = process.run(async move { backup.restore(Path::new("/data"), options).await }).await;
    disk.cut();
    process.kill();
    restored.map_err(|_| "it panicked")?.map(drop).map_err(|error| error.to_string())
}
