//! S1 (one holder) across protocols: while a Redis or etcd client can be sure of its lock, no client of any protocol is granted
//! the same lock, and the other way round.
//!
//! Only the responses to clients count here. `s1_one_holder` checks keys and leases in the committed history.

use super::{Evidence, Violation, seconds};
use kunci_oracle::{Operation, ParsedAnswer, RecordedCall};
use std::collections::BTreeMap;

/// A time in which a client certainly held a lock.
struct Tenure<'a> {
    who: String,
    is_key: bool,
    token: Option<u64>,
    /// When the client received the grant.
    answered_us: u64,
    /// The earliest time at which the client can have lost the lock.
    sure_until_us: u64,
    call: Option<&'a RecordedCall>,
}

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let keys = &case.gathered.keys;
    let mut by_lock: BTreeMap<&str, Vec<Tenure<'_>>> = BTreeMap::new();
    for hold in &keys.holds {
        let (who, token, sure_until_us) = (hold.who.clone(), hold.key.token, keys.sure_until_us(hold));
        let tenure =
            Tenure { who, is_key: true, token, answered_us: hold.answered_us, sure_until_us, call: None };
        by_lock.entry(&hold.lock).or_default().push(tenure);
    }
    for (at_us, belief) in &keys.beliefs {
        let (who, token) = (belief.who.clone(), Some(belief.token));
        let tenure =
            Tenure { who, is_key: false, token, answered_us: *at_us, sure_until_us: *at_us, call: None };
        if let Some(all) = by_lock.get_mut(belief.resource.as_str()) {
            all.push(tenure);
        }
    }
    for call in case.calls() {
        for resource in call.op.resources() {
            if let Some(all) = by_lock.get_mut(resource) {
                all.extend(of_lease(case, call));
            }
        }
    }
    let mut found = Vec::new();
    for (lock, all) in &by_lock {
        for (place, one) in all.iter().enumerate().filter(|(_, one)| one.is_key) {
            let pairs = all.iter().skip(place + 1).flat_map(|other| [(one, other), (other, one)]);
            found.extend(pairs.filter_map(|(first, next)| overlap(lock, first, next)));
        }
    }
    found
}

/// The lease that an HTTP call was granted, without its renewals.
fn of_lease<'a>(case: &Evidence<'_>, call: &'a RecordedCall) -> Option<Tenure<'a>> {
    let parsed = ParsedAnswer::read(&call.op, call.answer()?).ok()?;
    let ParsedAnswer::Granted { lease: id, token, remaining_ms, .. } = parsed else { return None };
    let ends = case.calls().iter().filter(|end| {
        matches!(&end.op, Operation::Release { lease, .. } | Operation::Transfer { lease, .. } if *lease == id)
    });
    // 999 µs for each ms: a margin of a thousandth covers the rate error of the cluster's clock.
    let due_us = call.began_us + remaining_ms.saturating_sub(1) * 999;
    Some(Tenure {
        who: format!("client {}", call.client),
        is_key: false,
        token: Some(token),
        answered_us: call.ended_us,
        sure_until_us: ends.map(|end| end.began_us).fold(due_us, u64::min),
        call: Some(call),
    })
}

fn overlap(lock: &str, first: &Tenure<'_>, next: &Tenure<'_>) -> Option<Violation> {
    // Tokens tell which grant came first. Without them, `next` must have been granted later, and still held when its answer came.
    let follows = match first.token.zip(next.token) {
        Some((first, next)) => first <= next,
        None => first.answered_us <= next.answered_us && next.answered_us <= next.sure_until_us,
    };
    (follows && next.answered_us < first.sure_until_us).then(|| {
        let text = format!(
            "{} holds {lock} with token {:?} at {:.3} s, and {} with token {:?} until {:.3} s",
            next.who,
            next.token,
            seconds(next.answered_us),
            first.who,
            first.token,
            seconds(first.sure_until_us)
        );
        Violation::new(text, &first.call.into_iter().chain(next.call).collect::<Vec<_>>())
    })
}
