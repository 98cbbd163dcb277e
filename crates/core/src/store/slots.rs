//! Stores the records of resources and current requests in numbered slots without gaps, and finds a record's slot by a hash.

use super::{RecordStore, StoredRecords};
use crate::holding::Occupants;
use crate::maps::{TagIndex, Tagged};
use crate::request::RequestRecord;
use crate::request_key::RequestKey;
use kunci_types::ResourceName;
use twox_hash::XxHash3_64;

/// The segments are large, so that the list of them stays in the caches, and half empty, so that most searches take one step.
type SlotIndex<K> = TagIndex<K, 4_096, 1>;

/// The slot of each record. Slots follow from the order of commands, so no answer and no snapshot may show them.
#[derive(Clone, Debug, Default)]
pub(super) struct Slots {
    resources: SlotIndex<ResourceName>,
    requests: SlotIndex<RequestKey>,
}

/// A name with an inline copy of its first bytes, so that comparing a short name follows no pointer.
#[derive(Clone, Debug)]
pub(super) struct NearName {
    name: ResourceName,
    beginning: [u8; 24],
}

impl NearName {
    fn of(name: &ResourceName) -> Self {
        let mut beginning = [0; _];
        beginning.iter_mut().zip(name.as_str().bytes()).for_each(|(copy, byte)| *copy = byte);
        Self { name: name.clone(), beginning }
    }

    fn is(&self, other: &ResourceName) -> bool {
        match self.beginning.get(..self.name.as_str().len()) {
            Some(whole) => whole == other.as_str().as_bytes(),
            None => self.name == *other,
        }
    }
}

impl Tagged for ResourceName {
    fn tag(&self) -> u32 {
        XxHash3_64::oneshot(self.as_str().as_bytes()) as u32
    }
}

impl Slots {
    pub(super) fn of(records: &StoredRecords) -> Self {
        let mut slots = Self::default();
        records.resources.iter().for_each(|(slot, (near, _))| slots.resources.insert(&near.name, slot));
        records
            .requests
            .iter()
            .for_each(|(slot, record)| slots.requests.insert(&record.terms().request, slot));
        slots
    }
}

impl RecordStore {
    pub(super) fn slot_of_resource(&self, name: &ResourceName) -> Option<u32> {
        self.slots.resources.find(name, |slot| self.records.resources.at(*slot).0.is(name))
    }

    pub(super) fn add_resource(&mut self, name: &ResourceName, occupants: Occupants) {
        let slot = self.records.resources.push((NearName::of(name), occupants));
        self.slots.resources.insert(name, slot);
        self.records.names.insert(name.clone(), slot);
    }

    pub(super) fn remove_resource(&mut self, slot: u32) {
        let StoredRecords { resources, names, .. } = &mut self.records;
        let ((NearName { name, .. }, _), last) = resources.swap_remove(slot);
        self.slots.resources.remove(&name, slot);
        names.update(name.as_str(), |_| false);
        if let Some((NearName { name: moved, .. }, _)) = resources.get(slot) {
            self.slots.resources.renumber(moved, last, slot);
            names.update(moved.as_str(), |own| {
                *own = slot;
                true
            });
        }
    }

    pub(super) fn slot_of_request(&self, request: &RequestKey) -> Option<u32> {
        self.slots.requests.find(request, |slot| self.records.requests.at(*slot).terms().request == *request)
    }

    /// Adds or replaces the record of a request. Returns its slot, and what was there.
    pub(super) fn put_request(
        &mut self,
        request: &RequestKey,
        new: RequestRecord,
    ) -> (u32, Option<RequestRecord>) {
        if let Some(slot) = self.slot_of_request(request) {
            return (slot, Some(core::mem::replace(self.records.requests.at_mut(slot), new)));
        }
        let slot = self.records.requests.push(new);
        self.slots.requests.insert(request, slot);
        (slot, None)
    }

    pub(super) fn remove_request(&mut self, request: &RequestKey) -> Option<RequestRecord> {
        let slot = self.slot_of_request(request)?;
        let (old, last) = self.records.requests.swap_remove(slot);
        self.slots.requests.remove(request, slot);
        if let Some(moved) = self.records.requests.get(slot) {
            self.slots.requests.renumber(&moved.terms().request, last, slot);
        }
        Some(old)
    }

    /// Whether each record is found in its slot, by its hash and by its name, and nothing else is.
    pub(super) fn are_slots_consistent(&self) -> bool {
        let StoredRecords { resources, names, requests, .. } = &self.records;
        let counts = [self.slots.resources.len(), names.iter_from("").count(), self.slots.requests.len()];
        counts == [resources.len(), resources.len(), requests.len()]
            && resources.iter().all(|(slot, (NearName { name, .. }, _))| {
                self.slot_of_resource(name) == Some(slot) && names.get(name.as_str()) == Some(&slot)
            })
            && requests
                .iter()
                .all(|(slot, record)| self.slot_of_request(&record.terms().request) == Some(slot))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Hash collisions are too rare for other tests to compare two different names here.
    #[test]
    fn a_near_name_is_only_itself() {
        let texts = [1, 23, 24, 25].map(|length| ["a", "b"].map(|end| "a".repeat(length - 1) + end));
        let names = || texts.iter().flatten().map(|text| ResourceName::from_log(text));
        for (name, other) in names().flat_map(|name| names().map(move |other| (name.clone(), other))) {
            assert_eq!(NearName::of(&name).is(&other), name == other, "{name} and {other}");
        }
    }
}
