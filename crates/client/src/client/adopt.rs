//! Takes over a lease that was transferred.
//!
//! The lease is renewed before the caller gets the lock, because nobody knows how long the transfer was under way.

use crate::client::Client;
use crate::error::Error;
use crate::keeper::grant::GrantedLease;
use crate::keeper::renew;
use crate::lease::timing::{Timing, as_ms};
use crate::lock::acquire::{report_to_hooks, until_closed};
use crate::lock::held::HeldLock;
use crate::lock::transferred::Transferred;
use crate::protocol::request::Request;
use crate::protocol::response::Decision;
use kunci_api::wire::{Proof, Renewed};
use kunci_types::{LockSet, Ttl};

impl Client {
    /// Takes over a lease that was transferred: renews it at once, and from then on as any other lock. See
    /// [`HeldLock::transfer`] for an example.
    ///
    /// # Errors
    /// - [`LeaseEnded`](crate::ErrorKind::LeaseEnded) if the lease has expired or was ended in the meantime.
    /// - [`Invalid`](crate::ErrorKind::Invalid) if the resources or the TTL in `transferred` are invalid.
    /// - [`Closed`](crate::ErrorKind::Closed) if the client is closed.
    /// - The [common errors](crate::Error#common-errors).
    ///
    /// After any error but `LeaseEnded`, or if this future is dropped, the lease isn't released, and can still be
    /// adopted until it expires.
    pub async fn adopt(&self, transferred: Transferred) -> Result<HeldLock, Error> {
        let context = self.context();
        let Transferred { resources, lease_id, grant_token, token, ttl } = transferred;
        let locks = LockSet::chosen(resources).map_err(Error::invalid)?;
        let timing = Timing::new(ttl, None, context.answer_within).map_err(Error::invalid)?;
        let request = Request::Renew(Renewed {
            resource: locks.first().clone(),
            proof: Proof::LeaseId(lease_id),
            ttl: Some(Ttl::from_ms(as_ms(ttl))),
        });
        let resource = locks.first().clone();
        let adopting = async {
            let (decision, sent_at, cell) = until_closed(context, || context.send_to_owner(&request)).await?;
            let time = renew::lease_time(&decision.expect(Decision::renewed)?, sent_at);
            let lease = GrantedLease {
                locks,
                lease_id,
                grant_token,
                epoch: token,
                session: None,
                scheduled_at: None,
            };
            HeldLock::keep(context, &cell, context.owner.clone(), lease, timing, time)
        };
        report_to_hooks(context, &resource, Box::pin(adopting)).await
    }
}
