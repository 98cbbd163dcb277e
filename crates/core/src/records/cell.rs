//! The commands of a cell in a federation.
//!
//! No cell commands another. Each reads the others' reports, and commits what is new to it, so a report may come late or twice.
//! The source of a move seals. The target then decides once who owns the shard, and the source learns that.

use crate::records::access_change::AccessChange;
use crate::records::feature_level::FeatureLevel;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use kunci_types::{ClusterPolicy, ClusterTime, Revision};

pub use crate::records::closure::{RESTORE_CLOSURE, WITHOUT_BACKUP};
pub use crate::records::federation::{
    CELLS_MAX, CellMember, CellNumber, CellRecord, CellRefusal, CellSet, CellStanding, ClusterId, Federation,
    FederationId, HistoryLoss, Misplaced, Move, MovePhase, PendingRestore, Placement, Placements, Shard,
};
pub use crate::records::migration::{
    ForceNotice, IncomingMove, MigrationCommand, MovedLease, OutcomePage, PartCursor, ShardPart,
};
pub use crate::records::recovery::{
    CLOSED_RANGE_ID, LOST_REVISIONS, REVISION_LAG_MAX, SavedBackup, lags_behind, revisions_in_reserve,
};

/// The most moves out of one cell at a time. Every request looks at all of them.
pub const MOVES_MAX: usize = 128;
/// With this many placements, no move may add another.
pub const PLACEMENTS_MAX: usize = 16_384;

/// A command about the federation. Each can be repeated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CellCommand {
    /// Add a new cell. A cluster without a federation becomes the root of one.
    Add {
        /// The new cell's name.
        name: String,
        /// Its cluster.
        candidate: Candidate,
        /// This cluster's own record, in case it becomes the root.
        root: CellRecord,
    },
    /// Take a restored cluster in place of the cell with this name.
    Replace(String, Candidate),
    /// Become the cell that the report has with this cluster id.
    Join(ClusterId, CellReport),
    /// Record this cell's members.
    SetMembers(Vec<CellMember>),
    /// Take what another cell knows, and decide about its sealed moves to this one.
    Learn(CellReport),
    /// Change the settings of this revision to the root's.
    Adopt(Revision, Box<RootSettings>),
    /// Begin to move the part of a shard that this cell owns, once it is empty. For cells below [`FeatureLevel::LIVE_MOVES`].
    Drain {
        /// What is to move.
        shard: Shard,
        /// The cell that alone can end the move after the seal.
        to: CellNumber,
        /// Whether to refuse if something in it is held.
        only_if_free: bool,
    },
    /// Take such a move to its next phase, if that is due.
    Advance(Shard),
    /// Abort the moves that overlap a shard.
    Abort(Shard),
    /// A step of a live move.
    Migrate(MigrationCommand),
    /// Take no more shards. Refused while this cell has any.
    Leave,
    /// Be removed for good. The proposer has seen that every other cell can do without this one.
    Retire,
    /// At the root: remove a cell that is lost for good, without its consent. The revision is the leader's clock.
    GiveUp(CellNumber, Option<Revision>),
    /// Take the shards of lost cells, if these reports show that all other cells know of the losses. The revision is the leader's
    /// clock.
    Inherit(Vec<CellReport>, Option<Revision>),
    /// As [`Self::Join`], for an empty cluster that has replaced a lost cell without a backup.
    JoinInPlace(ClusterId, CellReport),
    /// Record that a backup of this cell was sent.
    NoteBackup(SavedBackup),
}

impl CellCommand {
    pub(crate) fn feature_level(&self) -> FeatureLevel {
        match self {
            Self::GiveUp(_, Some(_)) | Self::Inherit(_, Some(_)) => FeatureLevel::CELLS_AT_CLOCK,
            Self::GiveUp(..) | Self::Inherit(..) | Self::JoinInPlace(..) | Self::NoteBackup(_) => {
                FeatureLevel::RECOVERY
            }
            Self::Migrate(MigrationCommand::Receive(part)) => part.feature_level(),
            Self::Migrate(MigrationCommand::Rejoin(..)) => FeatureLevel::REJOINING,
            Self::Migrate(_) | Self::Leave | Self::Retire => FeatureLevel::LIVE_MOVES,
            Self::Join(_, report) | Self::Learn(report)
                if report.view.cells.iter().any(|cell| cell.standing != CellStanding::Member) =>
            {
                FeatureLevel::LIVE_MOVES
            }
            Self::Add { .. }
            | Self::Replace(..)
            | Self::Join(..)
            | Self::SetMembers(_)
            | Self::Learn(_)
            | Self::Adopt(..)
            | Self::Drain { .. }
            | Self::Advance(_)
            | Self::Abort(_) => FeatureLevel::CELLS,
        }
    }
}

/// A cluster that is to become a cell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// Its id.
    pub cluster: ClusterId,
    pub revision: Revision,
    pub members: Vec<CellMember>,
    /// The federation and the cell that its state is of, if any.
    pub cell: Option<(FederationId, CellNumber)>,
}

/// What a cell tells the others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CellReport {
    pub view: Arc<Federation>,
    pub revision: Revision,
}

/// The policy, access rules and closures of the root.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RootSettings {
    pub(crate) revision: Revision,
    /// The root's time, from which the ends of closures and access tokens count.
    pub(crate) now: ClusterTime,
    pub(crate) policy: ClusterPolicy,
    pub(crate) policy_revision: Revision,
    pub(crate) closures: Vec<crate::records::closure::ClosureRecord>,
    /// From the root: all rules. In a cell's log: what differs from its own.
    pub(crate) access: Vec<AccessChange>,
}

/// A step of this cell in its federation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CellEvent {
    /// What happened.
    pub step: CellStep,
    /// The name of the other cell.
    pub cell: String,
    /// What moves.
    pub shard: Option<Shard>,
}

/// What a cell has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CellStep {
    /// It has added the other cell.
    Added,
    /// It has replaced the other cell by a restored cluster.
    Replaced,
    /// It has joined, as the other cell invited it to.
    Joined,
    /// The other cell has confirmed its restore.
    Confirmed,
    /// It has begun to drain a shard for the other cell.
    Drained,
    /// It has begun a live move to the other cell.
    Began,
    /// It has sealed that move.
    Sealed,
    /// It has learned that the other cell took over.
    Dropped,
    /// It serves the shard again.
    Aborted,
    /// It has begun to take the records of the other cell's sealed shard.
    Receiving,
    /// It has taken the shard over from the other cell.
    TookOver,
    /// It has left the shard to the other cell, which had sealed it and then asked for that.
    Declined,
    /// It has left the federation for good.
    Removed,
    /// It has given the other cell up as lost.
    GaveUp,
    /// It has taken a shard that the other cell, which is lost, had or may have taken over.
    Inherited,
    /// It has closed a shard whose history it lacks.
    Closed,
    /// An operator has opened such a shard.
    Opened,
}
