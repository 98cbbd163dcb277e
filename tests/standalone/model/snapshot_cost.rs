//! Measures the memory and the `apply` time that a snapshot costs, and checks that the policy's byte limit bounds memory.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]
#![expect(unsafe_code, reason = "an allocator that counts can't be written without")]

use crate::reference::restored;
use kunci_core::command::{
    Acquire, AskKeys, Command, Entry, LeaseLasts, Proof, Provenance, RaiseFeatureLevel, Release,
    ReleaseReport, RequestIdFrom,
};
use kunci_core::job::{JobStart, Occurrence, ScheduledTime};
use kunci_core::key::tree::{
    ConnectionNumber, TreeAction, TreeCall, TreeCalls, TreeRequest, ZnodeAcl, ZnodeMode, ZnodeWrite,
};
use kunci_core::key::{KeyLife, KeyOperation, KeyRequest, Put, Transaction};
use kunci_core::reply::{AcquireReply, Reply};
use kunci_core::{FeatureLevel, LockTable};
use kunci_types::{
    Attempt, Calendar, Caller, CloseFor, ClusterTime, JobOptions, KeyValue, LeaseId, LockDelay, LockMode,
    LockSet, Metadata, Origin, Owner, Reason, RequestId, ResourceName, Schedule, SecretHash, SessionId, Ttl,
    ValueForm, Wait,
};
use rustix::time::{ClockId, clock_gettime};
use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

const HELD: u64 = 100_000;
const ENTRIES: u64 = 2_000;

struct Counting;

thread_local! {
    /// Each test has a thread of its own. The count wraps around on a thread that frees what another has allocated.
    static ALLOCATED_BYTES: Cell<usize> = const { Cell::new(0) };
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

// SAFETY: every call is passed on to the system's allocator as it came.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATED_BYTES.set(ALLOCATED_BYTES.get().wrapping_add(layout.size()));
        // SAFETY: the caller keeps the contract of `alloc`, which is the same.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        ALLOCATED_BYTES.set(ALLOCATED_BYTES.get().wrapping_sub(layout.size()));
        // SAFETY: the caller keeps the contract of `dealloc`, which is the same.
        unsafe { System.dealloc(pointer, layout) }
    }
}

fn acquire(number: u64) -> Command {
    let owner = Owner::from_log(&format!("worker-{}", number % 500));
    let mut lease_id = [0; 16];
    lease_id[..8].copy_from_slice(&number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes());
    lease_id[8..].copy_from_slice(&number.to_be_bytes());
    Command::Acquire(Acquire {
        locks: ResourceName::from_log(&format!("orders/{}/{number}", number % 97)).into(),
        caller: Caller::Unproven(owner.clone()),
        owner,
        request_id: RequestId::from_log(&format!("{:032x}", u128::from(number) * 0x9e37_79b9_7f4a_7c15)),
        lasts: LeaseLasts::ForTtl,
        job: None,
        request_id_from: RequestIdFrom::Client,
        ttl: None,
        wait: Wait::Try,
        lock_delay: LockDelay::from_ms(0),
        metadata: None,
        lease_id: LeaseId::from_bytes(lease_id),
        attempt: Attempt::new(number),
        session: None,
    })
}

fn release(number: u64) -> Command {
    let Command::Acquire(acquired) = acquire(number) else { unreachable!("that is what it makes") };
    release_of(&acquired, None, None)
}

fn held(count: u64) -> LockTable {
    let mut table = LockTable::new();
    for first in (0..count).step_by(500) {
        let commands = (first..(first + 500).min(count)).map(acquire).collect();
        let applied = table.apply(&Entry::new(ClusterTime::START, commands));
        let granted = |reply: &Reply| matches!(reply, Reply::Acquire(AcquireReply::Granted(_)));
        assert!(applied.replies.iter().all(|reply| granted(&reply.value)));
    }
    table
}

/// Takes a snapshot, serialises it on another thread, and applies entries meanwhile, each of which changes pieces
/// that the snapshot shares. Returns how long taking it took, and the slowest apply.
fn slowest_apply(table: &mut LockTable, round: u64) -> (Duration, Duration) {
    let digest = table.digest();
    let began = worked();
    let snapshot = table.snapshot();
    let taken = worked() - began;
    let writing = std::thread::spawn(move || {
        let bytes: usize = snapshot.chunks().map(|chunk| chunk.len()).sum();
        (bytes, snapshot)
    });
    let mut slowest = Duration::ZERO;
    for entry in 0..ENTRIES {
        // Far apart in the order of names, so that every entry copies other pieces.
        let number = (round * ENTRIES + entry) * 7_919 % HELD;
        let commands = vec![release(number), acquire(HELD + round * ENTRIES + entry)];
        let entry = Entry::new(ClusterTime::START, commands);
        let began = worked();
        table.apply(&entry);
        slowest = slowest.max(worked() - began);
    }
    let (bytes, snapshot) = writing.join().unwrap();
    assert!(bytes > 100 * usize::try_from(HELD).unwrap());
    assert_eq!(snapshot.digest(), digest, "the frozen state doesn't change with the table");
    (taken, slowest)
}

/// How long this thread has had a processor: what others do on the machine doesn't count.
fn worked() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap()
}

/// With 100,000 held resources, a snapshot costs no `apply` anything like a pass over the whole state, neither when it is taken nor by
/// the copying that it causes in later entries. The best of a few rounds counts, since a cold cache or page isn't the table's fault.
#[test]
fn a_snapshot_of_100_000_held_resources_never_copies_the_whole_state_at_once() {
    let mut table = held(HELD);
    let rounds: Vec<(Duration, Duration)> = (0..5).map(|round| slowest_apply(&mut table, round)).collect();
    println!("snapshot and slowest apply: {rounds:?}");
    let began = worked();
    table.digest();
    let whole = worked() - began;
    let taken = rounds.iter().map(|(taken, _)| *taken).min().unwrap();
    let slowest = rounds.iter().map(|(_, slowest)| *slowest).min().unwrap();
    assert!(taken.max(slowest) < whole / 5, "{taken:?} and {slowest:?}, and {whole:?} for the whole state");
    table.check();
}

/// Names that nobody uses any more take no memory.
#[test]
fn a_snapshot_takes_no_memory_an_ended_request_60_bytes_and_a_forgotten_one_none() {
    let before = ALLOCATED_BYTES.get();
    let used = || ALLOCATED_BYTES.get().wrapping_sub(before) as u64;
    let mut table = held(HELD);
    table.apply(&Entry::new(
        ClusterTime::START,
        vec![Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FeatureLevel::new(8) })],
    ));
    let while_held = used();
    let snapshot = table.snapshot();
    assert_eq!(used(), while_held, "a snapshot shares all");
    drop(snapshot);

    for first in (0..HELD).step_by(500) {
        table.apply(&Entry::new(ClusterTime::START, (first..first + 500).map(release).collect()));
    }
    let at_first = used() / HELD;
    // The retry window moves on, twice its length: old outcomes leave the indexes while new ones enter.
    let window_ms = table.policy().retry_window_ms;
    for number in HELD..3 * HELD {
        table.apply(&Entry::new(
            ClusterTime::from_ms(number * window_ms / HELD),
            vec![acquire(number), release(number)],
        ));
    }
    assert_eq!(table.request_count(), HELD);
    let later = used() / HELD;
    assert_eq!(table.state_bytes(), 64 * HELD);

    while let Some(due) = table.next_deadline() {
        table.apply(&Entry::new(due.plus_ms(window_ms), Vec::new()));
    }
    let idle = used();
    println!("bytes of a held lock: {}, of an ended request: {at_first}, later {later}", while_held / HELD);
    assert!(at_first.max(later) <= 60);
    assert!(idle < 64 * 1024, "{idle} bytes are left");
}

/// A table whose memory is compared with the bytes that it counts.
struct Measured {
    table: LockTable,
    before: usize,
}

impl Measured {
    const RECORDS: u32 = 1_000;

    fn new() -> Self {
        Self { table: LockTable::new(), before: ALLOCATED_BYTES.get() }
    }

    fn at(level: FeatureLevel) -> Self {
        let (mut measured, raise) = (Self::new(), Command::RaiseFeatureLevel(RaiseFeatureLevel { level }));
        measured.table.apply(&Entry::new(ClusterTime::START, vec![raise]));
        measured
    }

    fn taken_and_counted(&self) -> (u64, u64) {
        (ALLOCATED_BYTES.get().wrapping_sub(self.before) as u64, self.table.state_bytes())
    }

    /// Applies a command for each number, each from its own address.
    fn apply_all(&mut self, at_ms: u64, command: impl Fn(u64) -> Option<Command>) {
        for number in 0..Self::RECORDS {
            let address = SocketAddr::from((Ipv4Addr::from(number), 7));
            let commands = Vec::from_iter(command(number.into()));
            let origins = vec![Origin::at(Some(address.into())); commands.len()];
            let entry = Entry::new(ClusterTime::from_ms(at_ms), commands);
            self.table.apply(&Entry { provenance: Provenance::new(None, origins), ..entry });
        }
    }

    /// Applies such commands, and compares the table's memory with the bytes that it counts. Returns the counted bytes.
    fn step(&mut self, what: &str, at_ms: u64, command: impl Fn(u64) -> Option<Command>) -> u64 {
        let (taken_before, counted_before) = self.taken_and_counted();
        self.apply_all(at_ms, command);
        let (taken, counted) = self.taken_and_counted();
        let figures = format!("{what}: {taken} bytes are taken, and {counted} counted");
        assert!(taken <= counted && counted <= 3 * taken, "{figures}");
        if counted > counted_before {
            assert!(taken - taken_before <= counted - counted_before, "{figures}, from {taken_before}");
        }
        counted
    }
}

/// The `turn`th request for the locks of `number`. Each lock is a namespace, and each text is filled up to `length` or its limit.
fn long_acquire(number: u64, turn: u64, (length, locks, mode): (usize, u64, LockMode)) -> Acquire {
    let Command::Acquire(usual) = acquire(2 * number + turn) else { unreachable!("that is what it makes") };
    let text = |text: String, max: usize| format!("{text:_<0$}", length.min(max));
    let name = |lock| ResourceName::from_log(&text(format!("{number:b}.{lock:b}"), ResourceName::BYTES_MAX));
    let owner = Owner::from_log(&text(turn.to_string(), Owner::BYTES_MAX));
    Acquire {
        locks: LockSet::new((0..locks).map(name).collect(), mode).unwrap(),
        caller: Caller::Unproven(owner.clone()),
        owner,
        request_id: RequestId::from_log(&text(number.to_string(), RequestId::BYTES_MAX)),
        wait: Wait::UpToMs(60_000),
        lock_delay: LockDelay::from_ms(60_000),
        metadata: Some(Metadata::parse(&text(String::new(), Metadata::BYTES_MAX)).unwrap()),
        ..usual
    }
}

/// The records share as little as they can, and the names branch in two at every step of the tries.
#[test]
fn leases_waiters_and_delays_take_no_more_memory_than_the_policy_counts() {
    let kinds = [(1, LockMode::Exclusive), (16, LockMode::Exclusive), (1, LockMode::Shared)];
    for shape in [1, 1_024].into_iter().flat_map(|length| kinds.map(|(locks, mode)| (length, locks, mode))) {
        let mut measured = Measured::new();
        let mut step = |what, at_ms, command: &dyn Fn(u64) -> Option<Command>| {
            measured.step(&format!("{what} {shape:?}"), at_ms, command)
        };
        step("first", 0, &|number| Some(Command::Acquire(long_acquire(number, 0, shape))));
        let both = step("second", 0, &|number| Some(Command::Acquire(long_acquire(number, 1, shape))));
        let released =
            step("released", 0, &|number| Some(release_of(&long_acquire(number, 0, shape), None, None)));
        let delayed = step("delayed", 30_000, &|_| None);
        step("ended", 90_000, &|_| None);
        assert!(both > released && released == delayed, "nothing needs room after its acquire");
    }
}

/// Each waiter is alone with its list, of which only one member is held.
#[test]
fn the_waiters_of_pools_take_no_more_memory_than_the_policy_counts() {
    for (length, members) in [(1, 1), (1, 16), (1_024, 16)] {
        let mut measured = Measured::new();
        let acquire =
            |number, turn, members| long_acquire(number, turn, (length, members, LockMode::Exclusive));
        measured.step("held", 0, |number| Some(Command::Acquire(acquire(number, 0, 1))));
        measured.step("waiting", 0, |number| {
            let all = acquire(number, 1, members);
            let locks = LockSet::any(all.locks.resources().to_vec(), members).unwrap();
            Some(Command::Acquire(Acquire { locks, ..all }))
        });
        assert_eq!(measured.table.contended_count(), u64::from(Measured::RECORDS) * members);
    }
}

const PERIOD_MS: u64 = 1_000_000;

/// The `turn`th start of a job in a period. From feature level 10 it has a calendar, whose texts are filled up as the others are.
fn long_start(number: u64, (turn, period): (u64, u64), length: usize, level: FeatureLevel) -> Acquire {
    let (ms, next_ms) = (period * PERIOD_MS, (period + 1) * PERIOD_MS);
    let mut start = JobStart::new(JobOptions::of(Schedule::Every(PERIOD_MS)), ms);
    if level >= FeatureLevel::SCHEDULES {
        let [cron, tz] =
            [Calendar::CRON_BYTES_MAX, Calendar::TZ_BYTES_MAX].map(|max| "*".repeat(length.min(max)));
        start.options.schedule = Schedule::Calendar(Calendar::from_log(&cron, &tz));
        start.occurrence = Some(Occurrence {
            previous_ms: 0,
            scheduled: ScheduledTime { ms, offset_s: 0 },
            ends_ms: next_ms,
            next_ms,
            overdue_ms: next_ms,
            pattern: 0,
        });
    }
    let acquire = long_acquire(number, turn, (length, 1, LockMode::Exclusive));
    Acquire { job: Some(start.into()), lock_delay: LockDelay::from_ms(0), metadata: None, ..acquire }
}

fn release_of(acquire: &Acquire, close_for: Option<CloseFor>, report: Option<ReleaseReport>) -> Command {
    let (resource, proof) = (acquire.locks.first().clone(), Proof::LeaseId(acquire.lease_id));
    Command::Release(Release { resource, proof, close_for, session: None, report: report.map(Box::new) })
}

/// Each run has another owner, and only the first succeeds. At the end only the records of the jobs are left. In a table from a
/// snapshot, they share no texts.
#[test]
fn jobs_take_no_more_memory_than_the_policy_counts() {
    let kinds = [(FeatureLevel::JOBS, 2), (FeatureLevel::SCHEDULES, 2), (FeatureLevel::SCHEDULES, 11)];
    for (length, (level, runs)) in
        [1, 24, 1_024].into_iter().flat_map(|length| kinds.map(|kind| (length, kind)))
    {
        let mut measured = Measured::at(level);
        for turn in 0..runs {
            let (at_ms, start) = (turn * PERIOD_MS, |number| long_start(number, (turn, turn), length, level));
            measured.apply_all(at_ms, |number| Some(Command::Acquire(start(number))));
            measured.apply_all(at_ms, |number| {
                let cause = Some(Reason::from_log(&"c".repeat(length.min(Reason::BYTES_MAX))));
                let report = Some(ReleaseReport { time_of_day_ms: at_ms, cause });
                let close_for = (turn == 0).then_some(CloseFor::from_ms(0));
                Some(release_of(&start(number), close_for, report.filter(|_| level > FeatureLevel::JOBS)))
            });
        }
        let what = format!("{runs} runs at level {level}, with texts of {length} bytes");
        measured.step(&what, runs * PERIOD_MS, |_| None);
        measured.table = restored(&measured.table);
        measured.step(&format!("{what}, from a snapshot"), runs * PERIOD_MS, |_| None);

        let jobs = measured.table.view().jobs("", None, usize::MAX, 0);
        let with_runs = jobs.iter().filter(|job| job.last_success.is_some() && job.last_failure.is_some());
        assert_eq!((with_runs.count(), measured.table.request_count()), (Measured::RECORDS as usize, 0));
        let kept = measured.table.view().job(&jobs[0].resource, 0).unwrap().runs.unwrap();
        assert_eq!(kept.len() as u64, runs.min(10));
    }
}

#[test]
fn standbys_take_no_more_memory_than_the_policy_counts() {
    for length in [1, 24, 1_024] {
        let mut measured = Measured::at(FeatureLevel::SCHEDULES);
        for (turn, what) in [(0, "runs"), (1, "standbys")] {
            let start = |number| long_start(number, (turn, 1), length, FeatureLevel::SCHEDULES);
            measured.step(&format!("{what} {length}"), 0, |number| Some(Command::Acquire(start(number))));
        }
        assert_eq!(measured.table.waiter_count(), u64::from(Measured::RECORDS));
    }
}

/// The delays outlast the records of their requests.
#[test]
fn closing_times_with_a_time_of_day_take_no_more_memory_than_the_policy_counts() {
    for length in [1, 24, 1_024] {
        let mut measured = Measured::at(FeatureLevel::SCHEDULES);
        let acquire = |number| long_acquire(number, 0, (length, 1, LockMode::Exclusive));
        measured.step("held", 0, |number| Some(Command::Acquire(acquire(number))));
        measured.step(&format!("closed {length}"), 0, |number| {
            let report = ReleaseReport { time_of_day_ms: PERIOD_MS, cause: None };
            Some(release_of(&acquire(number), Some(CloseFor::from_ms(2 * PERIOD_MS)), Some(report)))
        });
        measured.step(&format!("only closed {length}"), PERIOD_MS, |_| None);
        let closed = measured.table.view().list("", None, usize::MAX).len();
        assert_eq!((closed, measured.table.request_count()), (Measured::RECORDS as usize, 0));
    }
}

#[test]
fn keys_take_no_more_memory_than_the_policy_counts() {
    let ask = |request| Command::Keys(AskKeys { caller: None, request });
    let session = |number: u64| SessionId::new(number + 1).unwrap();
    for length in [1, ResourceName::BYTES_MAX] {
        let mut measured = Measured::new();
        // Sessions have a limit of their own.
        let begin = |number| ask(KeyRequest::BeginSession { id: session(number), ttl: Ttl::from_ms(9_000) });
        measured
            .table
            .apply(&Entry::new(ClusterTime::START, (0..Measured::RECORDS.into()).map(begin).collect()));
        measured.before = ALLOCATED_BYTES.get();

        measured.step("keys", 0, |number| {
            let put = Put {
                name: ResourceName::from_log(&format!("{number:_<length$b}")),
                value: KeyValue::from_log(ValueForm::Plain, &[0; KeyValue::BYTES_MAX]),
                life: KeyLife::Session(session(number)),
            };
            let (owner, then) =
                (Owner::from_log(&"o".repeat(Owner::BYTES_MAX)), vec![KeyOperation::Put(put)]);
            Some(ask(KeyRequest::Transact(Transaction {
                owner,
                compares: Vec::new(),
                then,
                otherwise: Vec::new(),
            })))
        });
    }
}

#[test]
fn znodes_take_no_more_memory_than_the_policy_counts() {
    let ask = |number: u64, action| {
        let request = KeyRequest::Tree(TreeRequest { session: SessionId::new(number + 1).unwrap(), action });
        Command::Keys(AskKeys { caller: None, request })
    };
    for length in [1, ResourceName::BYTES_MAX - 2] {
        let mut measured = Measured::new();
        let begin =
            TreeAction::Begin { password: SecretHash::from_bytes([1; 16]), timeout: Ttl::from_ms(9_000) };
        let begins = (0..Measured::RECORDS.into()).map(|number| ask(number, begin.clone()));
        measured.table.apply(&Entry::new(ClusterTime::START, begins.collect()));
        measured.before = ALLOCATED_BYTES.get();

        for (mode, suffix) in [(ZnodeMode::Container, ""), (ZnodeMode::Ephemeral, "/e")] {
            measured.step("znodes", 0, |number| {
                let name = ResourceName::from_log(&format!("{number:_<length$b}{suffix}"));
                let create = ZnodeWrite::Create(
                    Some(KeyValue::from_log(ValueForm::Plain, &[0; 100])),
                    mode,
                    ZnodeAcl::OPEN,
                );
                let calls = TreeCalls {
                    identities: Vec::new(),
                    owner: Owner::from_log("o"),
                    wall_ms: 0,
                    calls: vec![TreeCall::Write(vec![(name, create)])],
                };
                Some(ask(number, TreeAction::Run(ConnectionNumber(1), calls)))
            });
        }
        assert_eq!(measured.table.znode_count(), 2 * u64::from(Measured::RECORDS));
        measured.step("empty containers", 10_000, |_| None);
    }
}
