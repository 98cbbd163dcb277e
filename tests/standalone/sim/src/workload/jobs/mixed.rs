//! Transfers and closures by an HTTP client.

use super::{HeldLease, TRIES, Worker};
use crate::report::KindUse;
use crate::workload::holders::SHORT_HOLDS;
use crate::workload::kinds::CLOSED_MS_MAX;
use kunci_oracle::{AskedScope, Operation, ParsedAnswer};

impl Worker {
    /// Transfers a lease, and goes on as its recipient. After an error it goes on with the old lease.
    pub(super) async fn transfer(&mut self, old: HeldLease) -> HeldLease {
        self.pause(0, 250).await;
        let ttl_ms = self.random.between(1_000, 3_000);
        let op = self.transfer_of(&old, ttl_ms);
        self.lose_answer(&op).await;
        let Some(ParsedAnswer::Granted { lease, .. }) = self.settle(&op, TRIES).await else { return old };
        self.count(KindUse::Transfer);
        // The former holder makes one more call with its old lease id.
        let (resource, old_id) = (old.resource.clone(), old.lease.clone());
        let late = match self.random.below(4) {
            0 => Operation::Renew { resource, lease: old_id },
            1 => Operation::Release { resource, lease: old_id, close_ms: 0 },
            2 => self.transfer_of(&old, ttl_ms),
            _ => op,
        };
        drop(self.settle(&late, 3).await);
        HeldLease { resource: old.resource, lease, ttl_ms }
    }

    fn transfer_of(&mut self, old: &HeldLease, ttl_ms: u64) -> Operation {
        let (resource, lease) = (old.resource.clone(), old.lease.clone());
        Operation::Transfer {
            resource,
            lease,
            to: format!("heir-{}", self.owner()),
            request: self.fresh_id(),
            ttl_ms,
        }
    }

    /// Closes some resources that other clients use against new grants, and then opens them or lets the closure expire.
    pub(super) async fn close(&mut self) {
        let scope = match self.random.below(5) {
            0 => AskedScope::Resource(self.hot().resource),
            1 | 2 => AskedScope::Prefix(self.prefix()),
            _ => AskedScope::Prefix(SHORT_HOLDS.to_owned()),
        };
        let (id, for_ms) = (self.fresh_id(), self.random.between(500, CLOSED_MS_MAX));
        let close = Operation::Close { id: id.clone(), scope, for_ms: Some(for_ms) };
        self.lose_answer(&close).await;
        drop(self.settle(&close, 5).await);
        if self.percent(50) {
            self.pause(100, for_ms).await;
            drop(self.settle(&Operation::Open { id }, 2).await);
        }
    }
}
