//! The endpoints of a federation. Each answers for this cell; `routing::cells` sends a client's call to the cells that it is about.

use super::answer::{Answer, ok};
use super::context::HandlerContext;
use crate::service::CallSource;
use axum::extract::Request;
use kunci_api::wire::{AbortMoveRequest, AddCellRequest, InvitationBody, MoveRequest, RemoveCellRequest};
#[cfg(test)]
use kunci_api::wire::{
    CandidateBody, CellAddressesBody, CellRemovalBody, CellsBody, MovePreviewsBody, MovesBody,
};
use kunci_process::fair::LargeRequest;

/// Read the federation: its cells, who owns what, and the moves that are under way.
#[cfg_attr(test, utoipa::path(
    get, path = "/cells", tag = "cells",
    responses((status = 200, description = "As the cells that answer know it.", body = CellsBody))
))]
pub(super) async fn cells(context: HandlerContext, from: CallSource) -> Answer {
    ok(context.service.cells(&from).await)
}

/// Describe this cluster to a federation: the first of the three calls that join it.
#[cfg_attr(test, utoipa::path(
    get, path = "/cells/candidate", tag = "cells",
    responses(
        (status = 200, description = "It can join.", body = CandidateBody),
        (status = 409, description = "It has locks: `unsafe_change`. Or it is a priority cluster: `not_enabled`."),
    )
))]
pub(super) async fn candidate(context: HandlerContext, from: CallSource) -> Answer {
    ok(context.service.candidate(&from).await)
}

/// Add a candidate to the federation: the second call.
#[cfg_attr(test, utoipa::path(
    post, path = "/cells/add", tag = "cells",
    request_body = AddCellRequest,
    responses(
        (status = 200, description = "Added, now or before.", body = InvitationBody),
        (status = 409, description = "The name is taken: `already_formed`. The cluster is another cell: `other_cluster`. The cell to replace still answers: `unsafe_change`."),
    )
))]
pub(super) async fn add_cell(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    let asked: AddCellRequest = context.json(request).await?;
    ok(context.service.add_cell(asked, &from).await)
}

/// Make this cluster a cell: the third call. The root's policy, access rules and closures then replace its own.
#[cfg_attr(test, utoipa::path(
    post, path = "/cells/join", tag = "cells",
    request_body = InvitationBody,
    responses(
        (status = 200, description = "Joined, now or before.", body = CellsBody),
        (status = 409, description = "The invitation is for another cluster: `other_cluster`."),
    )
))]
pub(super) async fn join_federation(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    let (asked, _): (InvitationBody, _) = context.large_json(request, LargeRequest::Write).await?;
    ok(context.service.join(&asked, &from).await)
}

/// Begin to move a namespace, or some of its slots.
#[cfg_attr(test, utoipa::path(
    post, path = "/cells/move", tag = "cells",
    request_body = MoveRequest,
    responses(
        (status = 200, description = "Begun. `GET /cells` shows the progress.", body = MovesBody),
        (status = 409, description = "Refused by a cell that owns some of the slots: `held`, `change_in_progress`, `unsafe_change` or `unknown_node`. Other cells may have begun."),
    )
))]
pub(super) async fn begin_move(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    let asked: MoveRequest = context.json(request).await?;
    ok(context.service.begin_move(&asked, &from).await)
}

/// Abort the moves of a namespace. After the seal, a move is aborted only if its target hasn't taken over yet.
#[cfg_attr(test, utoipa::path(
    post, path = "/cells/abort", tag = "cells",
    request_body = AbortMoveRequest,
    responses((status = 200, description = "The moves whose target has still to decide.", body = MovesBody))
))]
pub(super) async fn abort_moves(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    let asked: AbortMoveRequest = context.json(request).await?;
    ok(context.service.abort_moves(&asked.namespace, &from).await)
}

/// Read what a move would send, and what it would wait for. This changes nothing.
#[cfg_attr(test, utoipa::path(
    post, path = "/cells/preview", tag = "cells",
    request_body = MoveRequest,
    responses(
        (status = 200, description = "As its sources see it now.", body = MovePreviewsBody),
        (status = 409, description = "The move would be refused: `change_in_progress`, `unsafe_change` or `unknown_node`."),
    )
))]
pub(super) async fn preview_move(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    let asked: MoveRequest = context.json(request).await?;
    ok(context.service.preview_move(&asked, &from).await)
}

/// Remove a cell whose slots have moved away, or one that is lost. Repeat the call until the state is `removed`.
#[cfg_attr(test, utoipa::path(
    post, path = "/cells/remove", tag = "cells",
    request_body = RemoveCellRequest,
    responses(
        (status = 200, description = "How far the removal has come.", body = CellRemovalBody),
        (status = 409, description = "It is the root, or a node of the lost cell answers: `unsafe_change`. Or `unknown_node`."),
    )
))]
pub(super) async fn remove_cell(context: HandlerContext, from: CallSource, request: Request) -> Answer {
    let asked: RemoveCellRequest = context.json(request).await?;
    ok(context.service.remove_cell(&asked, &from).await)
}

/// Read the addresses of the other cells. The node answers by itself, and to every caller.
#[cfg_attr(test, utoipa::path(
    get, path = "/cells/addresses", tag = "cells",
    responses((status = 200, description = "As this node knows them.", body = CellAddressesBody))
))]
pub(super) async fn cell_addresses(context: HandlerContext, from: CallSource) -> Answer {
    ok(context.service.cell_addresses(&from))
}
