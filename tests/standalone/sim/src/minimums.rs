//! The minimum coverage of a batch of runs, so that a change can't reduce it unnoticed.

use kunci_sim::faults;
use kunci_sim::report::{FederationStep, KeyUse, KindUse, RarePath, SentOver, SimulationCounts};

/// The number of runs for which [`FULL_RUN`] gives its totals.
const FULL_RUN_SEEDS: u64 = 2_000;

const FULL_RUN: RunMinimums = RunMinimums {
    faults_least: 375,
    faults_a_seed_least: 40,
    hours_least: 30.0,
    operations_least: 10,
    fives_least: 50,
    paths_least: 150,
    log_steps_least: 900,
    kinds_least: 300,
    keys_least: 400,
    mixed_minutes_least: 60,
    runs_of_cells: 0,
};

/// How often each step happens in 100 runs with cells.
const CELL_STEPS: [(FederationStep, u64); 29] = [
    (FederationStep::HomeMoved, 200),
    (FederationStep::SlotsMoved, 200),
    (FederationStep::AbortBeforeSeal, 50),
    (FederationStep::AbortAfterSeal, 20),
    (FederationStep::Cut, 150),
    (FederationStep::AimedCut, 150),
    (FederationStep::GrantAfterMove, 700),
    (FederationStep::NativeGrantElsewhere, 200),
    (FederationStep::RetryAfterMove, 30),
    (FederationStep::PolicyConfirmed, 200),
    (FederationStep::RootRestored, 10),
    (FederationStep::CellRestored, 30),
    (FederationStep::CellRemoved, 10),
    (FederationStep::LeaseMoved, 250),
    (FederationStep::WaiterMoved, 70),
    (FederationStep::LeaseRejoined, 5),
    (FederationStep::KeyMoved, 200),
    (FederationStep::ZnodeMoved, 70),
    (FederationStep::JobMoved, 100),
    (FederationStep::OlderThanCell, 10),
    (FederationStep::RecordRestored, 20),
    (FederationStep::WriteAfterMove, 200),
    (FederationStep::AskedWhileSealed, 60),
    (FederationStep::RangeClosed, 60),
    (FederationStep::RangeOpened, 60),
    (FederationStep::CellGivenUp, 10),
    (FederationStep::ReplacedEmpty, 10),
    (FederationStep::AccessConfirmed, 200),
    (FederationStep::AccessUnconfirmed, 40),
];

/// The minimums of a batch. The default asks for nothing.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct RunMinimums {
    /// How often each kind of fault struck.
    faults_least: u64,
    /// The faults in a run, on average.
    faults_a_seed_least: u64,
    /// Simulated hours.
    hours_least: f64,
    /// Checked operations of clients for each simulated second, not counting lulls, in which most clients are idle.
    operations_least: u64,
    /// The percentage of the runs with a quorum that began with five members or more.
    fives_least: u64,
    /// How often each rare path was taken: a purge, a full queue, an abandoned grant, and so on.
    paths_least: u64,
    /// How often nodes began a new log file, removed an old one, and installed another node's snapshot.
    log_steps_least: u64,
    /// How often each kind of lock was used over each protocol.
    kinds_least: u64,
    /// How often keys were used in each way.
    keys_least: u64,
    /// Simulated minutes in which nodes of two releases ran together.
    mixed_minutes_least: u64,
    /// The number of runs for which it asks for [`CELL_STEPS`].
    runs_of_cells: u64,
}

impl RunMinimums {
    /// The minimums for so many runs. Totals scale with their number; averages and percentages don't.
    pub(crate) fn of_seeds(seeds: u64) -> Self {
        let share = |total: u64| total.saturating_mul(seeds) / FULL_RUN_SEEDS;
        Self {
            faults_least: share(FULL_RUN.faults_least),
            hours_least: FULL_RUN.hours_least * seeds as f64 / FULL_RUN_SEEDS as f64,
            paths_least: share(FULL_RUN.paths_least),
            log_steps_least: share(FULL_RUN.log_steps_least),
            kinds_least: share(FULL_RUN.kinds_least),
            keys_least: share(FULL_RUN.keys_least),
            mixed_minutes_least: share(FULL_RUN.mixed_minutes_least),
            ..FULL_RUN
        }
    }

    /// The minimums for so many runs with cells.
    pub(crate) fn of_cells(seeds: u64) -> Self {
        Self {
            faults_least: seeds.div_ceil(16),
            faults_a_seed_least: 60,
            operations_least: 5,
            runs_of_cells: seeds,
            ..Self::default()
        }
    }

    /// The minimums that the batch didn't reach.
    pub(crate) fn lacks(&self, counts: &SimulationCounts) -> Vec<String> {
        let seconds = counts.busy_time().as_secs();
        let mut lacks = Vec::new();
        let mut want = |is_enough: bool, what: String| {
            if !is_enough {
                lacks.push(what);
            }
        };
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
        for (step, in_100) in CELL_STEPS {
            let (least, count) =
                (in_100 * self.runs_of_cells / 100, counts.cell_steps.get(&step).copied().unwrap_or(0));
            want(count >= least, format!("{least} of {step:?}, found {count}"));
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

    /// A kind of fault that no longer occurs fails the batch, and so does each other missed minimum.
    #[test]
    fn a_run_that_is_too_small_says_in_what() {
        let least = RunMinimums {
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
            runs_of_cells: 0,
        };
        let mut counts = SimulationCounts {
            seeds: 2,
            seeds_of_five: 1,
            operations: 36_000,
            ..SimulationCounts::default()
        };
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
        assert_eq!(RunMinimums::default().lacks(&SimulationCounts::default()), Vec::<String>::new());
    }

    #[test]
    fn totals_scale_with_the_number_of_seeds_and_averages_do_not() {
        let of_300 = RunMinimums {
            faults_least: 56,
            hours_least: 4.5,
            paths_least: 22,
            log_steps_least: 135,
            kinds_least: 45,
            keys_least: 60,
            mixed_minutes_least: 9,
            ..FULL_RUN
        };

        assert_eq!(RunMinimums::of_seeds(300), of_300);
        assert_eq!(RunMinimums::of_seeds(FULL_RUN_SEEDS), FULL_RUN);
    }
}
