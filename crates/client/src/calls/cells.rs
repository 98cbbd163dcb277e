//! The calls about a federation of cells.

use crate::calls::{CHANGED_WITHIN, Calls};
use crate::error::Error;
use crate::protocol::http_call::HttpCall;
use kunci_api::wire::{
    AbortMoveRequest, AddCellRequest, CandidateBody, CellAddressesBody, CellRemovalBody, CellsBody,
    InvitationBody, MovePreviewsBody, MoveRequest, MovesBody, RemoveCellRequest,
};
use serde::{Deserialize, Serialize};

/// The response to a change of the policy or of a closure, which all cells share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ChangeInCells<T> {
    /// The response as a lone cluster sends it.
    #[serde(flatten)]
    pub body: T,
    /// The names of the cells that haven't confirmed the change yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unconfirmed_cells: Vec<String>,
}

impl Calls {
    /// Whether the responses so far show that the cluster is a cell of a federation. This sends nothing.
    pub fn is_in_federation(&self) -> bool {
        self.context().cells.home.links.is_in_federation() || self.context().http.is_in_federation()
    }

    /// The cells, placements and moves of the federation.
    ///
    /// # Errors
    /// Only the [common errors](crate::Error#common-errors).
    pub async fn cells(&self) -> Result<CellsBody, Error> {
        self.get("/cells", &[]).await
    }

    /// The first step of joining: asks the new cluster to describe itself.
    ///
    /// # Errors
    /// The server's refusal if the cluster can't join, and otherwise as [`Calls::cells`].
    pub async fn cell_candidate(&self) -> Result<CandidateBody, Error> {
        self.get("/cells/candidate", &[]).await
    }

    /// The second step of joining: adds the candidate to the federation.
    ///
    /// # Errors
    /// As [`Calls::cell_candidate`].
    pub async fn add_cell(&self, request: &AddCellRequest) -> Result<InvitationBody, Error> {
        self.call(HttpCall::post("/cells/add", request).within(CHANGED_WITHIN)).await
    }

    /// The last step of joining: gives the invitation to the new cluster.
    ///
    /// # Errors
    /// As [`Calls::cell_candidate`].
    pub async fn join_cells(&self, invitation: &InvitationBody) -> Result<(), Error> {
        self.bytes(HttpCall::post("/cells/join", invitation).within(CHANGED_WITHIN)).await.map(drop)
    }

    /// Begins a move, and returns without waiting for its end.
    ///
    /// # Errors
    /// The server's refusal, and otherwise as [`Calls::cells`].
    pub async fn move_slots(&self, request: &MoveRequest) -> Result<MovesBody, Error> {
        self.call(HttpCall::post("/cells/move", request).within(CHANGED_WITHIN)).await
    }

    /// What a move would do. This changes nothing.
    ///
    /// # Errors
    /// As [`Calls::move_slots`].
    pub async fn preview_move(&self, request: &MoveRequest) -> Result<MovePreviewsBody, Error> {
        self.call(HttpCall::post("/cells/preview", request).within(CHANGED_WITHIN)).await
    }

    /// Takes the removal of a cell as far as it can go now. Only the root takes a request that gives up a lost cell.
    ///
    /// # Errors
    /// As [`Calls::move_slots`].
    pub async fn remove_cell(&self, request: &RemoveCellRequest) -> Result<CellRemovalBody, Error> {
        self.call(HttpCall::post("/cells/remove", request).within(CHANGED_WITHIN)).await
    }

    /// The addresses of the other cells. Every caller may read them.
    ///
    /// # Errors
    /// As [`Calls::cells`].
    pub async fn cell_addresses(&self) -> Result<CellAddressesBody, Error> {
        self.get("/cells/addresses", &[]).await
    }

    /// Asks to abort the moves of a namespace.
    ///
    /// # Errors
    /// As [`Calls::move_slots`].
    pub async fn abort_move(&self, request: &AbortMoveRequest) -> Result<MovesBody, Error> {
        self.call(HttpCall::post("/cells/abort", request).within(CHANGED_WITHIN)).await
    }
}
