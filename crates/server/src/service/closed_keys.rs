//! Refuses the requests about keys that would hand out a closed lock without creating a key of the closed name.
//!
//! The lock table only keeps a closed name from getting a key. The leader also refuses:
//!
//! - a new field or member of a Redis hash, set or sorted set, which is how a semaphore or a read lock gets one more holder;
//! - a permit that is taken from a Redis list or number;
//! - a new key in etcd's queue for a closed lock, and the read that tells a waiter of that queue that no key is ahead of it;
//! - an ephemeral znode without a sequence number, which can't wait behind a gate.
//!
//! A write is checked before it enters the log. So one that arrives together with a closure may be applied just after it.

use super::{AdmittedCall, Refused, Service};
use kunci_compat::etcd::awaited_queue;
use kunci_compat::redis::{adds_member, has_members, is_list, takes_permit};
use kunci_core::key::tree::{ZnodeMode, ZnodeWrite, parent_of};
use kunci_core::key::{
    CHANNEL_SUFFIX, KeyLife, KeyOperation, KeyRefusal, KeyReply, KeyRequest, KeySelection, Put, Transaction,
    ValueTag, queue_of_key,
};
use kunci_core::reply::Obstacle;
use kunci_core::view::View;
use kunci_replica::LogAnswer;
use kunci_types::{Origin, RESTORE_CLOSURE, ResourceName};

impl Service {
    /// Whether a closure covers a name in this node's state, which may be behind the leader's.
    pub(crate) fn is_closed_here(&self, name: &ResourceName) -> bool {
        let is_closed = |view: View<'_>| view.has_closures() && closed(&view, name.as_str()).is_some();
        self.replica.local_view(|table| is_closed(table.view())).value
    }

    /// Has the replica decide a request, unless a closure forbids it.
    pub(super) async fn ask_unless_closed(
        &self,
        request: KeyRequest,
        admitted: &AdmittedCall,
    ) -> Result<LogAnswer<Result<KeyReply, KeyRefusal>>, Box<Refused>> {
        let origin = admitted.origin();
        if self.replica.local_view(|table| writes_closed_lock(&table.view(), &request)).value {
            // The request may be based on a follower's state, which only a confirmed read is sure to include.
            // The box keeps this rare read out of every request's future.
            let mut read =
                Box::pin(self.read(admitted, |view| answer_without_entry(view, &request, &origin))).await?;
            if let Some(answer) = read.value.take() {
                return Ok(read.map(|_| answer));
            }
        }
        let look = look_ahead(&request);
        let answered = self.replica.ask_keys(request, origin, admitted.forwarder()).await;
        let mut answered = answered.map_err(|refusal| self.undecided(refusal))?;
        if let (Some((place, lock)), Ok(KeyReply::Transacted(outcome))) = (look, &answered.value)
            && outcome.succeeded
            && outcome.results.get(place).is_some_and(|ahead| ahead.keys.is_empty())
            && let Some(refusal) = self.replica.local_view(|table| closed_queue(&table.view(), &lock)).value
        {
            answered.value = Err(refusal);
        }
        Ok(answered)
    }
}

/// Whether a request writes to a closed lock in a way that may be a grant.
fn writes_closed_lock(view: &View<'_>, request: &KeyRequest) -> bool {
    view.has_closures()
        && (closed_znode(view, request).is_some()
            || closed_permits(view, request.transaction().into_iter().flat_map(Transaction::operations))
                .is_some()
            || request.puts().any(|put| closed_put(view, put).is_some()))
}

/// The answer to a write to a closed lock that must stay out of the log. That includes one which would change nothing now,
/// because it might be a grant by the time of its entry.
fn answer_without_entry(
    view: &View<'_>,
    request: &KeyRequest,
    origin: &Origin,
) -> Option<Result<KeyReply, KeyRefusal>> {
    view.answer_keys(request, origin).or_else(|| refused_write(view, request).map(Err))
}

/// The refusal of a request that the lock table would carry out, although it gives a closed lock a holder or a waiter.
fn refused_write(view: &View<'_>, request: &KeyRequest) -> Option<KeyRefusal> {
    let Some(asked) = request.transaction() else { return closed_znode(view, request) };
    let succeeds = asked.compares.iter().all(|compare| compare.holds_for(view.key(&compare.name).as_ref()));
    let is_grant =
        |put: &Put| view.key(&put.name).is_none_or(|before| adds_member(&before.value, &put.value));
    let branch = if succeeds { &asked.then } else { &asked.otherwise };
    let granted = branch.iter().find_map(|operation| match operation {
        KeyOperation::Put(put) if is_grant(put) => closed_put(view, put),
        KeyOperation::Put(_) | KeyOperation::Range(_) | KeyOperation::Delete(_) => None,
    });
    let is_unlock = branch.iter().any(|operation| deletes_lock(view, operation));
    granted.or_else(|| closed_permits(view, branch.iter()).filter(|_| !is_unlock))
}

/// Whether an operation deletes a lock. Its script may also tidy up the list of that lock's waiters.
fn deletes_lock(view: &View<'_>, operation: &KeyOperation) -> bool {
    let KeyOperation::Delete(KeySelection::One(name)) = operation else { return false };
    view.key(name).is_some_and(|key| !is_list(&key.value))
}

/// The closure of a list or a number from which these operations take a permit.
fn closed_permits<'a>(
    view: &View<'_>,
    mut operations: impl Iterator<Item = &'a KeyOperation>,
) -> Option<KeyRefusal> {
    operations.find_map(|operation| {
        let (name, after) = match operation {
            KeyOperation::Put(put) => (&put.name, Some(&put.value)),
            KeyOperation::Delete(KeySelection::One(name)) => (name, None),
            KeyOperation::Delete(_) | KeyOperation::Range(_) => return None,
        };
        let before = view.key(name)?;
        let tag = ValueTag::of(&before.value);
        let wakes_waiters = tag.has(ValueTag::EXEMPT) && before.remaining_ms.is_some();
        let takes =
            !wakes_waiters && !name.as_str().ends_with(CHANNEL_SUFFIX) && takes_permit(&before.value, after);
        // A restore has made counters skip ahead, so they admit nobody.
        let skips_ahead = after.is_some_and(|after| ValueTag::of(after).has(ValueTag::ONLY_GROWS));
        let closure = view.status(name).closure.filter(|_| takes)?;
        (!skips_ahead || closure.id.as_str() != RESTORE_CLOSURE)
            .then(|| KeyRefusal::Blocked { resource: name.clone(), by: Obstacle::Closed(closure) })
    })
}

/// The closure of the lock with several keys or members to which a put belongs.
fn closed_put(view: &View<'_>, put: &Put) -> Option<KeyRefusal> {
    match put.life {
        KeyLife::Session(id) => closed(view, queue_of_key(&put.name, id)?),
        _ if has_members(&put.value) && view.key(&put.name).is_some() => closed(view, put.name.as_str()),
        KeyLife::For(_) | KeyLife::Kept | KeyLife::Longest | KeyLife::Endless => None,
    }
}

fn closed_znode(view: &View<'_>, request: &KeyRequest) -> Option<KeyRefusal> {
    let mut created = request
        .of_tree()?
        .writes()
        .filter(|(_, write)| matches!(write, ZnodeWrite::Create(_, ZnodeMode::Ephemeral, _)));
    created
        .find_map(|(name, _)| closed(view, name.as_str()).or_else(|| closed(view, parent_of(name.as_str()))))
}

/// For a transaction that only reads: the place of a waiter's look for the key ahead of its own, and the name of the lock.
fn look_ahead(request: &KeyRequest) -> Option<(usize, String)> {
    let asked = request.transaction()?;
    if !asked.operations().all(|operation| matches!(operation, KeyOperation::Range(_))) {
        return None;
    }
    asked.then.iter().enumerate().find_map(|(place, operation)| match operation {
        KeyOperation::Range(range) => Some((place, awaited_queue(range)?.to_owned())),
        KeyOperation::Put(_) | KeyOperation::Delete(_) => None,
    })
}

/// The closure of a lock's name, or of the prefix under which its keys are.
fn closed_queue(view: &View<'_>, lock: &str) -> Option<KeyRefusal> {
    closed(view, lock).or_else(|| closed(view, &format!("{lock}/")))
}

fn closed(view: &View<'_>, name: &str) -> Option<KeyRefusal> {
    let resource = ResourceName::from_log(name);
    let closure = view.status(&resource).closure?;
    Some(KeyRefusal::Blocked { resource, by: Obstacle::Closed(closure) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::delivery_fixture::DeliveryFixture;
    use crate::service::CallSource;
    use kunci_api::wire::{CloseRequest, parse, resource};
    use kunci_harness::virtual_time;
    use kunci_types::{ClosureId, KeyValue, Owner, SessionId, Ttl, ValueForm};

    /// The lock table would refuse the key only for the holder, who may release before the key's log entry.
    #[virtual_time::test]
    async fn an_etcd_key_for_a_closed_lock_stays_out_of_the_log_while_the_lock_is_held() {
        let node = DeliveryFixture::start().await;
        let (service, from) = (&node.service, &CallSource::default());
        let id = SessionId::new(0xa).unwrap();
        service.ask_keys(KeyRequest::BeginSession { id, ttl: Ttl::from_ms(60_000) }, from).await.unwrap();
        let _lease = node.acquire("lock").await;
        let close = parse::<CloseRequest>(br#"{"resource":"lock","reason":"work"}"#).unwrap();
        service.close(ClosureId::parse("work").unwrap(), close.read().unwrap(), from).await.unwrap();

        let value = KeyValue::from_log(ValueForm::Plain, b"");
        let then = vec![KeyOperation::Put(Put {
            name: resource("lock/a").unwrap(),
            value,
            life: KeyLife::Session(id),
        })];
        let owner = Owner::parse("etcd").unwrap();
        let request = KeyRequest::Transact(Transaction { owner, compares: vec![], then, otherwise: vec![] });
        let answer = service
            .replica
            .local_view(|table| answer_without_entry(&table.view(), &request, &Origin::default()));

        assert!(matches!(answer.value, Some(Err(KeyRefusal::Blocked { .. }))), "{:?}", answer.value);
        node.stop().await;
    }
}
