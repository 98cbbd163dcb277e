//! Judges what the clients have reported. Of the cells it knows only when one was lost, and how old its backup was.
//!
//! A report is a line. Its times are nanoseconds of `CLOCK_MONOTONIC`, which all processes share.
//!
//! - `belief LOCK TOKEN FROM UNTIL`: the client relied on a lock for that time. A number stands for the lock `soak/NUMBER`.
//! - `status LOCK TOKEN SENT ANSWERED`: it read that the lock had this holder, or none if the token is 0.
//! - `adding COUNTER 0 NOW NOW`: it is about to add 1 to a counter.
//! - `added COUNTER VALUE SENT ANSWERED` and `read COUNTER VALUE SENT ANSWERED`: the counter had this value.
//! - `filled PREFIX 0 NOW NOW`: it has written large values, which only make the log grow.

mod counters;
mod locks;
mod observation;

pub(super) use counters::CellLoss;

use counters::CounterHistory;
use locks::LockHistory;
use observation::Observation;
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct LongRunJudge {
    locks: BTreeMap<String, LockHistory>,
    counters: BTreeMap<String, CounterHistory>,
    pub(super) losses: Vec<CellLoss>,
    /// For each client and kind of report, their number and the time of the last.
    pub(super) progress: BTreeMap<(String, String), (u64, u64)>,
}

impl LongRunJudge {
    pub(super) fn add(&mut self, client: &str, report: &str) {
        let Some((kind, name, seen)) = Observation::parse(client, report) else {
            panic!("{client} has printed `{report}`, expected a report");
        };
        let (count, last_ns) = self.progress.entry((client.to_owned(), kind.to_owned())).or_default();
        (*count, *last_ns) = (*count + 1, seen.from_ns.max(*last_ns));
        let list = match kind {
            "belief" => &mut self.locks.entry(name).or_default().holds,
            "status" => &mut self.locks.entry(name).or_default().reads,
            "adding" => &mut self.counters.entry(name).or_default().attempts,
            "added" => &mut self.counters.entry(name).or_default().additions,
            "read" => &mut self.counters.entry(name).or_default().reads,
            "filled" => return,
            _ => panic!("{client} has printed `{report}`, which is no known report"),
        };
        list.insert(list.partition_point(|earlier| earlier.from_ns <= seen.from_ns), seen);
    }

    /// The first broken promise of each lock and counter.
    pub(super) fn violations(&self) -> Vec<String> {
        let lost_ns: Vec<_> = self.losses.iter().map(|loss| loss.lost_ns).collect();
        let locks = self.locks.iter().map(|(name, lock)| (name, lock.check(&lost_ns)));
        let counters = self.counters.iter().map(|(name, counter)| (name, counter.check(name, &self.losses)));
        locks
            .chain(counters)
            .filter_map(|(name, checked)| Some(format!("{name}: {}", checked.err()?)))
            .collect()
    }
}

#[cfg(test)]
mod tests;
