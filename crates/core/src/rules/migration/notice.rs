//! Carries the news of a force-release to the cell where the holder of a moved lease listens.

use crate::records::cell::ForceNotice;
use crate::records::event::{Event, EventKind, Requester, ResourceChange};
use crate::state::table::LockTable;
use alloc::vec::Vec;
use kunci_types::{FencingToken, Reason, ResourceName, SessionId};

impl LockTable {
    /// The notice for a current lease that is about to be forced, if it is older than the last move of its resource.
    pub fn force_notice(
        &self,
        resource: &ResourceName,
        token: FencingToken,
        reason: &Reason,
    ) -> Option<ForceNotice> {
        let has_moved = token.revision() < self.federation()?.placements.of_name(resource).epoch;
        let lease = self.store.lease(resource, token).filter(|_| has_moved)?;
        Some(ForceNotice { lease: lease.clone(), reason: reason.clone() })
    }

    /// The event that a holder here would have got, and the sessions that keep the lease.
    pub fn read_notice(&self, ForceNotice { lease, reason }: &ForceNotice) -> (Event, Vec<SessionId>) {
        let terms = &lease.terms;
        let kind = EventKind::Resource {
            resource: terms.locks.first().clone(),
            owner: terms.owner.clone(),
            mode: terms.locks.mode(),
            change: ResourceChange::Forced { token: lease.token, reason: reason.clone(), closed_ms: None },
            span: None,
            requester: Requester::Request {
                request: terms.request.clone(),
                lease_id: terms.lease_id,
                address: terms.address,
                session: None,
            },
        };
        let moved = self.store.records().moved_leases.into_iter();
        let sessions =
            moved.filter(|((_, token), _)| *token == lease.token).map(|((id, _), _)| *id).collect();
        (Event { revision: self.revision(), at: self.now(), place: 0, kind }, sessions)
    }
}
