//! Finds the waiters that were attached (their client was connected) for their whole time in the queue.
//!
//! That is true if a request had only one call, and that call got a grant or a time-out from the log. A call is matched with its
//! events by their owner, so only owners that made a single request count.

use super::Evidence;
use kunci_core::RequestKey;
use kunci_core::event::ResourceChange;
use kunci_oracle::{Operation, ParsedAnswer, RecordedCall};
use std::collections::{BTreeMap, BTreeSet};

/// The calls of such waiters.
pub(super) fn by_request<'a>(case: &'a Evidence<'_>) -> BTreeMap<&'a Option<RequestKey>, &'a RecordedCall> {
    let mut count: BTreeMap<&str, u32> = BTreeMap::new();
    for (owner, _) in case.calls().iter().filter_map(|call| call.op.request()) {
        *count.entry(owner).or_default() += 1;
    }
    let answers = case.calls().iter().filter_map(|call| {
        let Operation::Acquire { owner, wait_ms: 1.., .. } = &call.op else { return None };
        let is_only = count.get(owner.as_str()) == Some(&1);
        let answer = call.answer().filter(|_| is_only)?;
        let revision = match ParsedAnswer::read(&call.op, answer).ok()? {
            ParsedAnswer::Granted { token, repeated: false, .. } => token,
            ParsedAnswer::Refused(refused) if refused.code == "timed_out" => {
                answer.body["revision"].as_u64()?
            }
            _ => return None,
        };
        // If a node timed the request out by itself, the answer has the revision of an unrelated event. Such calls are skipped.
        let left = case.committed.at(revision)??;
        (left.owner == *owner && left.change != ResourceChange::Queued).then_some((&left.request, call))
    });
    answers.collect()
}

/// Owners with a single request, which may have several calls.
pub(super) fn owners_of_one<'a>(case: &'a Evidence<'_>) -> BTreeSet<&'a str> {
    let mut requests: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for call in case.calls() {
        if let Operation::Acquire { owner, request, .. } | Operation::Cancel { owner, request, .. } = &call.op
        {
            requests.entry(owner).or_default().insert(request);
        }
    }
    requests.into_iter().filter(|(_, requests)| requests.len() == 1).map(|(owner, _)| owner).collect()
}
