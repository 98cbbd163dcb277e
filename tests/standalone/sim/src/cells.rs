//! A run with three cells: two clusters join the first while its clients work, names move all the time, and cells are lost or removed.
//!
//! Each cell has all faults and node checks of a lone cluster. Resources are checked in simulated time.

mod access;
mod answers;
mod cuts;
mod key_answers;
mod ledger;
mod loss;
mod operator;
mod settling;
mod units;

pub(crate) use access::wrong_verdicts;
pub(crate) use answers::wrong_answers;
pub(crate) use key_answers::wrong_key_answers;
pub(crate) use ledger::CellLedger;
pub(crate) use settling::{check_all_served, check_moves_end};

use crate::plan::CellsPlan;
use crate::simulation::Simulation;
use crate::workload::COUNTER;
use operator::CellOperator;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use units::{OF_CALLERS, OF_KEYS, OF_LEASES, OF_ZNODES};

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
    // A backup can keep a counter from going back only if it has that counter.
    while root.plan().has_keys && !root.ledger().has_key(COUNTER) {
        sleep(AGAIN_AFTER).await;
    }
    let end = Instant::now() + root.plan().storm;
    let mut cells: Vec<_> =
        root.clusters().into_iter().map(|one| RunningCell::under_faults(one, end)).collect();
    let moves = timeout_at(end, move_for_ever(root));
    if plan.losses > 0 {
        tokio::spawn(loss::open_lost_names(root.clone()));
    }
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

/// One operator moves the namespaces of leases, and another those of keys, znodes and callers. The second one seldom spreads a
/// namespace over cells, since it can't have keys then.
async fn move_for_ever(sim: &Simulation) {
    let plan = sim.plan();
    // The leases of sessions move often, so that some come back.
    let of_sessions: &[&str] = if plan.sessions.is_some() { &["kept"; 3] } else { &[] };
    let of_leases = [&OF_LEASES[..], &["hot", "idle", "jobs", "late"], of_sessions].concat();
    let moves_keys = plan.cells.is_some_and(|cells| cells.moves_keys);
    let others = [
        (plan.has_keys, &OF_KEYS[..]),
        (plan.has_znodes, &OF_ZNODES),
        (plan.requires_access, &OF_CALLERS[1..3]),
    ];
    let others: Vec<&str> = others
        .into_iter()
        .filter(|(is_used, _)| *is_used && moves_keys)
        .flat_map(|(_, all)| all)
        .copied()
        .collect();
    tokio::join!(
        biased;
        CellOperator::move_for_ever(sim, "mover", &of_leases, 2),
        CellOperator::move_for_ever(sim, "mover-2", &others, 8),
    );
}
