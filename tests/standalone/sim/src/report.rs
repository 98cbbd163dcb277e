//! The results of one simulation run, or of many: the counts, and the broken properties.

use crate::disk;
use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::time::Duration;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokenProperty {
    /// The property, by the name of its file.
    pub property: &'static str,
    /// The found and the expected state.
    pub what: String,
}

/// A use of a kind of lock, as its client saw it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum KindUse {
    /// A shared lease was granted.
    Shared,
    /// Permits were granted.
    Permits,
    /// A shared lease or permits were granted while others held the resource.
    Joined,
    /// Several locks were granted at once.
    Several,
    /// A lease was transferred.
    Transfer,
    /// A lease was released, and asked to stay closed.
    StayClosed,
    /// An acquire without a wait was refused because an operator had closed the resource.
    MetClosure,
}

impl KindUse {
    /// All of them.
    pub const ALL: [Self; 7] = [
        Self::Shared,
        Self::Permits,
        Self::Joined,
        Self::Several,
        Self::Transfer,
        Self::StayClosed,
        Self::MetClosure,
    ];
}

/// A use of Redis or etcd keys or of znodes, as its client saw it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeyUse {
    /// `SET NX` locked a name that only Redis and etcd clients use.
    RedisLock,
    /// `SET NX` locked a name that HTTP and native clients use too.
    RedisBesideLeases,
    /// A script extended or released its key.
    ScriptInTime,
    /// A script found its key gone.
    ScriptTooLate,
    /// `GET` showed a lease.
    LeaseSeen,
    /// An etcd transaction locked a name that only Redis and etcd clients use.
    EtcdKey,
    /// An etcd transaction locked a name that HTTP and native clients use too.
    EtcdBesideLeases,
    /// An etcd client got a mutex at once, because no older key was in its queue.
    QueueAtOnce,
    /// A client got the lock after it had watched the older keys end.
    QueueAfterWait,
    /// `v3lock` gave a lock.
    LockService,
    /// A session was kept alive.
    KeepAlive,
    /// A keep-alive found its session over.
    KeepAliveTooLate,
    /// A watch reported a change.
    ChangeWatched,
    /// A ZooKeeper client got the lock.
    ZnodeLock,
    /// Its connection ended while it held the lock.
    ZnodeHolderDoubts,
    /// It searched for its znode after a create without a response.
    ZnodeSearched,
    /// It waited behind a gate, because a native client had the lock's name.
    ZnodeMetLease,
    /// A native client got that name.
    LeaseBesideZnodes,
    /// A `multi` succeeded.
    ZnodeMulti,
    /// A ZooKeeper watch fired.
    ZnodeWatchFired,
    /// A ZooKeeper session with watches was resumed.
    ZnodeWatchesMoved,
    /// A ZooKeeper client was told that its session has expired.
    ZnodeSessionExpired,
}

impl KeyUse {
    /// All of them.
    pub const ALL: [Self; 22] = [
        Self::RedisLock,
        Self::RedisBesideLeases,
        Self::ScriptInTime,
        Self::ScriptTooLate,
        Self::LeaseSeen,
        Self::EtcdKey,
        Self::EtcdBesideLeases,
        Self::QueueAtOnce,
        Self::QueueAfterWait,
        Self::LockService,
        Self::KeepAlive,
        Self::KeepAliveTooLate,
        Self::ChangeWatched,
        Self::ZnodeLock,
        Self::ZnodeHolderDoubts,
        Self::ZnodeSearched,
        Self::ZnodeMetLease,
        Self::LeaseBesideZnodes,
        Self::ZnodeMulti,
        Self::ZnodeWatchFired,
        Self::ZnodeWatchesMoved,
        Self::ZnodeSessionExpired,
    ];
}

/// Something that the product seldom does with its own constants, or in a short run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RarePath {
    /// A new log file was begun after the first one.
    LogFileBegun,
    /// A file of the log was removed after a purge.
    LogFilePurged,
    /// A node took over the snapshot of another one.
    SnapshotInstalled,
    /// A leader of a priority cluster took in the holders of another.
    Merge,
    /// A command was refused because too many waited to be proposed.
    FullQueue,
    /// The consensus library deferred a proposed entry, and the leader proposed it again.
    PutOffWrite,
    /// An entry had left the log's cache, and was read from its file.
    EntryFromDisk,
    /// A node compared the digest of its state with another member's.
    DigestCompared,
    /// A request was retried after its retry window, and was treated as new.
    WindowOver,
    /// An HTTP call was refused by a limit of the policy.
    LimitReached,
    /// An HTTP call waited for as long as a node holds one open, and was answered 202.
    HoldOver,
    /// A grant was taken back because its answer never went out.
    AbandonedGrant,
    /// A lease was granted to the program that makes the table large.
    LeaseOfLargeTable,
    /// A client believed that it held a lock that another one held, because its machine had been frozen with all its clocks.
    BeliefAfterFreeze,
    /// The protected store refused a write.
    FencedWrite,
    /// A native session outlived its TTL by the failover grace.
    SessionGraced,
    /// A native session was ended by its holder.
    SessionReleased,
    /// A native session expired.
    SessionExpired,
    /// A native session was ended by an operator.
    SessionForced,
    /// A native session was ended by its guardian.
    SessionExited,
    /// A waiter was cancelled by the end of its session.
    WaiterOfEndedSession,
    /// A holder learned from the list of its session's leases that one had ended.
    LossListed,
    /// All members were replaced under a holder.
    MembersReplaced,
    /// An import from Redis has finished.
    RedisImported,
    /// An import from etcd has finished.
    EtcdImported,
    /// An import from ZooKeeper has finished.
    ZnodesImported,
    /// An import was begun again over the copy of an interrupted run.
    ImportRepeated,
    /// An import was aborted.
    ImportAborted,
    /// A client asked for a name of an unfinished import.
    ImportMet,
    /// A node refused a write that was held up for too long.
    LateWriteRefused,
    /// A client was granted a lock that had been imported with its holder.
    GrantAfterImport,
    /// A client got a number from an imported counter, or a sequence number under an imported znode.
    CountAfterImport,
    /// A standby got the run of a job after another had failed.
    JobTakenOver,
    /// A start was told that all attempts of its period had failed.
    JobAttemptsUsed,
    /// The starts at one time of a crontab were checked on a cluster that served.
    JobPeriodChecked,
    /// A job that had begun at feature level 9 was started at a higher level.
    JobCrossedRaise,
    /// The time of day ended the wait of a standby more than a second before cluster time would have.
    JobStandbyEndedByDay,
    /// A start was told that its job was done by another schedule.
    JobOtherSchedule,
    /// A program got members of a pool, or a plain lock on them.
    PoolGranted,
    /// A request for a pool was repeated after its grant.
    PoolRepeated,
}

impl RarePath {
    /// All of them.
    pub const ALL: [Self; 40] = [
        Self::LogFileBegun,
        Self::LogFilePurged,
        Self::SnapshotInstalled,
        Self::Merge,
        Self::FullQueue,
        Self::PutOffWrite,
        Self::EntryFromDisk,
        Self::DigestCompared,
        Self::WindowOver,
        Self::LimitReached,
        Self::HoldOver,
        Self::AbandonedGrant,
        Self::LeaseOfLargeTable,
        Self::BeliefAfterFreeze,
        Self::FencedWrite,
        Self::SessionGraced,
        Self::SessionReleased,
        Self::SessionExpired,
        Self::SessionForced,
        Self::SessionExited,
        Self::WaiterOfEndedSession,
        Self::LossListed,
        Self::MembersReplaced,
        Self::RedisImported,
        Self::EtcdImported,
        Self::ZnodesImported,
        Self::ImportRepeated,
        Self::ImportAborted,
        Self::ImportMet,
        Self::LateWriteRefused,
        Self::GrantAfterImport,
        Self::CountAfterImport,
        Self::JobTakenOver,
        Self::JobAttemptsUsed,
        Self::JobPeriodChecked,
        Self::JobCrossedRaise,
        Self::JobStandbyEndedByDay,
        Self::JobOtherSchedule,
        Self::PoolGranted,
        Self::PoolRepeated,
    ];
}

/// Something that happened in a federation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FederationStep {
    /// A cell took over a whole namespace.
    HomeMoved,
    /// A cell took over a part of a namespace.
    SlotsMoved,
    /// A move ended before its seal.
    AbortBeforeSeal,
    /// A cell got back what it had sealed.
    AbortAfterSeal,
    /// Routes between cells were cut at a random time.
    Cut,
    /// They were cut at the instant of a seal or a takeover.
    AimedCut,
    /// A resource was granted by another cell than the last time.
    GrantAfterMove,
    /// The product's own client got a lock from another cluster than the first.
    NativeGrantElsewhere,
    /// A request began in one cell after it had ended in another.
    RetryAfterMove,
    /// All cells confirmed a change of the policy.
    PolicyConfirmed,
    /// The root was lost, restored and replaced.
    RootRestored,
    /// Another cell was.
    CellRestored,
    /// A cell was emptied and removed.
    CellRemoved,
    /// A lease was current when another cell took its resource over.
    LeaseMoved,
    /// A request waited then.
    WaiterMoved,
    /// A moved lease came back to the cell of its session, and joined it again.
    LeaseRejoined,
    /// A Redis or etcd key arrived in another cell.
    KeyMoved,
    /// A znode arrived in another cell.
    ZnodeMoved,
    /// A job was started in another cell than the last time.
    JobMoved,
    /// A lease or key arrived in a cell that is younger than it.
    OlderThanCell,
    /// A key or znode came back after the loss of a cell.
    RecordRestored,
    /// A key or znode was written in another cell than the last time in its namespace.
    WriteAfterMove,
    /// A client asked a cell for keys that this cell had just sealed.
    AskedWhileSealed,
    /// A cell had to keep names closed, because it lacked their history.
    RangeClosed,
    /// The operator opened such names.
    RangeOpened,
    /// A lost cell was removed without a backup.
    CellGivenUp,
    /// An empty cluster replaced a lost cell.
    ReplacedEmpty,
    /// All cells confirmed a change of the access rules.
    AccessConfirmed,
    /// A change of the access rules was acknowledged, and some cell hadn't confirmed it.
    AccessUnconfirmed,
}

/// The protocol of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SentOver {
    /// HTTP.
    Http,
    /// The native protocol.
    Native,
}

/// The counts of one run, or their sums over many.
#[derive(Clone, Debug, Default)]
pub struct SimulationCounts {
    /// Simulation runs.
    pub seeds: u64,
    /// Those with a quorum that began with five members or more.
    pub seeds_of_five: u64,
    /// Those with a priority cluster.
    pub seeds_by_priority: u64,
    /// For how long clients of priority clusters believed that they held conflicting locks.
    pub overlap: Duration,
    /// Simulated time.
    pub time: Duration,
    /// The part of `time` in lulls: pauses of long runs in which the faults and most clients rest.
    pub lulls: Duration,
    /// The part of it in which nodes of two releases ran.
    pub mixed_releases: Duration,
    /// Operations of clients whose answers were checked.
    pub operations: u64,
    /// Faults by kind.
    pub faults: BTreeMap<&'static str, u64>,
    /// How often a node began to lead.
    pub leader_changes: u64,
    /// Leases that began, once for each of their resources.
    pub grants: u64,
    /// Those that expired.
    pub expiries: u64,
    /// Uses of the kinds of locks.
    pub kinds: BTreeMap<(SentOver, KindUse), u64>,
    /// Uses of keys.
    pub key_uses: BTreeMap<KeyUse, u64>,
    /// Comparisons of two nodes' states at the same index.
    pub digests_compared: u64,
    /// How often each rare path was taken.
    pub paths: BTreeMap<RarePath, u64>,
    /// What happened in federations.
    pub cell_steps: BTreeMap<FederationStep, u64>,
}

impl SimulationCounts {
    pub fn fault_count(&self) -> u64 {
        self.faults.values().sum()
    }

    /// How often a kind of lock was used over a protocol.
    pub fn kind_count(&self, over: SentOver, kind: KindUse) -> u64 {
        self.kinds.get(&(over, kind)).copied().unwrap_or(0)
    }

    /// Counts a use of a kind of lock.
    pub(crate) fn add_kind(&mut self, over: SentOver, kind: KindUse) {
        *self.kinds.entry((over, kind)).or_default() += 1;
    }

    /// How often keys were used in one way.
    pub fn key_use_count(&self, used: KeyUse) -> u64 {
        self.key_uses.get(&used).copied().unwrap_or(0)
    }

    /// Counts a use of keys.
    pub(crate) fn add_key_use(&mut self, used: KeyUse) {
        *self.key_uses.entry(used).or_default() += 1;
    }

    /// How often a rare path was taken.
    pub fn path_count(&self, path: RarePath) -> u64 {
        self.paths.get(&path).copied().unwrap_or(0)
    }

    /// Counts a rare path `times` more.
    pub(crate) fn add_path(&mut self, path: RarePath, times: u64) {
        *self.paths.entry(path).or_default() += times;
    }

    /// Counts a step of a federation.
    pub(crate) fn add_cell_step(&mut self, step: FederationStep) {
        *self.cell_steps.entry(step).or_default() += 1;
    }

    /// The simulated time in which all clients worked.
    pub fn busy_time(&self) -> Duration {
        self.time.saturating_sub(self.lulls)
    }

    /// Adds what was done with the log on a disk.
    pub(crate) fn add_disk(&mut self, disk: disk::DiskCounts) {
        self.add_path(RarePath::LogFileBegun, disk.log_files_begun);
        self.add_path(RarePath::LogFilePurged, disk.log_files_purged);
    }

    /// Adds those of another run.
    pub fn add(&mut self, other: &Self) {
        self.seeds += other.seeds;
        self.seeds_of_five += other.seeds_of_five;
        self.seeds_by_priority += other.seeds_by_priority;
        self.lulls += other.lulls;
        self.overlap += other.overlap;
        self.time += other.time;
        self.mixed_releases += other.mixed_releases;
        self.operations += other.operations;
        self.leader_changes += other.leader_changes;
        self.grants += other.grants;
        self.expiries += other.expiries;
        self.digests_compared += other.digests_compared;
        for (path, count) in &other.paths {
            self.add_path(*path, *count);
        }
        for (kind, count) in &other.kinds {
            *self.kinds.entry(*kind).or_default() += count;
        }
        for (step, count) in &other.cell_steps {
            *self.cell_steps.entry(*step).or_default() += count;
        }
        for (used, count) in &other.key_uses {
            *self.key_uses.entry(*used).or_default() += count;
        }
        for (kind, count) in &other.faults {
            *self.faults.entry(kind).or_default() += count;
        }
    }
}

impl fmt::Display for SimulationCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.time.as_secs_f64();
        let seeds = self.seeds.max(1);
        writeln!(
            f,
            "simulated hours  {:.3} in {} seeds, {} of five members or more; {:.3} in lulls",
            seconds / 3_600.0,
            self.seeds,
            self.seeds_of_five,
            self.lulls.as_secs_f64() / 3_600.0
        )?;
        let a_second = self.operations as f64 / self.busy_time().as_secs_f64().max(1.0);
        writeln!(
            f,
            "operations       {}, {a_second:.1} a simulated second outside of lulls",
            self.operations
        )?;
        writeln!(
            f,
            "faults           {}, {:.1} a seed",
            self.fault_count(),
            self.fault_count() as f64 / seeds as f64
        )?;
        let mut kinds = String::new();
        for (kind, count) in &self.faults {
            write!(kinds, "{}{kind} {count}", if kinds.is_empty() { "" } else { ", " })?;
        }
        writeln!(f, "                 {kinds}")?;
        writeln!(f, "leader changes   {}", self.leader_changes)?;
        writeln!(f, "grants           {}, of which time ended {}", self.grants, self.expiries)?;
        for (head, over) in [("kinds, HTTP", SentOver::Http), ("kinds, native", SentOver::Native)] {
            let uses = KindUse::ALL.map(|kind| format!("{kind:?} {}", self.kind_count(over, kind)));
            writeln!(f, "{head:<16} {}", uses.join(", "))?;
        }
        let uses = KeyUse::ALL.map(|used| format!("{used:?} {}", self.key_use_count(used)));
        writeln!(f, "keys             {}", uses.join(", "))?;
        let (simulations, overlap) = (self.seeds_by_priority, self.overlap.as_secs_f64());
        writeln!(f, "by priority      {simulations} seeds; a lock had two believers for {overlap:.1} s")?;
        writeln!(f, "two releases     {} simulated minutes", self.mixed_releases.as_secs() / 60)?;
        writeln!(f, "states compared  {}", self.digests_compared)?;
        if !self.cell_steps.is_empty() {
            let steps: Vec<_> =
                self.cell_steps.iter().map(|(step, count)| format!("{step:?} {count}")).collect();
            writeln!(f, "cells            {}", steps.join(", "))?;
        }
        let paths = RarePath::ALL.map(|path| format!("{path:?} {}", self.path_count(path)));
        write!(f, "rare paths       {}", paths.join(", "))
    }
}

/// The result of one run.
#[derive(Clone, Debug)]
pub struct SimulationReport {
    pub seed: u64,
    /// The hash of its trace.
    pub hash: u64,
    pub counts: SimulationCounts,
    /// The broken properties, in the order in which they were found.
    pub broken: Vec<BrokenProperty>,
    /// The trace's lines, if they were kept.
    pub trace: String,
}
