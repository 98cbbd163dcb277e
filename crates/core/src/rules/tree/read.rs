//! Reads znodes, and the gates that are shown among them.

use super::check::TreeWriter;
use crate::records::key::RANGE_NAMES_MAX;
use crate::records::key::tree::{CallResult, ReadOf, ZnodeFault, ZnodeRead};
use crate::records::znode::acl::AclPermission;
use crate::records::znode::{Znode, ZnodeStat, Znodes, parent_of, split};
use crate::state::table::LockTable;
use crate::state::view::View;
use alloc::borrow::Cow;
use alloc::vec::Vec;
use kunci_types::{KeyValue, ResourceName, Revision, ValueForm};

/// The data of a gate, which recipes show as the id of a participant.
pub(super) const GATE_DATA: &[u8] = b"kunci";

/// The children of a znode at one revision. It shares the table's structure, so it can be read while the table changes.
#[derive(Debug)]
pub struct ChildListing {
    /// The table's revision.
    pub revision: Revision,
    pub stat: ZnodeStat,
    name: ResourceName,
    znodes: Znodes,
    gates: Vec<ResourceName>,
}

impl ChildListing {
    /// The names of the children, without their parent's.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.znodes.children(self.name.as_str()).chain(self.gates.iter().map(|gate| split(gate.as_str()).1))
    }
}

impl LockTable {
    /// The children of a znode, however many there are; `None` if this cell doesn't serve it. It checks no ACL.
    pub fn child_listing(&self, name: &ResourceName) -> Option<ChildListing> {
        self.check_cell_of_znode(name).ok()?;
        self.store.records().znodes.get(name.as_str()).map(|znode| self.listing_of(znode))
    }

    fn listing_of(&self, znode: &Znode) -> ChildListing {
        let gates = self.store.index().tree.gates.get(&znode.name);
        let gates: Vec<_> = gates.into_iter().flat_map(|gates| gates.keys().cloned()).collect();
        ChildListing {
            revision: self.revision(),
            stat: ZnodeStat { child_count: znode.stat.child_count + gates.len() as u32, ..znode.stat },
            name: znode.name.clone(),
            znodes: self.store.records().znodes.clone(),
            gates,
        }
    }

    fn znode_or_gate(&self, name: &ResourceName) -> Option<Cow<'_, Znode>> {
        self.store.records().znodes.get(name.as_str()).map(Cow::Borrowed).or_else(|| {
            let of_contender = self.store.index().tree.gates.get(parent_of(name.as_str()))?.get(name)?;
            let data = Some(KeyValue::from_log(ValueForm::Plain, GATE_DATA));
            Some(Cow::Owned(Znode::new(name.clone(), data, self.revision_after(*of_contender), 0)))
        })
    }
}

impl View<'_> {
    pub(super) fn read_znode(&self, name: &ResourceName, of: ReadOf, reader: &TreeWriter<'_>) -> CallResult {
        let Some(znode) = self.znode_or_gate(name) else { return CallResult::Failed(0, ZnodeFault::NoNode) };
        let permits = |permission| self.acl_permits(&znode, permission, reader);
        let read = match of {
            ReadOf::Stat => ZnodeRead::Nothing,
            ReadOf::Acl if permits(AclPermission::Admin) => ZnodeRead::Acl(znode.acl.clone()),
            ReadOf::Acl | ReadOf::Data | ReadOf::Children if !permits(AclPermission::Read) => {
                return CallResult::Failed(0, ZnodeFault::NoAuth);
            }
            ReadOf::Acl => ZnodeRead::Acl(znode.acl.masked()),
            ReadOf::Data => ZnodeRead::Data(znode.data.clone()),
            ReadOf::Children if znode.stat.child_count as usize > RANGE_NAMES_MAX => {
                return CallResult::Failed(0, ZnodeFault::TooManyChildren);
            }
            ReadOf::Children => {
                let listing = self.listing_of(&znode);
                let names = listing.names().flat_map(|child| [child, "/"]).collect();
                return CallResult::Read(listing.stat, ZnodeRead::Children(names));
            }
        };
        CallResult::Read(znode.stat, read)
    }
}
