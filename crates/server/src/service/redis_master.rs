//! What a node knows of the member that Redis sentinels name as the master. `routing/keys/master` chooses that member.

use super::Service;
use kunci_core::{FeatureLevel, LockTable};
use kunci_types::NodeId;
use serde::{Deserialize, Serialize};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

/// Sentinels with clients have the leader check the master more often than this.
const IN_USE_FOR: Duration = Duration::from_secs(2);

/// One choice of a leader. A later choice is greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub(crate) struct NamedMaster {
    pub(crate) term: u64,
    pub(crate) number: u64,
    pub(crate) node_id: u64,
}

/// This node's knowledge of the master.
#[derive(Default)]
pub(crate) struct RedisMasters {
    known: watch::Sender<Option<NamedMaster>>,
    is_offered: AtomicBool,
    /// When a leader last checked this node.
    checked_here: watch::Sender<Option<Instant>>,
    /// When this node, as the leader, began its last successful check of the master. It is locked during a check.
    pub(crate) checked: Mutex<Option<Instant>>,
}

impl NamedMaster {
    pub(crate) fn node_id(self) -> NodeId {
        NodeId::new(self.node_id)
    }
}

impl RedisMasters {
    /// The latest choice that this node has heard of.
    pub(crate) fn known(&self) -> Option<NamedMaster> {
        *self.known.borrow()
    }

    /// Keeps a choice, unless a later one is known.
    pub(crate) fn learn(&self, named: Option<NamedMaster>) {
        self.known.send_if_modified(|known| std::mem::replace(known, named.max(*known)) < named);
    }

    /// Makes this node a possible master. Returns each change of [`Self::known`].
    pub(crate) fn offer(&self) -> watch::Receiver<Option<NamedMaster>> {
        self.is_offered.store(true, Ordering::Relaxed);
        self.known.subscribe()
    }

    /// Tells a leader whether this node serves Redis clients.
    pub(crate) fn answer_check(&self) -> bool {
        self.checked_here.send_replace(Some(kunci_process::now()));
        self.is_offered.load(Ordering::Relaxed)
    }
}

impl Service {
    pub(crate) fn redis_masters(&self) -> &RedisMasters {
        &self.redis_masters
    }

    /// Whether sentinels are sending clients to this node.
    pub(crate) fn is_redis_master_in_use(&self) -> bool {
        let masters = &self.redis_masters;
        masters.known().is_some_and(|master| master.node_id() == self.replica.node_id())
            && masters.checked_here.borrow().is_some_and(|at| kunci_process::since(at) < IN_USE_FOR)
    }

    /// Whether the master stays when the leader changes. At a lower level some sentinels may be of a release that names the leader.
    pub(crate) fn keeps_redis_master(&self) -> bool {
        self.replica.local_view(LockTable::feature_level).value >= FeatureLevel::TICKETS
    }

    /// Whether a quorum confirms that this node leads.
    pub(crate) async fn proves_lead(&self) -> bool {
        self.replica.read(|_| ()).await.is_ok()
    }

    /// Whether the host of a member shows that the member has no process.
    pub(crate) async fn is_refused_by(&self, node_id: NodeId) -> bool {
        self.replica.is_refused_by(node_id).await
    }
}
