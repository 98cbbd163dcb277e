//! S2 (tokens grow) across protocols: keys and leases get their tokens from one counter. No two have the same token, and a
//! request that begins after a token was received gets a larger one, on any name. `s2_tokens` checks the tokens that the
//! protected store got.

use super::{Evidence, Violation, seconds};
use crate::workload::KeyHold;
use kunci_oracle::{ParsedAnswer, RecordedCall};

/// A token, and the time within which its key or lease began.
pub(super) struct ReceivedToken {
    pub(super) who: String,
    pub(super) token: u64,
    pub(super) asked_us: u64,
    pub(super) answered_us: u64,
}

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let mut all: Vec<ReceivedToken> = case.gathered.keys.holds.iter().filter_map(of_key).collect();
    let key_count = all.len();
    if key_count > 0 {
        all.extend(case.calls().iter().filter_map(of_lease));
    }
    let mut found = Vec::new();
    for (place, one) in all.iter().enumerate().take(key_count) {
        for other in all.iter().skip(place + 1) {
            let (small, large) = if one.token <= other.token { (one, other) } else { (other, one) };
            if small.token == large.token || large.answered_us < small.asked_us {
                let text = format!(
                    "{} had token {} at {:.3} s, and {} asked at {:.3} s and got {}",
                    large.who,
                    large.token,
                    seconds(large.answered_us),
                    small.who,
                    seconds(small.asked_us),
                    small.token
                );
                found.push(Violation::new(text, &[]));
            }
        }
    }
    found
}

pub(super) fn of_key(hold: &KeyHold) -> Option<ReceivedToken> {
    let (asked_us, answered_us) = (hold.asked_us, hold.answered_us);
    Some(ReceivedToken { who: hold.who.clone(), token: hold.key.token?, asked_us, answered_us })
}

pub(super) fn of_lease(call: &RecordedCall) -> Option<ReceivedToken> {
    let parsed = ParsedAnswer::read(&call.op, call.answer()?).ok()?;
    let ParsedAnswer::Granted { token, repeated, .. } = parsed else { return None };
    // A repeated call may return a grant of any earlier time.
    let asked_us = if repeated { 0 } else { call.began_us };
    Some(ReceivedToken {
        who: format!("client {}", call.client),
        token,
        asked_us,
        answered_us: call.ended_us,
    })
}
