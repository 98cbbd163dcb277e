//! A copy of the access rules outside the lock table. Every call reads them, and must not wait while an entry is applied.

use kunci_core::LockTable;
use kunci_core::access::AccessState;
use kunci_types::Revision;

/// What decides whether a call is admitted, as of the last entry that changed it. A clone shares its parts.
#[derive(Clone, Debug)]
pub struct AccessInForce {
    /// The callers, their roles and access tokens.
    pub state: AccessState,
    /// The policy's limit for a caller that has none of its own: acquires and reads in a second; 0 is no limit.
    pub requests_per_second_max: u64,
    policy_revision: Revision,
}

impl AccessInForce {
    /// Copies the access rules and the rate limit from the table.
    pub fn of(table: &LockTable) -> Self {
        Self {
            state: table.access().clone(),
            requests_per_second_max: table.policy().requests_per_second_per_caller_max,
            policy_revision: table.policy_revision(),
        }
    }

    /// Whether this copy matches the table.
    pub(crate) fn is_of(&self, table: &LockTable) -> bool {
        self.state.revision() == table.access().revision() && self.policy_revision == table.policy_revision()
    }
}
