//! Stops the ZooKeeper clients that already wait when their lock is closed.
//!
//! Such a client takes its turn as soon as the znodes ahead of its own are gone. So when one of those goes, the closure takes its place
//! with a persistent znode of the same kind and number, until the lock is open.

use super::read::GATE_DATA;
use crate::records::feature_level::FeatureLevel;
use crate::records::znode::recipe::{RecipeChild, names_of_kept_place};
use crate::records::znode::{Znode, ZnodeChange, parent_of};
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use alloc::vec::Vec;
use kunci_types::{KeyValue, ResourceName, ValueForm};

impl LockTable {
    /// Keeps the place of a deleted ephemeral znode, if its lock is closed and a later client may be waiting for it.
    pub(crate) fn keep_place(&mut self, effects: &mut Effects, deleted: &ResourceName) {
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::ClosedPlaceNotKept) {
            return;
        }
        if self.feature_level() < FeatureLevel::ONE_LOCK_PER_NAME || self.head.closures.iter().len() == 0 {
            return;
        }
        let Some(child) = RecipeChild::parse(deleted.as_str()) else { return };
        // Gated contenders aren't among these, so clients that come and go during the closure leave nothing behind.
        let siblings = self.store.index().tree.ephemeral_children.get(parent_of(deleted.as_str()));
        let mut siblings = siblings.into_iter().flat_map(|siblings| siblings.values().rev());
        let is_awaited = siblings
            .any(|other| RecipeChild::parse(other.as_str()).is_some_and(|other| other.follows(&child)));
        let name = child.kept_place();
        if is_awaited
            && self.is_place_closed(&name)
            && self.store.records().znodes.get(name.as_str()).is_none()
        {
            let (data, revision) = (KeyValue::from_log(ValueForm::Plain, GATE_DATA), self.next_revision());
            let znode = Znode::new(name.clone(), Some(data), revision, 0);
            self.store.edit_znode(ZnodeChange::Created, znode, (revision, self.now()));
            self.add_znode_event(effects, name, ZnodeChange::Created);
        }
    }

    /// Frees the places that were kept for a resource, unless they are still closed. Returns their number.
    pub(crate) fn free_kept_places(&mut self, effects: &mut Effects, resource: &ResourceName) -> usize {
        let Some(places) = self.store.index().tree.kept_places.get(resource) else { return 0 };
        if self.feature_level() < FeatureLevel::ONE_LOCK_PER_NAME || self.head.is_frozen(resource) {
            return 0;
        }
        let open: Vec<_> = places.keys().filter(|name| !self.is_place_closed(name)).cloned().collect();
        for name in &open {
            let at = (self.next_revision(), self.now());
            self.add_znode_event(effects, name.clone(), ZnodeChange::Deleted);
            self.store.delete_znode(name, at);
        }
        open.len()
    }

    fn is_place_closed(&self, place: &ResourceName) -> bool {
        names_of_kept_place(place.as_str()).any(|name| self.head.closures.over(&name).is_some())
    }
}
