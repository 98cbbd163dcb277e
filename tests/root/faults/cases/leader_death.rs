//! The leader is killed.

use super::asking::{Ask, ask};
use super::scene::{ALL, Scene};
use crate::workload::Plan;
use kunci_oracle::ParsedAnswer;

/// Guarantee L4 (failover): a killed leader is followed in each of 20 rounds under load. The new leader knows, from its first
/// response on, the grant that the old one answered in its last milliseconds. The simulator checks how soon it serves.
#[test]
fn a_killed_leader_is_followed_within_a_second_and_nothing_is_lost() {
    let mut scene = Scene::quiet().under(Plan::LIGHT);
    for round in 0..20 {
        let (leader, resource) = (scene.testbed.leader(), format!("last/{round}"));
        let mine = scene.acquire(ALL, ask(&resource, "a"));
        scene.testbed.node(leader).kill();
        let survivors = scene.testbed.others(leader);
        let answer = scene.settle(&survivors, &Ask { wait_ms: 0, ..ask(&resource, "b") }.op());
        let ParsedAnswer::Refused(refused) = answer else { panic!("b isn't refused: {answer:?}") };
        assert_eq!((refused.code.as_str(), refused.token), ("held", Some(mine.token)), "round {round}");
        scene.expect_held(&survivors, &mine);
        scene.acquire(&survivors, ask(&format!("next/{round}"), "b"));
        scene.testbed.revive(leader);
    }
    scene.close();
}
