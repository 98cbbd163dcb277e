//! What a cell records when the history of some names is lost: the ranges that it keeps closed, and its last backup.
//! Also how close the cells keep their revisions, so that those of a lost cell have a bound.

use crate::records::closure::ClosureRecord;
use crate::records::federation::{CELLS_MAX, CellSet, Federation, HistoryLoss, Shard};
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use kunci_types::{ClosureId, Reason, ResourceName, ResourceScope, Revision, SlotRange};

pub use kunci_types::CLOSED_RANGE_ID;

/// How far a lost cell is taken to be ahead of the others at most, if the clock is no bound. A cell at its top speed needs weeks
/// for them, and the skips for all 63 cells that can be lost leave most revisions unused.
pub const LOST_REVISIONS: u64 = 1 << 43;
/// A cell raises its revision to that of another cell which is this far ahead, so that [`LOST_REVISIONS`] is enough.
pub const REVISION_LAG_MAX: u64 = LOST_REVISIONS / 4;
/// A cell with this many events in a second uses revisions half as fast as the clock advances.
const BUSY_EVENTS: u64 = 500_000 / CELLS_MAX;
/// For how many seconds of its work a busy cell reports revisions in advance.
const RESERVE_SECONDS: u64 = 30;
/// A cell that is ahead of the clock may lag behind another by this part of its lead.
const LAG_PER_LEAD: u64 = 1_024;
/// How many runs of slots the reason of a closed range names.
const RUNS_NAMED_MAX: usize = 3;

/// The slots of one namespace that stay closed until an operator opens them.
#[derive(Clone, Debug)]
pub(crate) struct ClosedRange {
    pub(crate) cause: HistoryLoss,
    /// In order; no two touch each other.
    pub(crate) slots: Vec<SlotRange>,
    /// How it is shown and opened. Its scope has all slots of the namespace.
    pub(crate) closure: ClosureRecord,
}

/// The last backup that a cell has sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SavedBackup {
    /// The revision of its state.
    pub revision: Revision,
    /// The cells that the federation had then.
    pub cells: CellSet,
}

impl HistoryLoss {
    /// What has happened, as a part of a sentence.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::AfterBackup => "the restored backup lacks the changes that were made after it",
            Self::OutdatedBackup => "the restored backup is older than the move of these names to their cell",
            Self::LostCell => "the cell that had these names was lost without a backup",
        }
    }
}

impl ClosedRange {
    pub(crate) fn new(id: ClosureId, namespace: &str, cause: HistoryLoss, slots: Vec<SlotRange>) -> Self {
        let part = match slots.as_slice() {
            [SlotRange::ALL] => String::new(),
            runs if runs.len() > RUNS_NAMED_MAX => " (some slots)".into(),
            runs => {
                format!(" (slots {})", runs.iter().map(SlotRange::to_string).collect::<Vec<_>>().join(", "))
            }
        };
        let reason = Reason::from_log(&format!(
            "{}{part}, so their locks, counters and znodes may be missing; see docs/cells.md#closed-names",
            cause.as_str()
        ));
        // The longest namespace leaves no room for a slash, and so has only one name.
        let scope = ResourceScope::prefix(&format!("{namespace}/"))
            .unwrap_or_else(|_| ResourceScope::Resource(ResourceName::from_log(namespace)));
        Self { cause, slots, closure: ClosureRecord { id, scope, reason, until: None } }
    }

    /// Whether it has the slot of a name of its namespace.
    pub(crate) fn has_name(&self, name: &str) -> bool {
        self.slots.iter().any(|slots| slots.has_name(name))
    }

    pub(crate) fn has_slot(&self, slot: u16) -> bool {
        self.slots.iter().any(|slots| (slots.first()..=slots.last()).contains(&slot))
    }

    pub(crate) fn shards(&self, namespace: &str) -> impl Iterator<Item = Shard> {
        self.slots.iter().map(move |slots| Shard { namespace: namespace.into(), slots: *slots })
    }
}

impl SavedBackup {
    /// The namespaces that a restore of it would close, because they have moved to the cell since.
    pub fn lacks<'a>(&self, view: &'a Federation) -> Vec<&'a str> {
        let moved =
            view.placements.iter().filter(|(_, one)| one.cell == view.me && one.epoch > self.revision);
        let mut namespaces: Vec<_> = moved.map(|(namespace, _)| namespace).collect();
        namespaces.dedup();
        namespaces
    }
}

/// How many revisions a cell reports in advance after a second with this many events. It may be lost before its next report.
pub const fn revisions_in_reserve(events: u64) -> u64 {
    if events < BUSY_EVENTS { 0 } else { events.saturating_mul(CELLS_MAX * RESERVE_SECONDS) }
}

/// Whether a cell at the revision `own` has to raise it to the one that another cell has reported.
///
/// A cell with a `reserve` gets ahead by its own work. Two such cells would drive each other up if they took each other's reserves.
pub fn lags_behind(theirs: Revision, own: Revision, reserve: u64, clock: Revision) -> bool {
    let (lag, lead) = (theirs.get().saturating_sub(own.get()), own.get().saturating_sub(clock.get()));
    lag > REVISION_LAG_MAX || (theirs > clock && lag > reserve.saturating_mul(2).max(lead / LAG_PER_LEAD))
}

/// The runs of the slots for which `is_meant` holds.
pub(crate) fn runs_of_slots(is_meant: impl Fn(u16) -> bool) -> Vec<SlotRange> {
    let slots: Vec<u16> = (0..SlotRange::ALL.count()).filter(|slot| is_meant(*slot)).collect();
    let runs = slots.chunk_by(|one, next| one + 1 == *next);
    runs.filter_map(|run| SlotRange::new(run[0], *run.last()?)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_reason_of_a_closed_range_is_one_that_clients_accept() {
        for cause in [HistoryLoss::OutdatedBackup, HistoryLoss::LostCell] {
            for last in [1_023, 1_020, 1_016, 1_012, 1_008] {
                let slots = runs_of_slots(|slot| slot >= last && slot % 4 != 2);
                let range = ClosedRange::new(ClosureId::from_log("id"), "n", cause, slots);

                assert!(Reason::parse(range.closure.reason.as_str()).is_ok(), "{range:?}");
            }
        }
    }
}
