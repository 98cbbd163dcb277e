//! Chooses the revision at which a restored cluster continues.
//!
//! That revision is the time of the restore, in microseconds since 1970. No cluster uses a million revisions a second, so a cluster
//! that began at or below the clock stays below it. Thus a restore is above every earlier one, whichever backup each has used.
//!
//! A priority cluster skips revisions by itself, and may get ahead of the clock. So its restore also keeps a margin to its backup.
//! A restored cell also continues above the other cells, when they confirm it.

use crate::records::cell::CELLS_MAX;
use crate::state::table::LockTable;
use kunci_types::{Revision, WallTime};

/// More events than a cluster can have in a millisecond, and the revisions by which the clock advances in that time.
const REVISIONS_PER_MS: u64 = 1_000;
/// A cluster that has just begun at the clock may be this far ahead of it: one second.
const AHEAD_AT_FIRST_MAX: u64 = 1_000 * REVISIONS_PER_MS;

/// What a backup is restored as.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoredKind {
    /// A lone cluster with a quorum.
    Quorum,
    /// A priority cluster, each of whose leaders skips to a new block of tokens.
    Priority,
    /// A cell, which the other cells have to confirm.
    Cell,
}

/// What a restore knows beside the table of its backup.
#[derive(Clone, Copy, Debug)]
pub struct RestoreInputs {
    /// What the new cluster will be.
    pub kind: RestoredKind,
    /// The time of the backup's state, if that is known.
    pub saved_at: Option<WallTime>,
    /// The restoring machine's clock; `None` if it shows a time before 1970.
    pub now: Option<WallTime>,
    /// The highest revision of which the backup has any other sign than its table.
    pub revision_seen: u64,
    /// The operator's word that no earlier token is larger.
    pub token_floor: Option<Revision>,
}

/// Why no revision is known to be above all earlier tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreDoubt {
    /// The clock shows a time before the backup was saved.
    ClockBehind {
        /// By how much.
        ms: u64,
    },
    /// The backup's tokens are ahead of the clock, so the clock doesn't order its restores.
    AheadOfClock {
        /// A revision above all that the backup's own cluster can have used.
        floor: u64,
    },
    /// Too few revisions would be left.
    TooHigh {
        /// The revision that would be needed.
        found: u64,
    },
}

impl LockTable {
    /// The revision at which a cluster continues that is restored from this table of a backup.
    ///
    /// # Errors
    /// When that revision would be too high. Without a token floor, also when an earlier restore may have gone higher.
    pub fn revision_after_restore(&self, inputs: RestoreInputs) -> Result<Revision, RestoreDoubt> {
        let now_ms = inputs.now.map_or(0, WallTime::as_ms);
        // A backup of unknown age is allowed as many revisions as the margin has.
        let saved_ms = inputs
            .saved_at
            .map_or(now_ms.saturating_sub(Revision::MARGIN / REVISIONS_PER_MS), WallTime::as_ms);
        let (revision, age_ms) =
            (self.revision().get().max(inputs.revision_seen), now_ms.saturating_sub(saved_ms));
        let is_ahead =
            revision > saved_ms.saturating_mul(REVISIONS_PER_MS).saturating_add(AHEAD_AT_FIRST_MAX);
        // A cell that is ahead of the clock may have got there by its own work, and go on at that pace.
        let per_event = if is_ahead && self.federation().is_some() { CELLS_MAX } else { 1 };
        let reached = revision.saturating_add(age_ms.saturating_mul(REVISIONS_PER_MS * per_event));
        let clock = now_ms.saturating_mul(REVISIONS_PER_MS);

        let doubt = if now_ms < saved_ms {
            Some(RestoreDoubt::ClockBehind { ms: saved_ms - now_ms })
        } else if is_ahead && inputs.kind != RestoredKind::Priority {
            Some(RestoreDoubt::AheadOfClock { floor: reached.saturating_add(Revision::MARGIN) })
        } else {
            None
        };
        let margin =
            if doubt.is_some() || inputs.kind == RestoredKind::Priority { Revision::MARGIN } else { 0 };
        let found =
            reached.saturating_add(margin).max(clock).max(inputs.token_floor.map_or(0, Revision::get));
        let revision = Revision::new(found).filter(|found| *found <= Revision::FLOOR_MAX);
        let revision = revision.ok_or(RestoreDoubt::TooHigh { found })?;
        doubt.filter(|_| inputs.token_floor.is_none()).map_or(Ok(revision), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A time in 2027.
    const SAVED_MS: u64 = 1_800_000_000_000;
    const DAY_MS: u64 = 86_400_000;

    fn inputs(revision_seen: u64, saved_ms: u64, now_ms: u64) -> RestoreInputs {
        RestoreInputs {
            kind: RestoredKind::Quorum,
            saved_at: Some(WallTime::from_ms(saved_ms)),
            now: Some(WallTime::from_ms(now_ms)),
            revision_seen,
            token_floor: None,
        }
    }

    fn after(inputs: RestoreInputs) -> Result<u64, RestoreDoubt> {
        LockTable::new().revision_after_restore(inputs).map(Revision::get)
    }

    #[test]
    fn every_backup_below_the_clock_goes_on_at_the_clock() {
        let now_ms = SAVED_MS + DAY_MS;
        for revision in [0, 1 << 40, 1 << 50, (SAVED_MS - DAY_MS) * 1_000 - 1] {
            for saved_ms in [SAVED_MS - DAY_MS, SAVED_MS, now_ms] {
                for kind in [RestoredKind::Quorum, RestoredKind::Cell] {
                    assert_eq!(
                        after(RestoreInputs { kind, ..inputs(revision, saved_ms, now_ms) }),
                        Ok(now_ms * 1_000)
                    );
                }
            }
        }
        assert_eq!(after(RestoreInputs { saved_at: None, ..inputs(5, 0, now_ms) }), Ok(now_ms * 1_000));
    }

    #[test]
    fn a_clock_before_the_backup_needs_a_floor() {
        let early = inputs(5, SAVED_MS, SAVED_MS - 1);

        assert_eq!(after(early), Err(RestoreDoubt::ClockBehind { ms: 1 }));
        for kind in [RestoredKind::Quorum, RestoredKind::Priority, RestoredKind::Cell] {
            let before_1970 = RestoreInputs { kind, now: None, ..early };
            assert_eq!(after(before_1970), Err(RestoreDoubt::ClockBehind { ms: SAVED_MS }));
        }
        let token_floor = Revision::new(7);
        assert_eq!(after(RestoreInputs { token_floor, now: None, ..early }), Ok(5 + Revision::MARGIN));
    }

    #[test]
    fn a_backup_ahead_of_the_clock_needs_a_floor_also_after_the_clock_has_passed_its_revision() {
        let (revision, now_ms) = (SAVED_MS * 1_000 + AHEAD_AT_FIRST_MAX + 1, SAVED_MS + DAY_MS);
        let (ahead, floor) =
            (inputs(revision, SAVED_MS, now_ms), revision + DAY_MS * 1_000 + Revision::MARGIN);

        assert_eq!(after(ahead), Err(RestoreDoubt::AheadOfClock { floor }));
        assert_eq!(after(RestoreInputs { kind: RestoredKind::Cell, ..ahead }), after(ahead));
        assert_eq!(after(RestoreInputs { token_floor: Revision::new(7), ..ahead }), Ok(floor));
        assert_eq!(after(RestoreInputs { token_floor: Revision::new(1 << 52), ..ahead }), Ok(1 << 52));
    }

    #[test]
    fn a_backup_of_a_cluster_that_has_just_begun_at_the_clock_needs_no_floor() {
        let revision = SAVED_MS * 1_000 + AHEAD_AT_FIRST_MAX;
        assert_eq!(after(inputs(revision, SAVED_MS, SAVED_MS + 1)), Ok(revision + 1_000));
    }

    #[test]
    fn a_priority_cluster_keeps_a_margin_to_its_backup() {
        let (near, kind) = (SAVED_MS * 1_000 - 1, RestoredKind::Priority);
        assert_eq!(
            after(RestoreInputs { kind, ..inputs(near, SAVED_MS, SAVED_MS) }),
            Ok(near + Revision::MARGIN)
        );
        assert_eq!(after(RestoreInputs { kind, ..inputs(5, SAVED_MS, SAVED_MS) }), Ok(near + 1));
    }

    #[test]
    fn no_restore_begins_above_the_largest_floor() {
        assert_eq!(after(inputs(5, SAVED_MS, u64::MAX)), Err(RestoreDoubt::TooHigh { found: u64::MAX }));
        let found = (1 << 52) + Revision::MARGIN;
        assert_eq!(after(inputs(1 << 52, SAVED_MS, SAVED_MS)), Err(RestoreDoubt::TooHigh { found }));
    }
}
