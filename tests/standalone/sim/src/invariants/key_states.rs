//! The state of each name after each revision, as clients of keys must see it.
//!
//! The states are computed from the committed events. The lock table's own reads aren't used, since its mistakes would be
//! repeated.

use super::committed::CommittedHistory;
use crate::workload::{NameSet, SeenKey};
use kunci_core::event::ResourceChange;
use std::collections::BTreeMap;

/// The changes of each name, in order: the revision, and the key or the oldest lease after it.
#[derive(Default)]
pub(super) struct KeyStates(BTreeMap<String, Vec<(u64, Option<SeenKey>)>>);

impl KeyStates {
    pub(super) fn of(committed: &CommittedHistory) -> Self {
        let mut states = Self::default();
        let mut holders: BTreeMap<&str, BTreeMap<u64, SeenKey>> = BTreeMap::new();
        for (revision, event) in committed.iter() {
            let holders = holders.entry(&event.resource).or_default();
            let shown = |token: u64| {
                let (value, session) = event.key.clone().unwrap_or((format!("kunci:{}", event.owner), None));
                SeenKey { name: event.resource.clone(), value, token: Some(token), session }
            };
            match &event.change {
                ResourceChange::Granted { token, .. } | ResourceChange::Changed { token, .. } => {
                    holders.insert(token.get(), shown(token.get()));
                }
                ResourceChange::Released { token, .. }
                | ResourceChange::Expired { token, .. }
                | ResourceChange::Forced { token, .. }
                | ResourceChange::Abandoned { token }
                | ResourceChange::Transferred { token, .. } => drop(holders.remove(&token.get())),
                ResourceChange::Queued
                | ResourceChange::TimedOut
                | ResourceChange::Cancelled
                | ResourceChange::Dropped => continue,
            }
            let changes = states.0.entry(event.resource.clone()).or_default();
            changes.push((revision, holders.values().next().cloned()));
        }
        states
    }

    /// Each name with its changes.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &[(u64, Option<SeenKey>)])> {
        self.0.iter().map(|(name, changes)| (name.as_str(), changes.as_slice()))
    }

    /// The keys after a revision, in order of name.
    pub(super) fn at(&self, names: &NameSet, revision: u64) -> Vec<&SeenKey> {
        let covered = self.iter().filter(|(name, _)| names.covers(name));
        covered
            .filter_map(|(_, changes)| changes.iter().rfind(|(at, _)| *at <= revision)?.1.as_ref())
            .collect()
    }

    /// The changes of some names from one revision to another, in order.
    pub(super) fn changes(&self, names: &NameSet, from: u64, to: u64) -> Vec<(u64, String, Option<SeenKey>)> {
        let mut found = Vec::new();
        for (name, changes) in self.iter().filter(|(name, _)| names.covers(name)) {
            let within = changes.iter().filter(|(at, _)| (from..=to).contains(at));
            found.extend(within.map(|(at, key)| (*at, name.to_owned(), key.clone())));
        }
        found.sort_by_key(|(at, ..)| *at);
        found
    }
}
