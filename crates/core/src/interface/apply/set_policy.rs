//! Set policy: change the limits, if the caller names the revision of the policy in force.

use crate::records::command::SetPolicy;
use crate::records::reply::SetPolicyReply;
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use kunci_types::InvalidPolicy;

/// The largest limit on keys without an end, as for the other counts of the policy.
const KEYS_MAX: u64 = 1 << 32;

impl LockTable {
    pub(super) fn set_policy(&mut self, effects: &mut Effects, set: &SetPolicy) -> SetPolicyReply {
        let current = self.head.policy_revision;
        if set.replaces != current {
            return SetPolicyReply::OtherRevision { current };
        }
        if let Err(invalid) = set.policy.check() {
            return SetPolicyReply::Invalid(invalid);
        }
        if let Some(found) = set.keys_without_end_max {
            if found > KEYS_MAX {
                let field = "keys_without_end_max";
                return SetPolicyReply::Invalid(InvalidPolicy { field, found, min: 0, max: KEYS_MAX });
            }
            self.head.keys_without_end_max = found;
        }
        self.replace_policy(effects, &set.policy);
        SetPolicyReply::Changed { policy_revision: self.head.policy_revision }
    }
}
