//! Cancel: withdraw an acquire, so that it is never granted. If it was granted already, the reply is that grant, and the caller
//! releases it.

use crate::records::command::Cancel;
use crate::records::outcome::{OutcomeRecord, RequestEnd};
use crate::records::reply::{CancelReply, Repeated};
use crate::records::request::RequestRecord;
use crate::records::request_key::RequestKey;
use crate::rules::effects::Effects;
use crate::rules::wait::WaitFailure;
use crate::state::store::RequestState;
use crate::state::table::LockTable;
use kunci_types::{ClientAddress, ClientNetwork, ResourceName};

impl LockTable {
    pub(super) fn cancel(
        &mut self,
        effects: &mut Effects,
        cancel: &Cancel,
        address: Option<ClientAddress>,
    ) -> CancelReply {
        let request = RequestKey::new(&cancel.caller, &cancel.request_id);
        match self.store.request(&request) {
            // The lease of a pool no longer has every name by which its client knows the request.
            Some(record)
                if record.terms().locks.chosen_members().is_none()
                    && !record.terms().locks.resources().contains(&cancel.resource) =>
            {
                CancelReply::RequestIdReused
            }
            Some(RequestRecord::Waiting(waiter)) => {
                let waiter = (**waiter).clone();
                self.end_wait(effects, &waiter, WaitFailure::Cancelled);
                self.hand_off(effects, &waiter.terms.locks);
                CancelReply::Cancelled(Repeated::No)
            }
            Some(RequestRecord::Granted { .. }) => CancelReply::Granted(self.grant_again(&request)),
            None => match self.store.outcome(&request) {
                Some(outcome) if !outcome.is_for(&cancel.resource) => CancelReply::RequestIdReused,
                Some(outcome) => match outcome.end {
                    RequestEnd::Lease { how, token, .. } => CancelReply::LeaseEnded { how, token },
                    RequestEnd::TimedOut
                    | RequestEnd::Cancelled
                    | RequestEnd::JobDone
                    | RequestEnd::Session(_) => CancelReply::Cancelled(Repeated::Yes),
                },
                None => self.cancel_unseen(&request, &cancel.resource, address.map(ClientNetwork::of)),
            },
        }
    }

    /// Remembers the cancel, so that an acquire that comes later than its own cancel is refused.
    fn cancel_unseen(
        &mut self,
        request: &RequestKey,
        resource: &ResourceName,
        source: Option<ClientNetwork>,
    ) -> CancelReply {
        if let Err(limit) = self.check_room_for_cancel(resource, source) {
            return CancelReply::OverLimit(limit);
        }
        let outcome = OutcomeRecord::of_cancel(request, resource, source, self.now());
        self.store.set_request(request, RequestState::Ended(outcome));
        CancelReply::Cancelled(Repeated::No)
    }
}
