//! What a cell knows of its federation: the cells, who owns which names, and its own moves.

mod cell_set;
mod ids;
mod placements;

use alloc::string::String;
use alloc::vec::Vec;
use kunci_types::{ClusterTime, NodeId, ResourceName, Revision, SlotRange};

pub use cell_set::{CELLS_MAX, CellNumber, CellSet};
pub use ids::{ClusterId, FederationId};
pub use placements::{Placement, Placements};

/// A cell's replicated view of its federation. It decides what this cell owns. About other cells it may be out of date.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Federation {
    /// The id that the root's cluster had when the first cell was added.
    pub id: FederationId,
    /// This cell.
    pub me: CellNumber,
    /// The id of this cell's cluster. It differs from that in [`Self::cells`] if a restored cluster replaces this one, or is to.
    pub cluster: ClusterId,
    /// Counts the changes of this view.
    pub version: u64,
    /// All cells, each at its number.
    pub cells: Vec<CellRecord>,
    /// Who owns what.
    pub placements: Placements,
    /// The moves whose source this cell is. No two have a slot in common.
    pub moves: Vec<Move>,
    /// The root's revision of the policy, access rules and closures that are in force here.
    pub settings: Revision,
    /// Set from a restore until all other cells have confirmed it.
    pub restore: Option<PendingRestore>,
}

/// One cell. Of two records, that with the larger `since` is newer; then `standing` decides, and then `version`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CellRecord {
    /// Its name, which never changes.
    pub name: String,
    /// The id of its cluster.
    pub cluster: ClusterId,
    /// The revision at which that cluster was added.
    pub since: Revision,
    /// Counts the changes of its members. Only the cell itself makes them.
    pub version: u64,
    pub members: Vec<CellMember>,
    pub standing: CellStanding,
}

/// How far the removal of a cell has come. Only the cell itself changes this, unless it is lost, and never back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CellStanding {
    /// Nobody has asked to remove it.
    Member,
    /// It takes no more shards.
    Leaving,
    /// No cell needs it. Its number is never used again, so that tokens stay unique.
    Removed,
}

/// How a member of a cell is reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CellMember {
    /// Its id in its cluster.
    pub id: NodeId,
    /// The id that its certificate names.
    pub id_in_certificate: NodeId,
    /// Its address for peers.
    pub peer: String,
    /// Its address for clients. It is empty while its cluster is to replace a lost cell, and hasn't joined yet.
    pub address: String,
}

/// A namespace, or some of its slots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shard {
    pub namespace: String,
    pub slots: SlotRange,
}

/// A move, as its source records it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    pub shard: Shard,
    /// The cell that alone can end the move after the seal.
    pub to: CellNumber,
    /// How far it has come.
    pub phase: MovePhase,
    /// Set for a live move: the target's cluster, which the seal fixes. Without it, the shard is drained.
    pub live: Option<ClusterId>,
}

/// The phases of a move at its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MovePhase {
    /// A live move has begun at this revision. The source refuses only requests for what couldn't move.
    Copying(Revision),
    /// It gives no new grants.
    Draining,
    /// Nothing has been held since this time. Retries of earlier requests are still answered.
    Empty(ClusterTime),
    /// It has served nothing since this revision. Only the target can end the move now.
    Sealed(Revision),
    /// As [`Self::Sealed`], and the target is asked to give the shard back.
    Aborting(Revision),
}

/// The wait of a restored cell for the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingRestore {
    /// How many revisions the lost cluster can have used after its backup.
    pub skipped: u64,
    /// The cells that have replaced the lost cluster by this one, and have told all that they knew then.
    pub confirmed: CellSet,
}

/// Why this cell doesn't serve a request about a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Misplaced {
    /// That cell owns the name, as far as this one knows.
    Elsewhere(CellNumber),
    /// As [`Self::Elsewhere`], but this cell owns another name of the request.
    CrossCell(CellNumber),
    /// The name is moving to another cell.
    Moving,
    /// Its namespace is spread over cells, and so can't have keys.
    Spread,
    /// This cluster was restored and isn't confirmed yet, or was replaced.
    Unconfirmed,
    /// The cell lacks the name's history, and no operator has opened it yet. Only for keys and znodes.
    Closed(HistoryLoss),
}

/// Why a cell doesn't know what has happened to some of its names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HistoryLoss {
    /// The key is from a backup, and the closure of its restore still lasts. No closed range has this cause.
    AfterBackup,
    /// The cell was restored from a backup that is older than the last move of the names.
    OutdatedBackup,
    /// The cell that had the names was lost without a backup.
    LostCell,
}

/// Why a command about the federation changed nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CellRefusal {
    /// This cluster belongs to no federation.
    NoFederation,
    /// Only the root does this.
    NotRoot,
    /// This cell was restored and isn't confirmed yet, or was replaced.
    Unconfirmed,
    /// The cluster is another cell already, or of another federation.
    OtherCell,
    /// The cluster wasn't restored from a backup of that cell, or a later one has replaced it.
    NotItsBackup,
    /// The report doesn't have this cluster as a cell.
    NotInvited,
    /// Another cluster has this name.
    NameTaken,
    /// There is no such cell.
    UnknownCell,
    /// The cluster that is to join has locks, waiters or znodes.
    NotEmpty,
    /// This resource is held.
    Held(ResourceName),
    /// This key or znode never ends, so a drain wouldn't.
    Lasting(ResourceName),
    /// Some of the slots are moving to another cell, or their move is being aborted.
    Moving,
    /// The target is being removed.
    Leaving,
    /// The root can't be removed.
    IsRoot,
    /// The cell that is to be removed owns slots of this namespace.
    Owns(String),
    /// Slots of this namespace are closed, because the cell lacks their history.
    Closed(String),
    /// An import hasn't finished. Its state stays in this cluster, so its names must too.
    Importing,
    /// A limit is reached.
    TooMany {
        what: &'static str,
        /// The limit.
        max: u64,
    },
}

impl CellRecord {
    /// The record after the cell was given up. It is newer than any other, and names another cluster. So every release treats the
    /// cell as one that was replaced: the others take nothing from it, and it stops serving when it hears of this.
    pub(crate) fn as_lost(&self) -> Self {
        let cluster = ClusterId::from(!u128::from(self.cluster));
        Self { cluster, since: Revision::MAX, standing: CellStanding::Removed, ..self.clone() }
    }

    /// Whether the cell was given up.
    pub fn is_lost(&self) -> bool {
        self.since == Revision::MAX
    }

    /// The id that its nodes have, also if it is lost.
    pub fn last_cluster(&self) -> ClusterId {
        if self.is_lost() { ClusterId::from(!u128::from(self.cluster)) } else { self.cluster }
    }
}

impl Shard {
    /// Whether the resource is in it.
    pub fn contains(&self, name: &ResourceName) -> bool {
        name.namespace_str() == self.namespace && self.slots.has_name(name.as_str())
    }

    /// Whether it has some of these resources, and not all.
    pub(crate) fn divides(&self, names: &[ResourceName]) -> bool {
        names.windows(2).any(|pair| self.contains(&pair[0]) != self.contains(&pair[1]))
    }

    /// Whether the namespace's znodes belong to it. They stay together, in the slot of the topmost.
    pub(crate) fn has_tree(&self) -> bool {
        self.slots.has_name(&self.namespace)
    }

    /// Whether they have a slot in common.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.namespace == other.namespace && self.slots.intersection(other.slots).is_some()
    }

    /// Whether a name in it can begin with `prefix`.
    pub fn touches(&self, prefix: &str) -> bool {
        placements::touches(&self.namespace, self.slots, prefix)
    }
}

impl MovePhase {
    /// The revision of the seal, if there is one.
    pub const fn seal(self) -> Option<Revision> {
        match self {
            Self::Copying(_) | Self::Draining | Self::Empty(_) => None,
            Self::Sealed(revision) | Self::Aborting(revision) => Some(revision),
        }
    }
}

impl Federation {
    /// The record of a cell.
    pub fn cell(&self, number: CellNumber) -> Option<&CellRecord> {
        self.cells.get(usize::from(number.get()))
    }

    /// The name of a cell.
    pub fn name_of(&self, number: CellNumber) -> &str {
        self.cell(number).map_or("unknown", |cell| &cell.name)
    }

    /// The cell with this name.
    pub fn named(&self, name: &str) -> Option<CellNumber> {
        self.all().iter().find(|number| self.name_of(*number) == name)
    }

    /// All cells that aren't removed.
    pub fn all(&self) -> CellSet {
        let numbers = (0..self.cells.len()).filter_map(CellNumber::new);
        numbers.filter(|number| self.standing_of(*number) != CellStanding::Removed).collect()
    }

    /// The standing of a cell. An unknown one counts as removed.
    pub fn standing_of(&self, number: CellNumber) -> CellStanding {
        self.cell(number).map_or(CellStanding::Removed, |cell| cell.standing)
    }

    /// All cells but this one.
    pub fn others(&self) -> CellSet {
        self.all().without(self.me.into())
    }

    /// Whether this cluster is the one that the federation has as this cell.
    pub fn is_listed(&self) -> bool {
        self.cell(self.me).is_some_and(|cell| cell.cluster == self.cluster)
    }

    /// Whether this cell may serve what it owns.
    pub fn is_confirmed(&self) -> bool {
        self.restore.is_none() && self.is_listed()
    }

    /// The cells that may have resources whose names begin with `prefix`. The target of a sealed move may have them already.
    pub fn cells_of(&self, prefix: &str) -> CellSet {
        let sealed = self.moves.iter().filter(|one| one.phase.seal().is_some() && one.shard.touches(prefix));
        self.placements.owners_of(prefix).with(sealed.map(|one| one.to).collect())
    }

    /// A number that is equal in two views if they have the same owners for the names that begin with `prefix`. `None` while
    /// this cell has sealed some of them with their records.
    pub fn ownership_of(&self, prefix: &str) -> Option<u64> {
        let mut sealed = self.moves.iter().filter(|one| one.live.is_some() && one.phase.seal().is_some());
        (!sealed.any(|one| one.shard.touches(prefix))).then(|| self.placements.sum_of_epochs(prefix))
    }

    /// Why this cell serves no request about a resource.
    pub fn misplaced(&self, name: &ResourceName) -> Option<Misplaced> {
        let owner = self.placements.of_name(name).cell;
        if owner != self.me {
            return Some(Misplaced::Elsewhere(owner));
        }
        self.paused(|shard| shard.contains(name))
    }

    /// Why this cell serves no request about the keys of a namespace.
    pub(crate) fn misplaced_keys(&self, namespace: &str) -> Option<Misplaced> {
        let owners: CellSet = self.placements.of(namespace).iter().map(|placement| placement.cell).collect();
        match owners.only() {
            None => Some(Misplaced::Spread),
            Some(owner) if owner != self.me => Some(Misplaced::Elsewhere(owner)),
            Some(_) => self.paused(|shard| shard.namespace == namespace),
        }
    }

    /// Why this cell doesn't serve names that it owns.
    fn paused(&self, is_meant: impl Fn(&Shard) -> bool) -> Option<Misplaced> {
        #[cfg(kunci_inject)]
        if !self.is_confirmed() && crate::injected::is(crate::injected::Bug::RestoredOwner) {
            return None;
        }
        if !self.is_confirmed() {
            return Some(Misplaced::Unconfirmed);
        }
        let is_sealed = self.moves.iter().any(|one| one.phase.seal().is_some() && is_meant(&one.shard));
        is_sealed.then_some(Misplaced::Moving)
    }

    /// Whether the target of a move that was sealed at `seal` has decided who owns the shard.
    pub(crate) fn is_decided(&self, shard: &Shard, seal: Revision) -> bool {
        self.placements.of_slot(&shard.namespace, shard.slots.first()).epoch > seal
    }
}
