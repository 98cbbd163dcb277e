//! Tells a node that another cluster counts it as a member, which is the only trace of a data directory that it has lost.

use crate::cluster_id::ClusterId;
use crate::handshake::NodeIdentity;
use kunci_types::NodeId;
use std::fmt;
use tokio::sync::watch;

/// A call for a member of a cluster to which this node doesn't belong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    pub(super) caller: NodeIdentity,
    pub(super) called: NodeId,
}

impl Claim {
    /// The caller's cluster.
    pub fn cluster_id(&self) -> ClusterId {
        self.caller.cluster_id
    }
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} calls this node as its node {}", self.caller, self.called)
    }
}

/// The claims that an endpoint gets after this value was made.
#[derive(Debug)]
pub struct Claims(pub(super) watch::Receiver<Option<Claim>>);

impl Claims {
    /// The latest claim that this hasn't returned yet. Waits for one, and forever if the endpoint is closed.
    pub async fn next(&mut self) -> Claim {
        let is_open = self.0.changed().await.is_ok();
        let claim = *self.0.borrow_and_update();
        match claim {
            Some(claim) if is_open => claim,
            _ => std::future::pending().await,
        }
    }
}
