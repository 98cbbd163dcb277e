//! An operator who repeatedly blocks resources that the clients use, one maintenance block (closure) at a time.

use super::{Names, OPERATOR, try_of};
use crate::client::{Caller, TRIES};
use kunci_oracle::{AskedScope, Operation, Random};
use std::time::Duration;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// Blocks one resource or all that are in use. Half of the blocks expire, and the operator ends the others.
pub(super) async fn close_and_open(mut caller: Caller, names: Names, stop: CancellationToken) {
    let mut random = Random::new(crate::seed(), OPERATOR);
    while !stop.is_cancelled() {
        let resource = names.draw(&mut random);
        let scope = if random.percent(30) {
            AskedScope::Prefix(names.prefix())
        } else {
            AskedScope::Resource(resource.clone())
        };
        let (id, ms) = (random.request_id(), random.between(100, 300));
        let for_ms = random.percent(50).then_some(ms);
        drop(caller.settle(&Operation::Close { id: id.clone(), scope, for_ms }, TRIES).await);
        // The next node must see the block too. If the block has already ended, the granted lease is left to expire.
        caller.turn();
        caller.once(&try_of(resource, "operator", random.request_id())).await;
        sleep(Duration::from_millis(ms)).await;
        if for_ms.is_none() {
            drop(caller.settle(&Operation::Open { id }, TRIES).await);
        }
        sleep(Duration::from_millis(random.between(50, 300))).await;
    }
}
