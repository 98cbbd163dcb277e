//! The indexes of znodes.

use super::usage::Delta;
use crate::znode::{Znode, parent_of};
use alloc::collections::{BTreeMap, BTreeSet};
use kunci_types::{ClusterTime, FencingToken, ResourceName};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TreeIndex {
    /// The ephemeral children of each znode that has any.
    pub(crate) ephemeral_children: BTreeMap<ResourceName, BTreeMap<FencingToken, ResourceName>>,
    /// When each empty container ends.
    pub(crate) container_deadlines: BTreeSet<(ClusterTime, ResourceName)>,
    /// The znodes that a snapshot has: those that clients created, and the root once it has changed.
    pub(crate) written_count: u64,
    pub(crate) created_count: u64,
    pub(crate) session_count: u64,
}

impl TreeIndex {
    pub(super) fn znode(&mut self, znode: &Znode, delta: Delta) {
        delta.count(&mut self.written_count);
        if znode.is_created() {
            delta.count(&mut self.created_count);
        }
        if let Some(at) = znode.ends_at {
            delta.add(&mut self.container_deadlines, (at, znode.name.clone()));
        }
        if znode.stat.session.is_some() {
            let parent = ResourceName::from_log(parent_of(znode.name.as_str()));
            delta.set_within(&mut self.ephemeral_children, parent, znode.stat.created.token(), &znode.name);
        }
    }
}
