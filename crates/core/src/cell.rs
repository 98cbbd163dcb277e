//! The commands of a cell in a federation.
//!
//! No cell commands another. Each reads the others' reports, and commits what is new to it, so a report may come late or twice.
//! The source of a move drains and seals. The target then decides once who owns the shard, and the source learns that.

mod join;
mod learn;
mod moves;
mod ownership;
mod settings;

use crate::command::AccessChange;
use crate::effects::Effects;
use crate::event::EventKind;
use crate::table::LockTable;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use kunci_types::{ClusterTime, Policy, Revision};

pub use crate::closure::RESTORE_CLOSURE;
pub use crate::federation::{
    CELLS_MAX, CellMember, CellNumber, CellRecord, CellRefusal, CellSet, Federation, Misplaced, Move,
    MovePhase, PendingRestore, Placement, Placements, Shard,
};

/// The feature level from which a cluster can be a cell.
pub const LEVEL_OF_CELLS: u32 = 6;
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
    Join(u128, CellReport),
    /// Record this cell's members.
    SetMembers(Vec<CellMember>),
    /// Take what another cell knows, and decide about its sealed moves to this one.
    Learn(CellReport),
    /// Change the settings of this revision to the root's.
    Adopt(Revision, Box<RootSettings>),
    /// Begin to move the part of a shard that this cell owns.
    Drain {
        /// What is to move.
        shard: Shard,
        /// The target.
        to: CellNumber,
        /// Whether to refuse if something in it is held.
        only_if_free: bool,
    },
    /// Take a move to its next phase, if that is due.
    Advance(Shard),
    /// Abort the moves that overlap a shard.
    Abort(Shard),
}

/// A cluster that is to become a cell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// Its id.
    pub cluster: u128,
    /// Its revision.
    pub revision: Revision,
    /// Its members.
    pub members: Vec<CellMember>,
    /// The federation and the cell that its state is of, if any.
    pub cell: Option<(u128, CellNumber)>,
}

/// What a cell tells the others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CellReport {
    /// Its view.
    pub view: Arc<Federation>,
    /// Its revision.
    pub revision: Revision,
}

/// The policy, access rules and closures of the root.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RootSettings {
    pub(crate) revision: Revision,
    /// The root's time, from which the ends of closures and access tokens count.
    pub(crate) now: ClusterTime,
    pub(crate) policy: Policy,
    pub(crate) keys_without_end_max: u64,
    pub(crate) policy_revision: Revision,
    pub(crate) closures: Vec<crate::closure::ClosureRecord>,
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
    /// It has begun a move to the other cell.
    Drained,
    /// It has sealed that move.
    Sealed,
    /// It has learned that the other cell took over.
    Dropped,
    /// It serves the shard again.
    Aborted,
    /// It has taken the shard over from the other cell.
    TookOver,
    /// It has left the shard to the other cell, which had sealed it and then asked for that.
    Declined,
}

impl LockTable {
    /// This cell's view of its federation, if it is in one.
    pub fn federation(&self) -> Option<&Arc<Federation>> {
        self.head.federation.as_ref()
    }

    /// This cell's report, if it is in a federation.
    pub fn cell_report(&self) -> Option<CellReport> {
        Some(CellReport { view: self.federation()?.clone(), revision: self.head.revision })
    }

    pub(crate) fn cell_command(
        &mut self,
        effects: &mut Effects,
        command: &CellCommand,
    ) -> Result<(), CellRefusal> {
        match command {
            CellCommand::Add { name, candidate, root } => {
                return self.add_cell(effects, name, candidate, root);
            }
            CellCommand::Replace(name, candidate) => return self.replace_cell(effects, name, candidate),
            CellCommand::Join(cluster, report) => return self.join(effects, *cluster, report),
            CellCommand::Drain { shard, to, only_if_free } => {
                let shards = self.shards_to_drain(shard, *to)?;
                let mut held = shards.iter().flat_map(|shard| self.held_in(shard));
                if *only_if_free && let Some(name) = held.next() {
                    return Err(CellRefusal::Held(name.clone()));
                }
                drop(held);
                shards.into_iter().for_each(|shard| self.drain(effects, shard, *to));
            }
            CellCommand::SetMembers(members) => self.set_members(members),
            CellCommand::Learn(report) => self.learn(effects, report),
            CellCommand::Adopt(replaces, settings) => self.adopt(effects, *replaces, settings),
            CellCommand::Advance(shard) => self.advance(effects, shard),
            CellCommand::Abort(shard) => self.abort(effects, shard),
        }
        Ok(())
    }

    /// Changes the view, and counts that.
    fn change_federation(&mut self, change: impl FnOnce(&mut Federation)) {
        if let Some(federation) = self.head.federation.as_mut().map(Arc::make_mut) {
            federation.version += 1;
            change(federation);
        }
    }

    /// Adds an event whose revision is above `floor`, and returns that revision.
    fn add_cell_event(
        &mut self,
        effects: &mut Effects,
        floor: Revision,
        (step, other): (CellStep, CellNumber),
        shard: Option<&Shard>,
    ) -> Revision {
        self.head.revision = self.head.revision.max(floor);
        let cell = self.federation().map(|view| view.name_of(other).into()).unwrap_or_default();
        self.add_event(effects, EventKind::Cell(Arc::new(CellEvent { step, cell, shard: shard.cloned() })))
    }
}
