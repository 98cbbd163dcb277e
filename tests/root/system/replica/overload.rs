//! A replica that gets more commands than its queue holds.

use kunci_core::command::{Command, Proof, Release, Renew, Renewal};
use kunci_core::reply::{RenewReply, Reply};
use kunci_harness::commands::grant;
use kunci_harness::replica::alone;
use kunci_harness::{HANG, tempdir};
use kunci_replica::{Member, Refusal, ReplicaConfig};
use kunci_types::{LeaseId, ResourceName};

/// A full queue refuses commands at once, and renewals have separate room in it.
#[tokio::test]
async fn an_overloaded_node_refuses_at_once_and_still_takes_renewals() {
    let data = tempdir();
    let config =
        ReplicaConfig { queued_commands_max: 1_000, ..ReplicaConfig::new(data.path(), Member::default()) };
    let replica = alone(config).await.unwrap();
    assert!(replica.serving(HANG).await, "the replica doesn't serve");
    let held = grant(&replica, 1).await.unwrap();
    let name = |text| ResourceName::parse(text).unwrap();
    let stale = || {
        let proof = Proof::LeaseId(LeaseId::from_bytes([9; 16]));
        Command::Release(Release {
            resource: name("other"),
            proof,
            close_for: None,
            session: None,
            report: None,
        })
    };
    // On this one thread nothing is proposed until all of these have been submitted.
    let flood: Vec<_> = (0..1_200).map(|_| replica.propose(stale())).collect();
    let renewal = Renewal { resource: name("r/1"), proof: Proof::LeaseId(held.lease_id), ttl: None };
    let renew = replica.propose(Command::Renew(Renew { leases: vec![renewal] }));
    let (flooded, renewed) = futures::future::join(futures::future::join_all(flood), renew).await;

    let refused = flooded.iter().filter(|outcome| **outcome == Err(Refusal::Overloaded)).count();
    let decided = flooded.iter().filter(|outcome| outcome.is_ok()).count();
    assert_eq!((decided, refused), (1_000, 200));
    let renewed = renewed.unwrap().value;
    assert!(
        matches!(&renewed, Reply::Renew(leases) if matches!(leases[..], [RenewReply::Renewed { .. }])),
        "{renewed:?}"
    );
    replica.stop().await;
}
