//! The leader is killed.

use super::asking::{Ask, acquire, client, status};
use super::scene::Scene;
use crate::clock::{ms, now_us, pause};
use kunci_harness::assert_latency;
use kunci_oracle::ParsedAnswer;

const ROUNDS: usize = 20;
/// The limit of guarantee L4 with the default timing: a new leader serves within 1 s of the old one's death.
const NEXT_GRANT_MS_MAX: u64 = 1_000;

/// L4: from kill -9 of the leader to the next grant takes at most a second, in each of 20 rounds under load. The new leader
/// knows, from its first response on, the grant that the old one answered in its last milliseconds.
#[test]
fn a_killed_leader_is_followed_within_a_second_and_nothing_is_lost() {
    let mut scene = Scene::on_small_disks("a_killed_leader_is_followed_within_a_second_and_nothing_is_lost");
    scene.load_lightly();
    let mut gaps = Vec::new();
    for round in 0..ROUNDS {
        let leader = scene.testbed.leader();
        let (addresses, history) = (scene.testbed.addresses(), scene.run.history.clone());
        let resource = format!("c33/{round}");
        let mine = scene.testbed.inside({
            let resource = resource.clone();
            move || async move {
                let ask = Ask { resource: &resource, owner: "a", ttl_ms: 30_000, wait_ms: 0 };
                acquire(&mut client(1, &addresses, &history), ask).await
            }
        });
        let killed_us = now_us();
        scene.testbed.node(leader).kill();
        let survivors: Vec<_> =
            scene.testbed.others(leader).iter().map(|other| scene.testbed.addresses()[other - 1]).collect();
        let history = scene.run.history.clone();
        let (held, response) = scene.testbed.inside(move || async move {
            let mut b = client(2, &survivors, &history);
            let ask = Ask { resource: &resource, owner: "b", ttl_ms: 30_000, wait_ms: 0 };
            let response = b.settle(&ask.op(), 200).await;
            (status(&mut b, &resource).await, response)
        });
        assert_eq!(held.map(|held| held.token), Some(mine.token), "round {round}");
        let Some((ParsedAnswer::Refused(refused), _)) = response else {
            panic!("b isn't refused: {response:?}")
        };
        assert_eq!((refused.code.as_str(), refused.token), ("held", Some(mine.token)), "round {round}");
        pause(300);
        gaps.push(scene.await_grant_ms(killed_us));
        scene.testbed.revive(leader);
    }
    gaps.sort_unstable();
    println!("from kill to the next grant, in ms: {gaps:?}");
    let (tally, _) = scene.close();
    tally.expect_nothing_noticed();
    assert_latency!(ms(gaps[ROUNDS - 1]), ms(NEXT_GRANT_MS_MAX), "{gaps:?}");
}
