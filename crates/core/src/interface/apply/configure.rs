//! Configure: change the access rules and the policy, or neither.

use crate::records::command::Configure;
use crate::records::reply::{ChangeAccessReply, Reply};
use crate::rules::effects::Effects;
use crate::state::table::LockTable;

impl LockTable {
    pub(super) fn configure(
        &mut self,
        effects: &mut Effects,
        Configure { access, policy }: &Configure,
    ) -> Reply {
        if let Some(refusal) = self.policy_refusal(policy) {
            #[cfg(kunci_inject)]
            if crate::injected::is(crate::injected::Bug::HalfConfigured) {
                self.change_access(effects, access);
            }
            return Reply::SetPolicy(refusal);
        }
        let reply = self.change_access(effects, access);
        if let ChangeAccessReply::Changed { .. } = reply {
            self.set_policy(effects, policy);
        }
        Reply::ChangeAccess(reply)
    }
}
