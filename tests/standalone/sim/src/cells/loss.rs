//! Cells join. Then one is removed, or it loses all its machines. A lost cell is restored from an old backup, replaced by an
//! empty cluster, or given up.

use super::ledger::TTL_MS_MAX;
use super::operator::CellOperator;
use super::{NAMES, RunningCell};
use crate::disk::Loss;
use crate::plan::{CellRecovery, CellsPlan};
use crate::randomness::seeded_host;
use crate::report::FederationStep;
use crate::simulation::{Death, Simulation};
use crate::workload::now_us;
use kunci_replica::backup::{Backup, RestoreOptions};
use kunci_types::{CloseFor, Revision};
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
        operator.join(&cell.cluster, name, None).await;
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
        recovery: match (turn, plan.recovery) {
            (0, CellRecovery::GiveUp) if first == 0 => CellRecovery::EmptyCluster,
            (0, recovery) => recovery,
            _ => CellRecovery::Restore,
        },
        nodes: plan.nodes[numbers[turn]],
        new_letter: ['q', 'u'][turn],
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
        // A cell that was given up can't be lost again.
        if !cell.cluster.names().is_empty() {
            lose(loss, cell, end).await;
        }
    }
}

/// Opens the names whose history is lost, once the holders of all lost cells are certainly gone. It goes on until the run ends.
pub(super) async fn open_lost_names(sim: Simulation) {
    let (mut operator, mut random) = (CellOperator::new(&sim, "opener"), sim.random("openings"));
    loop {
        sleep(Duration::from_millis(random.between(1_000, if sim.is_calm() { 2_000 } else { 12_000 }))).await;
        for cell in sim.announced() {
            let lost_us = sim.ledger().last_loss_us();
            if lost_us.is_some_and(|at_us| now_us(&sim) > at_us + CLOSE_FOR.as_ms() * 1_000) {
                operator.open_lost_names(&cell).await;
            }
        }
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
    recovery: CellRecovery,
    /// The members of the new cluster.
    nodes: usize,
    new_letter: char,
    operator: CellOperator,
    /// The time before the backup, and that from the backup to the loss.
    pauses: [Duration; 2],
}

async fn lose(loss: CellLoss, cell: &mut RunningCell, end: Instant) {
    let CellLoss { number, recovery, nodes, new_letter, mut operator, pauses } = loss;
    let sim = &cell.cluster.clone();
    let mut random = sim.random("loss");
    sleep(pauses[0]).await;
    let backup = operator.back_up(sim).await;
    sim.ledger().note_backup(sim);
    sleep(pauses[1]).await;
    if recovery != CellRecovery::Restore {
        // The other cells must allow for tokens of this one that they never hear of.
        operator.raise_tokens(sim).await;
        sleep(Duration::from_secs(2)).await;
    }
    let mut changes = sim.ledger().owner_changes();
    let aim = async { while changes.recv().await.is_ok_and(|(place, _)| place != sim.place()) {} };
    if timeout(AIMS_FOR, aim).await.is_ok() {
        // The other cells may or may not hear of it.
        sleep(Duration::from_millis(random.below(20))).await;
    }
    sim.tell(|| format!("{} is lost", NAMES[number]));
    cell.destroy(if random.below(2) == 0 { Death::Process } else { Death::Machine(Loss::All) }).await;
    sleep(Duration::from_millis(random.below(8_000))).await;
    if recovery == CellRecovery::GiveUp {
        operator.give_up(NAMES[number]).await;
        return sim.counts().add_cell_step(FederationStep::CellGivenUp);
    }
    // Half of the restored clusters have the addresses of the lost one.
    let keeps_addresses = random.below(2) == 0 && recovery == CellRecovery::Restore;
    let new = sim.add_cluster(if keeps_addresses { sim.letter() } else { new_letter });
    sim.ledger().note_replacement(&new, sim, recovery);
    // An empty cluster would grant every name, so clients must not reach it before it has joined. A restored one they do reach.
    if recovery == CellRecovery::Restore {
        if let Err(why) = restore(&new, backup).await {
            return sim.broken("cell_joins", || format!("the restore of {} fails: {why}", NAMES[number]));
        }
        new.announce();
    }
    new.form(nodes).await;
    *cell = RunningCell::under_faults(new.clone(), end);
    sleep(Duration::from_millis(random.below(3_000))).await;
    operator.join(&new, NAMES[number], Some(recovery)).await;
    // A replacement doesn't spread from a cell that is lost or restored too, so the operator repeats it at others.
    while sim.plan().cells.is_some_and(|cells| cells.losses > 1) {
        sleep(Duration::from_secs(1)).await;
        let seen = operator.ask(&new.names(), "/cells", None).await;
        // A cell that was given up isn't listed, so a cell's place in the list may differ from its number.
        let serves = |cell: &serde_json::Value| cell["number"] == number && cell["state"] == "serving";
        if seen.is_ok_and(|body| body["cells"].as_array().is_some_and(|cells| cells.iter().any(serves))) {
            break;
        }
        operator.join(&new, NAMES[number], Some(recovery)).await;
    }
    sim.counts().add_cell_step(match (recovery, number) {
        (CellRecovery::Restore, 0) => FederationStep::RootRestored,
        (CellRecovery::Restore, _) => FederationStep::CellRestored,
        _ => FederationStep::ReplacedEmpty,
    });
}

/// Gives a cluster its first machine, with the backup on its disk.
async fn restore(cluster: &Simulation, backup: Backup) -> Result<(), String> {
    let disk =
        cluster.with_machine(&cluster.add_machine(), |machine| machine.disk.clone()).ok_or("no machine")?;
    let title = format!("backup.{}", cluster.place());
    let process = seeded_host(cluster.plan().seed, &title).with_files(disk.mount()).start(title);
    // The wall clocks jump, and without a floor a restore refuses a clock that is behind its backup.
    let token_floor = Some(Revision::ZERO);
    let options = RestoreOptions { close_for: Some(CLOSE_FOR), token_floor, ..RestoreOptions::default() };
    let restored = process.run(async move { backup.restore(Path::new("/data"), options).await }).await;
    disk.cut();
    process.kill();
    restored.map_err(|_| "it panicked")?.map(drop).map_err(|error| error.to_string())
}
