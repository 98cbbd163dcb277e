//! The commands that the keeper takes, and what names a lease in them.

use super::Join;
use crate::cells::{CellClient, ClientCells};
use crate::error::Error;
use crate::renewer::{Granted, Key};
use crate::session::Session;
use crate::shared::Shared;
use crate::state::Ending;
use crate::transfer::TransferOrder;
use kunci_types::{CloseFor, LeaseId, Owner, RequestId, ResourceName};
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

/// A command for the keeper. It may come from any thread, or from a destructor.
#[derive(Debug)]
pub(crate) enum KeeperCommand {
    /// Renew a granted lease from now on.
    Keep(Keep),
    /// Keep a session from now on.
    KeepSession(Arc<Session>),
    /// Give a lease the state of its session from now on.
    Join(Join),
    /// Count a session as lost, because a server said that it is over.
    SessionEnded { key: Key, how: Ending },
    /// Release a lease, and stop renewing it.
    Release {
        key: LockKey,
        lease: LeaseNames,
        close: Option<CloseFor>,
        reply: Option<oneshot::Sender<Result<(), Error>>>,
    },
    /// Count a lease as lost, and then transfer it.
    Transfer { key: LockKey, order: Box<TransferOrder> },
    /// Stop renewing a lease.
    Forget { key: LockKey },
    /// Cancel a request whose caller has gone.
    TakeBack(OpenRequest),
    /// Reply when all work in the background is done, and the sessions that nothing uses are ended.
    Settle { reply: oneshot::Sender<()> },
}

/// What identifies a lock for the keeper. Locks are ordered by token first, because a server reports an end by its token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LockKey {
    /// The grant token.
    pub(crate) token: u64,
    pub(crate) key: Key,
    /// The key of its session.
    pub(crate) session: Option<Key>,
}

/// What identifies a lease in a request.
#[derive(Clone, Debug)]
pub(crate) struct LeaseNames {
    pub(crate) resource: ResourceName,
    pub(crate) lease_id: LeaseId,
    pub(crate) session: Option<Arc<Session>>,
}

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
    /// Cancels the request in the background.
    pub(crate) fn take_back(self) {
        // If the keeper is gone, nothing can be cancelled. But then the connections end too, and so do the requests on them.
        let _ = self.cell.orders.clone().send(KeeperCommand::TakeBack(self));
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

#[derive(Debug)]
pub(crate) struct Keep {
    pub(crate) lock: LockKey,
    pub(crate) lease: LeaseNames,
    pub(crate) granted: Granted,
    pub(crate) shared: Arc<Shared>,
}

/// How to reach the keeper. Sending works on every thread, outside a runtime and while unwinding.
pub(crate) type Orders = mpsc::UnboundedSender<KeeperCommand>;
