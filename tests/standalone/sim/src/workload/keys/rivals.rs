//! What else happens to the lock of the ZooKeeper clients: an etcd client queues for its name, and an operator closes it.

use super::KeyClient;
use super::etcd::{EtcdCalls, OwnSession};
use super::znode_record::ZnodeHold;
use super::zookeeper::LOCK;
use super::{NameSet, RangePick};
use crate::plan::Plan;
use crate::workload::sessions::Operator;
use std::time::Duration;

const SESSION_MS: u64 = 3_000;

/// Whether a run has these two. They need feature level 9 from the start, and one cluster. Half of such runs are without them, so
/// that the native rival can take the semaphore's name, which the etcd client doesn't hold.
pub(super) fn take_part(plan: &Plan) -> bool {
    !plan.upgrades && !plan.has_old_data && plan.cells.is_none() && plan.seed.count_ones() % 2 == 1
}

/// Takes the lock through etcd's lock service, with a new session each time, until the load finishes.
pub(super) async fn queue_through_etcd(mut client: KeyClient) {
    let (link, calls) = (client.link.clone(), EtcdCalls::new(&client.link));
    while !client.is_finished() {
        link.sim().rest().await;
        client.pause(500, 4_000).await;
        let session = OwnSession { id: client.random.bits() >> 1 | 1, ttl_ms: SESSION_MS };
        // 990 µs for each ms leave a margin for the rate of the cluster's clock.
        let sure_until_us = link.now_us() + SESSION_MS * 990;
        if calls.begin_session(session).await.is_err() {
            continue;
        }
        if let Ok(Ok(name)) =
            kunci_process::timeout(Duration::from_secs(2), calls.lock(&LOCK[1..], session)).await
            && let held_us = link.now_us()
            && let Ok((keys, _)) = calls.range(&NameSet::One(name), RangePick::All).await
            && let Some(token) = keys.first().and_then(|key| key.token)
        {
            client.pause(0, 900).await;
            let sure_us = held_us..link.now_us().min(sure_until_us);
            link.record().znodes.holds.push(ZnodeHold { by: link.name.clone(), token, sure_us });
        }
        calls.revoke(session).await;
    }
}

/// Closes the lock for a moment now and then, until the load finishes.
pub(super) async fn close_now_and_then(mut client: KeyClient) {
    let link = client.link.clone();
    let mut operator = Operator::new(link.sim(), "closing");
    while !client.is_finished() {
        link.sim().rest().await;
        client.pause(2_000, 6_000).await;
        let (asked_us, for_ms) = (link.now_us(), client.random.between(500, 1_500));
        // An id of its own, because a late request would replace the end of another closure with that id.
        if operator.close(&format!("znodes-{asked_us}"), &LOCK[1..], for_ms).await.is_some() {
            link.record().znodes.closed_us.push(link.now_us()..asked_us + for_ms * 990);
        }
    }
}
