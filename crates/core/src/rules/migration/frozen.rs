//! Keeps time from ending the records of names that this cell doesn't serve, and resumes service.

use crate::records::countdown::Countdown;
use crate::records::feature_level::FeatureLevel;
use crate::records::head::Head;
use crate::records::holding::Holding;
use crate::records::key::record::{KeyEnd, KeyRecord};
use crate::records::request::{Attachment, Waiter};
use crate::records::znode::Znode;
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use kunci_types::{ClusterTime, ResourceName};
use triomphe::Arc;

/// A frozen record whose time is over gets this much more, in ms. So a seal needn't visit the records.
const POSTPONED_MS: u64 = 1_000;

impl Head {
    /// Whether the records of a name are on their way to or from another cell, or are left over.
    #[inline]
    pub(crate) fn is_frozen(&self, name: &ResourceName) -> bool {
        let view = self.federation.as_ref().filter(|_| self.feature_level >= FeatureLevel::LIVE_MOVES);
        view.is_some_and(|view| view.misplaced(name).is_some())
    }

    pub(crate) fn is_key_frozen(&self, key: &KeyRecord) -> bool {
        self.is_frozen(&key.name) && !key.is_channel()
    }
}

/// Each `postpone_…` function is for a record that is due, and returns whether it is frozen.
impl LockTable {
    fn postponed_end(&self, name: &ResourceName) -> Option<ClusterTime> {
        self.head.is_frozen(name).then(|| self.now().plus_ms(POSTPONED_MS))
    }

    pub(crate) fn postpone_holding(&mut self, holding: &Holding) -> bool {
        let Some(until) = self.postponed_end(holding.terms.locks.first()) else { return false };
        self.put_holding(&holding.with(until, holding.kind));
        true
    }

    pub(crate) fn postpone_waiter(&mut self, waiter: &Waiter) -> bool {
        let Some(end) = self.postponed_end(waiter.terms.locks.first()) else { return false };
        let mut waiter = Waiter { until: waiter.until.max(end), ..waiter.clone() };
        if let Attachment::Detached { until } = &mut waiter.attachment {
            *until = end.max(*until);
        }
        self.put_waiter(waiter);
        true
    }

    pub(crate) fn postpone_key(&mut self, key: &KeyRecord, countdown: Countdown) -> bool {
        let Some(until) = self.postponed_end(&key.name).filter(|_| !key.is_channel()) else { return false };
        let end = KeyEnd::Time(Countdown { until, ..countdown });
        self.store.set_key(&key.name, Some(&Arc::new(KeyRecord { end, ..key.clone() })));
        true
    }

    pub(crate) fn postpone_container(&mut self, name: &ResourceName) -> bool {
        let ends_at = self.postponed_end(&ResourceName::from_log(name.namespace_str()));
        let Some(znode) = ends_at.and_then(|_| self.store.records().znodes.get(name.as_str())) else {
            return false;
        };
        self.store.restore_znode(Znode { ends_at, ..znode.clone() });
        true
    }

    /// Serves the queues of a namespace whose records are no longer frozen.
    pub(crate) fn resume(&mut self, effects: &mut Effects, namespace: &str) {
        let first = self.store.index().queues.iter_from(core::ops::Bound::Included(namespace)).next();
        if first.is_some_and(|(name, _)| name.as_str().starts_with(namespace)) {
            self.begin_return_period();
            self.hand_off_from(effects, namespace);
        }
    }
}
