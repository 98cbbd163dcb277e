//! Lists more children than the leader puts into a reply. The client's node reads them from its own state, a few at a time.

use super::ZooKeeperServer;
use kunci_core::key::tree::{CallOutcome, CallResult, ZnodeRead};
use kunci_types::{ResourceName, Revision};

/// After this many names, other tasks run.
const NAMES_AT_ONCE: usize = 1_024;

impl ZooKeeperServer {
    /// Lists a znode for a client that the leader has permitted to at a revision, which this node has applied. `None` if that
    /// znode is gone.
    pub(super) async fn list_here(&self, name: &ResourceName, permitted_at: Revision) -> Option<CallOutcome> {
        let _turn = self.listing.lock().await;
        let listing = self.node.child_listing(name).filter(|listing| listing.stat.created <= permitted_at)?;
        let mut names = String::new();
        for (index, child) in listing.names().enumerate() {
            names.extend([child, "/"]);
            if index % NAMES_AT_ONCE == 0 {
                tokio::task::yield_now().await;
            }
        }
        Some(CallOutcome {
            revision: listing.revision,
            result: CallResult::Read(listing.stat, ZnodeRead::Children(names)),
        })
    }
}
