//! Checks a federation after its faults: every move ends, all cells have one policy, and every cell serves every name.

use super::operator::CellOperator;
use super::units::PROBES;
use crate::simulation::Simulation;
use kunci_api::wire::CellsBody;
use serde_json::json;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The longest hold of the load, the expiry of its lease and the retry window, with some time to spare.
const MOVES_END_WITHIN: Duration = Duration::from_secs(75);
/// After this long the operator looks for a cell that can't find the others.
const HELPS_AFTER: Duration = Duration::from_secs(30);
/// Longer than a restore keeps resources closed.
const SERVED_WITHIN: Duration = Duration::from_secs(15);
/// The interval of the requests.
const ASK_EVERY: Duration = Duration::from_secs(1);

/// Waits until all cells serve and no move is left, while the clients go on.
pub(crate) async fn check_moves_end(sim: &Simulation) {
    let (mut operator, began) = (CellOperator::new(sim, "watcher"), Instant::now());
    let is_settled = |body: CellsBody| {
        body.moves.is_empty()
            && body.cells.iter().filter(|cell| cell.state == "serving").count() == sim.announced().len()
    };
    loop {
        let seen = operator.ask(&sim.announced_names(), "/cells", None).await.unwrap_or_else(Into::into);
        if serde_json::from_value(seen.clone()).is_ok_and(is_settled) {
            return;
        }
        if began.elapsed() > MOVES_END_WITHIN {
            return sim
                .broken("cell_moves_end", || format!("after {MOVES_END_WITHIN:?} without faults: {seen}"));
        }
        if began.elapsed() > HELPS_AFTER {
            for cell in sim.announced() {
                operator.join_again_if_alone(&cell).await;
            }
        }
        sleep(ASK_EVERY).await;
    }
}

/// Acquires a name of each quarter at each cell, and compares the policies. The load has ended.
pub(crate) async fn check_all_served(sim: &Simulation) {
    let (mut operator, cells) = (CellOperator::new(sim, "last"), sim.announced());
    for cell in &cells {
        for (_, probe) in PROBES.iter() {
            // What follows the second slash doesn't change the slot.
            let (name, began) = (format!("{probe}/{}", cell.place()), Instant::now());
            let path = format!("/locks/{}/acquire", name.replace('/', "%2F"));
            let request = format!("{:032x}", sim.random(&name).bits());
            let body = json!({ "clientId": "last", "requestId": request, "waitTimeoutMs": 0 });
            while let Err(why) = operator.ask(&cell.names(), &path, Some(&body)).await {
                if began.elapsed() > SERVED_WITHIN {
                    return sim
                        .broken("cell_serves", || format!("{:?} don't grant {name}: {why}", cell.names()));
                }
                sleep(ASK_EVERY).await;
            }
        }
    }
    let policies: Vec<_> = cells.iter().map(|cell| sim.ledger().policy(cell)).collect();
    if policies.iter().any(|policy| *policy != policies[0]) {
        sim.broken("cell_policy", || format!("the cells end with the policies {policies:?}"));
    }
}
