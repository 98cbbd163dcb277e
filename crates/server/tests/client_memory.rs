//! Tests of the node's memory for clients: what is refused when it is used up, and what goes on.

#![expect(clippy::unwrap_used, reason = "a test that can't go on should fail on the spot")]
#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]

use crate::foreign::support::{GrpcClient, Resp, WholeNode};
use kunci_harness::http_node::{connect, until};
use kunci_harness::native_node::{Client, field};
use kunci_harness::{finished, virtual_time};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// Large requests have 3 MiB of it, and all requests 3.75 MiB.
const BUDGET_BYTES: usize = 20 << 20;
const ADVICE: &str = "client_bytes_max";
const RESOURCE_EXHAUSTED: &str = "8";

async fn used(node: &WholeNode, pool: &str) -> usize {
    let (metrics, series) =
        (node.get("/metrics").await.text, format!("kunci_client_bytes{{pool=\"{pool}\"}} "));
    metrics.lines().find_map(|line| line.strip_prefix(&series)).unwrap().parse().unwrap()
}

/// The beginning of a `SET` whose value has this size.
fn set_head(bytes: usize) -> String {
    format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n${bytes}\r\n")
}

/// Redis clients that each begin a command of this size, which counts twice, and send no more. It returns once they are counted.
async fn unfinished(node: &WholeNode, count: usize, bytes: usize) -> Vec<Resp<TcpStream>> {
    let mut clients = Vec::new();
    for _ in 0..count {
        let mut client = node.redis().await;
        client.send_text(&format!("*1\r\n$4\r\nPING\r\n{}", set_head(bytes))).await;
        assert_eq!(client.answer().await, "+PONG");
        clients.push(client);
    }
    clients
}

/// Takes all the room for large requests.
async fn hog(node: &WholeNode) -> Vec<Resp<TcpStream>> {
    unfinished(node, 2, 764 << 10).await
}

#[virtual_time::test]
async fn an_unfinished_request_of_one_protocol_leaves_no_room_for_large_ones_of_any() {
    let node = WholeNode::with_client_bytes(BUDGET_BYTES).await;
    let (hog, large) = (hog(&node).await, 100 << 10);

    let mut redis = node.redis().await;
    redis.send_text(&set_head(large)).await;
    let refused = redis.answer().await;
    assert!(refused.starts_with("-OOM kunci:") && refused.ends_with(ADVICE), "{refused}");
    redis.send_text(&format!("{}\r\n", "x".repeat(large))).await;
    assert_eq!(redis.say("SET k v PX 60000").await, "+OK");

    let mut http = connect(node.address).await;
    http.send(&format!("POST /access/apply HTTP/1.1\r\nHost: localhost\r\nContent-Length: {large}\r\n\r\n"))
        .await;
    let refused = http.reply().await;
    assert!(refused.body["code"] == "overloaded" && refused.text.contains(ADVICE), "{}", refused.text);

    let mut etcd = GrpcClient::on(TcpStream::connect(node.address).await.unwrap()).await;
    assert_eq!(etcd.call("etcdserverpb.KV/Put", &vec![0; large]).await.unwrap(), RESOURCE_EXHAUSTED);
    assert_eq!(etcd.grant().await.unwrap(), "0");

    // A session of ten minutes, whose ping shows that it is served.
    let mut zookeeper = TcpStream::connect(node.address).await.unwrap();
    let greeting = [44, 0, 0, 0, 600_000, 0, 0, 16, 0, 0, 0, 0, 8, -2, 11].map(i32::to_be_bytes).concat();
    zookeeper.write_all(&greeting).await.unwrap();
    finished(zookeeper.read_exact(&mut [0; 60])).await.unwrap();
    zookeeper.write_u32(100 << 10).await.unwrap();
    finished(zookeeper.read_to_end(&mut Vec::new())).await.unwrap();

    drop(hog);
    until("the memory is given back", async || used(&node, "requests").await == 0).await;
    assert_eq!(redis.say(&format!("EXISTS k {}", vec!["x".repeat(200); 500].join(" "))).await, ":1");
    node.stop().await;
}

#[virtual_time::test]
async fn holders_renew_and_release_while_all_memory_for_requests_is_taken() {
    let node = WholeNode::with_client_bytes(BUDGET_BYTES).await;
    let mut native = Client::connect(node.address).await;
    let lease = field(&native.ask("A native 600 try req=a").await, "lease").to_owned();
    let granted =
        node.call("POST", "/locks/http/acquire", json!({ "clientId": "a", "requestId": "a" })).await;
    let proof = json!({ "leaseId": granted.body["leaseId"] });
    let mut redis = node.redis().await;
    assert_eq!(redis.say("SET redis v PX 600000").await, "+OK");

    let large = hog(&node).await;
    let many =
        json!({ "leases": vec![json!({ "resource": "http", "leaseId": granted.body["leaseId"] }); 1_200] });
    assert_eq!(node.call("POST", "/leases/renew", many).await.status, 200);
    // Smaller commands take the rest.
    let small = unfinished(&node, 13, 30 << 10).await;
    assert!(used(&node, "requests").await >= (3_840 - 4) << 10);

    native.say(&vec![format!("N native {lease}"); 100].join("\n")).await;
    for _ in 0..100 {
        assert!(native.hear().await.starts_with("N N native"));
    }
    assert!(native.ask(&format!("R native {lease}")).await.starts_with("R R native"));
    for call in ["renew", "release"] {
        assert_eq!(node.call("POST", &format!("/locks/http/{call}"), proof.clone()).await.status, 200);
    }
    assert_eq!(redis.say("PEXPIRE redis 600000").await, ":1");
    assert_eq!(redis.say("DEL redis").await, ":1");
    drop((large, small));
    node.stop().await;
}

#[virtual_time::test]
async fn a_transaction_that_lost_a_command_for_lack_of_memory_runs_none() {
    let node = WholeNode::with_client_bytes(BUDGET_BYTES).await;
    let (_hog, mut redis) = (hog(&node).await, node.redis().await);
    assert_eq!(redis.say("MULTI").await, "+OK");
    let mut answers = Vec::new();
    for _ in 0..100 {
        answers.push(redis.say(&format!("SET k {} PX 60000", "v".repeat(1_000))).await);
    }
    assert!(answers[0] == "+QUEUED" && answers[99].starts_with("-OOM"), "{answers:?}");
    assert!(redis.say("EXEC").await.starts_with("-EXECABORT"));
    assert_eq!(redis.say("EXISTS k").await, ":0");
    node.stop().await;
}

#[virtual_time::test]
async fn a_response_that_its_client_leaves_unread_needs_memory_too() {
    let node = WholeNode::with_client_bytes(BUDGET_BYTES).await;
    let mut native = Client::connect(node.address).await;
    for number in 0..400 {
        native.ask(&format!("A {number:0250} 600 try req={number}")).await;
    }
    assert_eq!(node.get("/locks?limit=400").await.status, 200);
    let _hog = hog(&node).await;
    assert_eq!(node.get("/locks?limit=400").await.body["code"], "overloaded");
    assert_eq!(node.get("/locks?limit=4").await.status, 200);
    node.stop().await;
}

#[virtual_time::test]
async fn waiters_beyond_the_memory_are_refused_and_leave_room_for_connections() {
    // Waiters have 3.5 MiB of it.
    let node = WholeNode::with_client_bytes(5 << 20).await;
    let (mut holder, mut crowd) = (Client::connect(node.address).await, Client::connect(node.address).await);
    let mut leases = Vec::new();
    for name in 0..4 {
        leases
            .push(field(&holder.ask(&format!("A k{name} 600 try req=hold{name}")).await, "lease").to_owned());
    }
    let waits: Vec<String> =
        (0..4_000).map(|tag| format!("A k{} 30 600 req={tag} #{tag}", tag % 4)).collect();
    crowd.say(&format!("{}\nA k0 30 try req=last #4000", waits.join("\n"))).await;
    let mut refusals = 0;
    while let answer = crowd.hear().await
        && answer.starts_with("E A")
    {
        assert!(field(&answer, "code") == "overloaded" && field(&answer, "applied") == "no", "{answer}");
        assert!(answer.contains(ADVICE), "{answer}");
        refusals += 1;
    }
    assert!((400..600).contains(&refusals), "{refusals}");

    let wait = json!({ "clientId": "a", "requestId": "a", "waitTimeoutMs": 600_000 });
    let refused = node.call("POST", "/locks/k0/acquire", wait).await;
    assert!(refused.body["code"] == "overloaded" && refused.body["acquired"] == false, "{}", refused.text);
    assert!(node.redis().await.say("SUBSCRIBE channel").await.contains(ADVICE));
    let mut etcd = GrpcClient::on(TcpStream::connect(node.address).await.unwrap()).await;
    assert_eq!(etcd.call("v3lockpb.Lock/Lock", b"\x0a\x01q").await.unwrap(), RESOURCE_EXHAUSTED);

    let mut returned = Client::connect(node.address).await;
    assert!(returned.ask(&format!("R k0 {}", leases[0])).await.starts_with("R R k0"));
    assert!(crowd.hear().await.starts_with("A A k0"));
    drop(crowd);
    until("the memory is given back", async || used(&node, "connections").await < 1 << 20).await;
    node.stop().await;
}

#[virtual_time::test]
async fn a_connection_beyond_the_memory_is_told_why_it_is_refused() {
    let node = WholeNode::with_client_bytes(1 << 20).await;
    let mut open = Vec::new();
    let refused = loop {
        let mut redis = node.redis().await;
        match redis.say("PING").await {
            answer if answer == "+PONG" && open.len() < 100 => open.push(redis),
            answer => break answer,
        }
    };
    assert!(refused.starts_with("-ERR max number of clients") && refused.ends_with(ADVICE), "{refused}");
    assert_eq!(open[0].say("SET k v PX 60000").await, "+OK");
    node.stop().await;
}
