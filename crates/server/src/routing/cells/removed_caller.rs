//! Removes a caller at the root, and ends its leases in all cells.

use super::call::{CellAnswer, CellCall, cells_in};
use super::merge::agree_on_owners;
use crate::service::{AWAITED_NAMED_MAX, MOVE_WAIT_MAX, leases_remain};
use axum::response::Response;
use futures::future::join_all;
use http::StatusCode;
use kunci_api::wire::{Code, REASON_LEASES_REMAIN};
use kunci_core::cell::CellNumber;
use kunci_process::now;

/// Succeeds only if every cell has ended the caller's leases, and no lease can have moved past them meanwhile.
pub(super) async fn end_leases(call: &CellCall) -> Response {
    let (mut call, mut until) = (call.clone(), None);
    loop {
        let response = call.at(CellNumber::ROOT).await;
        let others = call.view.all().with(cells_in(&response)).without(CellNumber::ROOT.into());
        let root = call.read(CellNumber::ROOT, response).await;
        // The other cells end leases only of a caller that the root has removed.
        if !root.is_success() && root.json["reason"] != REASON_LEASES_REMAIN {
            return root.into_response();
        }
        let asked = &call;
        let answers = others.iter().map(|cell| async move { asked.read(cell, asked.at(cell).await).await });
        let mut answers: Vec<_> = [root].into_iter().chain(join_all(answers).await).collect();
        if answers.iter().all(CellAnswer::is_success) && agree_on_owners(&answers) {
            let awaited: Vec<_> =
                answers.iter_mut().flat_map(|answer| answer.take_list("waitsFor")).collect();
            let mut answer = answers.swap_remove(0);
            if !awaited.is_empty() {
                answer.parts.status = StatusCode::ACCEPTED;
                answer.json["waitsFor"] = awaited.into_iter().take(AWAITED_NAMED_MAX).collect();
            }
            return answer.into_response();
        }
        let is_down = answers.iter().any(|answer| answer.parts.status.is_server_error());
        if is_down || now() >= *until.get_or_insert_with(|| now() + MOVE_WAIT_MAX) {
            return call.refuse(leases_remain(what_remains(&call, &answers)));
        }
        call.context.service.until_news(Some(&call.view)).await;
        call.view = call.context.service.federation().unwrap_or(call.view);
    }
}

fn what_remains(call: &CellCall, answers: &[CellAnswer]) -> String {
    let failed = answers.iter().filter(|answer| !answer.is_success()).map(|answer| {
        let why = match answer.json["detail"].as_str() {
            _ if answer.json["code"] == Code::OtherCluster.as_str() => {
                "it hasn't got the removal from the root"
            }
            detail => detail.unwrap_or("its answer can't be read"),
        };
        format!("in cell {} ({why})", call.view.name_of(answer.cell))
    });
    let mut places: Vec<_> = failed.collect();
    if places.is_empty() {
        places.push("under names that are moving between cells".to_owned());
    }
    format!(
        "the caller is removed, but its leases may remain {}: repeat the command once `kunci cells` shows all cells serving, \
         and no move",
        places.join(" and ")
    )
}
