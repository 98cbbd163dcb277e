//! The parameters of a run, drawn from its seed: size of the cluster, heartbeat, quality of the network, duration.

mod constants;

pub use constants::Constants;

use crate::network::RouteQuality;
use crate::randomness::Seeded;
use std::time::Duration;

/// One of this many runs requires access.
const ACCESS_ONE_OF: u64 = 4;
/// One of this many runs has clients of the Redis and etcd protocols. They make a run a quarter slower.
const KEYS_ONE_OF: u64 = 8;
/// One of this many runs has ZooKeeper clients.
const ZNODES_ONE_OF: u64 = 8;

/// One of this many runs has fleets that start jobs. Of the runs with old data, those have them that are upgraded.
const JOBS_ONE_OF: u64 = 4;

/// Two of this many runs have programs with native sessions, one for each [`SessionTrial`].
const SESSIONS_TWO_OF: u64 = 5;

/// One of this many runs has programs that use pools.
const POOLS_ONE_OF: u64 = 11;
/// The nodes of one of this many runs are upgraded to the next release.
const UPGRADES_ONE_OF: u64 = 3;
/// The cluster of one of this many runs is formed at a feature level at which this release doesn't serve.
const OLD_DATA_ONE_OF: u64 = 7;
/// One of this many runs has a priority cluster.
const PRIORITY_ONE_OF: u64 = 8;
/// One of this many runs is long, unless it has keys or requires access. It shares no divisor with the numbers above.
const LONG_ONE_OF: u64 = 17;
/// One of this many runs has thousands of leases in its lock table. That makes a run about eight times slower.
const LARGE_ONE_OF: u64 = 101;
/// One of this many runs has a low limit on the size of the cluster's state, unless it has keys or requires access.
const SMALL_STATE_ONE_OF: u64 = 13;

/// The parameters of a run.
#[derive(Clone, Debug)]
pub struct Plan {
    pub seed: u64,
    /// Members at the beginning.
    pub nodes: usize,
    /// The interval of the leader's heartbeats.
    pub heartbeat: Duration,
    /// The least time without a leader before a node stands for election.
    pub election: Duration,
    /// A snapshot is made once the log has grown by this many bytes.
    pub snapshot_every_bytes: u64,
    /// Entries that stay in the log behind a snapshot.
    pub entries_kept: u64,
    /// The fewest entries that are removed from the log at a time.
    pub entries_purged_min: u64,
    /// A file of the log ends at this many records.
    pub log_file_records_max: usize,
    /// The quality of every route without a fault.
    pub quality: RouteQuality,
    /// How long faults occur.
    pub storm: Duration,
    /// How long the faults and most clients pause in the middle of `storm`; zero except in a long run.
    pub lull: Duration,
    /// How many locks an extra client holds to make the lock table large; 0 in most runs.
    pub table_leases: u64,
    /// The bounds and timeouts of the nodes, and the first policy.
    pub constants: Constants,
    /// The average time from one fault to the next.
    pub fault_every: Duration,
    /// Whether the cluster requires access. Then callers with changing rights work there too.
    pub requires_access: bool,
    /// Whether the Redis and etcd protocols have clients.
    pub has_keys: bool,
    /// Whether the ZooKeeper protocol has clients.
    pub has_znodes: bool,
    /// Whether the nodes answer those clients' reads from their own state.
    pub has_local_reads: bool,
    /// Whether an operator imports keys or znodes for those clients during the faults.
    pub imports: bool,
    /// Whether fleets of hosts start jobs.
    pub has_jobs: bool,
    /// Whether programs take any few of pools.
    pub has_pools: bool,
    /// In a run whose load has programs with native sessions: the test that follows the load.
    pub sessions: Option<SessionTrial>,
    /// Whether the nodes are upgraded to the next release while the faults occur.
    pub upgrades: bool,
    /// Whether a release of a lower feature level forms the cluster, and all nodes then start with this release.
    pub has_old_data: bool,
    /// Whether tokens begin at the clock, as in the product. The other runs have small tokens, which are easier to read in a trace.
    pub tokens_follow_clock: bool,
    /// The percentage of the HTTP clients' jobs on resources that are used with all kinds of locks, not only exclusive ones.
    pub mixed_percent: u64,
    /// The bug that is injected in it; empty for none.
    pub bug: &'static str,
    /// The further parameters of a run with a priority cluster; `None` for a quorum.
    pub priority: Option<PriorityPlan>,
    /// The further parameters of a run whose cluster becomes the root of three cells.
    pub cells: Option<CellsPlan>,
}

/// The parameters of a federation.
#[derive(Clone, Copy, Debug)]
pub struct CellsPlan {
    /// The first members of each cell.
    pub nodes: [usize; 3],
    /// How often a cell is lost.
    pub losses: u32,
    /// What the operator does after the first of these losses. After a second one the cell is restored.
    pub recovery: CellRecovery,
    /// Whether the namespaces of keys, znodes and callers move. Otherwise a restored root has them all in its backup.
    pub moves_keys: bool,
    /// Whether the last cell is emptied and removed.
    pub shrinks: bool,
    /// The numbers of the cells to which names move by a drain, as they do in a move that was begun at feature level 6.
    pub draining: &'static [usize],
}

/// The way in which a federation goes on after the loss of a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CellRecovery {
    /// A cluster that is restored from an old backup replaces the cell.
    Restore,
    /// A new, empty cluster replaces it.
    EmptyCluster,
    /// It is removed, and the root inherits its names. The root itself is replaced by an empty cluster instead.
    GiveUp,
}

/// A test of native sessions, in a run without other faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionTrial {
    /// Holders are killed, stopped and disconnected.
    HolderFaults,
    /// All members are replaced under a holder that was given one address. Only a quorum cluster can do that.
    MembersReplaced,
}

/// The parameters of a priority cluster.
#[derive(Clone, Copy, Debug)]
pub struct PriorityPlan {
    /// How long a node of higher priority must have been in sync before it takes over as leader; `None` for never.
    pub preempt_after: Option<Duration>,
    /// How long an entry may wait for the disk.
    pub flush_every: Duration,
    /// The test that runs when all other faults are over.
    pub trial: PriorityTrial,
}

/// A test of one promise of a priority cluster, in a run without other faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PriorityTrial {
    /// P5 (a hand-over loses nothing): the leader is stopped while its followers lag.
    HandOver,
    /// P2 (a new leader's tokens are larger) and P6 (the last node serves): leaders die until one node is left.
    LastNode,
    /// P7 (one leader after a partition): both sides of a partition grant locks, and then the partition heals.
    Partition,
    /// P1 (no token is granted twice): an isolated node loses power just after it has become leader.
    PowerLoss,
    /// P1: a node that has led alone loses its data.
    Emptied,
    /// P7: all other nodes restart while a follower is frozen, so that it doesn't see its connections close.
    UnseenRestart,
}

impl PriorityTrial {
    const ALL: [Self; 6] = [
        Self::HandOver,
        Self::LastNode,
        Self::Partition,
        Self::PowerLoss,
        Self::Emptied,
        Self::UnseenRestart,
    ];
}

impl Plan {
    /// Draws the parameters from a seed.
    pub fn drawn(seed: u64) -> Self {
        let plan = Self::of_quorum(seed);
        let plan = if seed % PRIORITY_ONE_OF == 2 { plan.by_priority() } else { plan };
        let mut random = Seeded::of(seed, "size");
        let is_plain = !plan.has_keys && !plan.requires_access;
        if seed % LONG_ONE_OF == 7 && is_plain {
            // Longer than the product's retry window, and sometimes longer than its idle timeout.
            let lull = Duration::from_secs(random.between(130, 660));
            // Heartbeats take most of the processor time of a lull, so they are made rare.
            let heartbeat = Duration::from_millis(200);
            Self { lull, heartbeat, election: heartbeat * 4, ..plan }
        } else if seed % LARGE_ONE_OF == 8 {
            // Some runs exceed 4,096 leases, the most that one log entry can end.
            let table_leases = random.between(2_000, 6_000);
            Self { table_leases, constants: plan.constants.clone().with_usual_queues(), ..plan }
        } else if seed % SMALL_STATE_ONE_OF == 9 && is_plain {
            Self {
                constants: plan.constants.clone().with_small_state(random.between(8 << 10, 32 << 10)),
                ..plan
            }
        } else {
            plan
        }
    }

    /// Draws the parameters of a run with three cells from any seed.
    pub fn of_cells(seed: u64) -> Self {
        let (plan, mut random) = (Self::of_quorum(seed), Seeded::of(seed, "cells"));
        let nodes = [(); 3].map(|()| *random.pick(&[1, 3, 3, 5]).unwrap_or(&3));
        // This release can't restore a backup of the next one.
        let upgrades = seed % 4 == 3;
        let draining: &[usize] = if seed % 8 == 4 { &[2] } else { &[] };
        let recovery = match seed % 16 {
            1 | 5 | 9 => CellRecovery::GiveUp,
            13 => CellRecovery::EmptyCluster,
            _ => CellRecovery::Restore,
        };
        let heartbeat = Duration::from_millis(200);
        Self {
            nodes: nodes[0],
            heartbeat,
            election: heartbeat * 4,
            // A drain of names in use takes more than the retry window, and needs two cells that serve.
            storm: Duration::from_secs(100),
            fault_every: Duration::from_millis(random.between(1_000, 4_000)),
            constants: Constants {
                retry_window_ms: constants::RETRY_WINDOW_MS_MIN,
                ..plan.constants.clone()
            },
            // Not random, so that a few seeds have each of them, alone and together. A drain can't move lasting records.
            requires_access: matches!(seed % 5, 1 | 3),
            has_keys: seed % 3 != 2 && draining.is_empty(),
            has_znodes: !seed.is_multiple_of(3) && draining.is_empty(),
            // The checks of cells expect linearizable reads.
            has_local_reads: false,
            // Cells take no import.
            imports: false,
            has_jobs: draining.is_empty(),
            has_pools: false,
            upgrades,
            has_old_data: false,
            tokens_follow_clock: false,
            cells: Some(CellsPlan {
                nodes,
                losses: if upgrades { 0 } else { 1 + u32::from(random.below(2) == 0) },
                recovery,
                moves_keys: seed % 7 != 6,
                shrinks: upgrades,
                draining,
            }),
            ..plan
        }
    }

    /// Whether the load is followed by the test of late writes.
    pub(crate) fn delays_writes(&self) -> bool {
        self.priority.is_none() && self.sessions.is_none() && !self.requires_access && self.table_leases == 0
    }

    /// Whether the run ends with the test of long waits.
    pub(crate) fn waits_long(&self) -> bool {
        self.delays_writes() && !self.always_limits_waits()
    }

    /// Whether the cluster stays at a feature level at which the policy limits waits.
    pub(crate) fn always_limits_waits(&self) -> bool {
        self.has_old_data && !self.upgrades
    }

    /// The same run with a priority cluster.
    #[must_use]
    pub fn by_priority(self) -> Self {
        let mut random = Seeded::of(self.seed, "priority");
        let preempt_ms = *random.pick(&[None, Some(500), Some(3_000), Some(10_000)]).unwrap_or(&None);
        let priority = PriorityPlan {
            preempt_after: preempt_ms.map(Duration::from_millis),
            flush_every: Duration::from_millis(*random.pick(&[1, 50, 50, 500]).unwrap_or(&50)),
            trial: *random.pick(&PriorityTrial::ALL).unwrap_or(&PriorityTrial::HandOver),
        };
        Self {
            nodes: *random.pick(&[2, 2, 2, 3, 3, 3, 3, 4, 4, 5, 5, 8]).unwrap_or(&2),
            // A priority cluster may lose an acknowledged change of the access rules, which the access checks don't allow for.
            requires_access: false,
            has_keys: random.below(4) == 0,
            has_znodes: false,
            // A priority cluster takes no import.
            imports: false,
            // It promises nothing about jobs.
            has_jobs: false,
            has_pools: false,
            sessions: self.sessions.map(|_| SessionTrial::HolderFaults),
            priority: Some(priority),
            ..self
        }
    }

    /// Draws the parameters of a run with a quorum from any seed.
    pub fn of_quorum(seed: u64) -> Self {
        let mut random = Seeded::of(seed, "plan");
        let nodes = match random.below(40) {
            0 | 1 => 1,
            2 => 2,
            3..14 => 3,
            14..17 => 4,
            17..39 => 5,
            _ => 7,
        };
        // A quarter of the runs has the product's heartbeat. The others have fewer messages, and so simulate more hours in the
        // same time.
        let heartbeat_ms = match random.below(8) {
            0 | 1 => 50,
            2 => 100,
            _ => 200,
        };
        let snapshot_every_bytes = [1 << 10, 8 << 10, 64 << 10, 64 << 20][random.below(4) as usize];
        let entries_kept = match random.below(3) {
            0 => 0,
            1 => 16,
            _ => 1_000,
        };
        // With the product's own limits, a run of half a minute would have no purge and no second file of the log.
        let entries_purged_min = *random.pick(&[1, 8, 64, 1_024]).unwrap_or(&1);
        let log_file_records_max = *random.pick(&[8, 32, 128, 50_000]).unwrap_or(&8);
        let loss_ppm = match random.below(4) {
            0 => 10_000,
            1 => 1_000,
            _ => 0,
        };
        let has_old_data = seed % OLD_DATA_ONE_OF == 1;
        Self {
            seed,
            nodes,
            heartbeat: Duration::from_millis(heartbeat_ms),
            election: Duration::from_millis(heartbeat_ms * 4),
            snapshot_every_bytes,
            entries_kept,
            entries_purged_min,
            log_file_records_max,
            quality: RouteQuality {
                delay: Duration::from_micros(random.between(50, 1_500)),
                jitter: Duration::from_micros(random.between(50, 3_000)),
                loss_ppm,
            },
            storm: Duration::from_millis(random.between(20_000, 30_000)),
            lull: Duration::ZERO,
            table_leases: 0,
            constants: Constants::drawn(seed),
            fault_every: Duration::from_millis(random.between(240, 600)),
            // It has its own random sequence, so that it changes no other draw.
            requires_access: Seeded::of(seed, "access").below(ACCESS_ONE_OF) == 0,
            // Not random, so that every range of seeds has runs with keys, also the range that `--meta` checks.
            has_keys: seed % KEYS_ONE_OF == 1,
            has_znodes: seed % ZNODES_ONE_OF == 3,
            has_local_reads: seed / ZNODES_ONE_OF % 3 == 1,
            // The checks need the nodes' hooks to tell a raise of the tokens from a gap in the recorded events.
            imports: cfg!(kunci_inject),
            has_jobs: seed.is_multiple_of(if has_old_data { UPGRADES_ONE_OF } else { JOBS_ONE_OF }),
            has_pools: seed % POOLS_ONE_OF == 3 && !has_old_data,
            sessions: match seed % SESSIONS_TWO_OF {
                // The guards of the programs and the checks of their sessions need the nodes' hooks.
                _ if !cfg!(kunci_inject) => None,
                0 => Some(SessionTrial::HolderFaults),
                2 => Some(SessionTrial::MembersReplaced),
                _ => None,
            },
            upgrades: seed.is_multiple_of(UPGRADES_ONE_OF),
            has_old_data,
            // As for imports, the checks need the nodes' hooks.
            tokens_follow_clock: cfg!(kunci_inject) && !has_old_data && seed % 7 == 5,
            mixed_percent: random.between(30, 70),
            bug: "",
            priority: None,
            cells: None,
        }
    }
}
