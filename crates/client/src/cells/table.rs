//! The cache of routes: which cell owns which slots of a namespace, according to the newest redirects.

use kunci_types::{ResourceName, SlotRange, slot_of};
use std::collections::BTreeMap;

/// The most namespaces with routes. One more empties the cache.
const NAMESPACES_MAX: usize = 4_096;

/// For each namespace, ranges of slots that don't overlap, and their cells.
#[derive(Debug)]
pub(super) struct RouteTable<C>(BTreeMap<String, Vec<(SlotRange, C)>>);

impl<C> Default for RouteTable<C> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<C: Clone + PartialEq> RouteTable<C> {
    pub(super) fn find(&self, resource: &ResourceName) -> Option<&C> {
        let routes = self.0.get(resource.namespace_str())?;
        let slot = slot_of(resource.as_str());
        routes.iter().find(|(slots, _)| (slots.first()..=slots.last()).contains(&slot)).map(|(_, cell)| cell)
    }

    /// Routes these slots of the resource's namespace to `cell`.
    pub(super) fn learn(&mut self, resource: &ResourceName, slots: SlotRange, cell: C) {
        let older = self.0.remove(resource.namespace_str()).unwrap_or_default();
        if self.0.len() >= NAMESPACES_MAX {
            self.0.clear();
        }
        let below = slots.first().checked_sub(1).and_then(|last| SlotRange::new(0, last));
        let above = SlotRange::new(slots.last() + 1, SlotRange::ALL.last());
        let mut routes = vec![(slots, cell)];
        for rest in [below, above].into_iter().flatten() {
            routes
                .extend(older.iter().filter_map(|(old, cell)| Some((old.intersection(rest)?, cell.clone()))));
        }
        self.0.insert(resource.namespace_str().to_owned(), routes);
    }

    pub(super) fn forget(&mut self, cell: &C) {
        self.0.retain(|_, routes| {
            routes.retain(|(_, routed)| routed != cell);
            !routes.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> ResourceName {
        ResourceName::parse(text).unwrap()
    }

    #[test]
    fn the_newest_route_wins_for_its_own_slots_only() {
        let mut table = RouteTable::default();
        // Their slots are 350, 456 and 494.
        let names = ["orders/42", "orders/43", "orders", "other/43"].map(name);
        table.learn(&names[0], SlotRange::ALL, 'a');
        table.learn(&names[1], SlotRange::new(351, 493).unwrap(), 'b');
        assert_eq!(names.each_ref().map(|name| table.find(name)), [Some(&'a'), Some(&'b'), Some(&'a'), None]);
        table.forget(&'b');
        assert_eq!(names.each_ref().map(|name| table.find(name)), [Some(&'a'), None, Some(&'a'), None]);
    }

    #[test]
    fn a_full_table_is_emptied_only_by_a_new_namespace() {
        let mut table = RouteTable::default();
        for number in (0..NAMESPACES_MAX).chain([7]) {
            table.learn(&name(&format!("{number}/r")), SlotRange::ALL, ());
        }
        assert_eq!(table.0.len(), NAMESPACES_MAX);
        table.learn(&name("new/r"), SlotRange::ALL, ());
        assert_eq!(table.0.keys().collect::<Vec<_>>(), ["new"]);
    }
}
