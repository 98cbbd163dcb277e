//! Corrects a restored table by a later state of the lost cluster, which a node's old data directory still had.
//!
//! The operator has chosen the backup, so its data stays. The later state only keeps the restore from giving something away: a
//! right that was removed, a lock that is still held, or a sequence number that was used.

use super::backup::without_logins;
use crate::records::access::{AccessState, changes_of};
use crate::records::access_change::AccessChange;
use crate::records::holding::{Holding, Holdings};
use crate::records::occupants::Occupants;
use crate::records::znode::Znode;
use crate::state::table::LockTable;
use alloc::vec::Vec;
use kunci_types::{CloseFor, ResourceName};

impl LockTable {
    /// Corrects a table that [`Self::after_restore`] has just made. Returns whether its access rules have changed.
    pub fn correct_by(&mut self, later: &Self) -> bool {
        self.close_held_in(later);
        for used in later.store.records().znodes.written() {
            let own = self.store.records().znodes.get(used.name.as_str());
            if let Some(own) = own.filter(|own| own.is_written() && own.sequence < used.sequence) {
                self.store.restore_znode(Znode { sequence: used.sequence, ..own.clone() });
            }
        }
        // A node that was started from an old copy of its directory has a later revision, and older rules.
        later.access.revision >= self.access.revision && self.take_access_of(later)
    }

    /// Keeps all resources closed that a restore of `later` would.
    fn close_held_in(&mut self, later: &Self) {
        let restored = later.after_restore(later.revision(), CloseFor::from_ms(0));
        let delays: Vec<_> = (restored.store.records().all_holdings())
            .map(|delay| Holding { until: self.own_time(delay.until, later.now()), ..delay.clone() })
            .filter(|delay| delay.terms.locks.resources().iter().all(|name| self.can_close(name)))
            .collect();
        // The backup's holders of these resources have ended since, or are among the delays.
        let names = delays.iter().flat_map(|delay| delay.terms.locks.resources());
        for name in names {
            let earlier: Vec<_> =
                self.store.holdings(name).into_iter().flat_map(Holdings::iter).cloned().collect();
            for holding in earlier {
                self.store.set_holding(&holding.terms.locks, holding.token, None);
            }
        }
        for delay in &delays {
            self.put_holding(delay);
        }
    }

    /// Whether this table owns the name, and has no key of that name.
    fn can_close(&self, name: &ResourceName) -> bool {
        self.federation().is_none_or(|view| view.placements.of_name(name).cell == view.me)
            && !self.head.imports.unfinished.iter().any(|(names, _)| names.contains(name))
            && !matches!(self.store.occupants(name), Some(Occupants::Key(_)))
    }

    /// Takes the rules whole: those that only both states allow would lock out an administrator whose token was replaced.
    fn take_access_of(&mut self, later: &Self) -> bool {
        let (mut access, rules) =
            (AccessState::begin(later.access.mode, later.access.revision), without_logins(&later.access));
        for mut change in changes_of(&rules) {
            if let AccessChange::PutToken { record, .. } = &mut change {
                record.ends_at = record.ends_at.map(|end| self.own_time(end, later.now()));
            }
            access.restore(change);
        }
        let has_changed = rules.revision != self.access.revision
            && (rules.mode != self.access.mode || changes_of(&rules).ne(changes_of(&self.access)));
        self.access = access;
        has_changed
    }
}
