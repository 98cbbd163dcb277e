//! Redis and etcd clients at nodes that don't lead.

use crate::foreign::support::WholeNode;
use kunci_harness::http_node::until;
use kunci_harness::virtual_time;
use kunci_replica::Lead;
use serde_json::json;

#[virtual_time::test]
async fn a_redis_connection_at_a_follower_outlives_the_leader_and_so_does_its_lock() {
    let [leader, second, third] = WholeNode::three().await;
    let (mut holder, mut other) = (second.redis().await, third.redis().await);
    assert_eq!(holder.say("SET job mine NX PX 600000").await, "+OK");
    let token = holder.say("KUNCI.TOKEN job mine").await;
    let granted = leader.audited("", json!({"kind": "granted", "resource": "job"})).await;
    assert!(
        granted.contains("\"address\":\"127.0.0.1:"),
        "the leader is told the client's address: {granted}"
    );
    let mut waiting = third.redis().await;
    waiting.send("BLPOP signal 0").await;
    until("it waits", async || third.get("/metrics").await.text.contains("\nkunci_key_watches 1\n")).await;

    leader.wire.cut();

    // A read that was on its way to the dead leader is retried; a slow election may outlast its timeout.
    until("the same connection is answered", async || {
        let value = holder.say("GET job").await;
        assert!(value == "mine" || value.starts_with('-'), "{value:?}");
        value == "mine"
    })
    .await;
    let gone = leader.replica().await.node_id();
    until("both know the new leader", async || match third.replica().await.lead() {
        Lead::At { node_id, .. } => node_id != gone,
        lead => lead == Lead::Here,
    })
    .await;
    assert_eq!(holder.say("KUNCI.TOKEN job mine").await, token);
    assert_eq!(other.say("SET job theirs NX PX 600000").await, "$-1");
    assert_eq!(holder.say("LPUSH signal 1").await, ":1");
    assert_eq!(waiting.answer().await, "*2", "the watch has outlived the leader too");
    drop((holder, other, waiting));
    tokio::join!(leader.stop(), second.stop(), third.stop());
}

#[virtual_time::test]
async fn publish_counts_the_subscribers_of_every_node() {
    let [leader, second, third] = WholeNode::three().await;
    let (mut channel, mut pattern, mut publisher) =
        (second.redis().await, third.redis().await, third.redis().await);
    assert_eq!([channel.say("SUBSCRIBE a/1").await, pattern.say("PSUBSCRIBE a/*").await], ["*3", "*3"]);
    // A subscriber waits only for a short time until the others have heard of it.
    until("both are counted", async || publisher.say("PUBLISH a/1 hello").await == ":2").await;
    assert_eq!(publisher.say("PUBLISH a/2 hello").await, ":1");
    drop(channel);
    until("one has left", async || publisher.say("PUBLISH a/1 hello").await == ":1").await;
    drop((pattern, publisher));
    tokio::join!(leader.stop(), second.stop(), third.stop());
}

#[virtual_time::test]
async fn clients_at_two_nodes_count_on_one_key_without_an_error() {
    let [leader, second, third] = WholeNode::three().await;
    let count = async |node: &WholeNode| {
        let (mut client, mut numbers) = (node.redis().await, Vec::new());
        for _ in 0..4 {
            numbers.push(client.say("INCR n").await[1..].parse::<u32>().unwrap());
        }
        numbers
    };
    let mut numbers =
        futures::future::join_all([&second, &third].repeat(10).into_iter().map(count)).await.concat();
    numbers.sort_unstable();
    assert_eq!(numbers, Vec::from_iter(1..=80));
    tokio::join!(leader.stop(), second.stop(), third.stop());
}

/// The port of the master, once this node names one.
async fn master_named_by(node: &WholeNode) -> u16 {
    let mut client = node.redis().await;
    while client.say("SENTINEL get-master-addr-by-name m").await != "*2" {
        client = node.redis().await;
    }
    client.answer().await;
    client.answer().await.parse().unwrap()
}

#[virtual_time::test]
async fn the_sentinels_name_one_master_whoever_leads_until_that_master_stops() {
    let nodes = WholeNode::three().await;
    let port = master_named_by(&nodes[1]).await;
    for (from, to) in [(0, 1), (1, 2), (2, 0)] {
        let (leader, next) = (nodes[from].replica().await, nodes[to].replica().await);
        until("it leads", async || {
            next.lead() == Lead::Here || leader.transfer_lead(Some(next.node_id())).await.is_ok()
        })
        .await;
        assert_eq!([master_named_by(&nodes[1]).await, master_named_by(&nodes[2]).await], [port; 2]);
    }
    let [without_redis, second, third] = nodes;
    let (master, other) = if second.address.port() == port { (second, third) } else { (third, second) };
    let mut listener = other.redis().await;
    assert_eq!(listener.say("SUBSCRIBE +switch-master").await, "*3");

    master.stop().await;

    let switch = format!("127.0.0.1 {port} 127.0.0.1 {}", other.address.port());
    until("the listener hears it", async || listener.answer().await.ends_with(&switch)).await;
    assert_eq!(master_named_by(&other).await, other.address.port());
    drop(listener);
    tokio::join!(without_redis.stop(), other.stop());
}
