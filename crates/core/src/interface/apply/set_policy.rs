//! Set policy: change the limits, if the caller names the revision of the policy in force.

use crate::records::command::SetPolicy;
use crate::records::reply::SetPolicyReply;
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use kunci_types::InvalidPolicy;

/// The largest limit on keys without an end, as for the other counts of the policy.
const KEYS_MAX: u64 = 1 << 32;

impl SetPolicy {
    /// Checks the new limits.
    ///
    /// # Errors
    /// Names the first that is out of its range.
    pub fn check(&self) -> Result<(), InvalidPolicy> {
        self.policy.check()?;
        match self.keys_without_end_max {
            Some(found) if found > KEYS_MAX => {
                Err(InvalidPolicy { field: "keys_without_end_max", found, min: 0, max: KEYS_MAX })
            }
            Some(_) | None => Ok(()),
        }
    }
}

impl LockTable {
    pub(super) fn set_policy(&mut self, effects: &mut Effects, set: &SetPolicy) -> SetPolicyReply {
        if let Some(refusal) = self.policy_refusal(set) {
            return refusal;
        }
        if let Some(max) = set.keys_without_end_max {
            self.head.keys_without_end_max = max;
        }
        self.replace_policy(effects, &set.policy);
        SetPolicyReply::Changed { policy_revision: self.head.policy_revision }
    }

    pub(super) fn policy_refusal(&self, set: &SetPolicy) -> Option<SetPolicyReply> {
        let current = self.head.policy_revision;
        if set.replaces != current {
            return Some(SetPolicyReply::OtherRevision { current });
        }
        set.check().err().map(SetPolicyReply::Invalid)
    }
}
