//! Takes over a lease that was transferred.
//!
//! The lease is renewed before the caller gets the lock, because nobody knows how long the transfer was under way.

use crate::acquire::{report_to_hooks, until_closed};
use crate::client::Client;
use crate::decide;
use crate::decision::Decision;
use crate::error::Error;
use crate::grant::GrantedLease;
use crate::held::HeldLock;
use crate::renew;
use crate::request::Request;
use crate::timing::{Timing, as_ms};
use kunci_api::{Proof, Renewed, lease_id_text, parse_lease_id};
use kunci_types::{FencingToken, LeaseId, LockSet, ResourceName, Ttl};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A lease on its way from [`HeldLock::transfer`] to [`Client::adopt`]. Nobody renews it meanwhile.
///
/// Send it in any serde format, and to one holder only. Keep it secret: `Debug` hides the lease id, but the
/// serialized form contains it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "PlainTransferred", try_from = "PlainTransferred")]
#[must_use = "the lease expires unless it is adopted"]
pub struct Transferred {
    /// The locked resources.
    pub resources: Vec<ResourceName>,
    /// The id of the new lease.
    pub lease_id: LeaseId,
    /// The token of the new lease; see [`HeldLock::grant_token`].
    pub grant_token: FencingToken,
    /// The fencing token to send with each write; see [`HeldLock::token`].
    pub token: FencingToken,
    /// How long the new lease lasts without renewal.
    pub ttl: Duration,
}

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
        let core = self.core();
        let Transferred { resources, lease_id, grant_token, token, ttl } = transferred;
        let locks = LockSet::several(resources).map_err(Error::invalid)?;
        let timing = Timing::new(ttl, None, core.answer_within).map_err(Error::invalid)?;
        let request = Request::Renew(Renewed {
            resource: locks.first().clone(),
            proof: Proof::LeaseId(lease_id),
            ttl: Some(Ttl::from_ms(as_ms(ttl))),
        });
        let resource = locks.first().clone();
        let adopting = async {
            let (decision, sent_at, cell) = until_closed(core, || decide::by_owner(core, &request)).await?;
            let time = renew::lease_time(&decision.expect(Decision::renewed)?, sent_at);
            let lease = GrantedLease { locks, lease_id, grant_token, epoch: token, session: None };
            HeldLock::keep(core, &cell, core.owner.clone(), lease, timing, time)
        };
        report_to_hooks(core, &resource, Box::pin(adopting)).await
    }
}

/// [`Transferred`] as texts and numbers.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct PlainTransferred {
    resources: Vec<String>,
    lease_id: String,
    grant_token: u64,
    token: u64,
    ttl_ms: u64,
}

impl From<Transferred> for PlainTransferred {
    fn from(transferred: Transferred) -> Self {
        Self {
            resources: transferred.resources.iter().map(|name| name.as_str().to_owned()).collect(),
            lease_id: lease_id_text(&transferred.lease_id),
            grant_token: transferred.grant_token.get(),
            token: transferred.token.get(),
            ttl_ms: as_ms(transferred.ttl),
        }
    }
}

impl TryFrom<PlainTransferred> for Transferred {
    type Error = Error;

    fn try_from(plain: PlainTransferred) -> Result<Self, Error> {
        let resources = plain.resources.iter().map(|name| ResourceName::parse(name));
        Ok(Self {
            resources: resources.collect::<Result<_, _>>().map_err(Error::invalid)?,
            lease_id: parse_lease_id(&plain.lease_id).map_err(Error::invalid)?,
            grant_token: FencingToken::presented(plain.grant_token).map_err(Error::invalid)?,
            token: FencingToken::presented(plain.token).map_err(Error::invalid)?,
            ttl: Duration::from_millis(plain.ttl_ms),
        })
    }
}
