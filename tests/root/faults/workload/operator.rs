//! An operator who repeatedly blocks resources that the clients use, one maintenance block (closure) at a time.

use super::Names;
use super::jobs::TRIES;
use crate::client::Caller;
use kunci_oracle::{AskedMode, AskedScope, Operation, Random};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::sleep;

/// Its name in histories.
pub(super) const NAME: u64 = 902;

/// Blocks one resource or all that are in use. Half of the blocks expire, and the operator ends the others.
pub(super) async fn close_and_open(mut caller: Caller, names: Names, seed: u64, stop: Arc<AtomicBool>) {
    let mut random = Random::new(seed, NAME);
    while !stop.load(Ordering::Relaxed) {
        let resource = names.draw(&mut random);
        let scope = if random.percent(30) {
            AskedScope::Prefix(names.prefix())
        } else {
            AskedScope::Resource(resource.clone())
        };
        let (id, ms) = (random.request_id(), random.between(100, 300));
        let for_ms = random.percent(50).then_some(ms);
        drop(caller.settle(&Operation::Close { id: id.clone(), scope, for_ms }, TRIES).await);
        // The next node must see the block too.
        caller.turn();
        caller.once(&try_of(resource, random.request_id())).await;
        sleep(Duration::from_millis(ms)).await;
        if for_ms.is_none() {
            drop(caller.settle(&Operation::Open { id }, TRIES).await);
        }
        sleep(Duration::from_millis(random.between(50, 300))).await;
    }
}

/// A non-waiting acquire that probes a maintenance block. If the block has already ended, the granted lease is left to expire.
fn try_of(resource: String, request: String) -> Operation {
    Operation::Acquire {
        resource,
        also: Vec::new(),
        mode: AskedMode::Exclusive,
        owner: "operator".to_owned(),
        request,
        ttl_ms: 1_000,
        wait_ms: 0,
        delay_ms: 0,
    }
}
