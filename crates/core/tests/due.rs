//! Tests how much overdue work one entry does, and the answers while some of it is still pending.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use kunci_core::command::{
    Acquire, AskKeys, CloseResources, Command, Entry, ForceRelease, Handover, LeaseLasts, OpenResources,
    Proof, RaiseFeatureLevel, Release, Renew, Renewal, RequestIdFrom, SetPolicy, Transfer,
};
use kunci_core::event::{EventKind, ResourceChange};
use kunci_core::key::{KeyOperation, KeyRequest, KeySelection, Transaction};
use kunci_core::reply::{
    AcquireRefusal, AcquireReply, AppliedEntry, ForceReleaseReply, HoldLimit, LeaseEnd, NotHolder, Obstacle,
    ReleaseReply, RenewReply, Reply, TransferReply,
};
use kunci_core::{DUE_PER_ENTRY_MAX, FeatureLevel, LockTable, Restore};
use kunci_types::{
    Attempt, Caller, CloseFor, ClosureId, ClusterPolicy, ClusterTime, LeaseId, LockDelay, LockMode, LockSet,
    Owner, Reason, RequestId, ResourceName, ResourceScope, Ttl, Wait,
};

const TTL_MS: u64 = 10_000;
const LONG_WAIT: Wait = Wait::UpToMs(60_000);

fn name(number: usize) -> ResourceName {
    ResourceName::from_log(&format!("r{number:05}"))
}

fn lease_id(number: usize) -> LeaseId {
    LeaseId::from_bytes((number as u128).to_be_bytes())
}

/// An acquire, by a different client for each number.
fn acquire(number: usize, locks: impl Into<LockSet>, wait: Wait) -> Command {
    let owner = Owner::from_log(&format!("w{number}"));
    Command::Acquire(Acquire {
        locks: locks.into(),
        caller: Caller::Unproven(owner.clone()),
        owner,
        request_id: RequestId::from_log("q"),
        lasts: LeaseLasts::ForTtl,
        job: None,
        request_id_from: RequestIdFrom::Client,
        ttl: Some(Ttl::from_ms(TTL_MS)),
        wait,
        lock_delay: LockDelay::from_ms(0),
        metadata: None,
        lease_id: lease_id(number),
        attempt: Attempt::new(number as u64),
        session: None,
    })
}

fn at(table: &mut LockTable, ms: u64, commands: Vec<Command>) -> AppliedEntry {
    let applied = table.apply(&Entry::new(ClusterTime::from_ms(ms), commands));
    table.check();
    applied
}

fn reply(table: &mut LockTable, ms: u64, command: Command) -> Reply {
    at(table, ms, vec![command]).replies.remove(0).value
}

fn expired(applied: &AppliedEntry) -> usize {
    let is_expiry =
        |kind: &EventKind| matches!(kind, EventKind::Resource { change: ResourceChange::Expired { .. }, .. });
    applied.events.iter().filter(|event| is_expiry(&event.kind)).count()
}

/// The numbers of the waiters that an entry has granted.
fn granted(applied: &AppliedEntry) -> Vec<usize> {
    let grants =
        applied.answers.iter().filter(|answer| matches!(answer.reply.value, AcquireReply::Granted(_)));
    grants.map(|answer| usize::try_from(answer.attempt.get()).unwrap()).collect()
}

fn restored(table: &LockTable) -> LockTable {
    let mut restore = Restore::default();
    for chunk in table.snapshot().chunks() {
        restore.chunk(&chunk).unwrap();
    }
    restore.finish().unwrap()
}

fn shared(number: usize) -> LockSet {
    LockSet::one(name(number), LockMode::Shared)
}

fn close(prefix: &str, close_for: Option<CloseFor>) -> Command {
    let (id, scope) = (ClosureId::from_log(prefix), ResourceScope::prefix(prefix).unwrap());
    Command::Close(CloseResources { id, scope, reason: Reason::from_log("why"), close_for })
}

fn open(prefix: &str) -> Command {
    let (id, scope) = (ClosureId::from_log(prefix), ResourceScope::prefix(prefix).unwrap());
    Command::Open(OpenResources::Closure { id, scope })
}

fn holders_max(table: &LockTable, holders_per_resource_max: u64) -> Command {
    let policy = ClusterPolicy { holders_per_resource_max, ..ClusterPolicy::default() };
    Command::SetPolicy(SetPolicy::new(table.policy_revision(), policy))
}

/// A table in which `commands` ran at time 0, and then client n queued for resource n, for each n below `count`.
fn waited_for(count: usize, mut commands: Vec<Command>) -> LockTable {
    let mut table = LockTable::new();
    commands.extend((0..count).rev().map(|number| acquire(number, shared(number), LONG_WAIT)));
    at(&mut table, 0, commands);
    assert_eq!(table.waiter_count(), count as u64);
    table
}

/// Applies `commands`, then empty entries until no overdue work is left. Returns the waiters that each entry granted.
fn granted_by_entry(table: &mut LockTable, ms: u64, commands: Vec<Command>) -> Vec<Vec<usize>> {
    let mut entries = vec![granted(&at(table, ms, commands))];
    while table.is_behind() {
        assert!(entries.len() < 100, "time doesn't catch up");
        entries.push(granted(&at(table, ms, Vec::new())));
    }
    entries
}

/// A table in which client n has held resource n since time 0, for each n below `count`.
fn held(count: usize) -> LockTable {
    let mut table = LockTable::new();
    let commands = (0..count).map(|number| acquire(number, name(number), Wait::Try)).collect();
    at(&mut table, 0, commands);
    assert_eq!(table.held_count(), count as u64);
    table
}

#[test]
fn leases_that_end_together_end_over_several_entries_in_order() {
    let count = 2 * DUE_PER_ENTRY_MAX + 10;
    let mut table = held(count);
    let mut ended = Vec::new();
    for left in [DUE_PER_ENTRY_MAX + 10, 10, 0] {
        let applied = at(&mut table, TTL_MS, Vec::new());
        ended.extend(applied.events.into_iter().filter_map(|event| match event.kind {
            EventKind::Resource { resource, .. } => Some(resource),
            _ => None,
        }));
        assert_eq!(table.held_count(), left as u64);
        assert_eq!(table.is_behind(), left > 0);
    }
    assert!(ended.into_iter().eq((0..count).map(name)));
    // The same limit per entry applies to forgetting ended requests.
    let window_ms = table.policy().retry_window_ms;
    for left in [DUE_PER_ENTRY_MAX + 10, 10, 0] {
        at(&mut table, TTL_MS + window_ms, Vec::new());
        assert_eq!(table.request_count(), left as u64);
    }
}

#[test]
fn from_level_7_an_entry_with_few_commands_ends_fewer_leases() {
    let before = held(DUE_PER_ENTRY_MAX + 1);
    for (level, commands, ended) in
        [(6, 0, 4_096), (7, 0, 1_024), (7, 256, 1_024), (7, 512, 2_048), (7, 2_048, 4_096)]
    {
        let mut table = before.clone();
        at(
            &mut table,
            0,
            vec![Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FeatureLevel::new(level) })],
        );
        let others = (10_000..10_000 + commands).map(|number| acquire(number, name(number), Wait::Try));
        assert_eq!(
            expired(&at(&mut table, TTL_MS, others.collect())),
            ended,
            "level {level}, {commands} commands"
        );
    }
}

#[test]
fn each_operation_of_a_transaction_lets_its_entry_end_more_leases() {
    let (mut table, owner) = (held(DUE_PER_ENTRY_MAX), Owner::from_log("w"));
    at(
        &mut table,
        0,
        vec![Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FeatureLevel::SHORT_ENTRIES })],
    );
    let then = (10_000..10_064).map(|number| KeyOperation::Delete(KeySelection::One(name(number)))).collect();
    let transaction = Transaction { owner, compares: Vec::new(), then, otherwise: Vec::new() };
    let asked = AskKeys { caller: None, request: KeyRequest::Transact(transaction) };
    assert_eq!(expired(&at(&mut table, TTL_MS, vec![Command::Keys(asked); 8])), 2_048);
}

#[test]
fn an_overdue_lease_expires_before_an_acquire_or_a_release_can_see_it() {
    let last = DUE_PER_ENTRY_MAX + 9;
    let mut table = held(last + 1);
    let proof = |number| Proof::LeaseId(lease_id(number));
    // In the entry in which a lease is due, its renewal is applied before its expiry.
    let renewal = Renewal { resource: name(last), proof: proof(last), ttl: None };
    let renew = Command::Renew(Renew { leases: vec![renewal] });
    let renewed =
        RenewReply::Renewed { remaining_ms: TTL_MS, hold_limit: HoldLimit::NotReached, queue_length: 0 };
    assert_eq!(reply(&mut table, TTL_MS, renew.clone()), Reply::Renew(vec![renewed]));

    let mut table = held(last + 1);
    let token =
        |table: &mut LockTable, number| match reply(table, 0, acquire(number, name(number), Wait::Try)) {
            Reply::Acquire(AcquireReply::Granted(grant)) => grant.token,
            other => panic!("{other:?}"),
        };
    let (forced, retried) = (token(&mut table, last - 2), token(&mut table, last - 3));
    let release = Release {
        resource: name(last - 1),
        proof: proof(last - 1),
        close_for: None,
        session: None,
        report: None,
    };
    let force = ForceRelease {
        resource: name(last - 2),
        token: forced,
        reason: Reason::from_log("why"),
        handover: Handover::Now,
    };
    let commands = vec![
        acquire(last + 1, name(last), Wait::Try),
        Command::Release(release),
        Command::ForceRelease(force),
        acquire(last - 3, name(last - 3), Wait::Try),
    ];
    let applied = at(&mut table, TTL_MS, commands);
    assert_eq!(expired(&applied), DUE_PER_ENTRY_MAX + 4);
    assert!(table.is_behind());
    let replies: Vec<Reply> = applied.replies.into_iter().map(|reply| reply.value).collect();
    assert!(
        matches!(&replies[0], Reply::Acquire(AcquireReply::Granted(grant)) if grant.remaining_ms == TTL_MS)
    );
    let not_holder = NotHolder::Ended(LeaseEnd::Expired);
    assert_eq!(replies[1], Reply::Release(ReleaseReply::NotHolder(not_holder)));
    assert_eq!(replies[2], Reply::ForceRelease(ForceReleaseReply::NotHeld));
    let ended = AcquireRefusal::LeaseEnded { how: LeaseEnd::Expired, token: retried };
    assert_eq!(replies[3], Reply::Acquire(AcquireReply::Refused(ended)));
    // The client whose lease has ended is no longer the holder, although the next client's lease exists.
    assert_eq!(reply(&mut table, TTL_MS, renew), Reply::Renew(vec![RenewReply::NotHolder(not_holder)]));
}

#[test]
fn a_resource_that_is_released_goes_to_nobody_whose_wait_is_over() {
    let mut table = held(2);
    let (over, long_wait) = (1_000, 9_999);
    let mut waits: Vec<Command> =
        (0..over).map(|number| acquire(10 + number, name(0), Wait::UpToMs(5_000))).collect();
    waits.push(acquire(long_wait, name(0), Wait::UpToMs(9_000)));
    at(&mut table, 0, waits);
    table.set_due_max(1);
    let release = Release {
        resource: name(0),
        proof: Proof::LeaseId(lease_id(0)),
        close_for: None,
        session: None,
        report: None,
    };
    let applied = at(&mut table, 5_000, vec![Command::Release(release)]);
    assert_eq!(applied.answers.len(), over + 1);
    assert_eq!(granted(&applied), [long_wait]);
}

#[test]
fn waiters_that_stayed_away_are_detached_over_several_entries() {
    let mut table = held(20);
    let waits = (0..20).flat_map(|resource| {
        (0..500)
            .map(move |number| acquire(1_000 * (resource + 1) + number, name(resource), Wait::UpToMs(60_000)))
    });
    at(&mut table, 0, waits.collect());
    at(&mut table, 1, vec![Command::TakeOver]);
    // One waiter reconnects in time, and stays attached.
    at(&mut table, 2, vec![acquire(20_499, name(19), Wait::UpToMs(60_000))]);
    let mut attached = Vec::new();
    for _ in 0..3 {
        at(&mut table, 2_001, Vec::new());
        let count =
            |number| table.view().queue(&name(number)).iter().filter(|waiter| waiter.attached).count();
        attached.push((0..20).map(count).sum::<usize>());
    }
    assert_eq!(attached, [10_000 - DUE_PER_ENTRY_MAX, 10_000 - 2 * DUE_PER_ENTRY_MAX, 1]);
    assert!(!table.is_behind());
}

#[test]
fn every_lease_gets_its_grace_from_a_takeover_however_many_there_are() {
    let count = 3 * DUE_PER_ENTRY_MAX;
    let mut table = held(count);
    // A new leader takes over 1 ms before all the leases end.
    at(&mut table, TTL_MS - 1, vec![Command::TakeOver]);
    assert!(table.is_behind());
    // An acquire asks for the last resource before the table has extended its lease by the grace.
    let last = reply(&mut table, TTL_MS, acquire(count, name(count - 1), Wait::Try));
    let Reply::Acquire(AcquireReply::Refused(AcquireRefusal::Blocked {
        by: Obstacle::Held(held_by), ..
    })) = last
    else {
        panic!("{last:?}")
    };
    assert_eq!(held_by.remaining_ms, TTL_MS - 1);
    for _ in 0..3 {
        assert_eq!(expired(&at(&mut table, TTL_MS, Vec::new())), 0);
    }
    assert!(!table.is_behind());
    assert_eq!(expired(&at(&mut table, 2 * TTL_MS - 2, Vec::new())), 0);
    assert_eq!(expired(&at(&mut table, 2 * TTL_MS - 1, Vec::new())), DUE_PER_ENTRY_MAX);
}

#[test]
fn an_open_grants_over_several_entries_in_order_and_goes_on_after_a_restart() {
    let count = 2 * DUE_PER_ENTRY_MAX + 10;
    let mut table = waited_for(count, vec![close("r", None)]);
    let mut entries = vec![granted(&at(&mut table, 1, vec![open("r")]))];
    entries.extend(granted_by_entry(&mut restored(&table), 1, Vec::new()));
    assert!(entries.iter().all(|grants| (1..=DUE_PER_ENTRY_MAX).contains(&grants.len())));
    assert!(entries.concat().into_iter().eq(0..count));
}

#[test]
fn the_end_of_a_closure_and_room_for_more_holders_grant_over_several_entries() {
    let timed = waited_for(20, vec![close("r", Some(CloseFor::from_ms(1)))]);
    let mut holders = vec![holders_max(&LockTable::new(), 1)];
    holders.extend((0..20).map(|number| acquire(100 + number, shared(number), Wait::Try)));
    let full = waited_for(20, holders);
    for (commands, mut table) in [(Vec::new(), timed), (vec![holders_max(&full, 2)], full)] {
        table.set_due_max(4);
        let entries = granted_by_entry(&mut table, 1, commands);
        assert!(entries.iter().all(|grants| grants.len() <= 4), "{entries:?}");
        assert!(entries.concat().into_iter().eq(0..20), "{entries:?}");
    }
}

/// One queue is always served completely, but its grants count against the entry's limit. So one entry doesn't serve many full
/// queues.
#[test]
fn the_readers_that_time_grants_count_as_its_work() {
    let mut closed = LockTable::new();
    at(&mut closed, 0, vec![close("r", None)]);
    for (mut table, commands) in [(closed, vec![open("r")]), (held(10), Vec::new())] {
        at(&mut table, 0, (100..200).map(|number| acquire(number, shared(number % 10), LONG_WAIT)).collect());
        table.set_due_max(10);
        let entries = granted_by_entry(&mut table, TTL_MS, commands);
        assert!(entries.iter().all(|grants| grants.len() <= 20), "{entries:?}");
        assert_eq!(entries.concat().len(), 100);
    }
}

#[test]
fn the_waits_that_a_hand_off_ends_count_as_the_work_of_time() {
    let mut table = LockTable::new();
    // At each resource a reader holds, a writer waits, and ten readers wait behind it.
    let locks = |number| if number / 10 == 1 { name(number % 10).into() } else { shared(number % 10) };
    at(&mut table, 0, (0..120).map(|number| acquire(number, locks(number), Wait::UpToMs(1))).collect());
    table.set_due_max(10);
    assert_eq!(at(&mut table, 1, Vec::new()).answers.len(), 11);
}

#[test]
fn a_second_open_forgets_no_queue_of_the_first() {
    for prefixes in [["r0000", "r0001"], ["r0001", "r0000"]] {
        let mut table = waited_for(20, prefixes.map(|prefix| close(prefix, None)).to_vec());
        table.set_due_max(3);
        granted_by_entry(&mut table, 1, prefixes.map(open).to_vec());
        assert_eq!(table.held_count(), 20);
    }
}

#[test]
fn nobody_passes_a_waiter_that_an_open_has_not_reached() {
    let mut table = waited_for(20, vec![close("r", None)]);
    table.set_due_max(1);
    let entries = granted_by_entry(&mut table, 1, vec![open("r"), acquire(100, name(19), LONG_WAIT)]);
    assert_eq!(entries.concat().len(), 20);
    assert_eq!(table.view().queue(&name(19))[0].owner.as_str(), "w100");
}

/// Ten readers of one resource since time 0, in a table that makes only one overdue change in each entry.
fn read_by_ten() -> LockTable {
    let mut table = LockTable::new();
    at(&mut table, 0, (0..10).map(|number| acquire(number, shared(0), Wait::Try)).collect());
    table.set_due_max(1);
    table
}

#[test]
fn a_writer_follows_the_last_of_the_readers_that_end_together() {
    let mut table = read_by_ten();
    at(&mut table, 0, vec![acquire(100, name(0), LONG_WAIT)]);
    let entries = granted_by_entry(&mut table, TTL_MS, Vec::new());
    assert_eq!(entries.iter().position(|grants| *grants == [100]), Some(9));
}

#[test]
fn no_command_meets_one_of_several_holders_past_its_end() {
    let owner = Owner::from_log("next");
    let transfer = Transfer {
        resource: name(0),
        lease_id: lease_id(9),
        request_id: RequestId::from_log("t"),
        to_caller: Caller::Unproven(owner.clone()),
        to_owner: owner,
        ttl: None,
        new_lease_id: lease_id(100),
    };
    let refused = Reply::Transfer(TransferReply::NotHolder(NotHolder::Ended(LeaseEnd::Expired)));
    assert_eq!(reply(&mut read_by_ten(), TTL_MS, Command::Transfer(transfer)), refused);
    // None of the expired readers blocks a new request, and a new reader doesn't inherit their fence epoch.
    let several = LockSet::several(vec![ResourceName::from_log("a"), name(0)]).unwrap();
    for locks in [name(0).into(), shared(0), several] {
        let found = reply(&mut read_by_ten(), TTL_MS, acquire(100, locks, Wait::Try));
        assert!(
            matches!(&found, Reply::Acquire(AcquireReply::Granted(grant)) if grant.fence_epoch == grant.token),
            "{found:?}"
        );
    }
}

#[test]
fn each_of_several_holders_gets_its_grace_before_a_command_meets_it() {
    let mut table = read_by_ten();
    at(&mut table, TTL_MS, vec![Command::TakeOver, acquire(100, name(0), Wait::Try)]);
    granted_by_entry(&mut table, TTL_MS, Vec::new());
    let left: Vec<u64> =
        table.view().holders(&name(0), 100).iter().map(|holder| holder.remaining_ms).collect();
    assert_eq!(left, [TTL_MS; 10]);
}
