//! The commands that the keeper takes, and what names a lock in them.

use super::Join;
use crate::error::Error;
use crate::keeper::grant::LeaseNames;
use crate::keeper::published::StatePublisher;
use crate::keeper::release::ReleaseKind;
use crate::keeper::transfer::TransferOrder;
use crate::lease::renewer::{Granted, RenewalKey};
use crate::lease::state::Ending;
use crate::session::Session;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};
use tokio::task::unconstrained;

/// A command for the keeper. It may come from any thread, or from a destructor.
pub(crate) enum KeeperCommand {
    /// Renew a granted lease from now on.
    Keep(Keep),
    KeepSession(Arc<Session>),
    /// Give a lease the state of its session from now on.
    Join(Join),
    /// Count a session as lost, because a server said that it is over.
    SessionEnded {
        key: RenewalKey,
        how: Ending,
    },
    /// Release a lease, and stop renewing it.
    Release {
        key: LockKey,
        lease: LeaseNames,
        kind: ReleaseKind,
        reply: Option<oneshot::Sender<Result<(), Error>>>,
    },
    /// Count a lease as lost, and then transfer it.
    Transfer {
        key: LockKey,
        order: Box<TransferOrder>,
    },
    /// Stop renewing a lease.
    Forget {
        key: LockKey,
    },
    /// Look at the clock, which may have leapt without ringing the alarm.
    Wake,
    /// Finish work that outlives its caller, such as the cancellation of a request.
    Run(BoxFuture<'static, ()>),
    /// Reply when all work in the background is done, and the sessions that nothing uses are ended.
    Settle {
        reply: oneshot::Sender<()>,
    },
}

/// What identifies a lock for the keeper. Locks are ordered by token first, because a server reports an end by its token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LockKey {
    /// The grant token.
    pub(crate) token: u64,
    pub(crate) key: RenewalKey,
    pub(crate) session: Option<RenewalKey>,
}

#[derive(Debug)]
pub(crate) struct Keep {
    pub(crate) lock: LockKey,
    pub(crate) lease: LeaseNames,
    pub(crate) granted: Granted,
    pub(crate) shared: StatePublisher,
}

/// How to reach the keeper. Sending works on every thread, outside a runtime and while unwinding.
pub(crate) type Orders = mpsc::UnboundedSender<KeeperCommand>;

/// The keeper's end of [`Orders`]. Dropping it drops every command that was accepted, which tells those who wait for one.
pub(super) struct OrderQueue(pub(super) mpsc::UnboundedReceiver<KeeperCommand>);

impl Drop for OrderQueue {
    fn drop(&mut self) {
        // The receiver's own destructor misses a command that another thread is just sending.
        self.0.close();
        while !matches!(unconstrained(self.0.recv()).now_or_never(), Some(None)) {
            std::thread::yield_now();
        }
    }
}
