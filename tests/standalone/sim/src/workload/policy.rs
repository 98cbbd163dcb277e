//! An operator who changes the limits while clients work.
//!
//! The values are valid, and either low enough for the load to reach them or the defaults.

use super::recording_client::{ANSWER_WITHIN, RecordingClient};
use crate::randomness::Seeded;
use kunci_oracle::{Operation, ParsedAnswer, RecordedOutcome};
use serde_json::{Value, json};

/// The waiter grace of a policy that nobody has changed, in ms.
const WAITER_GRACE_MS: u64 = 10_000;
/// The shortest hold limit of any policy, in ms.
pub(crate) const HOLD_MS_MIN: u64 = 15_000;

/// Reads the policy and changes it. Now and then the change names an outdated revision, or a second change follows.
pub(super) async fn change(caller: &mut RecordingClient, random: &mut Seeded) {
    let Some((ParsedAnswer::Policy { since, .. }, _)) = caller.settle(&Operation::Policy, 5).await else {
        return;
    };
    let replaces = if random.below(8) == 0 { since.saturating_sub(1) } else { since };
    let change = Operation::ChangePolicy { replaces, policy: drawn(random) };
    let RecordedOutcome::Answer(_) = caller.once_within(&change, ANSWER_WITHIN).await else { return };
    if random.below(3) == 0 {
        // This second change names the same revision, so it is refused if any change has taken effect since.
        caller.turn();
        let again = Operation::ChangePolicy { replaces: since, policy: drawn(random) };
        drop(caller.once_within(&again, ANSWER_WITHIN).await);
    }
}

/// A policy in which one random limit is tightened or at its default.
fn drawn(random: &mut Seeded) -> Value {
    let is_low = random.below(2) == 0;
    let limit = |low: u64, usual: u64| if is_low { low } else { usual };
    match random.below(9) {
        0 => {
            let longest = limit(random.between(1_500, 3_000), 3_600_000);
            json!({ "ttlMsMax": longest, "ttlMsDefault": longest.min(30_000) })
        }
        1 => {
            let shortest = limit(random.between(1_000, 2_000), 1_000);
            json!({ "ttlMsMin": shortest, "ttlMsMax": 3_600_000, "ttlMsDefault": 30_000 })
        }
        2 => json!({ "ttlMsMax": limit(15_000, 3_600_000), "ttlMsDefault": limit(15_000, 30_000),
            "totalHoldMsMax": limit(random.between(HOLD_MS_MIN, 30_000), 86_400_000) }),
        3 => json!({ "waitMsMax": limit(random.between(500, 6_000), 3_600_000) }),
        4 => json!({ "lockDelayMsMax": limit(random.between(50, 600), 60_000) }),
        5 => json!({ "waitersPerResourceMax": limit(random.between(1, 3), 1_024) }),
        6 => json!({ "holdersPerResourceMax": limit(random.between(1, 2), 1_024) }),
        // Mostly a short waiter grace, so that it ends before the run does.
        7 => json!({ "waiterGraceMs": random.between(1_000, 3_000) }),
        _ => json!({ "waiterGraceMs": limit(random.between(1_000, 3_000), WAITER_GRACE_MS) }),
    }
}
