//! The records of modes, transfers and closures.

use super::*;
use kunci_core::command::{CloseResources, OpenResources, Transfer};
use kunci_types::{CloseFor, ClosureId, LockMode, LockSet, Permits, ResourceScope};
use serde_json::{Value, json};

fn try_for(locks: LockSet, number: u64) -> Command {
    let Command::Acquire(plain) = acquire(locks.first(), number, Wait::Try) else { panic!("no acquire") };
    Command::Acquire(Acquire { locks, ..plain })
}

fn transfer(from: u64, to: u64) -> Command {
    let to_owner = Owner::from_log("next");
    Command::Transfer(Transfer {
        resource: name("db/pool"),
        lease_id: lease(from),
        request_id: RequestId::from_log(&format!("secret-{to}")),
        to_caller: Caller::Unproven(to_owner.clone()),
        to_owner,
        ttl: None,
        new_lease_id: lease(to),
    })
}

#[tokio::test]
async fn modes_transfers_and_closures_are_recorded_and_found() {
    let directory = kunci_harness::tempdir();
    let audit = Audit::start(settings(directory.path())).unwrap();
    audit.begins(NodeId::new(1), cluster(), LogIndex::new(0), LogIndex::new(0));
    let (mut fixture, pool) = (Fixture::new(), name("db/pool"));
    let permits = LockSet::one(pool.clone(), LockMode::Permits(Permits::new(2, 10).unwrap()));
    let close_for = Some(CloseFor::from_ms(5));
    let (id, reason) = (ClosureId::from_log("c"), Reason::from_log("why"));
    audit.applied(fixture.apply(vec![
        try_for(permits.clone(), 1),
        try_for(permits, 2),
        try_for(LockSet::several(vec![name("a"), pool.clone()]).unwrap(), 3),
        transfer(2, 4),
        Command::Close(CloseResources { id, scope: ResourceScope::Prefix("db/".into()), reason, close_for }),
        transfer(4, 5),
        Command::Release(Release {
            resource: pool.clone(),
            proof: Proof::LeaseId(lease(1)),
            close_for,
            session: None,
            report: None,
        }),
        Command::Open(OpenResources::Resource(pool)),
    ]));
    audit.applied(fixture.apply(Vec::new()));
    stop(audit).await;

    let search = |resource: Option<&str>, prefix: Option<&str>| {
        let (resource, prefix) = (resource.map(str::to_owned), prefix.map(str::to_owned));
        let sought = SearchFilter { resource, prefix, ..SearchFilter::default() };
        let found = Search { sought, before: None, limit: 100, bytes_max: u64::MAX }
            .run(directory.path(), &NameIndex::default());
        found.unwrap().records.iter().rev().map(|record| json!(record)).collect::<Vec<Value>>()
    };
    let wanted = [
        json!({"kind": "granted", "mode": "permits", "permits": 2, "permitsOf": 10, "fenceEpoch": 1}),
        json!({"kind": "granted", "fencingToken": 2, "fenceEpoch": 1}),
        json!({"kind": "denied", "outcome": "held", "owner": "owner-3"}),
        json!({"kind": "transferred", "owner": "owner-2", "to": "next", "fencingToken": 2}),
        json!({"kind": "granted", "owner": "next", "leaseFingerprint": fingerprint(&lease(4))}),
        json!({"kind": "closed", "closure": "c", "prefix": "db/", "closedMs": 5, "reason": "why"}),
        json!({"kind": "denied", "action": "transfer", "outcome": "closed"}),
        json!({"kind": "released", "closedMs": 5, "reason": "done"}),
        json!({"kind": "opened", "resource": "db/pool", "closure": null, "address": "10.0.0.1:7"}),
        json!({"kind": "opened", "closure": "c", "address": null}),
    ];
    let found = search(Some("db/pool"), None);
    assert_eq!(found.len(), wanted.len(), "{found:?}");
    for (record, fields) in found.iter().zip(wanted) {
        assert!(fields.as_object().unwrap().iter().all(|(name, value)| record[name] == *value), "{record}");
    }
    assert_eq!(["d", "db/x", "e"].map(|prefix| search(None, Some(prefix)).len()), [10, 2, 0]);
    assert!(search(Some("db"), None).is_empty());
}
