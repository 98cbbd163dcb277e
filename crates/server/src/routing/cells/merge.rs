//! Makes one response of those of several cells.

use super::call::{CELL, CellAnswer, CellCall, OWNERS};
use super::events::EventCursor;
use super::plan::{CellPlan, PageOrder};
use crate::http_format::query::page;
use crate::http_format::query::parameter;
use crate::service::{MOVE_WAIT_MAX, moving, placement_bodies};
use axum::response::Response;
use futures::future::join_all;
use http::header::CONTENT_LENGTH;
use kunci_api::wire::{CellsBody, LEASES_MAX, PlacementBody, REASON_MOVING, RenewManyRequest, parse};
use kunci_core::cell::{CellNumber, CellSet, Placement, Placements};
use kunci_process::{now, sleep};
use kunci_types::{Revision, SlotRange};
use serde::Deserialize as _;
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::time::Duration;

/// The pause before a list that has met a move is read again.
const AGAIN_AFTER: Duration = Duration::from_millis(50);

async fn read_all(call: &CellCall) -> Vec<CellAnswer> {
    join_all(call.at_all().await.into_iter().map(|(cell, response)| call.read(cell, response))).await
}

/// The response with this body, and the headers of a cell that has succeeded.
fn merged(answers: Vec<CellAnswer>, json: Value) -> Response {
    let is_of_several = answers.len() > 1;
    let first = answers.into_iter().find(CellAnswer::is_success);
    let mut response = first.map(|first| CellAnswer { json, ..first }.into_response()).unwrap_or_default();
    if is_of_several {
        response.headers_mut().remove(CELL);
    }
    response
}

fn lowest_revision(answers: &[CellAnswer]) -> Option<u64> {
    answers.iter().filter_map(|answer| answer.json["revision"].as_u64()).min()
}

/// A call that fails unless all its cells succeed. A list that lacked a cell would show held locks as free.
pub(super) async fn of_all(call: &CellCall) -> Response {
    let (until, mut answers) = (now() + MOVE_WAIT_MAX, read_all(call).await);
    while has_met_move(&answers) {
        sleep(AGAIN_AFTER).await;
        let Some(view) = call.context.service.federation().filter(|_| now() < until) else {
            return call.refuse(moving());
        };
        answers = read_all(&CellCall { view, ..call.clone() }).await;
    }
    // A cell that is down says more than the move that waits for it.
    let rank = |answer: &CellAnswer| (answer.json["reason"] == REASON_MOVING, answer.parts.status);
    let failed = answers.extract_if(.., |answer| !answer.is_success()).min_by_key(rank);
    if let Some(failed) = failed {
        return failed.into_response();
    }
    let json = match call.plan {
        CellPlan::Page(_, order) => one_page(call, order, &mut answers),
        CellPlan::Guards => {
            let sessions: u64 = answers.iter().filter_map(|answer| answer.json["sessions"].as_u64()).sum();
            json!({ "sessions": sessions, "revision": lowest_revision(&answers) })
        }
        _ => {
            json!({ "moves": answers.iter_mut().flat_map(|answer| answer.take_list("moves")).collect::<Value>() })
        }
    };
    merged(answers, json)
}

/// Whether nothing but a move keeps the answers from being merged.
fn has_met_move(answers: &[CellAnswer]) -> bool {
    let mut failed = answers.iter().filter(|answer| !answer.is_success()).peekable();
    if failed.peek().is_none() {
        return !agree_on_owners(answers);
    }
    failed.all(|answer| answer.json["reason"] == REASON_MOVING)
}

/// Otherwise a lock may have moved between the reads, and be in no list or in two.
pub(super) fn agree_on_owners(answers: &[CellAnswer]) -> bool {
    let all: Vec<_> = answers.iter().filter_map(|answer| answer.parts.headers.get(OWNERS)).collect();
    all.iter().all(|owners| !owners.is_empty() && *owners == all[0])
}

/// Each cell has sent its first items, so the first of all of them are the federation's.
fn one_page(call: &CellCall, order: PageOrder, answers: &mut [CellAnswer]) -> Value {
    let (field, id) = match order {
        PageOrder::Sessions => ("sessions", "sessionId"),
        PageOrder::Jobs => ("jobs", "resource"),
        PageOrder::Names | PageOrder::LongestQueue | PageOrder::NextEnd => ("locks", "resource"),
    };
    let mut items = Vec::new();
    for answer in answers.iter_mut() {
        for mut item in answer.take_list(field).into_iter().filter(Value::is_object) {
            item["cell"] = call.view.name_of(answer.cell).into();
            items.push(item);
        }
    }
    let rank = |item: &Value| match order {
        PageOrder::Names | PageOrder::Sessions | PageOrder::Jobs => (Reverse(None), None),
        PageOrder::LongestQueue => (Reverse(item["queueLength"].as_u64()), None),
        PageOrder::NextEnd => (Reverse(None), item["remainingMs"].as_u64().or(item["lockDelayMs"].as_u64())),
    };
    items.sort_by(|one, other| (rank(one), one[id].as_str()).cmp(&(rank(other), other[id].as_str())));
    let limit = page(parameter(call.parts.uri.query(), "limit").as_deref()).unwrap_or(usize::MAX);
    let has_more = items.len() > limit || answers.iter().any(|answer| answer.json["next"].is_string());
    items.truncate(limit);
    let mut json = json!({ "revision": lowest_revision(answers) });
    if let Some(last) = items
        .last()
        .filter(|_| has_more && matches!(order, PageOrder::Names | PageOrder::Sessions | PageOrder::Jobs))
    {
        json["next"] = last[id].clone();
    }
    if answers.len() > 1 && order != PageOrder::Sessions {
        let revisions =
            answers.iter().filter_map(|answer| Some((answer.cell, answer.json["revision"].as_u64()?)));
        json["cursor"] = EventCursor(revisions.collect()).to_string().into();
    }
    json[field] = items.into();
    json
}

/// Each cell speaks for itself and its moves. Of two placements the newer one counts.
pub(super) async fn cells(call: &CellCall) -> Response {
    let mut answers = read_all(call).await;
    let bodies =
        answers.iter().filter_map(|answer| Some((answer.cell, CellsBody::deserialize(&answer.json).ok()?)));
    let bodies: Vec<_> = bodies.collect();
    let refused = answers
        .iter()
        .position(|answer| answer.cell == call.view.me && answer.parts.status.is_client_error());
    let (Some((_, fullest)), None) = (bodies.iter().max_by_key(|(_, body)| body.cells.len()), refused) else {
        return answers.swap_remove(refused.unwrap_or(0)).into_response();
    };
    let mut all = CellsBody { moves: Vec::new(), ..fullest.clone().without_own_state() };
    for answer in &answers {
        if let Some(cell) = all.cells.get_mut(usize::from(answer.cell.get())) {
            cell.detail = answer.json["detail"].as_str().map(str::to_owned);
        }
    }
    let mut placements = Placements::default();
    for (number, body) in &bodies {
        let at = usize::from(number.get());
        all.cells
            .get_mut(at)
            .zip(body.cells.get(at))
            .into_iter()
            .for_each(|(cell, own)| cell.clone_from(own));
        all.moves.extend_from_slice(&body.moves);
        for one in &body.placements {
            placement_of(one, body)
                .into_iter()
                .for_each(|placement| placements.merge(&one.namespace, placement));
        }
    }
    all.placements = placement_bodies(&placements, &all.cells);
    let is_removed = |number| {
        bodies
            .iter()
            .flat_map(|(_, body)| &body.cells)
            .any(|cell| cell.number == number && cell.state == "removed")
    };
    all.cells.retain(|cell| !is_removed(cell.number));
    merged(answers, json!(all))
}

fn placement_of(one: &PlacementBody, body: &CellsBody) -> Option<Placement> {
    let cell = CellNumber::new(body.cells.iter().rposition(|cell| cell.name == one.cell)?)?;
    Some(Placement { slots: SlotRange::parse(&one.slots)?, cell, epoch: Revision::new(one.epoch)? })
}

/// Sends each lease to its cell. The error of a cell becomes the result of its own leases only.
pub(super) async fn renewals(call: &CellCall) -> Response {
    let asked = parse::<RenewManyRequest>(&call.body).ok().filter(|asked| asked.count() <= LEASES_MAX);
    let leases = asked.and_then(|asked| asked.read().ok()).unwrap_or_default();
    let owners: Vec<_> =
        leases.iter().map(|lease| call.view.placements.of_name(&lease.resource).cell).collect();
    let cells: CellSet = owners.iter().copied().collect();
    if cells.is_empty() || cells.only().is_some() {
        return call.at(cells.only().unwrap_or(call.view.me)).await;
    }
    let asked: Value = parse(&call.body).unwrap_or_default();
    let places = |cell| owners.iter().enumerate().filter(move |(_, owner)| **owner == cell).map(|(at, _)| at);
    let parts = cells.iter().map(|cell| {
        let own: Value = places(cell).map(|at| asked["leases"][at].clone()).collect();
        let mut part = CellCall { body: json!({ "leases": own }).to_string().into(), ..call.clone() };
        part.parts.headers.remove(CONTENT_LENGTH);
        async move { part.read(cell, part.at(cell).await).await }
    });
    let mut answers = join_all(parts).await;
    if !answers.iter().any(CellAnswer::is_success) {
        return answers.swap_remove(0).into_response();
    }
    let mut results = vec![Value::Null; leases.len()];
    for answer in &mut answers {
        let mut own = answer.take_list("results").into_iter();
        for at in places(answer.cell) {
            let failed = || json!({ "resource": leases[at].resource.as_str(), "renewed": false, "problem": answer.json });
            results[at] = own.next().unwrap_or_else(failed);
        }
    }
    let json = json!({ "results": results, "revision": lowest_revision(&answers) });
    merged(answers, json)
}
