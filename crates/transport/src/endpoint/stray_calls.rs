//! Tells a node that another cluster counts it as a member, which is the only trace of a data directory that it has lost.

use crate::cluster_id::ClusterId;
use crate::handshake::NodeIdentity;
use kunci_types::NodeId;
use std::fmt;
use tokio::sync::watch;

/// A call for a member of a cluster to which this node doesn't belong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StrayCall {
    pub(super) caller: NodeIdentity,
    pub(super) called: NodeId,
}

impl StrayCall {
    /// The caller's cluster.
    pub fn cluster_id(&self) -> ClusterId {
        self.caller.cluster_id
    }
}

impl fmt::Display for StrayCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} calls this node as its node {}", self.caller, self.called)
    }
}

/// The stray calls that an endpoint gets after this value was made.
#[derive(Debug)]
pub struct StrayCalls(pub(super) watch::Receiver<Option<StrayCall>>);

impl StrayCalls {
    /// The latest one that this hasn't returned yet. Waits for one, and forever if the endpoint is closed.
    pub async fn next(&mut self) -> StrayCall {
        let is_open = self.0.changed().await.is_ok();
        let call = *self.0.borrow_and_update();
        match call {
            Some(call) if is_open => call,
            _ => std::future::pending().await,
        }
    }
}
