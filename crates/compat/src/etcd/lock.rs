//! The service `v3lockpb.Lock`.
//!
//! etcd names a lock's key after its session alone, so a late or repeated unlock releases that session's next hold of the lock.
//! Here the key also has a random part that is new for each hold.

use crate::etcd::call::EtcdCall;
use crate::etcd::queue::{self, QueueKind, TURN_MARK};
use crate::etcd::refusal::SESSION_EXPIRED;
use crate::etcd::wire::{HeaderResponse, LockResponse, QueueRequest, UnlockRequest};
use crate::etcd::{lease, names};
use kunci_core::key::{KeyOperation, KeyRange, KeySelection};
use tonic::Status;

impl EtcdCall {
    /// `Lock`.
    pub(crate) async fn lock(&self, request: QueueRequest) -> Result<LockResponse, Status> {
        let suffix = format!("{TURN_MARK}{:012x}", lease::random()? >> 16);
        let request = QueueRequest { value: vec![], ..request };
        let turn = self.take_turn(request, QueueKind { suffix, lost: SESSION_EXPIRED }).await?;
        Ok(LockResponse { header: self.header(turn.revision), key: turn.key.name.as_str().into() })
    }

    /// `Unlock`.
    pub(crate) async fn unlock(&self, request: UnlockRequest) -> Result<HeaderResponse, Status> {
        let name = names::name(&request.key)?;
        let last_part = name.as_str().rsplit_once('/').map_or("", |(_, part)| part);
        let delete = vec![KeyOperation::Delete(KeySelection::One(name.clone()))];
        let delete = self.transaction(vec![], delete, vec![]);
        // A name with a random part is never used again, so its delete can be retried. Another retry could delete a later hold.
        let (outcome, mut revision) = if last_part.contains(TURN_MARK) {
            self.transact_insisting(&delete).await?
        } else {
            self.transact(delete).await?
        };
        if outcome.results.iter().all(|result| result.count == 0)
            && i64::from_str_radix(last_part, 16).is_ok()
        {
            // The client sent etcd's name for the key, without the random part, so it means whichever hold its session has.
            let turns = KeyRange::of(names::prefix(&request.key)?);
            let (found, _) = self.operate(KeyOperation::Range(turns)).await?;
            for key in found.keys.into_iter().filter(|key| queue::is_key_of(key, name.as_str())) {
                (_, revision) = self.operate(KeyOperation::Delete(KeySelection::One(key.name))).await?;
            }
        }
        Ok(HeaderResponse { header: self.header(revision) })
    }
}
