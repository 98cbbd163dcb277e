//! The watches that have read all events, and sleep until there is one about their names.

use kunci_types::{ResourceName, ResourceScope, Revision};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::oneshot;

/// The sleepers of one name or prefix, by their numbers. Each is sent the revision up to which it has missed nothing.
type Wakers = BTreeMap<u64, oneshot::Sender<Revision>>;

/// An event costs the same, however many watches of other names sleep.
#[derive(Debug, Default)]
pub(super) struct Sleepers {
    next_number: u64,
    names: BTreeMap<ResourceName, Wakers>,
    /// Indexed by length first, so that an event looks up only those prefixes of its name whose length is watched.
    prefixes: BTreeMap<usize, BTreeMap<Arc<str>, Wakers>>,
}

/// One watch's entry in [`Sleepers`].
#[derive(Debug)]
pub(super) struct Sleeper {
    number: u64,
    pub(super) woken: oneshot::Receiver<Revision>,
}

impl Sleepers {
    pub(super) fn add(&mut self, scope: &ResourceScope) -> Sleeper {
        let wakers = match scope {
            ResourceScope::Resource(name) => self.names.entry(name.clone()).or_default(),
            ResourceScope::Prefix(prefix) => {
                self.prefixes.entry(prefix.len()).or_default().entry(Arc::clone(prefix)).or_default()
            }
        };
        let (number, (wake, woken)) = (self.next_number, oneshot::channel());
        self.next_number += 1;
        wakers.insert(number, wake);
        Sleeper { number, woken }
    }

    pub(super) fn remove(&mut self, scope: &ResourceScope, sleep: &Sleeper) {
        match scope {
            ResourceScope::Resource(name) => remove(&mut self.names, name, sleep),
            ResourceScope::Prefix(prefix) => {
                let Some(prefixes) = self.prefixes.get_mut(&prefix.len()) else { return };
                remove(prefixes, prefix, sleep);
                if prefixes.is_empty() {
                    self.prefixes.remove(&prefix.len());
                }
            }
        }
    }

    /// Wakes those that watch `name`, which has the first event after the revision `before`.
    pub(super) fn wake(&mut self, name: &ResourceName, before: Revision) {
        wake(self.names.remove(name), before);
        self.prefixes.retain(|length, prefixes| {
            wake(name.as_str().get(..*length).and_then(|prefix| prefixes.remove(prefix)), before);
            !prefixes.is_empty()
        });
    }

    pub(super) fn wake_all(&mut self, before: Revision) {
        wake(std::mem::take(&mut self.names).into_values(), before);
        self.wake_prefixes(before);
    }

    pub(super) fn wake_prefixes(&mut self, before: Revision) {
        wake(std::mem::take(&mut self.prefixes).into_values().flat_map(BTreeMap::into_values), before);
    }

    #[cfg(test)]
    pub(super) fn is_empty(&self) -> bool {
        self.names.is_empty() && self.prefixes.is_empty()
    }
}

fn remove<K: Ord>(scopes: &mut BTreeMap<K, Wakers>, scope: &K, sleep: &Sleeper) {
    if scopes.get_mut(scope).is_some_and(|wakers| wakers.remove(&sleep.number).is_some() && wakers.is_empty())
    {
        scopes.remove(scope);
    }
}

fn wake(wakers: impl IntoIterator<Item = Wakers>, missed_nothing_until: Revision) {
    for wake in wakers.into_iter().flat_map(Wakers::into_values) {
        // A watch that is being dropped needn't be woken.
        wake.send(missed_nothing_until).ok();
    }
}
