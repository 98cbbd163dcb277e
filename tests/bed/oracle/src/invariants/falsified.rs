//! A test of the checks: they find no breach in the history of a real run, but find one after a small falsification.
//!
//! Each falsification is made at many places of a history, one at a time. At some places the result is true by chance or can't
//! be disproved, so a check must find it at most of them, not at all.

use super::{HistoryFacts, breaches};
use crate::history::{Operation, Position, RecordedAnswer, RecordedCall, RecordedOutcome};
use serde_json::{Value, json};

/// A falsification, made at several places of a history, one at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Falsification {
    /// What the falsified history shows.
    pub what: &'static str,
    /// At how many places it was made; some histories have none.
    pub tried: usize,
    /// At how many of them a check found it.
    pub caught: usize,
    /// The percentage of places at which a check must find it.
    pub least: usize,
}

/// Falsifies the call at an index; `None` where that isn't possible.
type Falsify = fn(Vec<RecordedCall>, usize) -> Option<Vec<RecordedCall>>;

/// Every falsification, with the percentage of places at which a check must find it.
const FALSIFICATIONS: [(&str, usize, Falsify); 7] = [
    ("a grant has the token of an earlier one", 99, old_token),
    ("a grant has another lease's id", 99, other_lease),
    ("a grant is placed before everything", 90, earlier_place),
    ("a status shows a lease that is over", 90, stale_status),
    ("a status shows another holder", 99, other_holder),
    ("a release comes to nothing", 50, lost_release),
    ("a lease ended by itself at once", 90, ended_at_once),
];

/// Each falsification is made at up to this many places.
const PLACES: usize = 15;

/// Makes every falsification in a correct history, and counts how many the checks find.
#[must_use]
pub fn falsify(calls: &[RecordedCall]) -> Vec<Falsification> {
    let tell = |(what, least, tell): (&'static str, usize, Falsify)| {
        let tampered = (0..calls.len()).filter_map(|at| tell(calls.to_vec(), at)).take(PLACES);
        let believed: Vec<bool> =
            tampered.map(|calls| breaches(&HistoryFacts::read(&calls)).is_empty()).collect();
        let caught = believed.iter().filter(|believed| !**believed).count();
        Falsification { what, tried: believed.len(), caught, least }
    };
    FALSIFICATIONS.into_iter().map(tell).collect()
}

fn body(call: &mut RecordedCall) -> Option<(&mut Value, &mut Option<Position>)> {
    match &mut call.outcome {
        RecordedOutcome::Answer(answer) => Some((&mut answer.body, &mut answer.position)),
        RecordedOutcome::NotSent(_) | RecordedOutcome::Unknown(_) => None,
    }
}

/// The body and position of a call's answer, if it is the grant of an acquire and not a repeated one.
fn grant(call: &mut RecordedCall) -> Option<(&mut Value, &mut Option<Position>)> {
    let acquires = matches!(call.op, Operation::Acquire { .. });
    body(call).filter(|(body, _)| acquires && body["acquired"] == true && body["repeated"] != true)
}

fn grant_before(calls: &mut [RecordedCall], at: usize) -> Option<Value> {
    calls[..at].iter_mut().rev().find_map(grant).map(|(body, _)| body.clone())
}

fn old_token(mut calls: Vec<RecordedCall>, at: usize) -> Option<Vec<RecordedCall>> {
    let earlier = grant_before(&mut calls, at)?;
    let (body, _) = grant(&mut calls[at])?;
    body["fencingToken"] = earlier["fencingToken"].clone();
    Some(calls)
}

fn other_lease(mut calls: Vec<RecordedCall>, at: usize) -> Option<Vec<RecordedCall>> {
    let earlier = grant_before(&mut calls, at)?;
    let (body, _) = grant(&mut calls[at])?;
    body["leaseId"] = earlier["leaseId"].clone();
    Some(calls)
}

fn earlier_place(mut calls: Vec<RecordedCall>, at: usize) -> Option<Vec<RecordedCall>> {
    if at < calls.len() / 2 {
        return None;
    }
    let (_, position) = grant(&mut calls[at])?;
    *position = Some(Position { index: 2, place: 0 });
    Some(calls)
}

/// The body of an answer that names a holder: a status, or the error of an acquire that doesn't wait.
fn status(call: &mut RecordedCall) -> Option<&mut Value> {
    let looks = matches!(call.op, Operation::Status { .. });
    body(call).map(|(body, _)| body).filter(|body| (looks && body["held"] == true) || body["code"] == "held")
}

fn stale_status(mut calls: Vec<RecordedCall>, at: usize) -> Option<Vec<RecordedCall>> {
    let resource = calls[at].op.resource().map(str::to_owned);
    let shown = status(&mut calls[at])?["fencingToken"].clone();
    let earlier =
        calls.iter_mut().filter(|call| call.op.resource() == resource.as_deref()).find_map(|call| {
            grant(call)
                .map(|(body, _)| body["fencingToken"].clone())
                .filter(|token| token.as_u64() < shown.as_u64())
        });
    status(&mut calls[at])?["fencingToken"] = earlier?;
    Some(calls)
}

fn other_holder(mut calls: Vec<RecordedCall>, at: usize) -> Option<Vec<RecordedCall>> {
    let body = status(&mut calls[at])?;
    let holder = format!("not-{}", body["holder"].as_str().unwrap_or_default());
    body["holder"] = json!(holder);
    Some(calls)
}

/// Removes a release, so that the grant after it has no reason.
fn lost_release(mut calls: Vec<RecordedCall>, at: usize) -> Option<Vec<RecordedCall>> {
    let Operation::Release { lease, resource, .. } = &calls[at].op else { return None };
    let (lease, is_contended) = (lease.clone(), resource.starts_with("work/"));
    // Removing the release of a shared lease or of permits proves nothing: the next grant may not have needed it.
    let has_mode =
        |answer: &RecordedAnswer| answer.body["leaseId"] == lease && !answer.body["mode"].is_null();
    if !is_contended
        || calls.iter().filter_map(RecordedCall::answer).any(has_mode)
        || calls[at].answer().is_none_or(|answer| answer.status != 200)
    {
        return None;
    }
    calls.retain(|call| !matches!(&call.op, Operation::Release { lease: other, .. } if *other == lease));
    calls.iter_mut().enumerate().for_each(|(number, call)| call.number = number as u64);
    Some(calls)
}

/// Turns a successful renewal into the error for an expired lease.
fn ended_at_once(mut calls: Vec<RecordedCall>, at: usize) -> Option<Vec<RecordedCall>> {
    let renews = matches!(calls[at].op, Operation::Renew { .. });
    let RecordedOutcome::Answer(answer) = &mut calls[at].outcome else { return None };
    if !renews || answer.status != 200 {
        return None;
    }
    answer.status = 409;
    answer.body["code"] = json!("lease_ended");
    answer.body["reason"] = json!("expired");
    answer.body["renewed"] = json!(false);
    Some(calls)
}
