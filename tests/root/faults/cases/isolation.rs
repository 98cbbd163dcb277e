//! A node is cut off from the other nodes, and clients still reach it.

use super::asking::{Ask, acquire, answer, client};
use super::scene::Scene;
use crate::clock::{HANGS_AFTER, ms, now_us, pause, since, wait_in_time};
use crate::testbed::CutDirection;
use kunci_harness::assert_latency;
use kunci_oracle::{Operation, ParsedAnswer};
use std::time::Duration;

/// How long a node without a quorum may take to refuse a request.
const AT_ONCE: Duration = Duration::from_millis(300);

/// A leader that lost its quorum acknowledges no more renewals. A holder that reaches only this node passes its own deadline
/// before anybody else gets the lock, and soon after the partition its requests are refused at once.
#[test]
fn an_isolated_leader_acknowledges_nothing() {
    const TTL_MS: u64 = 2_000;
    let mut scene = Scene::mixed("an_isolated_leader_acknowledges_nothing", 3);
    let leader = scene.testbed.leader();
    let (addresses, history) = (scene.testbed.addresses(), scene.run.history.clone());
    let ask = Ask { resource: "c20/r", owner: "a", ttl_ms: TTL_MS, wait_ms: 0 };
    let mine = {
        let (addresses, history) = (addresses.clone(), history.clone());
        scene.testbed.inside(move || async move { acquire(&mut client(1, &addresses, &history), ask).await })
    };
    let others = scene.testbed.others(leader);
    scene.testbed.network().isolate(leader, &others);
    let cut_us = now_us();

    let b = {
        let (addresses, history) = (addresses.clone(), history.clone());
        let addresses: Vec<_> = others.iter().map(|other| addresses[other - 1]).collect();
        scene.testbed.begin_inside(move || async move {
            let ask = Ask { owner: "b", wait_ms: 10_000, ..ask };
            acquire(&mut client(2, &addresses, &history), ask).await
        })
    };
    let renew = mine.renew();
    scene.testbed.inside(move || async move {
        let mut a = client(1, &addresses, &history);
        while since(cut_us) < Duration::from_millis(3 * TTL_MS) {
            let asked_us = now_us();
            let answer = answer(a.at(leader, &renew).await);
            assert!(
                answer.as_ref().is_none_or(|answer| answer.status != 200),
                "renewed after the cut: {answer:?}"
            );
            if asked_us > cut_us + 2_000_000 {
                let answer = answer.expect("an isolated leader answers");
                assert_latency!(since(asked_us), AT_ONCE, "{answer:?}");
                assert!(
                    ["no_quorum", "no_leader"].contains(&answer.code().unwrap_or_default()),
                    "{answer:?}"
                );
                assert!(answer.body["retryAfterMs"].is_u64(), "{answer:?}");
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    });
    let theirs = b.join().unwrap();
    assert!(theirs.token > mine.token);
    scene.testbed.network().heal();
    pause(1_500);
    let (tally, _) = scene.close();
    assert_eq!(tally.unsettled, 0, "{tally:?}");
}

/// Guarantee S4 (nothing is acknowledged without a quorum): a minority refuses every request at once, and the majority continues.
#[test]
fn a_minority_refuses_at_once_and_the_majority_goes_on() {
    let mut scene = Scene::busy("a_minority_refuses_at_once_and_the_majority_goes_on", 3);
    let leader = scene.testbed.leader();
    let others = scene.testbed.others(leader);
    let alone = others[0];
    let cut_us = now_us();
    scene.testbed.network().isolate(alone, &scene.testbed.others(alone));
    let knows = || scene.testbed.ask(alone, "GET", "/readyz", None).filter(|(status, _)| *status == 503);
    wait_in_time(Duration::from_secs(2), knows).expect("a node without a quorum isn't ready");
    std::thread::sleep(Duration::from_secs(2).saturating_sub(since(cut_us)));
    let (addresses, history) = (scene.testbed.addresses(), scene.run.history.clone());
    scene.testbed.inside(move || async move {
        let mut caller = client(1, &addresses, &history).with_timeout(HANGS_AFTER);
        let ask = Ask { resource: "minority/r", owner: "a", ttl_ms: 2_000, wait_ms: 0 };
        let waits = Ask { resource: "minority/s", wait_ms: 5_000, ..ask };
        let read = Operation::Status { resource: "minority/r".to_owned() };
        for op in [ask.op(), waits.op(), read].iter().cycle().take(30) {
            let asked_us = now_us();
            let answer = answer(caller.at(alone, op).await).expect("a node without a quorum answers");
            assert_eq!(answer.status, 503, "{answer:?}");
            assert!(["no_quorum", "no_leader"].contains(&answer.code().unwrap_or_default()), "{answer:?}");
            assert_latency!(since(asked_us), AT_ONCE, "{answer:?}");
        }
    });
    let gap = scene.longest_gap_ms(cut_us);
    println!("longest time without a grant: {gap} ms");
    assert_latency!(ms(gap), ms(1_000));
    scene.expect_service();
    scene.testbed.network().heal();
    pause(1_000);
    let (tally, _) = scene.close();
    assert_eq!(tally.unsettled, 0, "{tally:?}");
}

/// A node that returns from isolation becomes a follower. It starts no election, and the leader stays.
#[test]
fn isolation_heals_without_a_leader_change() {
    let mut scene = Scene::busy("isolation_heals_without_a_leader_change", 3);
    let (leader, before) = (scene.testbed.leader(), scene.takeovers());
    let alone = scene.testbed.others(leader)[1];
    scene.testbed.network().isolate(alone, &scene.testbed.others(alone));
    pause(6_000);
    scene.testbed.network().heal();
    let healed_us = now_us();
    pause(3_000);
    assert_eq!(scene.testbed.leader(), leader);
    assert_eq!(scene.takeovers(), before, "there was an election");
    let gap = scene.longest_gap_ms(healed_us);
    println!("longest time without a grant after the cut: {gap} ms");
    assert_latency!(ms(gap), ms(500));
    scene.expect_service();
    scene.testbed.wait_ready(alone);
    scene.close();
}

/// S4: three nodes of which none reaches another acknowledge nothing, and refuse at once; together again they go on.
#[test]
fn three_lonely_nodes_acknowledge_nothing() {
    let mut scene = Scene::busy("three_lonely_nodes_acknowledge_nothing", 3);
    pause(1_000);
    for number in 1..=3 {
        scene.testbed.network().isolate(number, &scene.testbed.others(number));
    }
    // Packets that were sent before the cut may still arrive.
    pause(50);
    let cut_us = now_us();
    pause(3_000);
    let granted = scene.next_grant_ms(cut_us);
    scene.testbed.network().heal();
    assert_eq!(granted, None, "a grant without a quorum");
    let healed_us = now_us();
    pause(2_500);
    let next = scene.await_grant_ms(healed_us);
    println!("from the end of the cut to the next grant: {next} ms");
    assert_latency!(ms(next), ms(2_000));
    let (tally, _) = scene.close();
    assert_eq!(tally.unsettled, 0, "{tally:?}");
}

/// Two of three nodes see the leader. The third sees only one of them, or loses a third of all packets. There is one stable
/// leader after a bounded number of elections, and clients are served all the time.
#[test]
fn a_partial_cut_leaves_a_stable_leader() {
    let mut scene = Scene::on_small_disks("a_partial_cut_leaves_a_stable_leader");
    scene.load();
    let leader = scene.testbed.leader();
    let blind = scene.testbed.others(leader)[0];
    for (from, to, way) in [
        (leader, blind, CutDirection::Both),
        (leader, blind, CutDirection::There),
        (blind, leader, CutDirection::There),
    ] {
        let watch = scene.watch_elections();
        scene.testbed.network().cut(from, to, way);
        let cut_us = now_us();
        pause(5_000);
        let gap = scene.longest_gap_ms(cut_us);
        println!("cut {from} to {to}, {way:?}: longest time without a grant {gap} ms");
        scene.expect_elections_at_most(2, &watch);
        assert_latency!(ms(gap), ms(2_000));
        scene.expect_service();
        scene.testbed.network().heal();
        pause(1_500);
    }

    let (leader, watch) = (scene.testbed.leader(), scene.watch_elections());
    let weak = scene.testbed.others(leader)[0];
    scene.testbed.network().lose(leader, weak, 30);
    let lossy_us = now_us();
    pause(8_000);
    let gap = scene.longest_gap_ms(lossy_us);
    println!("30 % loss: longest time without a grant {gap} ms");
    scene.expect_elections_at_most(3, &watch);
    assert_latency!(ms(gap), ms(2_500));
    scene.expect_service();
    scene.testbed.network().heal();
    pause(1_000);
    let (tally, _) = scene.close();
    assert_eq!(tally.unsettled, 0, "{tally:?}");
}

/// A node that can send but not receive doesn't depose the leader.
#[test]
fn a_node_that_only_sends_changes_no_leader() {
    let mut scene = Scene::busy("a_node_that_only_sends_changes_no_leader", 3);
    let (leader, before) = (scene.testbed.leader(), scene.takeovers());
    let deaf = scene.testbed.others(leader)[0];
    for other in scene.testbed.others(deaf) {
        scene.testbed.network().cut(other, deaf, CutDirection::There);
    }
    let cut_us = now_us();
    pause(5_000);
    let gap = scene.longest_gap_ms(cut_us);
    scene.expect_service();
    scene.testbed.network().heal();
    pause(2_000);
    println!("longest time without a grant: {gap} ms");
    assert_eq!(scene.takeovers(), before, "there was an election");
    assert_eq!(scene.testbed.leader(), leader);
    assert_latency!(ms(gap), ms(1_000));
    scene.close();
}

/// Clients skip the nodes that they can't reach, and continue with the others.
#[test]
fn clients_that_lose_the_leader_are_served_through_the_others() {
    let mut scene = Scene::on_small_disks("clients_that_lose_the_leader_are_served_through_the_others");
    scene.load();
    let (leader, watch) = (scene.testbed.leader(), scene.watch_elections());
    scene.testbed.network().cut_clients(leader);
    let cut_us = now_us();
    pause(4_000);
    let gap = scene.longest_gap_ms(cut_us);
    println!("longest time without a grant: {gap} ms");
    assert_latency!(ms(gap), ms(1_500));
    scene.expect_service();
    scene.testbed.network().heal();
    scene.expect_elections_at_most(0, &watch);
    pause(500);
    let calls = scene.run.history.calls();
    let served =
        calls.iter().filter(|call| call.began_us > cut_us && matches!(&call.op, Operation::Acquire { .. }));
    let through: std::collections::BTreeSet<usize> = served
        .filter(|call| {
            call.answer().is_some_and(|answer| {
                matches!(ParsedAnswer::read(&call.op, answer), Ok(ParsedAnswer::Granted { .. }))
            })
        })
        .map(|call| call.node)
        .collect();
    assert!(scene.testbed.others(leader).iter().all(|other| through.contains(other)), "{through:?}");
    scene.close();
}
