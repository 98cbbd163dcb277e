//! The records of native sessions.

use super::*;
use kunci_core::session::{BeginSession, SessionClaim, SessionCommand};
use kunci_types::{SecretHash, SessionId};
use serde_json::{Value, json};

const GUARD: SecretHash = SecretHash::from_bytes([0xee; 16]);
/// The client that begins the sessions, and the one that sends the later commands.
const HOLDER: &str = "10.0.0.1:7";
const OTHER: &str = "10.0.0.2:8";

fn claim(number: u8) -> SessionClaim {
    let id = SessionId::new(0xa0 + u64::from(number)).unwrap();
    SessionClaim { id, secret: SecretHash::from_bytes([number; 16]) }
}

fn begin(number: u8, ttl_ms: u64, guard: Option<SecretHash>) -> Command {
    let (SessionClaim { id, secret }, owner) = (claim(number), Owner::from_log("worker"));
    let ttl = Some(Ttl::from_ms(ttl_ms));
    Command::Session(SessionCommand::Begin(BeginSession { id, secret, guard, owner, caller: None, ttl }))
}

fn acquire_in(session: u8, resource: &str, number: u64) -> Command {
    let Command::Acquire(plain) = acquire(&name(resource), number, Wait::Try) else { panic!("no acquire") };
    Command::Acquire(Acquire { ttl: None, session: Some(claim(session)), ..plain })
}

fn force(number: u8) -> Command {
    Command::Session(SessionCommand::Force {
        id: claim(number).id,
        reason: Reason::from_log("stuck"),
        handover: Handover::Now,
    })
}

/// Applies commands that come from [`OTHER`].
fn from_other(fixture: &mut Fixture, commands: Vec<Command>) -> ObservedEntry {
    fixture.apply_from(OTHER.parse().unwrap(), commands)
}

/// The records that `feed` causes, oldest first.
async fn recorded(renewals: Renewals, feed: impl FnOnce(&Audit, &mut Fixture)) -> Vec<Value> {
    let directory = kunci_harness::tempdir();
    let audit = Audit::start(AuditSettings { renewals, ..settings(directory.path()) }).unwrap();
    audit.begins(NodeId::new(1), cluster(), LogIndex::new(0), LogIndex::new(0));
    feed(&audit, &mut Fixture::new());
    stop(audit).await;
    let found = Search { limit: 100, bytes_max: u64::MAX, ..Search::default() }
        .run(directory.path(), &NameIndex::default());
    found.unwrap().records.iter().rev().map(|record| json!(record)).collect()
}

fn assert_have(found: &[Value], wanted: &[Value]) {
    assert_eq!(found.len(), wanted.len(), "{found:#?}");
    for (record, fields) in found.iter().zip(wanted) {
        let has_all = fields.as_object().unwrap().iter().all(|(name, value)| record[name] == *value);
        assert!(has_all, "found {record}, expected {fields}");
    }
}

#[tokio::test]
async fn each_end_is_recorded_before_its_leases_with_who_caused_it() {
    let found = recorded(Renewals::LeftOut, |audit, fixture| {
        let sessions = [(1, None), (2, None), (3, Some(GUARD)), (4, None)];
        audit.applied(fixture.apply(sessions.map(|(number, guard)| begin(number, 5_000, guard)).into()));
        let leases = [(1, "a"), (2, "b"), (3, "c"), (4, "d")];
        audit.applied(fixture.apply(leases.map(|(id, name)| acquire_in(id, name, id.into())).into()));
        let [end, exit] =
            [SessionCommand::End(claim(1)), SessionCommand::EndGuarded(GUARD)].map(Command::Session);
        audit.applied(from_other(fixture, vec![end, force(2), exit]));
        fixture.index += 1_000;
        audit.applied(fixture.apply(Vec::new()));
    });
    let ids = ["a1", "a2", "a3", "a4"];
    let began = ids.map(|id| {
        json!({"kind": "session_began", "sessionId": id, "owner": "worker", "address": HOLDER, "ttlMs": 5_000, "end": null})
    });
    let granted = ids.map(|id| json!({"kind": "granted", "sessionId": id}));
    let ended = [
        json!({"kind": "session_ended", "sessionId": "a1", "end": "released", "address": OTHER, "at": "3.0"}),
        json!({"kind": "released", "sessionId": "a1", "resource": "a"}),
        json!({"kind": "session_ended", "sessionId": "a2", "end": "forced", "address": OTHER, "reason": "stuck"}),
        json!({"kind": "forced", "sessionId": "a2", "resource": "b", "address": OTHER, "reason": "stuck"}),
        json!({"kind": "session_ended", "sessionId": "a3", "end": "exited", "address": OTHER}),
        json!({"kind": "expired", "sessionId": "a3", "resource": "c"}),
        json!({"kind": "session_ended", "sessionId": "a4", "end": "expired", "address": HOLDER, "owner": "worker"}),
        json!({"kind": "expired", "sessionId": "a4", "resource": "d"}),
    ];
    assert_have(&found.await, &[&began[..], &granted, &ended].concat());
}

/// Such an entry has neither a command nor an event.
#[tokio::test]
async fn the_expiry_of_a_session_without_leases_is_recorded() {
    let found = recorded(Renewals::LeftOut, |audit, fixture| {
        audit.applied(fixture.apply(vec![begin(1, 5_000, None)]));
        fixture.index += 1_000;
        audit.applied(fixture.apply(Vec::new()));
    });
    assert_have(&found.await, &[json!({"kind": "session_began"}), json!({"end": "expired"})]);
}

#[tokio::test]
async fn keeps_are_recorded_only_with_renewals_and_move_no_other_record() {
    let feed = |audit: &Audit, fixture: &mut Fixture| {
        audit.applied(fixture.apply(vec![begin(1, 5_000, None)]));
        let keep = Command::Session(SessionCommand::Keep(claim(1)));
        audit.applied(fixture.apply(vec![keep, begin(1, 5_000, None), acquire_in(1, "a", 1)]));
    };
    let (began, granted) = (json!({"kind": "session_began"}), json!({"kind": "granted", "at": "2.2"}));
    let kept = json!({"kind": "renewed", "sessionId": "a1", "resource": null, "ttlMs": 5_000});
    assert_have(&recorded(Renewals::LeftOut, feed).await, &[began.clone(), granted.clone()]);
    assert_have(&recorded(Renewals::Recorded, feed).await, &[began, kept.clone(), kept, granted]);
}

#[tokio::test]
async fn denials_name_the_session_and_the_reason() {
    let found = recorded(Renewals::LeftOut, |audit, fixture| {
        audit.applied(fixture.apply(vec![begin(1, 5_000, None), begin(2, 5_000, None), force(2)]));
        let stranger = SessionClaim { secret: claim(9).secret, ..claim(1) };
        let [keep, end] =
            [SessionCommand::Keep(stranger), SessionCommand::End(claim(2))].map(Command::Session);
        let denied = vec![keep.clone(), begin(3, 1, None), end, force(9), acquire_in(2, "a", 1)];
        audit.applied(fixture.apply(denied));
        audit.refused(&keep, &Origin::UNKNOWN, Some(Refusal::NoQuorum));
    });
    let wanted = [
        json!({"action": "renew", "sessionId": "a1", "outcome": "not_holder", "reason": "wrong_secret"}),
        json!({"action": "acquire", "sessionId": null, "outcome": "out_of_policy", "owner": "worker"}),
        json!({"action": "release", "sessionId": "a2", "outcome": "lease_ended", "reason": "session_forced"}),
        json!({"action": "force_release", "sessionId": "a9", "reason": "unknown_session"}),
        json!({"action": "acquire", "sessionId": "a2", "resource": "a", "reason": "session_forced"}),
        json!({"action": "renew", "sessionId": "a1", "outcome": "no_quorum", "at": null}),
    ];
    assert_have(&found.await[3..], &wanted);
}
