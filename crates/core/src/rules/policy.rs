//! Puts a new policy in force.

use crate::records::event::EventKind;
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use kunci_types::Policy;

impl LockTable {
    pub(crate) fn replace_policy(&mut self, effects: &mut Effects, policy: &Policy) {
        let before = core::mem::replace(&mut self.head.policy, policy.clone());
        self.head.policy_revision = self.add_event(effects, EventKind::PolicyChanged);
        if policy.holders_per_resource_max > before.holders_per_resource_max {
            self.hand_off_from(effects, "");
        }
    }
}
