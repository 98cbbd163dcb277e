//! Sends a client's call to the cells that it is about. A call that another node has forwarded stays in this cell.

use super::call::{CELL, CELLS, CellCall, OWNERS, cells_in};
use super::plan::CellPlan;
use super::{between, events, merge, removed_caller};
use crate::http_format::headers::CLUSTER;
use crate::http_format::query::parameter;
use crate::routing::Routing;
use crate::routing::context::RoutingContext;
use crate::routing::incoming::{FromCell, PassedOn};
use crate::routing::matched_route::is_acquire;
use crate::service::{EndedLease, MOVE_WAIT_MAX, Service, wrong_cell};
use axum::extract::{MatchedPath, Request};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use futures::future::join_all;
use http::HeaderValue;
use http::header::CONTENT_LENGTH;
use kunci_api::wire::{Code, Problem, parse, parse_lease_id};
use kunci_core::cell::{CellNumber, Federation};
use kunci_process::now;
use kunci_types::{FencingToken, Quoted, ResourceName, SessionFault};
use serde_json::{Map, Value};
use std::sync::Arc;

/// How many cells a call about one resource tries. Each has a newer owner than the one before.
const HOPS_MAX: usize = 4;

/// Takes a call of a public route to the cells that it is about. Outside a federation it only runs `next`.
pub(crate) async fn across_cells(routing: &Routing, request: Request, next: Next) -> Response {
    if let Some(view) = routing.service.get().and_then(Service::federation)
        && let Some(route) = request.extensions().get::<MatchedPath>().cloned()
        && !request.uri().path().starts_with(between::PATHS)
        && let Some(context) = RoutingContext::of(routing)
    {
        return Box::pin(in_federation(context, view, route, request, next)).await;
    }
    next.run(request).await
}

async fn in_federation(
    context: RoutingContext,
    view: Arc<Federation>,
    route: MatchedPath,
    request: Request,
    next: Next,
) -> Response {
    let (parts, body) = request.into_parts();
    let is_large =
        matches!(route.as_str(), "/leases/renew" | "/access/apply" | "/cells/join" | "/cluster/import");
    let bytes_max =
        if is_large { context.limits.renew_many_bytes_max } else { context.limits.body_bytes_max };
    let body = match context.read(&parts, body, bytes_max).await {
        Ok(body) => body,
        Err(refusal) => return refusal.into_response(),
    };
    let call =
        CellCall { plan: CellPlan::of(route.as_str(), &parts, &body), context, view, parts, body, next };
    let CellCall { view, parts, .. } = &call;
    if parts.extensions.get::<PassedOn>().is_some() || parts.extensions.get::<FromCell>().is_some() {
        return call.at(view.me).await;
    }
    let named = parts.headers.get(CELL).map(|name| String::from_utf8_lossy(name.as_bytes()).into_owned());
    let mut response = match named
        .or_else(|| parameter(parts.uri.query(), "cell").filter(|_| route.as_str() == "/events"))
    {
        Some(name) => match view.named(&name) {
            Some(cell) => call.at(cell).await,
            None => call.refuse(Problem::new(
                Code::UnknownNode,
                format!("no cell has the name {}: `kunci cells` lists them", Quoted(&name)),
            )),
        },
        None => by_plan(&call).await,
    };
    let headers = response.headers_mut();
    headers.remove(CELLS);
    headers.remove(OWNERS);
    if let Ok(own) = HeaderValue::try_from(view.name_of(view.me)) {
        headers.entry(CELL).or_insert(own);
    }
    // A client that knows one cell's id may reach any cell, and must not take that for another cluster.
    headers.extend(parts.headers.get(CLUSTER).map(|named| (CLUSTER, named.clone())));
    response
}

async fn by_plan(call: &CellCall) -> Response {
    match &call.plan {
        CellPlan::Here => call.at(call.view.me).await,
        CellPlan::Root | CellPlan::Settings => call.at(CellNumber::ROOT).await,
        CellPlan::Owner(name) => about_resource(call, name).await,
        CellPlan::Named(name) => call.at(call.view.named(name).unwrap_or(call.view.me)).await,
        CellPlan::RemovedCaller => removed_caller::end_leases(call).await,
        CellPlan::Session => find_session(call).await,
        CellPlan::Renewals => merge::renewals(call).await,
        CellPlan::Events(prefix) => events::stream(call, prefix).await,
        CellPlan::Page(..) | CellPlan::Moves(_) | CellPlan::Guards => merge::of_all(call).await,
        CellPlan::Cells => merge::cells(call).await,
    }
}

/// Repeats a call while its resource moves, for a short time.
async fn across_move(call: &CellCall, cell: CellNumber) -> Response {
    let is_moving = |response: &Response| response.extensions().get() == Some(&Code::NotReady);
    let response = at_owner(call, cell).await;
    if !is_moving(&response) {
        return response;
    }
    let (until, mut call) = (now() + MOVE_WAIT_MAX, call.clone());
    // A waiter has its place under this request id, which a node may have drawn.
    if is_acquire(&call.parts) {
        let answer = call.read(cell, response).await;
        let (Some(id), Ok(mut body)) =
            (answer.json.get("requestId"), parse::<Map<String, Value>>(&call.body))
        else {
            return answer.into_response();
        };
        body.insert("requestId".to_owned(), id.clone());
        call.body = Value::Object(body).to_string().into();
        call.parts.headers.remove(CONTENT_LENGTH);
    }
    loop {
        call.context.service.until_news(Some(&call.view)).await;
        call.view = call.context.service.federation().unwrap_or(call.view);
        let response = at_owner(&call, cell).await;
        if !is_moving(&response) || now() >= until {
            return response;
        }
    }
}

async fn at_owner(call: &CellCall, mut cell: CellNumber) -> Response {
    for _ in 1..HOPS_MAX {
        let response = call.at(cell).await;
        match response.extensions().get() {
            // It may name itself: it has just taken the resource over, or the request's other resources are elsewhere.
            Some(Code::OtherCluster) => cell = cells_in(&response).only().unwrap_or(cell),
            Some(Code::NotHolder) if is_acquire(&call.parts) => {
                return without_session(call, cell, response).await;
            }
            _ => return response,
        }
    }
    call.at(cell).await
}

/// A session that the owner doesn't know may be in another cell, so its holder must not take it for lost.
async fn without_session(call: &CellCall, cell: CellNumber, response: Response) -> Response {
    let answer = call.read(cell, response).await;
    if answer.json["reason"] != SessionFault::Unknown.as_str() {
        return answer.into_response();
    }
    let name = call.view.name_of(cell);
    let detail = format!(
        "the resource is in cell {name}, which doesn't have this session: begin one with the header `Kunci-Cell: {name}`"
    );
    call.refuse(Problem { acquired: Some(false), ..wrong_cell(detail) })
}

/// The lease that a successful call about one resource has ended, if any.
fn ended_lease(call: &CellCall) -> Option<EndedLease> {
    let verb = call.parts.uri.path().split('/').nth(3)?;
    let body =
        matches!(verb, "release" | "force-release" | "transfer").then(|| parse::<Value>(&call.body))?.ok()?;
    match body["leaseId"].as_str() {
        Some(id) => parse_lease_id(id).ok().map(EndedLease::Id),
        None => FencingToken::presented(body["fencingToken"].as_u64()?).ok().map(EndedLease::Token),
    }
}

async fn about_resource(call: &CellCall, name: &ResourceName) -> Response {
    let (service, response) =
        (&call.context.service, across_move(call, call.view.placements.of_name(name).cell).await);
    if response.status().is_success()
        && service.relays(name)
        && let Some(lease) = ended_lease(call)
    {
        service.record_end_of_moved(lease);
    }
    response
}

/// A session's id doesn't say where it is, so the other cells are asked if this one doesn't know it.
async fn find_session(call: &CellCall) -> Response {
    let ask = async |cell| call.read(cell, call.at(cell).await).await;
    let own = ask(call.view.me).await;
    let unknown = SessionFault::Unknown.as_str();
    if own.json["reason"] != unknown {
        return own.into_response();
    }
    let others = join_all(call.view.others().iter().map(ask)).await.into_iter();
    let found =
        others.filter(|answer| answer.json["reason"] != unknown).min_by_key(|answer| answer.parts.status);
    found.unwrap_or(own).into_response()
}
