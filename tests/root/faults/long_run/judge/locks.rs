//! Checks that a lock has one holder at a time (guarantee S1), that its tokens grow (S2), and that reads of it are current (S8).

use super::observation::Observation;

/// Both lists are in the order of their beginnings.
#[derive(Default)]
pub(super) struct LockHistory {
    /// A hold at an old Redis, which has no tokens, has the value 0.
    pub(super) holds: Vec<Observation>,
    pub(super) reads: Vec<Observation>,
}

impl LockHistory {
    /// `lost_ns` has the times at which cells were lost. A restored cell knows no holder, so a read may miss one from then.
    pub(super) fn check(&self, lost_ns: &[u64]) -> Result<(), String> {
        for (one, next) in self.holds.iter().zip(self.holds.iter().skip(1)) {
            if one.until_ns >= next.from_ns {
                return Err(format!("two holders: {one}, and {next}"));
            }
            if one.value >= next.value && one.value != 0 {
                return Err(format!("a token doesn't grow: {one}, and then {next}"));
            }
        }
        for read in &self.reads {
            let begun = self.holds.partition_point(|hold| hold.from_ns < read.from_ns);
            let Some(hold) = self.holds[..begun].last() else { continue };
            let is_held = read.until_ns < hold.until_ns && !lost_ns.iter().any(|at_ns| hold.includes(*at_ns));
            if (is_held && read.value != hold.value) || (1..hold.value).contains(&read.value) {
                return Err(format!("a wrong status: {hold}, but the read of {read}"));
            }
        }
        Ok(())
    }
}
