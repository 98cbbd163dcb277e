//! Injected bugs of the lock table, with which the simulator tests its own checks.
//!
//! Compiled only with `--cfg kunci_inject`. Until a bug is selected, the table behaves as in the product.

pub(crate) mod records;
mod table;

use core::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use kunci_types::{LockMode, LockSet, ResourceName, Revision};

/// A bug that can be injected into the table's own code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Bug {
    /// None.
    None,
    /// Sometimes a released resource isn't granted to its next waiter.
    WakeUpLost,
    /// The last waiter is served first.
    LastFirst,
    /// A takeover gives every lease an hour.
    GraceWithoutBound,
    /// As `WakeUpLost`, and the table's own invariants don't see it.
    WakeUpLostUnseen,
    /// A waiter without a client keeps its place until its wait is over.
    WaitersStay,
    /// Two callers with the same request id have one request.
    CallersShareRequests,
    /// A lease that expires still counts for its caller's limit.
    ExpiredLeasesCount,
    /// Transfers may fill the whole limit of their recipient.
    TransfersFillLimit,
    /// A merge keeps the lease with the smaller token.
    SmallerTokenStays,
    /// A merge keeps the oldest key of an etcd queue from both sides.
    BothTurnsStay,
    /// A reader joins other readers although a writer waits.
    ReaderBarges,
    /// The permits of an ended lease stay taken while others hold.
    PermitLeaks,
    /// Only one waiter is granted a freed resource, though more would fit.
    SecondHeadSleeps,
    /// A lease that joins others has its own token as its fence epoch.
    EpochIsToken,
    /// A lease of several resources holds only the first.
    SeveralInPart,
    /// A key that must not end gets a short TTL.
    CounterExpires,
    /// A Redlock client's release at one node ends its key for all.
    RedlockEndsAtOnce,
    /// The time of day is the wall clock of the client's node, even if an earlier reading was larger.
    TimeOfDayForgotten,
    /// A closure refuses the key with which a Redis client's release wakes the waiters.
    ClosureStopsRelease,
    /// The id of a transferred lease proves the new one.
    TransferKeepsId,
    /// Waiters are granted a resource although an operator has closed it.
    ClosedGrants,
    /// The lock-delay of a shared lease never ends.
    SharedDelayForEver,
    /// A transaction takes its first branch, whatever its compares say.
    CompareIgnored,
    /// A key that is due gets its lifetime once more.
    KeyPastItsEnd,
    /// A request for a lease doesn't see a key.
    LeaseBesideKey,
    /// When a session expires, its keys end but the session stays.
    SessionOutlivesKeys,
    /// A watch isn't notified of keys that expire.
    WatchMissesDelete,
    /// A keep is answered, but doesn't extend its native session.
    KeepExtendsNothing,
    /// A new leader gives native sessions no grace.
    SessionWithoutGrace,
    /// A session ends when the connection of one of its waiters closes.
    DisconnectEndsSession,
    /// A guardian's end finds no session.
    GuardEndsNothing,
    /// A guardian's end hits the sessions of another guard too.
    GuardEndsOthers,
    /// A session doesn't count the leases that others end.
    LossNotCounted,
    /// Sometimes a holder's release in a session is answered, but not carried out.
    ReleaseSkipped,
    /// The waiters of a session stay when it ends.
    WaitersOutliveSession,
    /// A response to a ZooKeeper client doesn't wait for the notifications of earlier changes.
    ResponseBeforeNotification,
    /// The access rules of a configuration take effect although its policy is refused.
    HalfConfigured,
    /// A ZooKeeper watch misses the changes that its node sees between the read and its response.
    WatchSetLate,
    /// A ZooKeeper session's earlier connections may still write.
    OldConnectionWrites,
    /// A node answers ZooKeeper's pings although it can't extend the session.
    PingWithoutQuorum,
    /// A ZooKeeper contender that has to wait for a native lock is shown no gate.
    GateUnseen,
    /// The znodes of a semaphore don't hold its name.
    SemaphoreUnseen,
    /// A request for a lease doesn't see the etcd clients that queue for its name.
    LeaseBesideEtcdQueue,
    /// A ZooKeeper contender that leaves a closed lock gives the next one its turn.
    ClosedPlaceNotKept,
    /// The ACL of a znode permits everything.
    AclIgnored,
    /// Clients see the keys of an unfinished import.
    PartialImportServed,
    /// A finished import isn't remembered.
    ImportForgotten,
    /// A raise of the revision is acknowledged, and changes nothing.
    FloorIgnored,
    /// The target of a move doesn't raise its revision.
    MoveWithoutRaise,
    /// The source gives a sealed move up without its target.
    UnsealOnTimeout,
    /// A shard is sealed while its requests are still remembered.
    SealBeforeRetryWindow,
    /// A wait times out at the policy's `waitMsMax`, so its client queues anew.
    WaitEndsAtPolicyMax,
    /// The source answers reads of a sealed shard.
    ReadAfterSeal,
    /// A restored cell serves what its backup owned.
    RestoredOwner,
    /// A lease loses half of its remaining time in a move.
    MovedLeaseEndsEarly,
    /// A live move leaves the outcomes of ended requests behind.
    OutcomesStay,
    /// The target of a move applies a repeated part after its takeover.
    ImportTwice,
    /// A keep is answered although the moved leases of its session weren't renewed.
    KeepSkipsMovedLeases,
    /// A cell is removed although it owns names.
    RemovedOwner,
    /// The root doesn't skip the revisions that a lost cell can have used.
    InheritsWithoutSkip,
    /// A generation of the index of ended requests is dropped with its first request instead of its last.
    GenerationDroppedEarly,
    /// A job's due time only moves by whole periods, also after a quiet half period.
    JobKeepsPhase,
    /// A start on a terminal counts as one on schedule.
    JobIgnoresTerminal,
    /// A start with another schedule than its job's is skipped as any other.
    JobSkipsOtherSchedule,
    /// A start with another calendar than its job's always runs.
    JobRepeatsOnChange,
    /// A later attempt gets the time of its grant as its scheduled time.
    JobScheduledAtGrant,
    /// The next attempt begins as soon as a run has failed.
    JobRetriesAtOnce,
    /// Standbys, pauses and closing times end only by cluster time.
    JobStandbyOutlastsOutage,
    /// A start that is a little early stands for the last scheduled time.
    JobAllowsNoSkew,
    /// A time that daylight saving skips is never due.
    JobLosesSkippedTime,
    /// A fixed time is due in both of two repeated hours.
    JobRunsInBothHours,
    /// Of two clocks that disagree, the one that is behind sets the time of day.
    JobTrustsSlowClock,
    /// A job makes up for the periods of an outage.
    JobCatchesUp,
    /// A job's period stands still while there is no leader.
    JobCountsInClusterTime,
    /// A job stays done until a clock that was set back has caught up.
    JobWaitsForClock,
    /// A run whose lease expires counts as a success.
    JobDoneByCrash,
    /// The standbys of a job are sent away when its first run fails.
    JobNotTakenOver,
    /// The runs of a period aren't counted.
    JobAttemptsNotCounted,
    /// The first start of a period runs although the last run hasn't ended.
    JobRunsBesideHangingRun,
    /// The standbys of a job stay when it is done.
    JobStandbysStay,
    /// A move leaves the record of a job behind.
    JobStaysInMove,
    /// A forced lock passes on before the deadline of a holder that hasn't let go.
    ForcedPassesEarly,
    /// A new request for any of a pool takes a member that is held, if nobody waits for it.
    PoolTakesHeldMember,
    /// The waiters that need a resource itself are served before those of its pools.
    PlainPassesPool,
    /// The waiters of a pool aren't served when its last member becomes free.
    PoolMemberForgotten,
    /// A retry of a request that has got members of a pool is granted anew.
    PoolRetryTakesMore,
    /// The simulator changes the table or its entries itself. The table only skips its own invariants.
    InSimulator,
}

static BUG: AtomicU8 = AtomicU8::new(Bug::None as u8);

/// Injects the bug into every table of this process.
pub fn inject(bug: Bug) {
    BUG.store(bug as u8, Ordering::Relaxed);
}

static SMALL_PAGES: AtomicBool = AtomicBool::new(false);

/// Makes moves send few records at a time, so that faults strike between their parts.
pub fn use_small_pages() {
    SMALL_PAGES.store(true, Ordering::Relaxed);
}

pub(crate) fn has_small_pages() -> bool {
    SMALL_PAGES.load(Ordering::Relaxed)
}

/// Whether this bug is selected.
pub fn is(bug: Bug) -> bool {
    BUG.load(Ordering::Relaxed) == bug as u8
}

/// The name of a caller in the identity of its requests.
pub(crate) fn name_in_requests(name: &str) -> &str {
    if is(Bug::CallersShareRequests) { "everybody" } else { name }
}

/// Whether the table's own invariants are skipped, so that the simulator has to find the bug.
pub(crate) fn is_unseen() -> bool {
    is(Bug::WakeUpLostUnseen) || BUG.load(Ordering::Relaxed) >= Bug::ReaderBarges as u8
}

/// Whether serving a queue stops too early, after this many grants.
pub(crate) fn loses_wake_up(revision: Revision, grants: usize) -> bool {
    let now_and_then = (is(Bug::WakeUpLost) || is(Bug::WakeUpLostUnseen)) && revision.get().is_multiple_of(3);
    now_and_then || (is(Bug::SecondHeadSleeps) && grants > 0)
}

/// Whether a request passes those that wait.
pub(crate) fn barges(mode: LockMode) -> bool {
    is(Bug::ReaderBarges) && mode == LockMode::Shared
}

/// Whether a waiter of a pool isn't served at this member.
pub(crate) fn passes_over_pool(member: &ResourceName, locks: &LockSet) -> bool {
    is(Bug::PoolMemberForgotten) && locks.resources().last() == Some(member)
}
