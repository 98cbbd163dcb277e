//! The bodies of the calls about a federation of cells, and the reasons of its errors.

use crate::wire::closure::ClosureBody;
use crate::wire::view::ListedBody;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// The header that names the cell of a response. In a request it names the one cell that is to answer.
pub const CELL_HEADER: &str = "kunci-cell";
/// The `reason` of an `other_cluster` error about a resource that another cell owns.
pub const REASON_WRONG_CELL: &str = "wrong_cell";
/// The `reason` of an `other_cluster` error about resources that must share a cell, and don't.
pub const REASON_CROSS_CELL: &str = "cross_cell";

/// A federation. For a cluster that belongs to none, all lists are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CellsBody {
    /// The federation's id.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub federation: Option<String>,
    /// The cells, in the order of their joining. The first is the root.
    pub cells: Vec<CellBody>,
    /// Who owns what, in order of namespace and slot. The root owns every other namespace.
    pub placements: Vec<PlacementBody>,
    /// The moves that are under way, from the cells that answered.
    pub moves: Vec<MoveBody>,
    /// Only if one cell is asked: the namespaces that it keeps closed, or all its names, because their history is lost.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub closed: Vec<ClosureBody>,
    /// Only if one cell is asked: what has happened since its last backup that needs a new one, for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub outdated_backup: Option<String>,
    /// Only if one cell is asked: for each cell, the revision at which its present cluster has joined or replaced a lost one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub since: BTreeMap<String, u64>,
}

impl CellsBody {
    /// The same federation without what only the answering cell knows of itself.
    #[must_use]
    pub fn without_own_state(self) -> Self {
        Self { closed: Vec::new(), outdated_backup: None, since: BTreeMap::new(), ..self }
    }
}

/// A cluster that owns a part of the names of a federation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CellBody {
    /// Unique in the federation; it never changes.
    pub name: String,
    /// 0 to 63: the remainder of its tokens when they are divided by 64.
    pub number: u8,
    /// 32 hex digits. A restore of the cell changes them.
    pub cluster_id: String,
    /// Where its members serve clients.
    pub addresses: Vec<String>,
    /// `serving`, `unreachable`, or `restored` while it waits for the other cells. If only one cell is asked, also `removed`.
    pub state: String,
    /// Why it isn't serving, for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub detail: Option<String>,
    /// The root's revision of the policy, access rules and closures that it has. Left out if it is unreachable.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub settings_revision: Option<u64>,
    /// How many leases and keys it has.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub held: Option<u64>,
    /// How many requests wait in it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub waiters: Option<u64>,
}

/// The owner of some slots of a namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlacementBody {
    /// The part of the names before their first slash.
    pub namespace: String,
    /// The slots, such as `0-511`. The whole namespace is `0-1023`.
    pub slots: String,
    /// The name of the owner.
    pub cell: String,
    /// It grows with each move of these slots. The owner's tokens for them are larger.
    pub epoch: u64,
}

/// A move that is under way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MoveBody {
    /// The part of the names before their first slash.
    pub namespace: String,
    /// The slots, such as `0-511`.
    pub slots: String,
    /// The name of the source.
    pub from: String,
    /// The name of the target.
    pub to: String,
    /// `copying` before the pause, `draining` while something is held that can't move, `sealed` until the target has taken over,
    /// or `aborting` until the target has decided about an abort after the seal. A move in stored data of feature level 6 can also be
    /// `waiting`, for the end of the retry window.
    pub phase: String,
    /// How many resources keep it draining, counted up to 1,000.
    pub held: u64,
    /// Up to 20 of them, for a caller that may read them.
    pub holders: Vec<ListedBody>,
    /// While it is `waiting`, or `copying` in a cell that a restore keeps closed: for how long at most, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub remaining_ms: Option<u64>,
}

/// Move a namespace, or some of its slots, to a cell. Slots that are there or on their way there are left as they are.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MoveRequest {
    /// The namespace: the part of a resource name before its first `/`.
    pub namespace: String,
    /// The slots, such as `0-511`. By default all.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub slots: Option<String>,
    /// The name of the target.
    pub to: String,
    /// Refuse with `held` if something in these slots is held.
    #[serde(default)]
    pub only_if_free: bool,
}

/// Abort the moves of a namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AbortMoveRequest {
    /// The part of the names before their first slash.
    pub namespace: String,
}

/// The moves of a namespace that are under way.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MovesBody {
    /// Each with its source, its target and its phase.
    pub moves: Vec<MoveBody>,
}

/// What a move would do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MovePreviewsBody {
    /// One for each cell that would give up slots.
    pub moves: Vec<MovePreviewBody>,
}

/// What one cell would send in a move.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MovePreviewBody {
    /// The name of the source.
    pub from: String,
    /// Always true: a move takes its locks along.
    pub live: bool,
    /// How many leases and lock-delays it has in these slots.
    pub locks: u64,
    /// How many requests wait there.
    pub waiters: u64,
    /// How many keys it has in the namespace.
    pub keys: u64,
    /// Whether it has znodes in the namespace.
    pub has_znodes: bool,
    /// How many resources can't move, counted up to 1,000. The move would wait until they are free.
    pub held: u64,
    /// Up to 20 of them, for a caller that may read them.
    pub holders: Vec<ListedBody>,
}

/// Remove a cell that owns nothing, or give up one that is lost.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RemoveCellRequest {
    /// The name of the cell.
    pub name: String,
    /// Go on although leases that it has granted are held.
    #[serde(default)]
    pub ignore_holders: bool,
    /// The cell is lost for good, and has no backup. The root gets its names, and keeps them closed until they are opened.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lost: bool,
}

/// How far the removal of a cell has come.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CellRemovalBody {
    /// `owning` while it owns slots, and `relaying` while leases that it has granted are held; then nothing has changed.
    /// `leaving` until all other cells have agreed, and then `removed`.
    pub state: String,
    /// While it is `relaying`: how many such leases there are, counted up to 1,000 in each cell.
    pub held: u64,
    /// Up to 20 of their resources, for a caller that may read them.
    pub resources: Vec<String>,
}

/// Where the other cells serve clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CellAddressesBody {
    /// For each cell, the addresses of its members.
    pub cells: Vec<Vec<String>>,
}

/// A cluster that can join a federation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CandidateBody {
    /// Its id, members and revision, as a text for `POST /cells/add`.
    pub candidate: String,
}

/// Add a cluster to the federation, or put it in place of a lost cell. A cluster that belongs to no federation becomes the root of a new one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AddCellRequest {
    /// The name of the cell: 1 to 32 lower-case letters, digits and dashes.
    pub name: String,
    /// What `GET /cells/candidate` of that cluster has returned.
    pub candidate: String,
    /// The name that the root of a new federation gets. By default `root`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub root_name: Option<String>,
    /// The cluster was restored from a backup of this cell, whose old nodes will never run again.
    #[serde(default)]
    pub replace: bool,
    /// With `replace`: there is no backup, and the cluster is new and empty. It keeps all its names closed until they are opened.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub without_backup: bool,
}

/// The response of `POST /cells/add`, and the request of `POST /cells/join` to the added cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct InvitationBody {
    /// The federation's cells, as a text. It has no secret.
    pub invitation: String,
}
