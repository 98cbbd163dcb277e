//! Makes a client's call at one cell, or at several.

use super::plan::{CellPlan, Ownership, PageOrder};
use crate::http_format::headers::{CLUSTER, LEADER};
use crate::http_format::request::PeerClosed;
use crate::routing::context::RoutingContext;
use crate::routing::forward::{PassedBody, forwarded, passed_back};
use crate::routing::incoming::FromCell;
use crate::routing::late;
use crate::routing::link::ForwardFailure;
use crate::routing::matched_route::is_acquire;
use crate::routing::request_id::RequestId;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use futures::future::{BoxFuture, join_all};
use http::header::CONTENT_LENGTH;
use http::request::Parts;
use http::{HeaderName, HeaderValue, response};
use kunci_api::wire::{Applied, CELL_HEADER, Code, Problem};
use kunci_core::cell::{CellNumber, CellSet, Federation};
use kunci_types::{ResourceName, Revision};
use serde_json::Value;
use std::sync::Arc;

/// `Kunci-Cell`: the cell that answered, or that is to.
pub(super) const CELL: HeaderName = HeaderName::from_static(CELL_HEADER);
/// `Kunci-Cells`, on a link only: the cells that the answering leader would ask, as the bits of a number. So a node whose view
/// is out of date learns whom to ask next.
pub(super) const CELLS: HeaderName = HeaderName::from_static("kunci-cells");

/// `Kunci-Owners`, on a link only: the [`Ownership`] of the call's names throughout the call; empty if there was a move.
pub(super) const OWNERS: HeaderName = HeaderName::from_static("kunci-owners");
/// More than the largest page.
const ANSWER_BYTES_MAX: usize = 16 << 20;

/// A call whose body has been read, so that it can be made at several cells.
#[derive(Clone)]
pub(super) struct CellCall {
    pub(super) context: RoutingContext,
    pub(super) view: Arc<Federation>,
    pub(super) plan: CellPlan,
    pub(super) parts: Parts,
    pub(super) body: Bytes,
    /// Its handler at this node.
    pub(super) next: Next,
}

/// A cell's response, with its body read.
pub(super) struct CellAnswer {
    pub(super) cell: CellNumber,
    pub(super) parts: response::Parts,
    pub(super) json: Value,
}

impl CellCall {
    /// The response of one cell.
    pub(super) fn at(&self, cell: CellNumber) -> BoxFuture<'_, Response> {
        if cell == self.view.me { Box::pin(self.here()) } else { Box::pin(self.there(cell)) }
    }

    /// The responses of the plan's cells, and of those that they name in turn.
    pub(super) async fn at_all(&self) -> Vec<(CellNumber, Response)> {
        let (mut answers, mut asked, mut wanted) =
            (Vec::new(), CellSet::default(), self.plan.cells(&self.view));
        while asked != wanted {
            let cells = wanted.without(asked);
            answers.extend(cells.iter().zip(join_all(cells.iter().map(|cell| self.at(cell))).await));
            asked = wanted;
            wanted = answers.iter().fold(wanted, |wanted, (_, answer)| wanted.with(cells_in(answer)));
        }
        answers
    }

    /// Reads the JSON of a response, whether it is an error or not.
    pub(super) async fn read(&self, cell: CellNumber, response: Response) -> CellAnswer {
        let (parts, body) = response.into_parts();
        match to_bytes(body, ANSWER_BYTES_MAX)
            .await
            .ok()
            .and_then(|bytes| serde_json::from_slice(&bytes).ok())
        {
            Some(json @ Value::Object(_)) => CellAnswer { cell, parts, json },
            _ => Box::pin(self.read(cell, self.refuse(self.lost(cell)))).await,
        }
    }

    pub(super) fn refuse(&self, problem: impl Into<Problem>) -> Response {
        self.context.refuse(problem).into_response()
    }

    /// Whether this cell would decide the call by the access rules of its own cluster, because it has never had the federation's.
    ///
    /// Those rules may allow everything. So they only let a client that reaches this cluster itself look after it, and finish its join.
    fn lacks_rules(&self) -> bool {
        let is_upkeep = matches!(self.plan, CellPlan::Here) || self.parts.uri.path().starts_with("/cells");
        self.view.settings == Revision::ZERO
            && (self.parts.extensions.get::<FromCell>().is_some() || !is_upkeep)
    }

    async fn here(&self) -> Response {
        if self.lacks_rules() {
            let detail = format!(
                "cell {} hasn't copied the federation's access rules yet, so it can't decide this call: try again, and see `kunci cells` \
                 if that lasts",
                self.view.name_of(self.view.me)
            );
            return self.refuse(Problem::new(Code::NoQuorum, detail));
        }
        let request = Request::from_parts(self.parts.clone(), Body::from(self.body.clone()));
        let mut response = self.next.clone().run(request).await;
        // The view may have changed meanwhile, and a follower keeps what its leader has said.
        let view = self.context.service.federation().unwrap_or_else(|| Arc::clone(&self.view));
        if matches!(self.plan, CellPlan::Settings | CellPlan::RemovedCaller)
            && response.status().is_success()
            && !response.headers().contains_key(CELLS)
        {
            response = Box::pin(self.confirmed(&view, response)).await;
        }
        let owners = match (self.plan.owners(&self.view), self.plan.owners(&view)) {
            (Ownership::Unneeded, _) => None,
            (Ownership::Is(before), Ownership::Is(after)) if before == after => Some(after.into()),
            _ => Some(HeaderValue::from_static("")),
        };
        if let Some(owners) = owners {
            response.headers_mut().entry(OWNERS).or_insert(owners);
        }
        response.headers_mut().entry(CELLS).or_insert_with(|| self.cells_to_ask(&view).0.into());
        response
            .headers_mut()
            .extend(HeaderValue::try_from(view.name_of(view.me)).ok().map(|name| (CELL, name)));
        response
    }

    /// The session of a moved lease is in the cell that has granted it.
    fn cells_to_ask(&self, view: &Federation) -> CellSet {
        let CellPlan::Page(prefix, PageOrder::Sessions) = &self.plan else { return self.plan.cells(view) };
        let resource = prefix.strip_suffix('/').and_then(|name| ResourceName::parse(name).ok());
        self.plan
            .cells(view)
            .with(resource.map(|name| self.context.service.granting_cells(&name)).unwrap_or_default())
    }

    /// Waits for the other cells to have a change of the settings, and names those that haven't in the response.
    async fn confirmed(&self, view: &Federation, response: Response) -> Response {
        if view.me != CellNumber::ROOT {
            return response;
        }
        let missing = self.context.service.cell_contacts().wait_for_settings(view).await;
        if missing.is_empty() {
            return response;
        }
        let names: Vec<&str> = missing.iter().map(|cell| view.name_of(cell)).collect();
        let mut answer = self.read(view.me, response).await;
        if answer.json.get("accessRevision").is_some() {
            let mut warnings = answer.take_list("warnings");
            let cells = names.join(", ");
            warnings
                .push(format!("these cells keep the old rules until they reach the root: {cells}").into());
            answer.json["warnings"] = warnings.into();
        }
        answer.json["unconfirmedCells"] = names.into();
        answer.into_response()
    }

    async fn there(&self, cell: CellNumber) -> Response {
        let request_id = RequestId::of_call(&self.parts, &self.body);
        self.forward(cell, request_id.as_ref()).await.unwrap_or_else(|problem| {
            let acquired = (is_acquire(&self.parts) && problem.applied == Applied::No).then_some(false);
            self.refuse(Problem {
                acquired,
                request_id: request_id.map(|id| id.as_str().to_owned()),
                ..*problem
            })
        })
    }

    async fn forward(
        &self,
        cell: CellNumber,
        request_id: Option<&RequestId>,
    ) -> Result<Response, Box<Problem>> {
        if let Some(problem) = late::refusal_of_call(&self.parts, &self.body) {
            return Err(problem.into());
        }
        let record = self.view.cell(cell).ok_or_else(|| self.unreached(cell))?;
        let mut call = forwarded(&self.parts, &self.body, request_id);
        call.headers_mut().remove(CLUSTER);
        let PeerClosed(gone) = self.parts.extensions.get().cloned().unwrap_or_default();
        let is_stream = matches!(self.plan, CellPlan::Events(_));
        let verb = self.parts.uri.path().rsplit('/').next();
        let waits = is_stream
            || is_acquire(&self.parts)
            || matches!(verb, Some("ended" | "force-release" | "force-end"));
        self.context.count_passed_on();
        let answered = tokio::select! {
            biased;
            () = gone.cancelled(), if waits => return Err(self.lost(cell).into()),
            answered = self.context.call_cell(record, &call) => answered,
            () = self.context.waits_end(), if waits => return Err(self.lost(cell).into()),
        };
        let answer = answered.map_err(|error| {
            tracing::debug!(cell = record.name, %error, "a call wasn't answered by another cell");
            if let ForwardFailure::NotSent(_) = error { self.unreached(cell) } else { self.lost(cell) }
        })?;
        let ends = [gone, self.context.stop.clone()];
        let mut response =
            passed_back(answer.map(|body| {
                if is_stream { Body::new(PassedBody::new(body, ends)) } else { Body::new(body) }
            }));
        // To its client, this node stands for the whole federation.
        response.headers_mut().remove(CLUSTER);
        response.headers_mut().remove(LEADER);
        Ok(response)
    }

    fn unreached(&self, cell: CellNumber) -> Problem {
        let name = self.view.name_of(cell);
        Problem::new(
            Code::PeerUnreachable,
            format!("cell {name} can't be reached from cell {}", self.view.name_of(self.view.me)),
        )
    }

    /// The error for a call that was sent, and has no answer.
    fn lost(&self, cell: CellNumber) -> Problem {
        if self.parts.method.is_safe() {
            return self.unreached(cell);
        }
        let name = self.view.name_of(cell);
        Problem::new(
            Code::OutcomeUnknown,
            format!("the answer of cell {name} didn't come: ask again with the same request id"),
        )
    }
}

impl CellAnswer {
    pub(super) fn is_success(&self) -> bool {
        self.parts.status.is_success()
    }

    pub(super) fn take_list(&mut self, field: &str) -> Vec<Value> {
        self.json.get_mut(field).and_then(Value::as_array_mut).map(std::mem::take).unwrap_or_default()
    }

    pub(super) fn into_response(mut self) -> Response {
        self.parts.headers.remove(CONTENT_LENGTH);
        Response::from_parts(self.parts, Body::from(self.json.to_string()))
    }
}

/// The cells that a response names in [`CELLS`].
pub(super) fn cells_in(response: &Response) -> CellSet {
    let bits = response.headers().get(CELLS).and_then(|bits| bits.to_str().ok()?.parse().ok());
    CellSet(bits.unwrap_or(0))
}
