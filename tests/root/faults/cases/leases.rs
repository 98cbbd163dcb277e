//! Leases across leaders: none ends early, none lives for ever.

use super::asking::{Ask, acquire, client, keep};
use super::scene::Scene;
use crate::clock::{HANGS_AFTER, ms, now_us, pause, since};
use kunci_harness::assert_latency;
use kunci_oracle::ParsedAnswer;
use std::time::Duration;
use tokio::time::sleep;

/// Ten holders that renew at a third of their TTL keep their leases through an outage that is shorter than that TTL. In an
/// outage of twice the TTL, nobody else gets a lock before its holder's own deadline has passed, and everybody is served
/// afterwards.
#[test]
fn an_election_ends_no_live_lease() {
    const TTL_MS: u64 = 5_000;
    let mut scene = Scene::on_small_disks("an_election_ends_no_live_lease");
    let (addresses, history) = (scene.testbed.addresses(), scene.run.history.clone());
    let holders: Vec<_> = (0..10_u64)
        .map(|number| {
            let (addresses, history) = (addresses.clone(), history.clone());
            scene.testbed.begin_inside(move || async move {
                let (resource, owner) = (format!("c18/{number}"), format!("holder-{number}"));
                let mut caller = client(number, &addresses, &history);
                let ask = Ask { resource: &resource, owner: &owner, ttl_ms: TTL_MS, wait_ms: 0 };
                let mine = acquire(&mut caller, ask).await;
                keep(&mut caller, &mine, Duration::from_millis(TTL_MS / 3), 5).await;
                mine
            })
        })
        .collect();
    pause(1_000);
    let leader = scene.testbed.leader();
    let dead = [leader, scene.testbed.others(leader)[0]];
    dead.iter().for_each(|number| scene.testbed.node(*number).kill());
    pause(3_000);
    dead.iter().for_each(|number| scene.testbed.node(*number).start());
    for holder in holders {
        holder.join().unwrap();
    }
    dead.iter().for_each(|number| scene.testbed.wait_ready(*number));

    let leader = scene.testbed.leader();
    let dead = [leader, scene.testbed.others(leader)[0]];
    dead.iter().for_each(|number| scene.testbed.node(*number).kill());
    let next: Vec<_> = (0..10_u64)
        .map(|number| {
            let (addresses, history) = (addresses.clone(), history.clone());
            scene.testbed.begin_inside(move || async move {
                let (resource, owner) = (format!("c18/{number}"), format!("next-{number}"));
                let ask = Ask { resource: &resource, owner: &owner, ttl_ms: TTL_MS, wait_ms: 30_000 };
                acquire(&mut client(20 + number, &addresses, &history), ask).await
            })
        })
        .collect();
    pause(2 * TTL_MS);
    dead.iter().for_each(|number| scene.testbed.node(*number).start());
    let back_us = now_us();
    for next in next {
        next.join().unwrap();
    }
    let took = since(back_us);
    println!("everybody was served {took:?} after the nodes came back");
    // The 3 s beyond the TTL cover an election and the 250 ms in which a free lock must reach its waiter. The
    // failover grace is at most the TTL.
    assert_latency!(took, Duration::from_millis(TTL_MS + 3_000));
    scene.close();
}

/// Guarantee L1 (a dead holder's lock is freed in bounded time): a holder dies, and the leader dies repeatedly. The lease ends
/// after its TTL and at most one failover grace for all leader changes together, not one TTL for each.
#[test]
fn many_leader_changes_extend_a_lease_by_at_most_one_failover_grace() {
    const TTL_MS: u64 = 4_000;
    const CHANGES: u64 = 5;
    const CHANGES_MAX: u64 = 20;
    let mut scene = Scene::on_small_disks("many_leader_changes_extend_a_lease_by_at_most_one_failover_grace");
    let (addresses, history) = (scene.testbed.addresses(), scene.run.history.clone());
    let ask = Ask { resource: "c17/r", owner: "a", ttl_ms: TTL_MS, wait_ms: 0 };
    let begun_us = now_us();
    {
        let (addresses, history) = (addresses.clone(), history.clone());
        scene.testbed.inside(move || async move { acquire(&mut client(1, &addresses, &history), ask).await });
    }
    let b = scene.testbed.begin_inside(move || async move {
        let ask = Ask { owner: "b", wait_ms: 60_000, ..ask };
        acquire(&mut client(2, &addresses, &history), ask).await;
        now_us()
    });
    // Leaders keep changing until B has the lock. If each change extended the dead lease by a TTL, B would never get it.
    for change in 0_u64.. {
        pause(1_200);
        if change >= CHANGES && b.is_finished() {
            break;
        }
        assert!(change < CHANGES_MAX, "the lease has outlived {change} leader changes");
        let leader = scene.testbed.leader();
        scene.testbed.node(leader).kill();
        scene.testbed.leader();
        scene.testbed.revive(leader);
    }
    let granted_us = b.join().unwrap();
    let took_ms = (granted_us - begun_us) / 1_000;
    println!("B was granted after {took_ms} ms, with at least {CHANGES} leader changes");
    // TTL, one failover grace of at most the TTL, and a second for each change.
    assert!(took_ms >= TTL_MS, "{took_ms} ms");
    assert_latency!(ms(took_ms), ms(2 * TTL_MS + CHANGES * 1_000));
    scene.close();
}

/// A request for the remaining time, at any node and through many leader changes, gets a number within the TTL or a retriable
/// error.
#[test]
fn remaining_time_is_sane_through_every_leader_change() {
    const TTL_MS: u64 = 3_000;
    let mut scene = Scene::quiet("remaining_time_is_sane_through_every_leader_change", 3);
    let (addresses, history) = (scene.testbed.addresses(), scene.run.history.clone());
    let ask = Ask { resource: "c21/r", owner: "a", ttl_ms: TTL_MS, wait_ms: 0 };
    let mine = {
        let (addresses, history) = (addresses.clone(), history.clone());
        scene.testbed.inside(move || async move { acquire(&mut client(1, &addresses, &history), ask).await })
    };
    let polls: Vec<_> = (1..=3_usize)
        .map(|node| {
            let (addresses, history, mine) = (addresses.clone(), history.clone(), mine.clone());
            scene.testbed.begin_inside(move || async move {
                let mut caller = client(10 + node as u64, &addresses, &history);
                let status = kunci_oracle::Operation::Status { resource: "c21/r".to_owned() };
                let begun_us = now_us();
                let (mut answered, mut refused) = (0, 0);
                while since(begun_us) < Duration::from_secs(12) || answered <= 100 {
                    assert!(since(begun_us) < 2 * HANGS_AFTER, "node {node} gave only {answered} answers");
                    for op in [&status, &mine.renew()] {
                        match super::asking::answer(caller.at(node, op).await) {
                            Some(answer) if answer.status == 200 => {
                                // The remaining time itself is checked at the end, with the whole history.
                                assert!(matches!(
                                    ParsedAnswer::read(op, &answer),
                                    Ok(ParsedAnswer::Status { .. } | ParsedAnswer::Renewed { .. })
                                ));
                                answered += 1;
                                if answered == 101 {
                                    assert_latency!(since(begun_us), Duration::from_secs(12));
                                }
                            }
                            Some(answer) => {
                                assert_eq!(answer.status, 503, "{answer:?}");
                                refused += 1;
                            }
                            None => refused += 1,
                        }
                        sleep(Duration::from_millis(10)).await;
                    }
                }
                (answered, refused)
            })
        })
        .collect();
    let mut changes = 0;
    while !polls.iter().all(std::thread::JoinHandle::is_finished) {
        pause(150);
        let node = changes % 3 + 1;
        scene.testbed.ask(node, "POST", "/cluster/transfer", Some(serde_json::json!({})));
        changes += 1;
    }
    let seen: Vec<(u64, u64)> = polls.into_iter().map(|poll| poll.join().unwrap()).collect();
    println!("{changes} hand-overs; answers and refusals at each node: {seen:?}");
    scene.close();
}
