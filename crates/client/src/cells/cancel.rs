//! Cancels an acquire whose caller has gone, and releases a grant that came first.

use crate::cells::{CellClient, CellRoute, ClientCells};
use crate::error::Error;
use crate::keeper::KeeperCommand;
use crate::keeper::grant::{LeaseNames, chosen};
use crate::keeper::release::{is_settled, release, repeat_in_session};
use crate::protocol::request::Request;
use crate::protocol::response::Decision;
use crate::retry::fixed::send_briefly;
use crate::session::Session;
use kunci_api::wire::{Cancelled, parse_lease_id};
use kunci_types::{Owner, RequestId, ResourceName};
use std::sync::Arc;

/// What identifies an acquire that may have reached a server, so that it can be cancelled.
#[derive(Clone, Debug)]
pub(crate) struct OpenRequest {
    pub(crate) cells: Arc<ClientCells>,
    /// The cell to which it was sent.
    pub(crate) cell: Arc<CellClient>,
    pub(crate) resource: ResourceName,
    pub(crate) owner: Owner,
    pub(crate) request_id: RequestId,
    pub(crate) unclaimed: UnclaimedGrant,
    pub(crate) session: Option<Arc<Session>>,
}

impl OpenRequest {
    pub(crate) fn cancel_in_background(self) {
        // If the keeper is gone, nothing can be cancelled. But then the connections end too, and so do the requests on them.
        let _ = self.cell.orders.clone().send(KeeperCommand::Run(Box::pin(cancel(self))));
    }
}

/// What becomes of a grant that came before the cancel of its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UnclaimedGrant {
    /// It is released, so that others needn't wait for its TTL.
    Release,
    /// It is left to expire. The caller chose the request id, and may hold that very lease after repeating the request.
    Leave,
}

/// Cancels a request. If it was granted first, releases the grant unless `unclaimed` says to leave it. Each step takes 5 s at
/// most.
///
/// The cancel follows redirects, because only a decision of the owner proves that the first cell has granted nothing.
async fn cancel(request: OpenRequest) {
    let OpenRequest { cells, cell, resource, owner, request_id, unclaimed, session } = request;
    let cancelled = Cancelled { owner, request_id };
    let cancel = Request::Cancel { resource: resource.clone(), cancelled };
    let mut route = CellRoute::from_cell(&cells, cell.clone(), Some(&resource));
    let decided = send_briefly(&mut route, &cancel).await;
    if !decided.as_ref().is_ok_and(is_settled) {
        repeat_in_session(&cell.links, session.as_ref(), cancel);
    }
    let then = if session.is_some() {
        "the client goes on trying"
    } else {
        "what it may have been granted runs out"
    };
    let released = match decided {
        Ok(Decision::Granted(_)) if unclaimed == UnclaimedGrant::Leave => Ok(()),
        Ok(Decision::Granted(grant)) => match parse_lease_id(&grant.lease_id) {
            Ok(lease_id) => {
                let session = session.filter(|_| route.cell == cell);
                let resource =
                    chosen(&grant).map_or_else(|| resource.clone(), |chosen| chosen.first().clone());
                release(&route.cell.links, &LeaseNames { resource, lease_id, session }).await
            }
            Err(_) => Err(Error::unexpected_response()),
        },
        // The request is cancelled, or had ended before.
        Ok(_) => Ok(()),
        Err(error) => Err(error),
    };
    if let Err(error) = released {
        tracing::warn!(%resource, %error, "a request wasn't cancelled; {then}");
    }
}
