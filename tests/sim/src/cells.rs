//! A run with three cells: two clusters join the first while its clients work, names move all the time, and cells are lost or removed.
//!
//! Each cell has all faults and node checks of a lone cluster. Resources are checked in simulated time.

mod answers;
mod cuts;
mod ledger;
mod loss;
mod operator;
mod settling;
mod units;

pub(crate) use answers::wrong_answers;
pub(crate) use ledger::CellLedger;
pub(crate) use settling::{check_all_served, check_moves_end};

use crate::plan::CellsPlan;
use crate::simulation::Simulation;
use operator::CellOperator;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

/// The names of the cells, by number.
const NAMES: [&str; 3] = ["root", "cell-1", "cell-2"];
/// The pause before a call is repeated, or a condition is checked again.
const AGAIN_AFTER: Duration = Duration::from_millis(200);
/// How long a join or a restore may go on after the faults.
const JOINS_WITHIN: Duration = Duration::from_secs(90);

/// The cluster that a cell has now, and the task of its faults.
struct RunningCell {
    cluster: Simulation,
    faults: JoinHandle<()>,
}

impl RunningCell {
    /// Lets faults strike a cluster until `end`.
    fn under_faults(cluster: Simulation, end: Instant) -> Self {
        let sim = cluster.clone();
        let faults = tokio::spawn(async move {
            let ending = async {
                sleep_until(end).await;
                sim.end_storm();
            };
            tokio::join!(biased; sim.clone().storm(), ending);
        });
        Self { cluster, faults }
    }
}

/// Makes the run's cluster the root of a federation, and causes faults and moves for the duration in the plan.
pub(crate) async fn storm(root: &Simulation, plan: CellsPlan) {
    #[cfg(kunci_inject)]
    kunci_core::injected::use_small_pages();
    for (letter, nodes) in ['o', 'p'].into_iter().zip(&plan.nodes[1..]) {
        root.add_cluster(letter).form(*nodes).await;
    }
    // A client sets the run's policy. A backup from before that would bring back a retry window that outlasts the run.
    while root.ledger().policy(root).retry_window_ms != root.plan().constants.retry_window_ms {
        sleep(AGAIN_AFTER).await;
    }
    let end = Instant::now() + root.plan().storm;
    let mut cells: Vec<_> =
        root.clusters().into_iter().map(|one| RunningCell::under_faults(one, end)).collect();
    let moves = timeout_at(end, CellOperator::new(root, "mover").move_for_ever());
    let joins = timeout_at(end + JOINS_WITHIN, loss::join_and_lose(root, &mut cells, plan, end));
    if let (Err(_), ..) = tokio::join!(biased; joins, moves, cuts::cut_until(root, end)) {
        root.broken("cell_joins", || {
            format!("a cell hasn't joined or left {JOINS_WITHIN:?} after the last fault")
        });
    }
    for cell in cells {
        // A panic is reported as `no_panic`.
        drop(cell.faults.await);
    }
}
