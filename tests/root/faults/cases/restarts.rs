//! Planned restarts, and a power cut for all.

use super::asking::{Ask, Mine, acquire, client, keep, release, status};
use super::scene::Scene;
use crate::clock::{ms, now_us, pause};
use kunci_harness::assert_latency;
use kunci_oracle::{Operation, ParsedAnswer};
use std::time::Duration;

/// The longest gap in service while a stopping leader hands over.
const GAP_MS_MAX: u64 = 50;
/// The time that the prober, the client that measures gaps in service, needs to retry at another node.
const RETRY_MS: u64 = 20;

/// A rolling restart by TERM under load, which mostly hits the current leader. A client with retries notices no loss and no
/// error, and a stopping leader hands over with a gap of at most 50 ms.
///
/// The gap is the median of five: what else this machine does can only make one longer.
#[test]
fn a_rolling_restart_is_noticed_by_nobody() {
    let mut scene = Scene::on_small_disks("a_rolling_restart_is_noticed_by_nobody");
    scene.load_lightly();
    let mut gaps = Vec::new();
    for turn in 0..5 {
        pause(700);
        gaps.push(restart(&mut scene, None));
        restart(&mut scene, Some(turn % 3 + 1));
    }
    gaps.sort_unstable();
    println!("longest time without a grant while a leader stopped, more than usual, in ms: {gaps:?}");
    let (tally, _) = scene.close();
    tally.expect_nothing_noticed();
    assert_latency!(ms(gaps[2]), ms(GAP_MS_MAX + RETRY_MS), "{gaps:?}");
    assert_latency!(ms(gaps[4]), ms(500), "{gaps:?}");
}

/// Restarts a node, by default the leader. Returns how much longer than usual the gap between grants was.
fn restart(scene: &mut Scene, number: Option<usize>) -> u64 {
    let number = number.unwrap_or_else(|| scene.testbed.leader());
    let stopped_us = now_us();
    let usual = scene.longest_gap_ms_between(stopped_us - 700_000, stopped_us);
    let status = scene.testbed.node(number).stop(Duration::from_secs(10));
    assert!(status.success(), "node {number} ended with {status}:\n{}", scene.testbed.node(number).words());
    pause(300);
    let gap = scene.longest_gap_ms(stopped_us);
    scene.testbed.revive(number);
    gap.saturating_sub(usual)
}

/// All three nodes are killed at once and started in another order, repeatedly. Holders, queue, outcomes and tokens all survive.
#[test]
fn a_power_cut_for_all_loses_nothing() {
    let mut scene = Scene::busy("a_power_cut_for_all_loses_nothing", 3);
    let ask = Ask { resource: "c50/r", owner: "a", ttl_ms: 60_000, wait_ms: 0 };
    let (addresses, history) = (scene.testbed.addresses(), scene.run.history.clone());
    let mine = {
        let (addresses, history) = (addresses.clone(), history.clone());
        scene.testbed.inside(move || async move { acquire(&mut client(1, &addresses, &history), ask).await })
    };
    let waiting = scene.testbed.begin_inside({
        let (addresses, history) = (addresses.clone(), history.clone());
        move || async move {
            acquire(&mut client(2, &addresses, &history), Ask { owner: "b", wait_ms: 55_000, ..ask }).await
        }
    });
    pause(500);
    for order in [[3, 1, 2], [2, 3, 1]] {
        (1..=3).for_each(|number| scene.testbed.node(number).kill());
        pause(200);
        let started_us = now_us();
        for number in order {
            scene.testbed.node(number).start();
            pause(150);
        }
        scene.testbed.leader();
        (1..=3).for_each(|number| scene.testbed.wait_ready(number));
        pause(500);
        println!("from the start to the next grant: {:?} ms", scene.next_grant_ms(started_us));
    }
    let held = scene.testbed.inside({
        let (addresses, history) = (addresses.clone(), history.clone());
        move || async move { status(&mut client(3, &addresses, &history), "c50/r").await }
    });
    assert_eq!(held.map(|held| held.token), Some(mine.token));
    scene.testbed.inside(move || async move {
        let mut a = client(1, &addresses, &history);
        keep(&mut a, &mine, Duration::from_millis(10), 1).await;
        let again = acquire(&mut a, ask).await;
        assert_eq!((again.token, &again.lease), (mine.token, &mine.lease));
        release(&mut a, &mine).await;
    });
    waiting.join().unwrap();
    let (tally, _) = scene.close();
    assert_eq!(tally.unsettled, 0, "{tally:?}");
}

/// Leadership is transferred repeatedly under load. No acknowledged operation is lost, and no request fails permanently.
#[test]
fn a_hundred_hand_overs_lose_nothing() {
    const EVERY_MS: u64 = 100;
    let mut scene = Scene::on_small_disks("a_hundred_hand_overs_lose_nothing");
    scene.load();
    let begun_us = now_us();
    let addresses = scene.testbed.addresses();
    let (taken, refused) = scene.testbed.inside(move || async move {
        let (mut taken, mut refused) = (0, Vec::new());
        while taken < 100 && refused.len() < 500 {
            let address = addresses[(taken + refused.len()) % addresses.len()];
            match crate::client::ask_node(address, "POST", "/cluster/transfer", Some(&serde_json::json!({})))
                .await
            {
                Some((200, _)) => taken += 1,
                other => refused.push(other),
            }
            tokio::time::sleep(Duration::from_millis(EVERY_MS)).await;
        }
        (taken, refused)
    });
    let gap = scene.longest_gap_ms(begun_us);
    println!("{taken} hand-overs; longest time without a grant {gap} ms; refused: {:?}", refused.first());
    assert_eq!(taken, 100, "{refused:?}");
    assert_latency!(ms(EVERY_MS * refused.len() as u64), ms(2_500), "the wait after {refused:?}");
    assert_latency!(ms(gap), ms(1_000));
    scene.expect_service();
    let (tally, _) = scene.close();
    tally.expect_nothing_noticed();
}

/// A request that waits while the leader is stopped keeps its place, and the next leader serves it.
#[test]
fn waiters_of_a_stopping_leader_keep_their_places() {
    let mut scene = Scene::quiet("waiters_of_a_stopping_leader_keep_their_places", 3);
    let (addresses, history) = (scene.testbed.addresses(), scene.run.history.clone());
    let ask = Ask { resource: "c134/r", owner: "holder", ttl_ms: 20_000, wait_ms: 0 };
    let mine = {
        let (addresses, history) = (addresses.clone(), history.clone());
        scene.testbed.inside(move || async move { acquire(&mut client(0, &addresses, &history), ask).await })
    };
    let waiters: Vec<_> = (1..=20_u64)
        .map(|number| {
            let (addresses, history) = (addresses.clone(), history.clone());
            let waiter = scene.testbed.begin_inside(move || async move {
                let owner = format!("waiter-{number}");
                let mut caller = client(number, &addresses, &history);
                let mine = acquire(&mut caller, Ask { owner: &owner, wait_ms: 30_000, ..ask }).await;
                release(&mut caller, &mine).await;
                mine
            });
            wait_queued(&scene, number);
            waiter
        })
        .collect();
    let leader = scene.testbed.leader();
    scene.testbed.node(leader).stop(Duration::from_secs(10));
    // All waiters reconnect before the holder releases the lock.
    pause(2_500);
    scene.testbed.inside(move || async move { release(&mut client(0, &addresses, &history), &mine).await });
    let served: Vec<Mine> = waiters.into_iter().map(|waiter| waiter.join().unwrap()).collect();
    assert!(served.windows(2).all(|pair| pair[0].token < pair[1].token), "served out of order: {served:?}");
    scene.testbed.revive(leader);
    scene.close();
}

/// Waits until this many requests are in the queue of the test's resource.
fn wait_queued(scene: &Scene, count: u64) {
    let (addresses, history) = (scene.testbed.addresses(), scene.run.history.clone());
    scene.testbed.inside(move || async move {
        let mut caller = client(90, &addresses, &history);
        let queue = Operation::Queue { resource: "c134/r".to_owned() };
        for _ in 0..200 {
            if let Some((ParsedAnswer::Queue { waiters }, _)) = caller.settle(&queue, 20).await
                && waiters.len() as u64 == count
            {
                return;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        panic!("{count} waiters aren't in the queue in time");
    });
}
