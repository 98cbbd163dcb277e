//! An HTTP client that sets the run's first policy, and then repeats its requests around the end of the retry window.

use super::finish::Finish;
use super::recording_client::{RecordingClient, new_client};
use crate::plan::Constants;
use crate::randomness::Seeded;
use crate::simulation::Simulation;
use kunci_oracle::{AskedMode, History, Operation, ParsedAnswer};
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How often a call is repeated before its outcome stays unknown.
const TRIES: u32 = 3;
/// The most requests that wait to be repeated.
const WAITING_MAX: usize = 4;

/// Works until the load finishes, unless the run is too short for its retry window.
pub(super) async fn work(sim: Simulation, number: u64, history: History, finish: Finish) {
    let host = sim.network().attach_host(&format!("c{number}"));
    let mut caller = new_client(&sim, number, host, &history);
    let (plan, mut random) = (sim.plan(), sim.random("latecomer"));
    while !finish.is_finished() && !set_policy(&mut caller, &plan.constants).await {
        sleep(Duration::from_millis(100)).await;
    }
    let window_ms = plan.constants.retry_window_ms;
    if Duration::from_millis(window_ms) > plan.storm + plan.lull {
        return;
    }
    let mut waiting: BTreeMap<Instant, Vec<Operation>> = BTreeMap::new();
    while !finish.is_finished() {
        sim.rest().await;
        caller.turn();
        if let Some(due) = waiting.first_entry().filter(|first| *first.key() <= Instant::now()) {
            let ops = due.remove();
            if plan.cells.is_some()
                && caller.settle(&ops[0], TRIES).await.is_none_or(|(answer, _)| !answer.is_decided())
            {
                // Its name may be moving, so it is repeated until the next owner answers.
                waiting.insert(Instant::now(), ops);
            } else {
                for op in &ops {
                    ask(&mut caller, op).await;
                }
            }
        } else if waiting.len() < WAITING_MAX {
            let acquire = acquire(&mut random);
            let release = ask(&mut caller, &acquire).await;
            // Cluster time stands still without a leader, so the window lasts longer by the simulation's clock.
            let after = Duration::from_millis(random.between(window_ms * 3 / 4, window_ms * 3 / 2));
            waiting.insert(Instant::now() + after, [acquire].into_iter().chain(release).collect());
        }
        drop(timeout(Duration::from_millis(random.between(500, 2_000)), finish.finished()).await);
    }
}

/// Sets the cluster's policy to the run's constants. Returns whether it has them now.
async fn set_policy(caller: &mut RecordingClient, constants: &Constants) -> bool {
    let Some((ParsedAnswer::Policy { since, limits }, _)) = caller.settle(&Operation::Policy, TRIES).await
    else {
        return false;
    };
    let policy = json!({
        "retryWindowMs": crate::bugs::retry_window_ms(constants.retry_window_ms),
        "failoverGraceMs": constants.failover_grace_ms,
        "waiterGraceMs": constants.waiter_grace_ms,
        "stateBytesMax": constants.state_bytes_max,
    });
    if policy.as_object().into_iter().flatten().all(|(name, value)| limits[name] == *value) {
        return true;
    }
    let changed = caller.settle(&Operation::ChangePolicy { replaces: since, policy }, 1).await;
    matches!(changed, Some((ParsedAnswer::Policy { .. }, _)))
}

fn acquire(random: &mut Seeded) -> Operation {
    let request = format!("{:016x}{:016x}", random.bits(), random.bits());
    Operation::Acquire {
        resource: format!("late/{}", random.below(3)),
        also: Vec::new(),
        mode: AskedMode::Exclusive,
        owner: "latecomer".to_owned(),
        request,
        ttl_ms: 2_000,
        wait_ms: 0,
        delay_ms: 0,
    }
}

/// Sends a request, and releases what it is granted. Returns that release.
async fn ask(caller: &mut RecordingClient, op: &Operation) -> Option<Operation> {
    let (ParsedAnswer::Granted { lease, .. }, _) = caller.settle(op, TRIES).await? else { return None };
    let release = Operation::Release { resource: op.resource()?.to_owned(), lease, close_ms: 0 };
    drop(caller.settle(&release, TRIES).await);
    Some(release)
}
