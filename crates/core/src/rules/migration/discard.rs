//! Drops *stray* records: those of names that another cell owns. A move leaves them at its source, an aborted one at its target,
//! and an old backup at a restored cell.

use super::pages::NamePage;
use crate::records::cell::{Federation, Shard};
use crate::records::feature_level::FeatureLevel;
use crate::records::migration::IncomingMove;
use crate::records::znode::ZnodeChange;
use crate::rules::effects::Effects;
use crate::state::store::RequestState;
use crate::state::table::LockTable;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use kunci_types::{ResourceName, ResourceScope};

impl LockTable {
    /// This cell's view, if it may drop records by it.
    fn view_for_discards(&self) -> Option<&Federation> {
        self.federation()
            .map(|view| &**view)
            .filter(|view| view.is_confirmed() && self.feature_level() >= FeatureLevel::LIVE_MOVES)
    }

    fn is_stray(&self, name: &ResourceName) -> bool {
        self.view_for_discards().is_some_and(|view| {
            view.placements.of_name(name).cell != view.me
                && !self.incoming().any(|one| one.shard.contains(name) && one.is_open(view))
        })
    }

    pub(super) fn incoming(&self) -> impl Iterator<Item = &IncomingMove> {
        self.head.migrations.incoming.iter().map(|(one, _)| one)
    }

    /// The next names of a namespace that have stray records.
    pub fn stray_names(&self, namespace: &str, after: Option<&ResourceName>) -> NamePage {
        self.page(namespace, after, |name| self.is_stray(name))
    }

    /// The namespaces of the moves to this cell that will never be finished, because one of the two cells was restored.
    pub fn abandoned_namespaces(&self) -> Vec<String> {
        let abandoned =
            self.incoming().filter(|one| self.view_for_discards().is_some_and(|view| !one.is_open(view)));
        abandoned.map(|one| one.shard.namespace.clone()).collect()
    }

    /// Whether a discard without names would change something.
    pub fn has_stray_rest(&self, namespace: &str) -> bool {
        self.has_stray_znodes(namespace) || self.abandoned_namespaces().iter().any(|one| one == namespace)
    }

    fn has_stray_znodes(&self, namespace: &str) -> bool {
        self.has_znodes_in(namespace) && self.is_stray(&ResourceName::from_log(namespace))
    }

    pub(super) fn discard_strays(&mut self, effects: &mut Effects, namespace: &str, names: &[ResourceName]) {
        for name in names {
            if self.is_stray(name) {
                self.discard(effects, name);
            }
        }
        let Some(view) = self.federation().filter(|_| names.is_empty()).cloned() else { return };
        if self.has_stray_znodes(namespace) {
            self.discard_znodes(effects, namespace);
        } else {
            let incoming = &mut Arc::make_mut(&mut self.head.migrations).incoming;
            incoming.retain(|(one, _)| one.shard.namespace != namespace || one.is_open(&view));
        }
    }

    /// Drops the records of a name, without events or outcomes.
    pub(super) fn discard(&mut self, effects: &mut Effects, name: &ResourceName) {
        for waiter in self.waiters_at(name).cloned().collect::<Vec<_>>() {
            self.store.set_request(&waiter.terms.request, RequestState::Forgotten);
        }
        for holding in self.holdings_at(name).cloned().collect::<Vec<_>>() {
            self.store.set_holding(&holding.terms.locks, holding.token, None);
            if holding.lease().is_some() {
                self.store.set_request(&holding.terms.request, RequestState::Forgotten);
                effects.moved_away.push((holding.token, holding.terms.lease_id));
            }
        }
        if self.store.key(name).is_some_and(|key| !key.is_channel()) {
            self.store.set_key(name, None);
        }
        self.store.remove_job(name);
    }

    /// Makes of the records that this cell still has of a shard what a restore would, since a lost cell may have changed them. That
    /// is rare, and the names can't be served meanwhile, so one entry does it all.
    pub(crate) fn treat_as_restored(&mut self, effects: &mut Effects, shard: &Shard, skipped: u64) {
        let mut after = None;
        loop {
            let NamePage { names, next } =
                self.page(&shard.namespace, after.as_ref(), |name| shard.contains(name));
            for name in &names {
                self.unbind(effects, name);
                let delays: Vec<_> = self.holdings_at(name).map(|one| self.delay_of_holding(one)).collect();
                let key = self.store.key(name).filter(|key| !key.is_channel());
                let key = key.map(|key| self.restored_key(key, skipped));
                let job = self.store.job(name).map(|job| job.restored(self.now(), self.feature_level()));
                self.discard(effects, name);
                job.into_iter().for_each(|job| self.store.put_job(job));
                delays.iter().for_each(|delay| self.put_holding(delay));
                key.into_iter().for_each(|key| self.put_restored(key));
            }
            let Some(last) = next else { return };
            after = Some(last);
        }
    }

    /// Drops as many znodes of a namespace as one entry may.
    pub(super) fn discard_znodes(&mut self, effects: &mut Effects, namespace: &str) {
        let scope = ResourceScope::Resource(ResourceName::from_log(namespace));
        for _ in 0..self.due_max {
            let Some(leaf) = self.store.records().znodes.leaf_in(&scope).cloned() else { return };
            // This cell's own `/` loses a child.
            if leaf.as_str() == namespace {
                self.add_znode_event(effects, leaf.clone(), ZnodeChange::Deleted);
            }
            self.store.delete_znode(&leaf, (self.head.revision, self.now()));
        }
    }
}
