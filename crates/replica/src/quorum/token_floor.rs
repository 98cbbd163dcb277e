//! Chooses the revision above which a new leader continues.

use super::Quorum;
use crate::token_clock;
use kunci_core::{FeatureLevel, LockTable};
use kunci_types::Revision;

impl Quorum {
    /// A voter that is alone takes over only at its start, and continues at the clock. It may have started from an old copy of its
    /// directory, and no other node can tell it so.
    pub(super) fn floor_at_takeover(&self) -> Revision {
        let (parts, floor) = (&self.parts, self.parts.leadership.token_floor);
        let follows_clock = parts.tokens_follow_clock
            && self.membership().in_force.voters.len() == 1
            && parts.machine.view(|state| may_skip_to_clock(&state.table));
        #[cfg(kunci_inject)]
        let follows_clock = follows_clock && !crate::injected::is(crate::injected::Bug::LoneVoterBehindClock);
        match follows_clock.then(token_clock::revision) {
            Some(Ok(at_clock)) => at_clock.max(floor),
            Some(Err(wrong)) => {
                tracing::warn!(
                    "{wrong}, so the fencing tokens continue from the data directory alone: set the clock"
                );
                floor
            }
            None => floor,
        }
    }
}

/// A cell skips only if the recovery from its loss would continue at the clock too.
fn may_skip_to_clock(table: &LockTable) -> bool {
    table.federation().is_none()
        || (table.feature_level() >= FeatureLevel::CELLS_AT_CLOCK && !table.awaits_confirmation())
}
