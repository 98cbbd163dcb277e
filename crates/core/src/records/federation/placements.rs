//! The map of which cell owns which slots.
//!
//! It has only the results of moves, each with a larger epoch than the one before. So two maps merge in any order: for each slot
//! the larger epoch wins.

use super::cell_set::{CellNumber, CellSet};
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use kunci_types::{ResourceName, Revision, SlotRange, slot_of};

/// The placement of a namespace that was never moved.
const AT_ROOT: Placement = Placement { slots: SlotRange::ALL, cell: CellNumber::ROOT, epoch: Revision::ZERO };

/// The owner of some slots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Placement {
    pub slots: SlotRange,
    /// Their owner.
    pub cell: CellNumber,
    /// It is larger than the tokens of all earlier owners, and smaller than this owner's.
    pub epoch: Revision,
}

/// The placements of the namespaces that were ever moved. Those of one namespace are in order, and cover each slot once.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Placements(BTreeMap<String, Vec<Placement>>);

impl Placements {
    /// All placements, in order of namespace and slot.
    pub fn iter(&self) -> impl Iterator<Item = (&str, Placement)> {
        self.0.iter().flat_map(|(namespace, all)| all.iter().map(|one| (namespace.as_str(), *one)))
    }

    /// The placements of a namespace.
    pub fn of(&self, namespace: &str) -> &[Placement] {
        self.0.get(namespace).map_or(&[AT_ROOT], Vec::as_slice)
    }

    /// The placement of a resource.
    pub fn of_name(&self, name: &ResourceName) -> Placement {
        match self.of(name.namespace_str()) {
            [only] => *only,
            several => with_slot(several, slot_of(name.as_str())),
        }
    }

    pub(crate) fn of_slot(&self, namespace: &str, slot: u16) -> Placement {
        with_slot(self.of(namespace), slot)
    }

    /// The owners of the names that begin with `prefix`.
    pub fn owners_of(&self, prefix: &str) -> CellSet {
        let owner =
            |(namespace, one): (&str, Placement)| touches(namespace, one.slots, prefix).then_some(one.cell);
        match prefix.split_once('/') {
            Some((namespace, _)) => {
                self.of(namespace).iter().filter_map(|one| owner((namespace, *one))).collect()
            }
            None => self.iter().filter_map(owner).chain([CellNumber::ROOT]).collect(),
        }
    }

    /// The sum of the epochs of all slots whose names can begin with `prefix`. Each move of one changes it.
    pub(super) fn sum_of_epochs(&self, prefix: &str) -> u64 {
        if let Some((namespace, _)) = prefix.split_once('/').filter(|(_, rest)| rest.contains('/')) {
            return self.of_slot(namespace, slot_of(prefix)).epoch.get();
        }
        let meant = self.iter().filter(|(namespace, one)| touches(namespace, one.slots, prefix));
        meant.map(|(_, one)| one.epoch.get() * u64::from(one.slots.count())).fold(0, u64::wrapping_add)
    }

    /// Whether [`Self::merge`] would change something.
    pub(crate) fn is_newer(&self, namespace: &str, new: Placement) -> bool {
        self.of(namespace)
            .iter()
            .any(|old| old.epoch < new.epoch && old.slots.intersection(new.slots).is_some())
    }

    /// Takes a placement for the slots whose epoch is smaller.
    pub fn merge(&mut self, namespace: &str, new: Placement) {
        if !self.is_newer(namespace, new) {
            return;
        }
        let mut merged = Vec::new();
        for &old in self.of(namespace) {
            let Some(common) = old.slots.intersection(new.slots).filter(|_| old.epoch < new.epoch) else {
                append(&mut merged, old, Some(old.slots));
                continue;
            };
            let before =
                common.first().checked_sub(1).and_then(|last| SlotRange::new(old.slots.first(), last));
            append(&mut merged, old, before);
            append(&mut merged, new, Some(common));
            append(&mut merged, old, SlotRange::new(common.last() + 1, old.slots.last()));
        }
        self.0.insert(namespace.into(), merged);
    }
}

/// Appends the next slots with the owner and epoch of `like`. Neighbours are joined, so that equal maps have equal bytes.
fn append(placements: &mut Vec<Placement>, like: Placement, slots: Option<SlotRange>) {
    let Some(slots) = slots else { return };
    let neighbour = placements.pop_if(|last| (last.cell, last.epoch) == (like.cell, like.epoch));
    let joined = neighbour.and_then(|neighbour| SlotRange::new(neighbour.slots.first(), slots.last()));
    placements.push(Placement { slots: joined.unwrap_or(slots), ..like });
}

fn with_slot(placements: &[Placement], slot: u16) -> Placement {
    placements[placements.partition_point(|placement| placement.slots.last() < slot)]
}

/// Whether a name in these slots of a namespace can begin with `prefix`.
pub(super) fn touches(namespace: &str, slots: SlotRange, prefix: &str) -> bool {
    match prefix.split_once('/') {
        None => namespace.starts_with(prefix),
        Some((first, rest)) => first == namespace && (!rest.contains('/') || slots.has_name(prefix)),
    }
}
