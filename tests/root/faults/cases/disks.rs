//! Disks that are slow, fail, hang or are full.

use super::asking::{Ask, acquire, answer, client, release};
use super::scene::Scene;
use crate::client::Caller;
use crate::clock::{HANGS_AFTER, ms, now_us, pause, wait_in_time};
use crate::testbed::DiskFault;
use kunci_harness::assert_latency;
use kunci_oracle::{ParsedAnswer, RecordedAnswer};
use std::time::Duration;

/// A follower whose syncs take 300 ms delays nobody, because the other two nodes are a quorum.
#[test]
fn a_slow_disk_of_one_follower_slows_nobody_down() {
    let mut scene = Scene::on_small_disks("a_slow_disk_of_one_follower_slows_nobody_down");
    scene.load();
    let (leader, watch) = (scene.testbed.leader(), scene.watch_elections());
    let slow = scene.testbed.others(leader)[0];
    let since_us = now_us();
    {
        let _slow = scene.testbed.node(slow).spoil_disk(DiskFault::Slow(Duration::from_millis(300)));
        pause(6_000);
    }
    let gap = scene.longest_gap_ms(since_us);
    println!("longest time without a grant: {gap} ms");
    assert_latency!(ms(gap), ms(500));
    {
        // A cluster that waited for this disk would grant nothing before the deadline.
        let _hung = scene.testbed.node(slow).spoil_disk(DiskFault::Slow(2 * HANGS_AFTER));
        scene.expect_service();
    }
    scene.expect_elections_at_most(0, &watch);
    pause(1_000);
    let (tally, _) = scene.close();
    tally.expect_nothing_noticed();
}

/// Followers whose syncs take 400 ms make requests slow, but no request is refused. Their acknowledgements to the leader wait
/// for their disks, and so take longer than an election would.
#[test]
fn slow_disks_of_both_followers_let_everybody_wait_and_refuse_nobody() {
    let mut scene = Scene::busy("slow_disks_of_both_followers_let_everybody_wait_and_refuse_nobody", 3);
    let (leader, before) = (scene.testbed.leader(), scene.takeovers());
    let slow = scene.testbed.others(leader);
    let since_us = now_us();
    {
        let _slow: Vec<_> = slow
            .iter()
            .map(|node| scene.testbed.node(*node).spoil_disk(DiskFault::Slow(Duration::from_millis(400))))
            .collect();
        pause(6_000);
    }
    let calls = scene.run.history.calls();
    let sent_away = calls.iter().filter(|call| {
        call.began_us > since_us
            && call.answer().is_some_and(|answer| matches!(answer.code(), Some("no_leader" | "no_quorum")))
    });
    let sent_away: Vec<_> = sent_away.collect();
    assert!(sent_away.is_empty(), "{} were sent away, first {:?}", sent_away.len(), sent_away[0]);
    assert_eq!((scene.testbed.leader(), scene.takeovers()), (leader, before));
    // The clients' shortest leases may expire while the disks are slow, so lost leases are allowed.
    let (tally, _) = scene.close();
    assert_eq!(tally.unsettled, 0, "{tally:?}");
}

/// Guarantee S4 (only what a quorum has on disk is acknowledged): a node whose sync fails stops at once with a clear message, and
/// acknowledges nothing that depends on that sync. The others continue, and the node restarts with its data.
#[test]
fn a_failed_sync_stops_the_node_and_not_the_cluster() {
    let mut scene = Scene::busy("a_failed_sync_stops_the_node_and_not_the_cluster", 3);
    for is_leader in [false, true] {
        let leader = scene.testbed.leader();
        let bad = if is_leader { leader } else { scene.testbed.others(leader)[0] };
        let since_us = now_us();
        let spoilt = scene.testbed.node(bad).spoil_disk(DiskFault::Fails);
        let ended = scene.testbed.node(bad).wait(Duration::from_secs(10));
        drop(spoilt);
        let words = scene.testbed.node(bad).words();
        let status = ended.unwrap_or_else(|| panic!("node {bad} goes on with a failed sync:\n{words}"));
        assert_eq!(status.code(), Some(70), "{words}");
        pause(1_000);
        let gap = scene.await_grant_ms(since_us);
        assert_latency!(ms(gap), ms(1_500));
        scene.expect_service();
        scene.testbed.revive(bad);
        pause(500);
    }
    let (tally, _) = scene.close();
    assert_eq!(tally.unsettled, 0, "{tally:?}");
}

/// A leader whose disk hangs while its heartbeats continue gives up leadership.
#[test]
fn a_leader_whose_disk_hangs_steps_down() {
    let mut scene = Scene::on_small_disks("a_leader_whose_disk_hangs_steps_down");
    scene.load();
    let leader = scene.testbed.leader();
    let hung_us = now_us();
    let hung = scene.testbed.node(leader).spoil_disk(DiskFault::Slow(Duration::from_secs(60)));
    let next =
        wait_in_time(Duration::from_secs(10), || scene.testbed.leader_now().filter(|next| *next != leader));
    let next = next.unwrap_or_else(|| panic!("nobody else leads"));
    pause(1_500);
    let gap = scene.longest_gap_ms(hung_us);
    println!("node {next} leads; longest time without a grant: {gap} ms");
    assert_latency!(ms(gap), ms(6_000));
    scene.expect_service();
    drop(hung);
    pause(2_000);
    scene.testbed.leader();
    let (tally, _) = scene.close();
    assert_eq!(tally.unsettled, 0, "{tally:?}");
}

/// A leader with less free space than the reserve of 64 MiB hands over to a node that has enough, and acquires continue.
#[test]
fn a_leader_low_on_disk_space_steps_down() {
    let mut scene = Scene::on_small_disks("a_leader_low_on_disk_space_steps_down");
    scene.load();
    pause(1_000);
    let low = scene.testbed.leader();
    scene.testbed.disk(low).fill_to(40);
    let next =
        wait_in_time(Duration::from_secs(10), || scene.testbed.leader_now().filter(|next| *next != low));
    assert!(next.is_some(), "node {low} still leads with 40 MiB left");
    let since_us = now_us();
    pause(3_000);
    assert_ne!(scene.testbed.leader(), low, "the lead went back to the node with the low disk");
    let gap = scene.longest_gap_ms(since_us);
    assert_latency!(ms(gap), ms(1_500));
    scene.expect_service();
    let (tally, _) = scene.close();
    assert_eq!(tally.unsettled, 0, "{tally:?}");
}

/// With less free space than the reserve of 64 MiB on a quorum's disks, new acquires are refused as `storage_low`. Renewals,
/// releases and expiries continue, and acquires do once there is space again.
#[test]
fn low_disks_of_a_quorum_refuse_acquires_and_nothing_else() {
    let mut scene = Scene::on_small_disks("low_disks_of_a_quorum_refuse_acquires_and_nothing_else");
    let leader = scene.testbed.leader();
    let (addresses, history) = (scene.testbed.addresses(), scene.run.history.clone());
    let ask = Ask { resource: "disk/held", owner: "a", ttl_ms: 5_000, wait_ms: 0 };
    let mine = {
        let (addresses, history) = (addresses.clone(), history.clone());
        scene.testbed.inside(move || async move { acquire(&mut client(1, &addresses, &history), ask).await })
    };
    let low = [scene.testbed.others(leader)[0], leader];
    low.iter().for_each(|node| scene.testbed.disk(*node).fill_to(40));
    let refused = {
        let (addresses, history) = (addresses.clone(), history.clone());
        scene.testbed.inside(move || async move {
            let mut caller = client(1, &addresses, &history);
            let refused = wait_low(&mut caller, leader).await;
            if let Some(answer) = &refused {
                assert_eq!((answer.status, &answer.body["applied"]), (503, &"no".into()), "{answer:?}");
                let response = caller.settle(&mine.renew(), 20).await;
                assert!(
                    matches!(response, Some((ParsedAnswer::Renewed { .. }, _))),
                    "not renewed on a low disk: {response:?}"
                );
                release(&mut caller, &mine).await;
            }
            refused
        })
    };
    assert!(
        refused.is_some(),
        "no acquire was refused as storage_low with 40 MiB left on two of three nodes"
    );
    low.iter().for_each(|node| scene.testbed.disk(*node).empty());
    let taken = scene.testbed.inside(move || async move {
        wait_granted(&mut client(1, &addresses, &history), Ask { resource: "disk/after", ..ask }).await
    });
    assert!(taken, "no acquire is taken although there is room again");
    scene.close();
}

/// A leader whose disk is completely full gives up leadership, and the others continue. If the node stops for lack of space, it
/// says so, and it starts again once there is space.
#[test]
fn a_full_disk_stops_one_node_and_loses_nothing() {
    let mut scene = Scene::on_small_disks("a_full_disk_stops_one_node_and_loses_nothing");
    scene.load();
    pause(1_000);
    let full = scene.testbed.leader();
    scene.testbed.disk(full).fill_to(0);
    let full_us = now_us();
    let next =
        wait_in_time(Duration::from_secs(10), || scene.testbed.leader_now().filter(|next| *next != full));
    assert!(next.is_some(), "node {full} still leads without any room");
    pause(3_000);
    let gap = scene.await_grant_ms(full_us);
    assert_latency!(ms(gap), ms(10_000));
    // It stops once the load has used up the padding of its log.
    let ended = scene.testbed.node(full).wait(HANGS_AFTER);
    let words = scene.testbed.node(full).words();
    let status = ended.unwrap_or_else(|| panic!("node {full} goes on without any room:\n{words}"));
    assert_eq!(status.code(), Some(70), "{words}");
    scene.testbed.disk(full).empty();
    scene.testbed.revive(full);
    pause(1_000);
    let (tally, _) = scene.close();
    assert_eq!(tally.unsettled, 0, "{tally:?}");
}

async fn wait_low(caller: &mut Caller, node: usize) -> Option<RecordedAnswer> {
    for turn in 0..200 {
        let resource = format!("disk/new-{turn}");
        let ask = Ask { resource: &resource, owner: "a", ttl_ms: 5_000, wait_ms: 0 };
        let refused = answer(caller.at(node, &ask.op()).await);
        if let Some(answer) = refused.filter(|answer| answer.code() == Some("storage_low")) {
            return Some(answer);
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    None
}

async fn wait_granted(caller: &mut Caller, ask: Ask<'_>) -> bool {
    for _ in 0..100 {
        if let Some((ParsedAnswer::Granted { .. }, _)) = caller.settle(&ask.op(), 1).await {
            return true;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    false
}
