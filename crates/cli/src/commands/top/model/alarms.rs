//! The alarms at the top of the screen.

use super::{Model, Reach};
use crate::commands::top::clean::clean;
use crate::text::duration::human;
use crate::text::kinds;
use crate::text::verdict::not_granting;
use kunci_api::wire::{NoticeBody, VerdictReason};
use kunci_process::Moment;
use std::time::Duration;

/// How long a change of leader is shown.
const CHANGE_SHOWN: Duration = Duration::from_secs(60);

/// All alarms, most serious first.
pub(super) fn of(model: &Model, now: Moment) -> Vec<String> {
    let mut alarms = Vec::new();
    let rows = model.rows(now);
    let answering = model.answering(now).count();
    let has_asked = model.nodes.iter().any(|node| node.response.is_some() || node.trouble.is_some());
    if has_asked && answering == 0 {
        alarms.push("NO NODE ANSWERS: what is shown is old".to_owned());
    }
    let reasons = model.judging(now).map(|cluster| &cluster.verdict.reasons);
    alarms.extend(reasons.into_iter().flatten().map(of_reason));
    for row in &rows {
        let who = row.id.map_or_else(|| row.address.clone(), |id| format!("node {id} ({})", row.address));
        match &row.reach {
            Reach::No(time, why) => alarms.push(format!("{who} is unreachable for {}: {why}", shown(*time))),
            Reach::Silent(time) => alarms.push(format!("{who} hasn't answered for {}", shown(*time))),
            Reach::Yes | Reach::Unknown => {}
        }
    }
    alarms.extend(disagreement(model, now));
    if model.leader(now).is_some() && model.locks.asked_at.is_some() && model.locks.is_old(now, model.fresh) {
        let age = model.locks.age(now).unwrap_or(model.fresh);
        let why = model.locks.trouble.as_deref().unwrap_or("no answer yet");
        alarms.push(format!("the locks are as of {} ago: {why}", shown(age)));
    }
    if let Some(change) = model.change.filter(|change| now.since(change.at) < CHANGE_SHOWN) {
        let ago = shown(now.since(change.at));
        alarms.push(format!("node {} leads since {ago} ago; before it node {}", change.to, change.from));
    }
    let warnings = model.view(now).map(|view| &view.verdict.warnings);
    alarms.extend(warnings.into_iter().flatten().map(|warning| warning.message.clone()));
    alarms.extend(model.closures.value.iter().map(|closure| clean(&kinds::closure(closure))));
    alarms
}

/// The alarm for one reason for which no lock is granted.
fn of_reason(notice: &NoticeBody) -> String {
    match notice.reason() {
        Some(VerdictReason::NoCluster) => {
            "NO CLUSTER: no node that answers belongs to one; `kunci doctor` says what to do".to_owned()
        }
        Some(VerdictReason::NoQuorum | VerdictReason::NoLeader) => {
            "NO LEADER: nothing is granted, renewed or released".to_owned()
        }
        Some(_) | None => not_granting(None, &notice.message),
    }
}

/// The alarm if the nodes name different leaders.
fn disagreement(model: &Model, now: Moment) -> Option<String> {
    let said: Vec<(u64, Option<u64>)> =
        model.answering(now).filter_map(|(_, cluster)| Some((cluster.node_id?, cluster.leader))).collect();
    let (_, first) = said.first()?;
    let known = said.iter().any(|(_, leader)| leader.is_some());
    if !known || said.iter().all(|(_, leader)| leader == first) {
        return None;
    }
    let words = said.iter().map(|(id, leader)| match leader {
        Some(leader) => format!("node {id} says node {leader}"),
        None => format!("node {id} knows none"),
    });
    Some(format!("the nodes disagree on who leads: {}", words.collect::<Vec<_>>().join(", ")))
}

fn shown(time: Duration) -> String {
    human(time.as_secs().saturating_mul(1_000))
}
