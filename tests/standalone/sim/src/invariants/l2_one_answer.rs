//! L2: every request gets its answer, or its connection ends. A call on a connection that stays open and silent breaks
//! this. It is checked only without faults, because a cut route is silent too.

use super::{Evidence, Violation};
use kunci_oracle::{Operation, RecordedOutcome};

/// How long clients wait for the answer beyond the wait in the queue.
const WITHIN_US: u64 = 2_400_000;

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let Some(well) = &case.gathered.well else { return Vec::new() };
    let later = case.calls().iter().filter(|call| call.began_us > well.start && call.ended_us < well.end);
    let silent = later.filter(|call| {
        let wait_us = if let Operation::Acquire { wait_ms, .. } = call.op { wait_ms * 1_000 } else { 0 };
        matches!(call.outcome, RecordedOutcome::Unknown(_))
            && call.ended_us - call.began_us >= WITHIN_US + wait_us
    });
    let of_keys =
        case.gathered.keys.silences.iter().filter(|(_, us)| us.start > well.start && us.end < well.end);
    let of_keys = of_keys.map(|(who, us)| format!("{who} has no answer at {:.3} s", super::seconds(us.end)));
    let silent = silent.map(|call| Violation::new("nothing was answered", &[call]));
    silent.chain(of_keys.map(|text| Violation::new(text, &[]))).collect()
}
