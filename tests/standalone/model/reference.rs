//! Runs random histories through the lock table and a naive reference model, which must agree on every answer, event and token,
//! also across restores from snapshots. Also checks that arbitrary bytes cause an error and never a panic.
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test fails by panicking")]

mod key_model;
mod merging;
mod model;

use kunci_core::command::{AccessChange, ChangeAccess, Command, Entry, Provenance};
use kunci_core::event::{Event, EventKind, Requester};
use kunci_core::reply::AppliedEntry;
use kunci_core::view::ListedResource;
use kunci_core::{LockTable, RequestKey, Restore};
use kunci_types::{
    AccessRight, AccessRule, AccessTokenHash, AccessTokenId, AccessTokenKind, AccessTokenRecord, Caller,
    CallerName, CallerRecord, ClusterTime, LockMode, LockSet, ModeName, Origin, Permits, RequestId,
    ResourceScope, RoleName, WallTime,
};
use model::fixture::Fixture;
use model::history::{Asked, History, Shown, Step, Time, Whose, histories, name, now, steps};
use model::paths::Path;
use model::{Outcome, Reference};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};
use std::net::SocketAddr;

/// The default source of randomness would take most of the time, since tests don't optimise it.
fn config(cases: u32) -> ProptestConfig {
    ProptestConfig {
        cases,
        failure_persistence: None,
        rng_algorithm: RngAlgorithm::XorShift,
        ..ProptestConfig::default()
    }
}

pub(crate) fn restored(table: &LockTable) -> LockTable {
    let chunks: Vec<Vec<u8>> = table.snapshot().chunks().collect();
    let mut restore = Restore::default();
    for chunk in &chunks {
        restore.chunk(chunk).unwrap();
    }
    let restored = restore.finish().unwrap();
    assert!(restored.snapshot().chunks().eq(chunks), "equal states have equal bytes");
    restored
}

fn entry(
    time: &Time,
    steps: Vec<Step>,
    fixture: &mut Fixture,
    table: &LockTable,
    reference: &Reference,
) -> Entry {
    let now = now(time, table);
    let commands: Vec<Command> = steps.into_iter().map(|step| fixture.resolve(step, reference)).collect();
    Entry {
        provenance: provenance(now.as_ms() / 500 + reference.revision, commands.len()),
        ..Entry::new(now, commands)
    }
}

/// The reference model knows nothing of access, so the authenticated callers may lock everything.
fn beginning() -> (LockTable, Reference, Fixture) {
    let (mut table, mut reference) = (LockTable::new(), Reference::new());
    let record = CallerRecord { roles: vec![RoleName::from_log("admin")], ..CallerRecord::default() };
    let put = |name| AccessChange::PutCaller { caller: CallerName::from_log(name), record: record.clone() };
    let callers = ChangeAccess { replaces: None, changes: vec![put("x"), put("y")] };
    table.apply(&Entry::new(ClusterTime::START, vec![Command::ChangeAccess(callers)]));
    reference.revision += 1;
    (table, reference, Fixture::default())
}

/// Runs a history through both, which must agree at every step.
fn live(history: History) -> Reference {
    let (mut table, mut reference, mut fixture) = beginning();
    for (time, steps, restart) in history {
        if restart {
            table = restored(&table);
        }
        let entry = entry(&time, steps, &mut fixture, &table, &reference);
        assert_eq!(Entry::decode(&entry.encode()).as_ref(), Ok(&entry));

        let outcome = reference.apply(&entry);
        let applied = table.apply(&entry);

        table.check();
        agree(&applied, &outcome);
        stand_alike(&table, &reference);
    }
    assert_eq!(restored(&table).digest(), table.digest());
    reference
}

/// Runs a history through a table that makes at most `due_max` overdue changes in an entry. The reference model has no such
/// limit, so it only helps to pick commands. The table is checked against its invariants, and against a copy that is restored now
/// and then.
fn live_behind(history: History, due_max: usize) {
    let (mut table, mut reference, mut fixture) = beginning();
    table.set_due_max(due_max);
    let mut copy = table.clone();
    for (time, steps, restart) in history {
        if restart || table.is_behind() {
            copy = restored(&table);
            copy.set_due_max(due_max);
        }
        let entry = entry(&time, steps, &mut fixture, &table, &reference);
        reference.apply(&entry);
        assert_eq!(table.apply(&entry), copy.apply(&entry));
        assert_eq!(table.digest(), copy.digest());
        table.check();
    }
    // Without further commands, every lease, wait and record must end.
    for _ in 0..10_000 {
        let Some(next) = table.next_deadline() else { break };
        table.apply(&Entry::new(next, Vec::new()));
    }
    table.check();
    assert_eq!((table.next_deadline(), table.request_count(), table.state_bytes()), (None, 0, 0));
    assert_eq!(table.view().list("", None, 1), []);
}

/// Asserts that the table and the reference model gave the same output for one entry.
fn agree(applied: &AppliedEntry, outcome: &Outcome) {
    let replies: Vec<_> =
        applied.replies.iter().map(|reply| (reply.value.clone(), reply.revision.get())).collect();
    assert_eq!(replies, outcome.replies);
    let answers: Vec<_> = applied
        .answers
        .iter()
        .map(|answer| (answer.attempt, answer.reply.value.clone(), answer.reply.revision.get()))
        .collect();
    assert_eq!(answers, outcome.answers);
    assert_eq!(comparable(&applied.events), comparable(&outcome.events));
    assert!(
        applied.events.is_sorted_by_key(|event| event.place)
            && applied.events.iter().all(|event| event.place < applied.steps)
    );
    let places: Vec<u32> = applied.answers.iter().map(|answer| answer.reply.place).collect();
    assert!(places.is_sorted() && places.iter().all(|place| *place < applied.steps));
    let mut places: Vec<u32> = applied.replies.iter().map(|reply| reply.place).collect();
    places.sort_unstable();
    assert!(places.is_sorted_by(|a, b| a < b) && places.iter().all(|place| *place < applied.steps));
}

/// The events without the fields in which the table and the reference model may differ: `place`, which the model doesn't count,
/// and the request id, which each derives differently for a transfer.
fn comparable(events: &[Event]) -> Vec<Event> {
    let mut events = events.to_vec();
    for event in &mut events {
        event.place = 0;
        if let EventKind::Resource { requester: Requester::Request { request, .. }, .. } = &mut event.kind {
            let caller = Caller::Proven(CallerName::from_log(request.proven_caller().unwrap_or("-")));
            *request = RequestKey::new(&caller, &RequestId::from_log("-"));
        }
    }
    events
}

/// Asserts that every read gives the same result on the table and on the reference model.
fn stand_alike(table: &LockTable, reference: &Reference) {
    let view = table.view();
    let (mut listed, mut holders) = (Vec::new(), Vec::new());
    for resource in (0..3).map(name) {
        let status = reference.status(&resource);
        assert_eq!(view.status(&resource), status);
        assert_eq!(view.holders(&resource, 1_000), reference.holders(&resource));
        assert_eq!(view.queue(&resource), reference.queue(&resource));
        holders.extend(reference.holders(&resource));
        if status.holder.is_some() || status.lock_delay_ms.is_some() || status.queue_length > 0 {
            listed.push(ListedResource { resource, status });
        }
    }
    assert_eq!(view.list("", None, 10), listed);
    assert_eq!(view.closures(), reference.closure_views().collect::<Vec<_>>());
    assert_eq!((table.held_count(), table.waiter_count()), (holders.len() as u64, reference.waiter_count()));
    for mode in [ModeName::Exclusive, ModeName::Shared, ModeName::Permits] {
        let count = holders.iter().filter(|holder| holder.mode.name() == mode).count();
        assert_eq!(table.held_count_of(mode), count as u64);
    }
    assert_eq!(table.revision().get(), reference.revision);
    assert_eq!(table.request_count(), reference.records.len() as u64);
    assert_eq!(table.state_bytes(), reference.state_bytes());
}

/// The same histories in every run, so that luck has no part in it.
#[test]
fn the_random_histories_reach_every_rare_path() {
    let mut runner =
        TestRunner::new_with_rng(config(1_500), TestRng::deterministic_rng(RngAlgorithm::XorShift));
    let histories = histories();
    let reached: Vec<Path> = (0..runner.config().cases)
        .flat_map(|_| live(histories.new_tree(&mut runner).unwrap().current()).reached.take())
        .collect();
    let counts: Vec<_> =
        Path::ALL.iter().map(|path| (path, reached.iter().filter(|one| *one == path).count())).collect();
    println!("histories that take each turn: {counts:?}");
    assert!(counts.iter().all(|(_, count)| *count > 0), "a turn is never taken: make its steps more likely");
}

proptest! {
    #![proptest_config(config(500))]

    #[test]
    fn a_table_whose_time_is_behind_stays_whole(history in histories(), due_max in 1..4_usize) {
        live_behind(history, due_max);
    }
}

proptest! {
    #![proptest_config(config(2_000))]

    /// Checks one holder (S1), growing tokens (S2), proof of ownership (S3), one effect per request (S5), queue order (S6) and
    /// full lease time (S7) over random histories.
    #[test]
    fn the_table_and_its_naive_twin_agree(history in histories()) {
        live(history);
    }

    /// An entry has exactly one encoding, and invalid bytes cause an error and never a panic.
    #[test]
    fn damaged_entries_are_refused_and_never_a_panic(
        steps in prop::collection::vec(steps(), 0..6),
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..4),
        cut in prop::option::of(any::<prop::sample::Index>()),
        seed in 0..64_u64,
    ) {
        let (reference, mut fixture) = (Reference::new(), Fixture::default());
        let commands: Vec<Command> = steps.into_iter().map(|step| fixture.resolve(step, &reference)).collect();
        let provenance = provenance(seed, commands.len());
        let mut bytes = Entry { provenance, ..Entry::new(ClusterTime::from_ms(7), commands) }.encode();
        for (at, byte) in damage {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        if let Some(cut) = cut {
            bytes.truncate(cut.index(bytes.len()));
        }
        if let Ok(entry) = Entry::decode(&bytes) {
            prop_assert_eq!(entry.encode(), bytes, "what is read writes the same bytes");
        }
    }

    /// Bytes of any kind.
    #[test]
    fn arbitrary_bytes_are_never_a_panic(bytes in prop::collection::vec(any::<u8>(), 0..200), kind in 0..9_u8) {
        prop_assert!(!matches!(Entry::decode(&bytes), Ok(entry) if entry.encode() != bytes));
        let mut restore = begun();
        let mut chunk = vec![kind];
        chunk.extend(bytes);
        let _ = restore.chunk(&chunk);
        let _ = Restore::default().chunk(&chunk);
    }

    /// A snapshot's chunks with a few bytes changed.
    #[test]
    fn damaged_snapshots_are_never_a_panic(
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
        which in any::<prop::sample::Index>(),
    ) {
        let mut chunks: Vec<Vec<u8>> = populated().snapshot().chunks().collect();
        let which = which.index(chunks.len());
        for (at, byte) in damage {
            let at = at.index(chunks[which].len());
            chunks[which][at] = byte;
        }
        let mut restore = Restore::default();
        for chunk in &chunks {
            if restore.chunk(chunk).is_err() {
                break;
            }
        }
    }
}

/// Where commands came from: from nowhere, from one client or from several, of any kind.
fn provenance(seed: u64, commands: usize) -> Provenance {
    let wall = (!seed.is_multiple_of(4)).then_some(WallTime::from_ms(seed));
    let origin = |at: u64| match (at / 2 + seed) % 4 {
        0 => Origin::UNKNOWN,
        1 => Origin::at(Some(SocketAddr::from(([10, 0, 0, 1], 7)).into())),
        2 => Origin::at(Some(SocketAddr::from(([1, 0, 0, 0, 0, 0, 0, 1], 7)).into())),
        _ => Origin { caller: CallerName::parse("svc").ok(), address: None },
    };
    let origins =
        if seed.is_multiple_of(8) { Vec::new() } else { (0..commands as u64).map(origin).collect() };
    Provenance::new(wall, origins)
}

fn begun() -> Restore {
    let mut restore = Restore::default();
    restore.chunk(&LockTable::new().snapshot().chunks().next().unwrap()).unwrap();
    restore
}

/// A table that holds something of every kind.
fn populated() -> LockTable {
    let (mut table, mut reference, mut fixture) = beginning();
    let acquire = |locks: &LockSet| {
        let asked = Asked {
            locks: locks.clone(),
            ttl: Some(5_000),
            wait: 60_000,
            delay: 2_000,
            meta: true,
            server: false,
            change: 0,
        };
        Step::Acquire(Whose::Next, asked)
    };
    let permit = LockSet::one(name(0), LockMode::Permits(Permits::new(1, 4).unwrap()));
    let several = LockSet::several(vec![name(1), name(2)]).unwrap();
    let newest = Shown::default();
    let steps = [
        acquire(&permit),
        Step::Force(newest, false),
        acquire(&permit),
        Step::Release(newest, Some(9_000)),
        acquire(&permit),
        acquire(&several),
        Step::Transfer { shown: newest, to: 2, ttl: None },
        acquire(&several),
        acquire(&LockSet::one(name(1), LockMode::Shared)),
        Step::Detach { whose: Whose::Waiter(0), back: 0, is_answered: true },
        Step::Cancel { whose: Whose::Next, resource: 0 },
        Step::Close { which: 4, ms: Some(1_000) },
        Step::Close { which: 2, ms: None },
        Step::TakeOver,
    ];
    for step in steps {
        let entry = entry(&Time::Plus(1), vec![step], &mut fixture, &table, &reference);
        reference.apply(&entry);
        table.apply(&entry);
    }
    table.apply(&Entry::new(table.now(), vec![Command::ChangeAccess(access())]));
    assert_eq!(
        (table.held_count(), table.waiter_count(), table.view().status(&name(0)).permits_used),
        (3, 3, 3)
    );
    assert_eq!(table.access().callers().count(), 3);
    table
}

/// A role, a caller that has it, and its access token.
fn access() -> ChangeAccess {
    let (role, caller) = (RoleName::from_log("r"), CallerName::from_log("c"));
    let rule = AccessRule {
        rights: [AccessRight::Lock].into_iter().collect(),
        scope: ResourceScope::prefix("a/").unwrap(),
    };
    let record = CallerRecord { roles: vec![role.clone()], ..CallerRecord::default() };
    let token = AccessTokenRecord {
        caller: caller.clone(),
        hash: AccessTokenHash::from_bytes([7; 32]),
        kind: AccessTokenKind::Issued,
        ends_at: Some(ClusterTime::from_ms(90_000)),
        note: None,
    };
    let changes = vec![
        AccessChange::PutRole { role, rules: vec![rule] },
        AccessChange::PutCaller { caller, record },
        AccessChange::PutToken { id: AccessTokenId::from_bytes([1; 8]), record: token },
    ];
    ChangeAccess { replaces: None, changes }
}

/// A snapshot that lacks a chunk, or has one too many, is refused.
#[test]
fn an_unfinished_snapshot_is_refused() {
    let chunks: Vec<Vec<u8>> = populated().snapshot().chunks().collect();
    for missing in 0..chunks.len() {
        let mut restore = Restore::default();
        let mut fed = chunks.iter().enumerate().filter(|(at, _)| *at != missing).map(|(_, chunk)| chunk);
        let refused = fed.any(|chunk| restore.chunk(chunk).is_err()) || restore.finish().is_err();
        assert!(refused, "chunk {missing} is missing and nobody says so");
    }
    let mut restore = Restore::default();
    restore.chunk(&chunks[0]).unwrap();
    assert!(restore.chunk(&chunks[0]).is_err(), "a second beginning");
}

/// Another release's formats and commands are refused with an error that names them, and never skipped.
#[test]
fn what_another_release_wrote_is_refused_in_plain_words() {
    let mut entry = Entry::new(ClusterTime::START, vec![Command::TakeOver]).encode();
    let last = entry.len() - 1;
    entry[last] = 200;
    let refusal = Entry::decode(&entry).unwrap_err().to_string();
    assert!(refusal.contains("command 200") && refusal.contains("run the release"), "{refusal}");
    entry[0] = 10;
    let refusal = Entry::decode(&entry).unwrap_err().to_string();
    assert!(refusal.contains("format 10") && refusal.contains("run the release"), "{refusal}");
    let mut head = LockTable::new().snapshot().chunks().next().unwrap();
    head[1] = 200;
    let refusal = Restore::default().chunk(&head).unwrap_err().to_string();
    assert!(refusal.contains("a snapshot has format 200"), "{refusal}");
}
