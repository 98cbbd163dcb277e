//! Commands take the time of day from the cluster, and only when they need it.

use super::FakeNode;

/// Far from this machine's wall clock.
const SECONDS: u64 = 9_000_000_000;

#[tokio::test(start_paused = true)]
async fn times_of_day_are_the_clusters_and_a_conversion_needs_no_request_of_its_own() {
    let node = FakeNode::default();
    node.fixture().time_us = SECONDS * 1_000_000;
    let mut client = node.connect();
    assert_eq!((client.ask("TIME").await, node.asked()), (format!("*2 {SECONDS} 1"), "time".into()));
    let end = SECONDS + 100;
    assert_eq!(
        (client.ask(&format!("SET k a EXAT {end}")).await, node.asked()),
        ("+OK".into(), "write".into())
    );
    assert_eq!(client.ask("TTL k; EXPIRETIME k").await, format!(":100; :{end}"));
    assert_eq!(client.ask(&format!("EXPIREAT k {SECONDS}; EXISTS k")).await, ":1; :0");
}

#[tokio::test(start_paused = true)]
async fn scripts_commit_in_the_order_of_their_times() {
    let cluster = FakeNode::default();
    cluster.fixture().time_us = SECONDS * 1_000_000;
    let mut clients: Vec<_> =
        (0..30).map(|number| cluster.member(number, Default::default()).connect()).collect();
    let script = "redis.call('rpush', 'times', redis.call('time')[2])";
    futures::future::join_all(clients.iter_mut().map(|client| client.eval(script, "0"))).await;
    let times = clients[0].ask("LRANGE times 0 -1").await;
    let times: Vec<u64> = times.split(' ').skip(1).map(|time| time.parse().unwrap()).collect();
    assert!(times.len() == 30 && times.is_sorted_by(|one, next| one < next), "{times:?}");
    assert!(times[1] > 30, "a script that ran again has kept its first time: {times:?}");
}
