//! Checks a history of recorded calls with `kunci_oracle`, and fails the test with a readable list of violations.

use kunci_oracle::{ParsedAnswer, RecordedCall, check_history, falsify};
use std::collections::BTreeMap;

/// A history tests the checks if it can be corrupted in each way at so many places.
const PLACES_MIN: usize = 5;

/// Checks everything. Fails with a list of the violations, up to a page of them.
pub(crate) fn expect_clean(calls: &[RecordedCall]) {
    let (summary, breaches) = check_history(calls, crate::seed());
    println!("{summary}");
    if !breaches.is_empty() {
        breaches.iter().take(40).for_each(|breach| eprintln!("{breach}"));
        for number in breaches.iter().flat_map(|breach| &breach.calls).take(60) {
            eprintln!("{}", serde_json::to_string(&calls[*number as usize]).unwrap());
        }
        panic!("the history breaks its promises in {} places, above", breaches.len());
    }
}

/// Fails if two leases have the same token, which even a priority cluster must prevent (promise P1).
pub(crate) fn expect_no_token_twice(calls: &[RecordedCall]) {
    let mut leases = BTreeMap::new();
    for call in calls {
        if let Some(Ok(ParsedAnswer::Granted { token, lease, .. })) =
            call.answer().map(|answer| ParsedAnswer::read(&call.op, answer))
        {
            assert_eq!(leases.entry(token).or_insert_with(|| lease.clone()), &lease, "token {token}");
        }
    }
}

/// Corrupts a correct history in many ways, and fails if the checks miss too many of them.
pub(crate) fn expect_falsifications_found(calls: &[RecordedCall]) {
    for falsification in falsify(calls) {
        println!("{}: caught {} of {}", falsification.what, falsification.caught, falsification.tried);
        assert!(
            falsification.tried >= PLACES_MIN,
            "{}: the history has only {} places for it",
            falsification.what,
            falsification.tried
        );
        assert!(
            falsification.caught * 100 >= falsification.tried * falsification.least,
            "{falsification:?} is missed"
        );
    }
}
