//! Checks that the tokens of a new cluster begin at the clock, and that its founder continues there at a start while it is alone.

use crate::simulation::{Death, Simulation};
use kunci_core::LockTable;
use kunci_server::node::Founding;
use std::time::Duration;
use tokio::time::sleep;

const STEP: Duration = Duration::from_millis(20);

/// To be called just after the founder was started.
pub(crate) async fn check_tokens(sim: &Simulation, founder: &str) {
    if !sim.plan().tokens_follow_clock {
        return;
    }
    check_start(sim, founder).await;
    if sim.plan().priority.is_none() {
        sim.kill(founder, Death::Process);
        sleep(STEP * 10).await;
        sim.start(founder, Founding::AtOnce);
        check_start(sim, founder).await;
    }
}

async fn check_start(sim: &Simulation, name: &str) {
    let Some(node) = sim.with_machine(name, |machine| machine.process.clone()).flatten() else { return };
    let started_us = node.process.enter(kunci_process::wall_time).map_or(0, |now| now.as_ms() * 1_000);
    let revision = loop {
        match sim.leader() {
            Some((_, _, replica)) => break replica.local_view(LockTable::revision).value,
            None => sleep(STEP).await,
        }
    };
    if revision.get() < started_us {
        sim.broken("tokens_at_clock", || {
            format!("{name} has started at {started_us} µs, and serves at revision {revision}")
        });
    }
}
