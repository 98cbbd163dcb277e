//! S5 (a request is granted at most once) holds within the retry window: the cluster may treat an ended request as new only when
//! that window is over, by cluster time.
//!
//! This is checked in the committed history, so for the requests of all protocols. The oracle knows no cluster time and expects
//! every request to be remembered, so it doesn't get the answers that may come from beyond the window.

use super::committed::CommittedHistory;
use super::{Evidence, Violation};
use kunci_core::event::ResourceChange;
use kunci_oracle::{Operation, ParsedAnswer, RecordedCall, RecordedOutcome};
use std::collections::{BTreeMap, BTreeSet};

/// A request that had ended and began again.
pub(super) struct NewBeginning {
    revision: u64,
    after_ms: u64,
}

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let window_ms = case.gathered.retry_window_ms;
    let early = new_beginnings(case.committed).into_iter().filter(|again| again.after_ms < window_ms);
    let violations = early.map(|NewBeginning { revision, after_ms }| {
        let text = format!(
            "a request begins again at revision {revision}, {after_ms} ms after its end, within the window of {window_ms} ms"
        );
        Violation::new(text, &[])
    });
    violations.collect()
}

/// Finds all requests that began again after they had ended.
pub(super) fn new_beginnings(committed: &CommittedHistory) -> Vec<NewBeginning> {
    let (mut ended_ms, mut found) = (BTreeMap::new(), Vec::new());
    for (revision, event) in committed.iter() {
        let Some(request) = &event.request else { continue };
        match event.change {
            ResourceChange::Queued | ResourceChange::Granted { .. } => {
                let after_ms = ended_ms.remove(request).map(|ended_ms| event.at_ms - ended_ms);
                found.extend(after_ms.map(|after_ms| NewBeginning { revision, after_ms }));
            }
            ResourceChange::Changed { .. } => {}
            ResourceChange::Released { .. }
            | ResourceChange::Expired { .. }
            | ResourceChange::Forced { .. }
            | ResourceChange::Abandoned { .. }
            | ResourceChange::Transferred { .. }
            | ResourceChange::TimedOut
            | ResourceChange::Cancelled
            | ResourceChange::Dropped => drop(ended_ms.insert(request, event.at_ms)),
        }
    }
    found
}

/// The calls in the form that the oracle can check. An answer is replaced by an unknown outcome if it came a whole retry window
/// after an earlier call of its request began, or if it says `unknown_lease` of a lease that was asked for that long before.
pub(super) fn within_window(calls: &[RecordedCall], window_ms: u64) -> Vec<RecordedCall> {
    // 999 µs for each ms: a margin of a thousandth covers the rate error of the cluster's clock.
    let window_us = window_ms * 999;
    let mut requests_us = BTreeMap::new();
    for call in calls {
        if let Some(request) = call.op.request() {
            let first_us = requests_us.entry(request).or_insert(call.began_us);
            *first_us = call.began_us.min(*first_us);
        }
    }
    let first_us = |call: &RecordedCall| requests_us.get(&call.op.request()?).copied();
    let granted =
        calls.iter().filter_map(|call| Some((call.answer()?.body["leaseId"].as_str()?, first_us(call)?)));
    let leases_us: BTreeMap<&str, u64> = granted.collect();
    let is_beyond = |call: &RecordedCall| {
        let Some(Ok(parsed)) = call.answer().map(|answer| ParsedAnswer::read(&call.op, answer)) else {
            return false;
        };
        let is_forgotten = matches!(parsed, ParsedAnswer::Refused(refused) if refused.reason.as_deref() == Some("unknown_lease"));
        let of_lease =
            call.op.lease().filter(|_| is_forgotten).and_then(|lease| leases_us.get(lease).copied());
        let of_request = first_us(call).filter(|first_us| *first_us < call.began_us);
        of_lease.into_iter().chain(of_request).any(|since_us| call.ended_us >= since_us + window_us)
    };
    let mut checked = calls.to_vec();
    let mut leases = BTreeSet::new();
    for (call, checked) in calls.iter().zip(&mut checked) {
        // Hide a transfer if the old lease's grant is hidden: the oracle takes the mode and resources from that grant.
        let has_terms =
            !matches!(&call.op, Operation::Transfer { lease, .. } if !leases.contains(lease.as_str()));
        if has_terms && !is_beyond(call) {
            leases.extend(call.answer().and_then(|answer| answer.body["leaseId"].as_str()));
        } else if call.answer().is_some() {
            checked.outcome = RecordedOutcome::Unknown("answered beyond the retry window".to_owned());
        }
    }
    checked
}
