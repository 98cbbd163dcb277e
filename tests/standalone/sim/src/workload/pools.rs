//! Programs that take any few of overlapping pools, beside plain locks on the same names, while an operator closes members.
//!
//! They use the product's client, and are paused and killed. `invariants/pool_ledger.rs` checks the log.

use super::holders::{self, HolderContext, ProgramProcess};
use crate::operator::OperatorCalls;
use crate::randomness::Seeded;
use crate::report::RarePath;
use ::http::Method;
use kunci_client::{Client, LockRequest};
use kunci_oracle::AskedMode;
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// The prefix of all members. No other client uses these names, since the events of a pool's waiter name only one of them.
pub(crate) const POOLS: &str = "pools/";
const PROGRAMS: u64 = 5;
const LISTS: [&[u64]; 4] = [&[0, 1, 2, 3], &[0, 1, 2, 3], &[0, 1], &[1, 2, 3]];
/// Most of the policies that the load sets allow this.
const TTL: Duration = Duration::from_secs(2);

/// Starts the programs and the operator, if the run's plan says so.
pub(super) fn begin(shared: &HolderContext, clients: &mut JoinSet<()>) {
    if shared.sim.plan().has_pools {
        for number in 1..=PROGRAMS {
            clients.spawn(live(shared.clone(), format!("p{number}")));
        }
        clients.spawn(close_members(shared.clone()));
    }
}

async fn live(shared: HolderContext, name: String) {
    let mut random = shared.sim.random(&format!("fate of {name}"));
    for life in 1_u64.. {
        let work = |program, _| work(shared.clone(), format!("{name}.{life}"), program);
        if !holders::live_once(&shared.sim, (&name, life), &mut random, work).await
            || shared.finish.is_finished()
        {
            return;
        }
    }
}

async fn work(shared: HolderContext, name: String, program: ProgramProcess) {
    let Some((client, _)) = holders::connect(&shared, || holders::builder(&shared.sim, &name)).await else {
        return;
    };
    let mut random = shared.sim.random(&name);
    // The ledger finds a request in a queue by its owner.
    for owner in
        (1_u64..).map(|number| format!("{name}.{number}")).take_while(|_| !shared.finish.is_finished())
    {
        shared.sim.rest().await;
        let asked = drawn(&client, &mut random).owner(&owner).ttl(TTL);
        let wait = Duration::from_millis(random.between(500, 6_000));
        if let Some(Ok(lock)) = holders::acquire(asked, wait, &mut random).await {
            let lock = Arc::new(lock);
            shared.sim.counts().add_path(RarePath::PoolGranted, 1);
            shared.beliefs.add(&program, &owner, (AskedMode::Exclusive, TTL), &lock);
            super::check_beliefs(&shared);
            kunci_process::sleep(Duration::from_millis(random.below(600))).await;
        }
        kunci_process::sleep(Duration::from_millis(random.between(10, 400))).await;
    }
    client.close().await;
}

/// A request for one name, for all of a list, or mostly for any few of a list.
fn drawn(client: &Client, random: &mut Seeded) -> LockRequest {
    let list = LISTS[random.below(LISTS.len() as u64) as usize];
    let locks = client.locks(list.iter().map(|number| format!("{POOLS}{number}")));
    let lock_delay = Duration::from_millis(if random.below(6) == 0 { 300 } else { 0 });
    let request = match random.below(10) {
        0 | 1 => client.lock(format!("{POOLS}{}", random.below(4))),
        2 => locks,
        3..7 => locks.any(1),
        _ => locks.any(random.between(2, list.len() as u64)),
    };
    request.lock_delay(lock_delay)
}

async fn close_members(shared: HolderContext) {
    let (sim, mut operator) = (&shared.sim, OperatorCalls::new(&shared.sim, "pool-operator"));
    let mut random = sim.random("closed members");
    while !shared.finish.is_finished() {
        sleep(Duration::from_millis(random.between(1_000, 5_000))).await;
        sim.rest().await;
        let member = random.below(4);
        let body = json!({ "resource": format!("{POOLS}{member}"), "reason": "repair", "forMs": 1_500 });
        let call = (Method::PUT, &*format!("/closures/member-{member}"));
        operator.send(&sim.names(), call, Some(&body), Duration::from_secs(2)).await;
    }
}
