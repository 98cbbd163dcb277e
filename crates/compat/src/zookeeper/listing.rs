//! Lists more children than the leader puts into a reply. The client's node reads them from a frozen copy of its state.

use super::ZooKeeperServer;
use kunci_core::key::tree::{CallOutcome, CallResult, ZnodeRead};
use kunci_process::fair;
use kunci_types::{ResourceName, Revision};

impl ZooKeeperServer {
    /// Lists a znode for a client that the leader has permitted to at a revision, which this node has applied. `None` if that
    /// znode is gone.
    pub(super) async fn list_here(&self, name: &ResourceName, permitted_at: Revision) -> Option<CallOutcome> {
        let turn = fair::turn(fair::LargeRequest::Read).await;
        let listing = self.node.child_listing(name).filter(|listing| listing.stat.created <= permitted_at)?;
        let names = turn.run(|| listing.names().flat_map(|child| [child, "/"]).collect()).await;
        Some(CallOutcome {
            revision: listing.revision,
            result: CallResult::Read(listing.stat, ZnodeRead::Children(names)),
        })
    }
}
