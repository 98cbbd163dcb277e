//! Bursts: leases that expire together, clients that renew in step, and more acquires than the cluster can decide.
//!
//! Live holders must not be affected. The three nodes run in this process, on real sockets.

use kunci_harness::native_node::{Client, Node, field, three, until};
use kunci_harness::node::LATE_AFTER_VARIABLE;
use kunci_harness::{HANG, is_in_own_process_under};
use kunci_replica::Lead;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// Leases that end together.
const DEAD: usize = 20_000;
/// The number of waiters. They queue for the first of the leases that end together.
const WAITING: usize = 2_000;
/// Holders that are alive.
const LIVE: usize = 1_000;
/// Seconds that a live holder's lease lasts.
const TTL: u64 = 600;
/// Seconds that the leases last which end together. On a slow machine some end before their waiters have come.
const DEAD_TTL: u64 = 8;
/// The interval between two acquires of free resources.
const ACQUIRE_EVERY: Duration = Duration::from_millis(10);
/// The number of requests that are sent on one connection before their answers are read.
const AT_A_TIME: usize = 2_000;

/// Sends all lines, in batches as large as a connection accepts, and reads as many responses.
async fn ask_all(client: &mut Client, lines: &[String]) -> Vec<String> {
    let mut answers = Vec::with_capacity(lines.len());
    for part in lines.chunks(AT_A_TIME) {
        client.say(&part.join("\n")).await;
        for _ in part {
            answers.push(client.hear().await);
        }
    }
    answers
}

/// Takes `count` resources; gives the lines that renew them.
async fn take(client: &mut Client, prefix: &str, count: usize, ttl: u64) -> Vec<String> {
    let lines: Vec<String> = (0..count).map(|n| format!("A {prefix}/{n} {ttl} 600")).collect();
    let granted = ask_all(client, &lines).await;
    // Answers of different resources come in any order.
    let renewals = granted.iter().map(|answer| {
        let key = answer.strip_prefix("A A ").and_then(|rest| rest.split(' ').next());
        format!("N {} {}", key.unwrap_or_else(|| panic!("not granted: {answer}")), field(answer, "lease"))
    });
    renewals.collect()
}

async fn renew(client: &mut Client, renewals: &[String]) {
    for answer in ask_all(client, renewals).await {
        assert!(answer.starts_with("N N "), "a live holder lost its lease: {answer}");
    }
}

/// Sends all renewals at once every second, until `stop`.
fn keep_alive(mut client: Client, renewals: Vec<String>, stop: CancellationToken) -> JoinHandle<()> {
    tokio::spawn(async move {
        while !stop.is_cancelled() {
            renew(&mut client, &renewals).await;
            sleep(Duration::from_secs(1)).await;
        }
    })
}

/// Acquires free resources at a steady rate, until `stop`.
fn keep_acquiring(mut client: Client, prefix: String, stop: CancellationToken) -> JoinHandle<()> {
    tokio::spawn(async move {
        for number in (0_u64..).take_while(|_| !stop.is_cancelled()) {
            let answer = client.ask(&format!("A {prefix}/{number} {TTL} 600")).await;
            assert!(answer.starts_with("A A "), "{answer}");
            sleep(ACQUIRE_EVERY).await;
        }
    })
}

/// 20,000 leases end together, 2,000 of them with a waiter; a thousand holders renew in step and new acquires come.
async fn leases_end_together(leader: &Node, round: &str) {
    let mut live = leader.connect().await;
    let live_renewals = take(&mut live, &format!("live-{round}"), LIVE, TTL).await;
    let stop = CancellationToken::new();
    let live = keep_alive(live, live_renewals, stop.clone());
    let new = keep_acquiring(leader.connect().await, format!("new-{round}"), stop.clone());

    // These leases are taken in one burst and never renewed, so they expire together.
    let dead = format!("dead-{round}");
    take(&mut leader.connect().await, &dead, DEAD, DEAD_TTL).await;
    let mut waiters = leader.connect().await;
    let lines: Vec<String> = (0..WAITING).map(|n| format!("A {dead}/{n} {TTL} 600")).collect();
    waiters.say(&lines.join("\n")).await;
    for _ in 0..WAITING {
        let answer = waiters.hear().await;
        assert!(answer.starts_with("A A "), "a waiter wasn't handed the lock: {answer}");
    }
    let newest = format!("{dead}/{}", DEAD - 1);
    until("the last lease has ended", async || !leader.is_held(&newest).await).await;

    stop.cancel();
    live.await.unwrap();
    new.await.unwrap();
}

/// Mass expiry, first under the original leader and then under a new one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn live_holders_feel_nothing_of_leases_that_end_together() {
    // Nodes in a test's process read the limit for late writes from its variables.
    if !is_in_own_process_under(&[&format!("{LATE_AFTER_VARIABLE}={}", HANG.as_millis())]) {
        return;
    }
    let [first, second, third] = three().await;
    assert_eq!(first.replica.lead(), Lead::Here);
    leases_end_together(&first, "1").await;

    first.stop().await;
    until("another node leads", async || {
        [&second, &third].iter().any(|node| node.replica.lead() == Lead::Here)
    })
    .await;
    let leader = if second.replica.lead() == Lead::Here { &second } else { &third };
    assert!(leader.replica.serving(HANG).await);
    leases_end_together(leader, "2").await;
    second.stop().await;
    third.stop().await;
}
