//! The indexes of znodes.

use super::usage::Delta;
use crate::records::znode::recipe::names_of_kept_place;
use crate::records::znode::{Znode, ZnodeClaim, parent_of};
use alloc::collections::{BTreeMap, BTreeSet};
use kunci_types::{ClusterTime, FencingToken, ResourceName, Revision};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TreeIndex {
    /// The ephemeral znodes that hold each name: its children, and those of its semaphore.
    pub(crate) ephemeral_children: BTreeMap<ResourceName, BTreeMap<FencingToken, ResourceName>>,
    /// The gated contenders that need each name, by the revision of their creation.
    pub(crate) gated: BTreeMap<ResourceName, BTreeMap<Revision, ResourceName>>,
    /// The gates under each znode, each with that revision of its contender.
    pub(crate) gates: BTreeMap<ResourceName, BTreeMap<ResourceName, Revision>>,
    /// The places that closures keep, by each name whose closure they serve.
    pub(crate) kept_places: BTreeMap<ResourceName, BTreeMap<ResourceName, ()>>,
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
        // A client may have made a znode of such a name. With children it can't be deleted.
        if znode.stat.session.is_none() && znode.stat.child_count == 0 {
            for name in names_of_kept_place(znode.name.as_str()) {
                delta.set_within(&mut self.kept_places, name, znode.name.clone(), &());
            }
        }
        let created = znode.stat.created;
        if let Some(gate) = znode.gate() {
            let parent = ResourceName::from_log(parent_of(znode.name.as_str()));
            delta.set_within(&mut self.gates, parent, gate, &created);
        }
        if znode.claim == ZnodeClaim::Gated {
            for name in znode.needed_names() {
                delta.set_within(&mut self.gated, name, created, &znode.name);
            }
        } else if znode.stat.session.is_some() {
            for name in znode.held_names() {
                delta.set_within(&mut self.ephemeral_children, name, created.token(), &znode.name);
            }
        }
    }
}
