//! Disks that are slow, fail, hang or are full.

use super::asking::ask;
use super::scene::{ALL, Scene};
use crate::clock::{ms, now_us};
use crate::testbed::DiskFault;
use kunci_harness::{HANG, until, until_some};

/// A cluster that waited for such a disk would fail its test.
const HUNG: DiskFault = DiskFault::Slow(HANG.saturating_mul(10));
/// Less free space than the reserve of 64 MiB.
const LOW_KIB: u64 = 40 << 10;

#[track_caller]
fn await_other_leader(scene: &Scene, old: usize) {
    until("another node leads", || scene.testbed.leader_now().is_some_and(|leader| leader != old));
}

/// A follower whose syncs are slow, or hang, holds nobody up, because the other two nodes are a quorum.
#[test]
#[ignore = "long"]
fn a_slow_disk_of_one_follower_slows_nobody_down() {
    let mut scene = Scene::busy();
    let (before, (_, slow)) = (scene.leadership(), scene.leader_and_follower());
    for fault in [DiskFault::Slow(ms(300)), HUNG] {
        let _slow = scene.testbed.node(slow).spoil_disk(fault);
        (0..5).for_each(|_| scene.work_on());
    }
    assert_eq!(scene.leadership(), before);
    scene.close();
}

/// Followers whose syncs take 400 ms make requests slow, but no request is refused.
#[test]
#[ignore = "long"]
fn slow_disks_of_both_followers_let_everybody_wait_and_refuse_nobody() {
    let mut scene = Scene::busy();
    let (before, since_us) = (scene.leadership(), now_us());
    let followers = scene.testbed.others(before.0).into_iter();
    let slow = followers.map(|node| scene.testbed.node(node).spoil_disk(DiskFault::Slow(ms(400))));
    let slow: Vec<_> = slow.collect();
    scene.work_on();
    drop(slow);
    let sent_away = scene.history.count(|call| {
        call.began_us > since_us
            && call.answer().is_some_and(|answer| matches!(answer.code(), Some("no_leader" | "no_quorum")))
    });
    assert_eq!((sent_away, scene.leadership()), (0, before));
    scene.close();
}

/// Guarantee S4 (only what a quorum has on disk is acknowledged): a node whose sync fails stops at once with a clear message, and
/// acknowledges nothing that depends on that sync. The others continue, and the node restarts with its data.
#[test]
fn a_failed_sync_stops_the_node_and_not_the_cluster() {
    let mut scene = Scene::busy();
    for is_leader in [false, true] {
        let (leader, follower) = scene.leader_and_follower();
        let bad = if is_leader { leader } else { follower };
        let node = scene.testbed.node(bad);
        let spoilt = node.spoil_disk(DiskFault::Fails);
        let status = until_some("the node with the failed sync stops", || node.take_exit());
        drop(spoilt);
        assert_eq!(status.code(), Some(70), "{}", node.words());
        scene.work_on();
        scene.testbed.revive(bad);
        scene.work_on();
    }
    scene.close();
}

/// A leader whose disk hangs while its heartbeats continue gives up leadership.
#[test]
fn a_leader_whose_disk_hangs_steps_down() {
    let mut scene = Scene::busy();
    let leader = scene.testbed.leader();
    let hung = scene.testbed.node(leader).spoil_disk(HUNG);
    await_other_leader(&scene, leader);
    scene.work_on();
    drop(hung);
    scene.testbed.wait_voter(scene.testbed.id_of(leader));
    scene.close();
}

/// A leader with less free space than the reserve hands over to a node that has enough, and acquires continue.
#[test]
#[ignore = "long"]
fn a_leader_low_on_disk_space_steps_down() {
    let mut scene = Scene::busy();
    let low = scene.testbed.leader();
    scene.testbed.node(low).fill_disk(LOW_KIB);
    await_other_leader(&scene, low);
    (0..4).for_each(|_| scene.work_on());
    assert_ne!(scene.testbed.leader(), low, "the lead went back to the node with the low disk");
    scene.close();
}

/// With less free space than the reserve on a quorum's disks, new acquires are refused as `storage_low`. Renewals and releases
/// continue, and acquires do once there is space again.
#[test]
#[ignore = "long"]
fn low_disks_of_a_quorum_refuse_acquires_and_nothing_else() {
    let mut scene = Scene::quiet();
    let mine = scene.acquire(ALL, ask("disk/held", "a"));
    let low: [usize; 2] = scene.leader_and_follower().into();
    low.into_iter().for_each(|node| scene.testbed.node(node).fill_disk(LOW_KIB));
    let refused = until_some("an acquire is refused as storage_low", || {
        let answer = scene.once(low[0], &ask(&format!("disk/new-{}", now_us()), "a").op());
        answer.filter(|answer| answer.code() == Some("storage_low"))
    });
    assert_eq!((refused.status, &refused.body["applied"]), (503, &"no".into()), "{refused:?}");
    scene.renew(&mine);
    scene.release(ALL, &mine);

    low.into_iter().for_each(|node| scene.testbed.node(node).free_disk());
    scene.acquire(ALL, ask("disk/after", "a"));
    scene.close();
}

/// A leader whose disk is completely full gives up leadership, and the others continue. It stops for lack of space, and starts
/// again once there is space.
#[test]
fn a_full_disk_stops_one_node_and_loses_nothing() {
    let mut scene = Scene::busy();
    let mine = scene.acquire(ALL, ask("disk/held", "a"));
    let (full, other) = scene.leader_and_follower();
    scene.testbed.node(full).fill_disk(0);
    await_other_leader(&scene, full);
    scene.work_on();
    // It stops once the padding of its log is used up.
    let node = scene.testbed.node(full);
    let status = until_some("the node without any room stops", || {
        mine.fill_log(other);
        node.take_exit()
    });
    assert_eq!(status.code(), Some(70), "{}", node.words());
    node.free_disk();
    scene.testbed.revive(full);
    scene.expect_held(&[full], &mine);
    scene.close();
}
