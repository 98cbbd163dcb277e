//! What a snapshot costs while the locks go on: time for `apply`, and memory.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]
#![expect(unsafe_code, reason = "an allocator that counts can't be written without")]

use kunci_core::LockTable;
use kunci_core::command::{Acquire, Command, Entry, Proof, Release, RequestIdFrom};
use kunci_core::reply::{AcquireReply, Reply};
use kunci_types::{Attempt, Caller, ClusterTime, LeaseId, LockDelay, Owner, RequestId, ResourceName, Wait};
use rustix::time::{ClockId, clock_gettime};
use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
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
        request_id_from: RequestIdFrom::Client,
        ttl: None,
        wait: Wait::Try,
        lock_delay: LockDelay::from_ms(0),
        metadata: None,
        lease_id: LeaseId::from_bytes(lease_id),
        attempt: Attempt::new(number),
    })
}

fn release(number: u64) -> Command {
    let Command::Acquire(acquired) = acquire(number) else { unreachable!("that is what it makes") };
    Command::Release(Release {
        resource: acquired.locks.first().clone(),
        proof: Proof::LeaseId(acquired.lease_id),
        close_for: None,
    })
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

/// At 100,000 held resources neither taking a snapshot nor what it makes the next entries copy holds up an apply
/// for more than 5 ms. The best of a few rounds counts, since a cold cache or page isn't the table's doing; a copy
/// of the state would make every round slow.
#[test]
fn a_snapshot_of_100_000_held_resources_never_holds_up_apply_for_5_ms() {
    let mut table = held(HELD);
    let rounds: Vec<(Duration, Duration)> = (0..5).map(|round| slowest_apply(&mut table, round)).collect();
    println!("snapshot and slowest apply: {rounds:?}");
    let limit = Duration::from_millis(5);
    let taken = rounds.iter().map(|(taken, _)| *taken).min().unwrap();
    let slowest = rounds.iter().map(|(_, slowest)| *slowest).min().unwrap();
    assert!(taken < limit, "a snapshot took {taken:?}: expected less than {limit:?}");
    assert!(slowest < limit, "an apply took {slowest:?}: expected less than {limit:?}");
    table.check();
}

/// Cases C14, C121: names that nobody uses any more cost nothing.
#[test]
fn a_snapshot_takes_no_memory_an_ended_request_100_bytes_and_a_forgotten_one_none() {
    let before = ALLOCATED_BYTES.get();
    let used = || ALLOCATED_BYTES.get().wrapping_sub(before) as u64;
    let mut table = held(HELD);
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

    while let Some(due) = table.next_deadline() {
        table.apply(&Entry::new(due.plus_ms(window_ms), Vec::new()));
    }
    let idle = used();
    println!("bytes of a held lock: {}, of an ended request: {at_first}, later {later}", while_held / HELD);
    assert!(at_first.max(later) <= 100);
    assert!(idle < 64 * 1024, "{idle} bytes are left");
}
