//! Checks that a counter is linearizable: no addition is lost (guarantee S4) or made twice (S5), and no read is stale (S8).
//!
//! A counter only grows, so its values give the order of all calls, and no search is needed.

use super::observation::Observation;
use std::collections::BTreeMap;

/// A cell that lost all its data, and was restored. Only the changes after its backup may be missing.
pub(in crate::long_run) struct CellLoss {
    /// The namespaces with counters that the cell had.
    pub(in crate::long_run) namespaces: Vec<String>,
    /// When the operator asked for the backup.
    pub(in crate::long_run) saved_ns: u64,
    /// When the last of its nodes was dead.
    pub(in crate::long_run) lost_ns: u64,
}

#[derive(Default)]
pub(super) struct CounterHistory {
    pub(super) attempts: Vec<Observation>,
    pub(super) additions: Vec<Observation>,
    pub(super) reads: Vec<Observation>,
}

impl CounterHistory {
    pub(super) fn check(&self, name: &str, losses: &[CellLoss]) -> Result<(), String> {
        let (namespace, rest) = name.split_once('/').unwrap_or_default();
        let losses: Vec<_> =
            losses.iter().filter(|loss| loss.namespaces.iter().any(|own| own == namespace)).collect();
        if rest.starts_with("redis") {
            // A Redis counter skips ahead in a restore, so it repeats no number even then.
            check_order(self.additions.iter().map(|call| (call, true)))?;
        }
        for passed in 0..=losses.len() {
            let (earlier, next) = (&losses[..passed], losses.get(passed));
            let (saved_ns, began_ns) = earlier.last().map_or((0, 0), |loss| (loss.saved_ns, loss.lost_ns));
            let end_ns = next.map_or(u64::MAX, |loss| loss.lost_ns);
            // What the cluster of this period has to know.
            let is_known = |call: &Observation| {
                call.until_ns < end_ns
                    && earlier.iter().all(|loss| call.until_ns < loss.saved_ns || call.from_ns > loss.lost_ns)
            };
            let calls = self
                .additions
                .iter()
                .map(|call| (call, true))
                .chain(self.reads.iter().map(|call| (call, false)));
            check_order(calls.filter(|(call, _)| is_known(call)))?;

            let own =
                || self.additions.iter().filter(|call| call.from_ns > began_ns && call.until_ns < end_ns);
            let values = || own().map(|call| call.value);
            let grown = values().max().zip(values().min()).map_or(0, |(last, first)| last - first + 1);
            let tried =
                self.attempts.iter().filter(|call| (saved_ns..end_ns).contains(&call.from_ns)).count();
            if grown > tried as u64 {
                return Err(format!(
                    "a write acted twice: {tried} additions after {began_ns} have added {grown}"
                ));
            }
        }
        Ok(())
    }
}

/// Each call comes with whether it is an addition. In the order of values, no call may have ended before an earlier one began.
fn check_order<'a>(calls: impl Iterator<Item = (&'a Observation, bool)>) -> Result<(), String> {
    let mut ordered = BTreeMap::new();
    for (number, (call, is_addition)) in calls.enumerate() {
        // The reads of a value follow its addition.
        let place = (call.value, (!is_addition).then_some((call.from_ns, number)));
        if let Some(other) = ordered.insert(place, call) {
            return Err(format!("a lost write: two additions gave one value: {other}, and {call}"));
        }
    }
    let mut latest: Option<&Observation> = None;
    for call in ordered.into_values() {
        match latest {
            Some(latest) if call.until_ns < latest.from_ns => {
                return Err(format!("a stale read or a lost write: {call}, and then {latest}"));
            }
            Some(latest) if call.from_ns < latest.from_ns => {}
            _ => latest = Some(call),
        }
    }
    Ok(())
}
