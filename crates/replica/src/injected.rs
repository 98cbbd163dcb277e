//! Injected bugs of a replica, and hooks through which the simulator observes it.
//!
//! Compiled only with `--cfg kunci_inject`. Until a bug is selected, a replica behaves as in the product.

use kunci_core::LockTable;
use kunci_core::access::AccessState;
use kunci_core::command::{Command, Entry};
use kunci_core::reply::{AppliedEntry, Reply};
use kunci_types::{ClusterTime, LogIndex, NodeId, Owner, RaftTerm, SessionSecret};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

pub use crate::storage::log_store::record_content::{RecordContent, record};

/// The behaviour that a bug may replace. The default methods behave as the product.
pub trait Injected {
    /// Applies a committed entry.
    fn apply(&self, table: &mut LockTable, entry: &Entry) -> AppliedEntry {
        table.apply(entry)
    }

    /// Returns the table to use in place of one that was just restored from a snapshot.
    fn restored(&self, table: LockTable) -> LockTable {
        table
    }

    /// Answers a command at once, from this node's own table.
    fn answers_alone(&self, _table: &LockTable, _command: &Command) -> Option<LocalAnswer> {
        None
    }

    /// The access rules that the node enforces, given the real ones.
    fn knows_access(&self, access: &AccessState) -> AccessState {
        access.clone()
    }

    /// The table that a read uses instead of the current one.
    fn looks_at(&self, _table: &LockTable) -> Option<LockTable> {
        None
    }
}

/// An answer that was given without a quorum.
pub struct LocalAnswer {
    /// The reply; `None` means that the outcome is unknown.
    pub reply: Option<Reply>,
    /// Whether the command is proposed all the same.
    pub is_proposed: bool,
}

/// A bug in the replica's code outside the lock table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Bug {
    /// None.
    #[default]
    None,
    /// A vote is kept in memory alone.
    VoteForgotten,
    /// All nodes but the first say that an entry is on their disks before it is.
    AcknowledgedBeforeSync,
    /// A node that starts after a failed sync only syncs the end of its log, and doesn't write it again.
    PageCacheTrusted,
    /// The leader writes no entry when a lease is due, so the lease ends only with the next entry that is written anyway.
    ExpiryLate,
    /// A new leader doesn't serve for a while.
    TakeOverLate,
    /// The leader counts cluster time by a clock that time daemons slew.
    ClockSlewed,
    /// Cluster time passes in a restored cell that waits for its join.
    ClockRunsBeforeJoin,
    /// A waiting call or an event stream continues after its caller has lost the access right for it.
    RightsOutlived,
    /// A node forwards to the leader what a client wrote into the header that is for members alone.
    ClientHeaderBelieved,
    /// A node of a priority cluster serves from its block of tokens before that is on its disk.
    BlockNotOnDisk,
    /// A node without a state takes the lead.
    EmptyNodePromotes,
    /// A successor takes over before it has the leader's last entry.
    HandOverWithoutWaiting,
    /// When two leaders of a priority cluster hear each other, neither steps down.
    NobodyStepsDown,
    /// A new leader continues after the last token that it has seen, instead of starting its own block of tokens.
    TokensGoOn,
    /// A voter that is alone continues at the revision in its directory, and not at the clock.
    LoneVoterBehindClock,
    /// A leader serves at a feature level below the lowest that it may.
    LowLevelServed,
    /// A leader raises the feature level without asking whether the other members support it.
    LevelRaisedUnasked,
    /// A connection is told the members after its hello, but not when they change.
    MembersAnnouncedOnce,
    /// A write without a request id is carried out however long it was held up.
    LateWriteCarriedOut,
    /// The leader counts the delay of a forwarded write only from its arrival.
    LinkDelayForgotten,
    /// A member that forwards a read confirms the lead, even if it and the leader are no quorum.
    ForwarderWithoutQuorum,
    /// A node answers a ZooKeeper session from a state that is older than the session's last response.
    LocalReadGoesBack,
    /// A node doesn't see its tickets in the entries that it applies.
    TicketOverlooked,
}

/// What the simulator sees of a replica.
pub trait Watching {
    /// An entry is about to be applied.
    fn applies(&self, entry: &EntryToApply<'_>);

    /// The commands of the entry at `index` were applied, with these results, and have left `table`.
    fn applied(&self, index: LogIndex, commands: &[Command], results: &AppliedEntry, table: &LockTable);

    /// This node is about to write a membership to its log. A leader counts by it from now on, although no disk has it yet.
    fn appends_membership(&self, term: RaftTerm, index: LogIndex, voters: &[BTreeSet<NodeId>]);

    /// This node leads, in this term of the consensus library.
    fn leads(&self, term: RaftTerm, node_id: NodeId);
}

/// An entry that is about to be applied.
pub struct EntryToApply<'a> {
    /// The term in which it was proposed.
    pub term: RaftTerm,
    /// Its place in the log.
    pub index: LogIndex,
    /// The place of the entry before it.
    pub after: LogIndex,
    pub commands: &'a [Command],
    /// The state before it.
    pub table: &'a LockTable,
    /// When it is a membership: the sets of voters, of each of which a majority is needed.
    pub voters: Option<Vec<BTreeSet<NodeId>>>,
}

thread_local! {
    static INJECTED: RefCell<Option<Rc<dyn Injected>>> = const { RefCell::new(None) };
    static BUG: Cell<Bug> = const { Cell::new(Bug::None) };
    static WATCHING: RefCell<Option<Rc<dyn Watching>>> = const { RefCell::new(None) };
    static GUARDS: RefCell<BTreeMap<String, SessionSecret>> = const { RefCell::new(BTreeMap::new()) };
}

/// Injects `bug` in every replica of this thread.
pub fn inject_bug(bug: Bug) {
    BUG.set(bug);
}

/// Whether this bug is injected in the replicas of this thread.
pub fn is(bug: Bug) -> bool {
    BUG.get() == bug
}

/// Whether the node of the calling task acknowledges entries before they are on its disk.
pub(crate) fn acknowledges_before_sync() -> bool {
    is(Bug::AcknowledgedBeforeSync)
        && kunci_process::Process::current().is_some_and(|process| !process.name().starts_with("n1."))
}

thread_local! {
    static SLEWED_SINCE: tokio::time::Instant = kunci_process::now();
}

/// The time of a clock that time daemons slew.
pub(crate) fn slewed_clock() -> std::time::Duration {
    kunci_process::now().saturating_duration_since(SLEWED_SINCE.with(|since| *since))
}

/// The time at which a leader acts on `deadline`: an hour late with the bug `ExpiryLate`, otherwise on time.
pub(crate) fn looked_after(deadline: Option<ClusterTime>) -> Option<ClusterTime> {
    deadline.map(|deadline| if is(Bug::ExpiryLate) { deadline.plus_ms(3_600_000) } else { deadline })
}

/// Gives every session that `owner` begins this guard. A simulated client has no ancestors, so it never finds a guardian itself.
pub fn give_guard(owner: &str, guard: SessionSecret) {
    GUARDS.with_borrow_mut(|guards| guards.insert(owner.to_owned(), guard));
}

/// The guard that [`give_guard`] has given to an owner.
pub fn guard_of(owner: &Owner) -> Option<SessionSecret> {
    GUARDS.with_borrow(|guards| guards.get(owner.as_str()).copied())
}

/// Sets the watcher of every replica on this thread.
pub fn watch(watching: Option<Rc<dyn Watching>>) {
    WATCHING.set(watching);
}

/// Calls `look` with the watcher, if there is one.
pub(crate) fn show(look: impl FnOnce(&dyn Watching)) {
    if let Some(watching) = WATCHING.with_borrow(Clone::clone) {
        look(&*watching);
    }
}

/// Shows the watcher an entry that is about to be written, if it is a membership.
pub(crate) fn show_appended(entry: &crate::raft_types::Entry) {
    if let crate::raft_types::Payload::Membership(members) = &entry.payload {
        let (term, index) = (RaftTerm::new(entry.log_id.leader_id.term), LogIndex::new(entry.log_id.index));
        show(|watching| watching.appends_membership(term, index, members.get_joint_config()));
    }
}

/// Injects a bug in every replica of this thread.
pub fn inject(injected: Rc<dyn Injected>) {
    INJECTED.set(Some(injected));
}

/// The access rules that the node enforces: `access`, unless an injected bug replaces them.
pub fn known_access(access: &AccessState) -> AccessState {
    with(|injected| injected.knows_access(access)).unwrap_or_else(|| access.clone())
}

/// Calls `work` with the injected behaviour, if there is any.
pub(crate) fn with<R>(work: impl FnOnce(&dyn Injected) -> R) -> Option<R> {
    let injected = INJECTED.with_borrow(Clone::clone)?;
    Some(work(&*injected))
}
