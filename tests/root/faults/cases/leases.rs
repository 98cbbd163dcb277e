//! Leases across leaders: none ends early, none lives for ever.

use super::asking::{Ask, ask};
use super::scene::{ALL, Scene};
use crate::client::{begin, join};
use crate::clock::{ms, now_us, pause, since};
use kunci_oracle::{Operation, ParsedAnswer, RecordedOutcome};
use serde_json::json;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// Kills the leader and a follower, and starts them again after `outage_ms`. Returns once they serve.
fn lose_quorum<T>(scene: &mut Scene, outage_ms: u64, meanwhile: impl FnOnce(&Scene) -> T) -> T {
    let dead: [usize; 2] = scene.leader_and_follower().into();
    dead.into_iter().for_each(|number| scene.testbed.node(number).kill());
    let result = meanwhile(scene);
    pause(outage_ms);
    dead.into_iter().for_each(|number| scene.testbed.node(number).start());
    dead.into_iter().for_each(|number| scene.testbed.node(number).wait_ready());
    result
}

/// Ten holders that keep renewing keep their leases through an outage. They stop renewing, and another outage is longer than their
/// TTL. Nobody else gets a lock before its holder's own deadline has passed, and everybody is served afterwards.
#[test]
fn an_election_ends_no_live_lease() {
    const TTL_MS: u64 = 10_000;
    let (mut scene, served) = (Scene::quiet(), CancellationToken::new());
    let resources: [String; 10] = std::array::from_fn(|number| format!("live/{number}"));
    let holders = resources.each_ref().map(|resource| {
        let mine = scene.acquire(ALL, Ask { ttl_ms: TTL_MS, ..ask(resource, "holder") });
        let (mut caller, served) = (scene.client(ALL), served.clone());
        begin(async move || {
            while served.run_until_cancelled(sleep(ms(1_000))).await.is_some() {
                mine.renew(&mut caller).await;
            }
            mine.renew(&mut caller).await;
        })
    });
    lose_quorum(&mut scene, TTL_MS * 6 / 10, |_| {});
    served.cancel();
    holders.into_iter().for_each(join);

    let next = lose_quorum(&mut scene, TTL_MS, |scene| {
        resources.map(|resource| scene.begin_acquire(ALL, ask(&resource, "next")))
    });
    drop(next.map(join));
    scene.close();
}

/// Guarantee L1 (a dead holder's lock is freed in bounded time): a holder dies, and the leader dies repeatedly. The lease ends
/// after its TTL and at most one failover grace for all leader changes together, not one TTL for each.
#[test]
fn many_leader_changes_extend_a_lease_by_at_most_one_failover_grace() {
    const TTL_MS: u64 = 4_000;
    let mut scene = Scene::quiet();
    let (began_us, mut caller) = (now_us(), scene.client(ALL));
    scene.acquire(ALL, Ask { ttl_ms: TTL_MS, ..ask("dead/r", "a") });
    let b = begin(async move || {
        ask("dead/r", "b").acquire(&mut caller).await;
        since(began_us)
    });
    // Leaders keep changing until B has the lock. If each change extended the dead lease by a TTL, B would never get it.
    for change in 0.. {
        pause(1_200);
        if change >= 5 && b.is_finished() {
            break;
        }
        assert!(change < 20, "the lease has outlived {change} leader changes");
        let leader = scene.testbed.leader();
        scene.testbed.node(leader).kill();
        scene.testbed.leader();
        scene.testbed.revive(leader);
    }
    let lasted = join(b);
    assert!(lasted >= ms(TTL_MS), "{lasted:?}");
    scene.close();
}

/// A request for the remaining time, at any node and through many leader changes, gets a number within the TTL or a retriable
/// error.
#[test]
#[ignore = "long"]
fn remaining_time_is_sane_through_every_leader_change() {
    let (mut scene, changed) = (Scene::quiet(), CancellationToken::new());
    let mine = scene.acquire(ALL, ask("time/r", "a"));
    let polls = [1, 2, 3].map(|node| {
        let (mut caller, changed) = (scene.client(&[node]), changed.clone());
        let ops = [Operation::Status { resource: mine.resource.clone() }, mine.renewal()];
        begin(async move || {
            let mut answered = 0;
            for op in ops.iter().cycle() {
                if let RecordedOutcome::Answer(answer) = caller.once(op).await
                    && answer.status != 503
                {
                    // The remaining time itself is checked at the end, with the whole history.
                    let parsed = ParsedAnswer::read(op, &answer);
                    let is_sane =
                        matches!(parsed, Ok(ParsedAnswer::Status { .. } | ParsedAnswer::Renewed { .. }));
                    assert!(is_sane, "{answer:?}");
                    answered += 1;
                }
                if answered > 100 && changed.is_cancelled() {
                    return;
                }
                sleep(ms(10)).await;
            }
        })
    });
    for turn in 0..60 {
        scene.testbed.change(turn % 3 + 1, "/cluster/transfer", &json!({}));
        pause(150);
    }
    changed.cancel();
    polls.into_iter().for_each(join);
    scene.close();
}
