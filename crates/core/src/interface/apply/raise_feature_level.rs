//! Raise feature level: allow commands that earlier releases don't know. It never falls again.

use crate::records::cell::CellNumber;
use crate::records::command::RaiseFeatureLevel;
use crate::records::feature_level::FeatureLevel;
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use kunci_types::{ClusterPolicy, Revision};

impl LockTable {
    pub(super) fn raise_feature_level(
        &mut self,
        effects: &mut Effects,
        raise: &RaiseFeatureLevel,
    ) -> FeatureLevel {
        let level = self.head.feature_level.max(raise.level);
        // Only a new cluster gets the new default. One that was upgraded has restarted, and so had a second leader.
        let is_new = self.head.term == 1;
        let has_first_policy = is_new && self.head.policy_revision == Revision::ZERO;
        let gained = self.head.feature_level.next()..=level;
        let newest = ClusterPolicy::of_new_cluster();
        if is_new && gained.contains(&FeatureLevel::LASTING_KEYS) {
            self.head.policy.keys_without_end_max = newest.keys_without_end_max;
        }
        if has_first_policy && gained.contains(&FeatureLevel::LONGER_DELAYS) {
            self.head.policy.lock_delay_ms_max = newest.lock_delay_ms_max;
            self.head.policy.close_ms_max = newest.close_ms_max;
        }
        if gained.contains(&FeatureLevel::LASTING_LEASES) && self.has_first_hold_limit() {
            let policy =
                ClusterPolicy { total_hold_ms_max: newest.total_hold_ms_max, ..self.head.policy.clone() };
            if has_first_policy {
                self.head.policy = policy;
            } else {
                // As a change of the policy, this reaches the audit log and the other cells.
                self.replace_policy(effects, &policy);
            }
        }
        self.head.feature_level = level;
        level
    }

    /// Whether the hold limit is still the default of the lower levels. Another cell than the root gets its limit from the root.
    fn has_first_hold_limit(&self) -> bool {
        self.head.policy.total_hold_ms_max == ClusterPolicy::default().total_hold_ms_max
            && self.federation().is_none_or(|view| view.me == CellNumber::ROOT)
    }
}
