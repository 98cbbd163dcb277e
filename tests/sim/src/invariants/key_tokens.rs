//! S2 across doors: keys and leases have their tokens from one counter. No two have the same, and what is asked for after
//! a token was told has a larger one, on whichever name. `s2_tokens` checks the tokens that the protected store got.

use super::{Evidence, Violation, seconds};
use kunci_oracle::{ParsedAnswer, RecordedCall};

/// A token, and the time within which its key or lease began.
struct ToldToken {
    who: String,
    token: u64,
    asked_us: u64,
    told_us: u64,
}

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let of_keys = case.gathered.keys.holds.iter().filter_map(|hold| {
        let (asked_us, told_us) = (hold.asked_us, hold.told_us);
        Some(ToldToken { who: hold.who.clone(), token: hold.key.token?, asked_us, told_us })
    });
    let mut all: Vec<ToldToken> = of_keys.collect();
    let key_count = all.len();
    if key_count > 0 {
        all.extend(case.calls().iter().filter_map(of_lease));
    }
    let mut found = Vec::new();
    for (place, one) in all.iter().enumerate().take(key_count) {
        for other in all.iter().skip(place + 1) {
            let (small, large) = if one.token <= other.token { (one, other) } else { (other, one) };
            if small.token == large.token || large.told_us < small.asked_us {
                let text = format!(
                    "{} had token {} at {:.3} s, and {} asked at {:.3} s and got {}",
                    large.who,
                    large.token,
                    seconds(large.told_us),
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

fn of_lease(call: &RecordedCall) -> Option<ToldToken> {
    let told = ParsedAnswer::read(&call.op, call.answer()?).ok()?;
    let ParsedAnswer::Granted { token, repeated, .. } = told else { return None };
    // A repeated call is told a grant of any earlier time.
    let asked_us = if repeated { 0 } else { call.began_us };
    Some(ToldToken { who: format!("client {}", call.client), token, asked_us, told_us: call.ended_us })
}
