//! The minimums of a run, so that a change can't make it smaller unnoticed.
//!
//! Owns: the minimums, and the messages about missed ones. Never: broken properties.

use clap::Args;
use kunci_sim::faults;
use kunci_sim::report::{KeyUse, KindUse, RarePath, SentOver, WorldCounts};

/// The minimums of a run.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct RunMinimums {
    /// Fail unless at least this many worlds ran. The stop file doesn't end the run before.
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    pub(crate) seeds_least: u64,
    /// Fail unless each kind of fault struck at least this many times.
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    faults_least: u64,
    /// Fail unless at least this many faults struck in a world, on average.
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    faults_a_seed_least: u64,
    /// Fail unless at least this many hours were simulated.
    #[arg(long, value_name = "HOURS", default_value_t = 0.0)]
    hours_least: f64,
    /// Fail unless at least this many operations of clients were checked for each simulated second outside of lulls.
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    operations_least: u64,
    /// Fail unless at least this percentage of the worlds with a quorum began with five members or more.
    #[arg(long, value_name = "PERCENT", default_value_t = 0)]
    fives_least: u64,
    /// Fail unless each rare path was taken at least this many times: a purge, a full queue, an abandoned grant, and so on.
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    paths_least: u64,
    /// Fail unless nodes began at least this many further files of their logs, removed as many after a purge, and
    /// installed as many snapshots of others.
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    log_steps_least: u64,
    /// Fail unless each kind of lock was used at least this many times over each protocol.
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    kinds_least: u64,
    /// Fail unless keys were used at least this many times in each way.
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    keys_least: u64,
    /// Fail unless nodes of two releases ran together for at least this many simulated minutes, also in a run that is stopped.
    #[arg(long, value_name = "MINUTES", default_value_t = 0)]
    mixed_minutes_least: u64,
}

impl RunMinimums {
    /// The minimums of a run that was stopped after `ran` of its `planned` worlds: each total shrinks by that share.
    pub(crate) fn of_share(&self, ran: u64, planned: u64) -> Self {
        let share = |total: u64| total.saturating_mul(ran) / planned;
        Self {
            faults_least: share(self.faults_least),
            hours_least: self.hours_least * ran as f64 / planned as f64,
            paths_least: share(self.paths_least),
            log_steps_least: share(self.log_steps_least),
            kinds_least: share(self.kinds_least),
            keys_least: share(self.keys_least),
            ..self.clone()
        }
    }

    /// The minimums that the run didn't reach.
    pub(crate) fn lacks(&self, counts: &WorldCounts) -> Vec<String> {
        let seconds = counts.busy_time().as_secs();
        let mut lacks = Vec::new();
        let mut want = |is_enough: bool, what: String| {
            if !is_enough {
                lacks.push(what);
            }
        };
        want(counts.seeds >= self.seeds_least, format!("{} seeds", self.seeds_least));
        let hours = counts.time.as_secs_f64() / 3_600.0;
        want(hours >= self.hours_least, format!("{:.1} simulated hours", self.hours_least));
        want(
            counts.operations >= self.operations_least * seconds,
            format!("{} operations a simulated second", self.operations_least),
        );
        want(
            counts.fault_count() >= self.faults_a_seed_least * counts.seeds,
            format!("{} faults a seed", self.faults_a_seed_least),
        );
        want(
            counts.seeds_of_five * 100 >= self.fives_least * (counts.seeds - counts.seeds_by_priority),
            format!("{} % of the seeds with five members", self.fives_least),
        );
        for path in RarePath::ALL {
            let (least, count) = (self.of_path(path), counts.path_count(path));
            want(count >= least, format!("{least} of {path:?}, found {count}"));
        }
        want(
            counts.mixed_releases.as_secs() / 60 >= self.mixed_minutes_least,
            format!("{} simulated minutes with two releases", self.mixed_minutes_least),
        );
        for (over, kind) in all_uses() {
            let count = counts.kind_count(over, kind);
            want(
                count >= self.kinds_least,
                format!("{} of {kind:?} over {over:?}, found {count}", self.kinds_least),
            );
        }
        for used in KeyUse::ALL {
            let count = counts.key_use_count(used);
            want(count >= self.keys_least, format!("{} of {used:?}, found {count}", self.keys_least));
        }
        for name in faults::names() {
            let count = counts.faults.get(name).copied().unwrap_or(0);
            want(count >= self.faults_least, format!("{} of {name}, found {count}", self.faults_least));
        }
        lacks
    }

    fn of_path(&self, path: RarePath) -> u64 {
        let is_log_step =
            matches!(path, RarePath::LogFileBegun | RarePath::LogFilePurged | RarePath::SnapshotInstalled);
        self.paths_least.max(if is_log_step { self.log_steps_least } else { 0 })
    }
}

fn all_uses() -> impl Iterator<Item = (SentOver, KindUse)> {
    [SentOver::Http, SentOver::Native].into_iter().flat_map(|over| KindUse::ALL.map(|kind| (over, kind)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A kind of fault that no longer occurs fails the run, and so does each other missed minimum.
    #[test]
    fn a_run_that_is_too_small_says_in_what() {
        let least = RunMinimums {
            seeds_least: 2,
            faults_least: 2,
            faults_a_seed_least: 1,
            hours_least: 1.0,
            operations_least: 10,
            fives_least: 50,
            paths_least: 2,
            log_steps_least: 3,
            kinds_least: 4,
            keys_least: 5,
            mixed_minutes_least: 7,
        };
        let mut counts =
            WorldCounts { seeds: 2, seeds_of_five: 1, operations: 36_000, ..WorldCounts::default() };
        counts.time = std::time::Duration::from_secs(3_600);
        counts.paths = RarePath::ALL.map(|path| (path, 3)).into();
        counts.faults = faults::names().map(|name| (name, 2)).collect();
        counts.kinds = all_uses().map(|used| (used, 4)).collect();
        counts.key_uses = KeyUse::ALL.map(|used| (used, 5)).into();
        counts.key_uses.insert(KeyUse::LockService, 4);
        assert_eq!(
            least.lacks(&counts),
            ["7 simulated minutes with two releases", "5 of LockService, found 4"]
        );
        counts.mixed_releases = std::time::Duration::from_secs(7 * 60);
        counts.key_uses.insert(KeyUse::LockService, 5);
        counts.kinds.insert((SentOver::Native, KindUse::Transfer), 3);
        assert_eq!(least.lacks(&counts), ["4 of Transfer over Native, found 3"]);
        counts.kinds.insert((SentOver::Native, KindUse::Transfer), 4);
        assert_eq!(least.lacks(&counts), Vec::<String>::new());
        counts.faults.insert("kill", 1);
        assert_eq!(least.lacks(&counts), ["2 of kill, found 1"]);
        counts.paths.extend([(RarePath::LogFilePurged, 2), (RarePath::FullQueue, 1)]);
        assert_eq!(
            least.lacks(&counts),
            ["3 of LogFilePurged, found 2", "2 of FullQueue, found 1", "2 of kill, found 1"]
        );
        counts.faults.clear();
        counts.operations = 0;
        counts.seeds_of_five = 0;
        counts.time -= std::time::Duration::from_secs(1);
        assert_eq!(least.lacks(&counts).len(), 6 + faults::names().count());
        assert_eq!(RunMinimums::default().lacks(&WorldCounts::default()), Vec::<String>::new());
    }

    #[test]
    fn a_run_that_was_stopped_needs_its_share_of_each_total_and_all_of_its_least_seeds() {
        let least = RunMinimums { seeds_least: 10, hours_least: 30.0, ..RunMinimums::default() };
        let time = std::time::Duration::from_secs(8 * 3_600);
        let counts = WorldCounts { seeds: 9, time, ..WorldCounts::default() };

        assert_eq!(least.of_share(9, 32).lacks(&counts), ["10 seeds", "8.4 simulated hours"]);
    }
}
