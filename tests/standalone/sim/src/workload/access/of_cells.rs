//! The administrator of access in a federation, who replaces the roles of all callers over HTTP at any node of any cell.
//!
//! A change is never repeated. It is recorded without an end, unless the answer says that all cells have it.

use super::administrator::rights_of;
use super::{AccessHistory, CALLERS};
use crate::operator::OperatorCalls;
use crate::report::FederationStep;
use crate::simulation::Simulation;
use crate::workload::finish::Finish;
use crate::workload::recording_client::now_us;
use http::Method;
use kunci_core::access::AccessState;
use kunci_oracle::{PrefixRight, RulesChange, TokenRights};
use kunci_types::{AccessRight, CallerName, ResourceScope};
use serde_json::{Map, Value, json};
use std::time::Duration;
use tokio::time::sleep;

/// Longer than the root waits for the other cells.
const ANSWER_WITHIN: Duration = Duration::from_secs(4);

/// Changes the rules until the load finishes.
pub(super) async fn work(sim: Simulation, history: AccessHistory, finish: Finish) {
    let (mut calls, mut random) = (OperatorCalls::new(&sim, "administrator"), sim.random("rules of cells"));
    while !finish.is_finished() {
        sleep(Duration::from_millis(random.between(300, 3_000))).await;
        let read = calls.send(&sim.announced_names(), (Method::GET, "/access"), None, ANSWER_WITHIN).await;
        let Some(replaces) = read.and_then(|answer| answer.body["accessRevision"].as_u64()) else { continue };
        let mut drawn =
            |caller: &str| rights_of(caller).into_iter().filter(|_| random.below(4) > 0).collect();
        let (rules, began_us) =
            (TokenRights::from(CALLERS.map(|caller| (caller.to_owned(), drawn(caller)))), now_us(&sim));
        // Each change names the revision that it replaces, so one that arrives after a later change does nothing.
        let body = json!({ "replaces": replaces, "putRoles": roles(&rules, began_us) });
        let answer = calls
            .send(&sim.announced_names(), (Method::POST, "/access/apply"), Some(&body), ANSWER_WITHIN)
            .await;
        let is_confirmed = answer
            .filter(|answer| answer.status == 200)
            .map(|answer| answer.body["unconfirmedCells"].is_null());
        if let Some(is_confirmed) = is_confirmed {
            sim.counts().add_cell_step(if is_confirmed {
                FederationStep::AccessConfirmed
            } else {
                FederationStep::AccessUnconfirmed
            });
        }
        let ended_us = if is_confirmed == Some(true) { now_us(&sim) } else { u64::MAX };
        history.lock().changes.push(RulesChange { began_us, ended_us, revision: 0, rules });
    }
}

/// Each role also gets a rule for a prefix that nobody uses, so that no change is empty.
fn roles(rules: &TokenRights, unique: u64) -> Map<String, Value> {
    let rule = |one: &PrefixRight| json!({ "rights": [one.right], "prefix": one.prefix });
    let unused = PrefixRight { right: "read", prefix: format!("unused-{unique}/") };
    let role = |rights: &[PrefixRight]| json!({ "rules": rights.iter().chain([&unused]).map(rule).collect::<Vec<_>>() });
    rules.iter().map(|(caller, rights)| (caller.clone(), role(rights))).collect()
}

/// The rights that the callers have under these rules.
pub(crate) fn rights_in(access: &AccessState) -> TokenRights {
    let of_caller = |caller: &str| {
        let is_given = |one: &PrefixRight| {
            let (name, scope) =
                (CallerName::from_log(caller), ResourceScope::Prefix(one.prefix.as_str().into()));
            AccessRight::parse(one.right)
                .into_iter()
                .any(|right| access.rule_for(&name, right, &scope).is_some())
        };
        (caller.to_owned(), rights_of(caller).into_iter().filter(is_given).collect())
    };
    CALLERS.map(of_caller).into()
}
