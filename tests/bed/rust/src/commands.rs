//! Commands that a test submits to a cluster: acquire a lock, and count the held locks.

use kunci_core::LockTable;
use kunci_core::command::{Acquire, Command, LeaseLasts, RequestIdFrom};
use kunci_core::reply::{AcquireReply, Grant, Reply};
use kunci_replica::{Decision, LogAnswer, Refusal, Replica};
use kunci_types::{Attempt, Caller, LeaseId, LockDelay, Origin, Owner, RequestId, ResourceName, Ttl, Wait};
use std::time::Duration;

pub fn acquire(number: u64) -> Acquire {
    let owner = Owner::parse("w").unwrap();
    Acquire {
        locks: ResourceName::parse(&format!("r/{number}")).unwrap().into(),
        caller: Caller::Unproven(owner.clone()),
        owner,
        request_id: RequestId::parse(&number.to_string()).unwrap(),
        lasts: LeaseLasts::ForTtl,
        job: None,
        request_id_from: RequestIdFrom::Client,
        ttl: Some(Ttl::from_ms(600_000)),
        wait: Wait::Try,
        lock_delay: LockDelay::from_ms(0),
        metadata: None,
        lease_id: LeaseId::from_bytes(u128::from(number + 1).to_be_bytes()),
        attempt: Attempt::new(number),
        session: None,
    }
}

/// Acquires the resource `r/<number>`, without retries.
pub async fn grant(replica: &Replica, number: u64) -> Result<Grant, Refusal> {
    granted(replica, acquire(number)).await
}

pub async fn granted(replica: &Replica, acquire: Acquire) -> Result<Grant, Refusal> {
    match final_reply(decided(replica, acquire).await).await? {
        AcquireReply::Granted(grant) => Ok(grant),
        other => panic!("{other:?}"),
    }
}

/// Submits an acquire at once. The future gives its decision.
pub fn decided(replica: &Replica, acquire: Acquire) -> impl Future<Output = Decision> + use<> {
    let submitted = replica.submit(vec![Command::Acquire(acquire)], Origin::UNKNOWN);
    async { submitted.await.pop().unwrap() }
}

/// The answer to an acquire, after a wait in the queue if need be. A grant is delivered.
pub async fn final_reply(mut decision: Decision) -> Result<AcquireReply, Refusal> {
    if let Decision::Queued(call) = decision {
        decision = call.answer(Duration::from_secs(20)).await;
    }
    match decision {
        Decision::Granted(answer, delivery) => {
            delivery.delivered();
            Ok(AcquireReply::Granted(answer.value))
        }
        Decision::Replied(LogAnswer { value: Reply::Acquire(reply), .. }) => Ok(reply),
        Decision::Undecided(refusal) => Err(refusal),
        Decision::Replied(_) | Decision::Queued(_) | Decision::StillQueued(_) => panic!("no final answer"),
    }
}

pub async fn held(replica: &Replica) -> Result<u64, Refusal> {
    replica.read(|_| ()).await?;
    Ok(replica.local_view(LockTable::held_count).value)
}
