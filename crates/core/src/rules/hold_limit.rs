//! The hold limit: the longest time for which the policy lets a lock be held, with all its renewals and transfers.

use crate::records::feature_level::FeatureLevel;
use crate::records::holding::Holding;
use crate::records::past::PastTime;
use crate::state::table::LockTable;
use kunci_types::ClusterTime;

impl LockTable {
    /// The hold limit that a renewal would give a current lease now.
    ///
    /// A lower limit doesn't reach a lease in a session. Its grant has told the holder the limit, and no keep names another.
    pub(crate) fn hold_limit_of(&self, holding: &Holding) -> ClusterTime {
        let lease = holding.current();
        if self.feature_level() < FeatureLevel::LASTING_LEASES {
            return lease.hold_until;
        }
        let allowed_ms = self.head.policy.total_hold_ms_max.saturating_sub(lease.held_before.get());
        let by_policy = PastTime(lease.granted_at).plus_ms(allowed_ms);
        if holding.session().is_some() { by_policy.max(lease.hold_until) } else { by_policy }
    }

    /// For how long the holders of a current lease and of those before it have had the lock, as its next holder records that.
    pub(crate) fn held_in_all_ms(&self, holding: &Holding) -> u64 {
        let lease = holding.current();
        if self.feature_level() < FeatureLevel::LASTING_LEASES {
            return 0;
        }
        lease.held_before.get().saturating_add(PastTime(lease.granted_at).age_ms(self.now()))
    }
}
