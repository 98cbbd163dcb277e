//! What the calls that end other clients' leases have in common: the wait for the holders.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// When a forced lock passes on, and when the call is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForceMode {
    /// The lock passes on when its holder lets go or its lease runs out.
    AfterHolder {
        /// How long the call waits for that, in ms; without a limit if not given.
        wait_timeout_ms: Option<u64>,
    },
    /// The lock passes on at once, because its holder is known to be dead.
    Now,
}

impl ForceMode {
    /// The mode of a request with these two fields.
    pub fn of(now: bool, wait_timeout_ms: Option<u64>) -> Self {
        if now { Self::Now } else { Self::AfterHolder { wait_timeout_ms } }
    }

    /// The request's field `waitTimeoutMs`.
    pub fn wait_timeout_ms(self) -> Option<u64> {
        match self {
            Self::AfterHolder { wait_timeout_ms } => wait_timeout_ms,
            Self::Now => None,
        }
    }
}

/// A holder whose lease or key was forced, and who may still work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ForcedLeaseBody {
    /// The resource that stays closed for it.
    pub resource: String,
    /// Its owner.
    pub holder: String,
    /// The token of its lease or key.
    pub fencing_token: u64,
    /// How long it takes at most until the lock passes on, in ms. The holder's release shortens that.
    pub remaining_ms: u64,
}
