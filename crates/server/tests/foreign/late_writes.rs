//! Writes that a node reads after it has stood still. Virtual time jumps ahead, which the node takes for a stall.

use super::support::{GrpcClient, Resp, WholeNode};
use kunci_harness::http_node::{connect, request, until};
use kunci_harness::virtual_time;
use serde_json::json;
use std::io::Write as _;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{advance, sleep};

const OVER_THE_BOUND: Duration = Duration::from_millis(1_050);

/// Connects and sends without letting the node run, so that the connection waits in its listener.
fn send_unaccepted(node: &WholeNode, text: &str) -> TcpStream {
    let mut stream = std::net::TcpStream::connect(node.address).unwrap();
    stream.write_all(text.as_bytes()).unwrap();
    stream.set_nonblocking(true).unwrap();
    TcpStream::from_std(stream).unwrap()
}

/// Waits until the node tells new input from that of the stall.
async fn until_writes_pass(node: &WholeNode) {
    until("a new write passes", async || node.redis().await.say("SETEX probe 60 v").await == "+OK").await;
}

#[virtual_time::test]
async fn a_write_without_a_request_id_has_no_effect_after_a_stall() {
    let node = WholeNode::start().await;
    let (mut holder, mut http) = (node.redis().await, connect(node.address).await);
    let mut shortening = node.redis().await;
    assert_eq!(holder.say("SETEX x 60 a").await, "+OK");

    // The answers to earlier commands don't make a later one new.
    for command in ["PING", "GET x", "DEL x"] {
        holder.send(command).await;
    }
    http.send(&request("PUT", "/closures/late", &json!({ "prefix": "y", "reason": "late" }))).await;
    let mut unaccepted = Resp::on(send_unaccepted(&node, "*2\r\n$3\r\nDEL\r\n$1\r\nx\r\n"));
    shortening.send("EVAL return(redis.call('pexpire','x',1)) 0").await;
    let mut native = Resp::on(send_unaccepted(&node, "A y 60 try\n"));
    let mut etcd =
        Resp::on(send_unaccepted(&node, &request("POST", "/v3/lease/grant", &json!({ "TTL": 60 }))));
    advance(OVER_THE_BOUND).await;

    assert!(etcd.answer().await.starts_with("HTTP/1.1 503"));
    assert_eq!([holder.answer().await, holder.answer().await], ["+PONG", "a"]);
    for answer in [holder.answer().await, unaccepted.answer().await] {
        assert!(answer.starts_with("-LOADING kunci: a stalled node"), "{answer}");
    }
    assert_eq!(shortening.answer().await, "");
    assert!(native.answer().await.starts_with("E A y code=overloaded applied=no"));
    assert_eq!(http.reply().await.body["reason"], "late");
    assert_eq!([holder.answer().await, native.answer().await], ["", ""], "their clients must connect again");
    assert_eq!(node.redis().await.say("GET x").await, "a");
    until_writes_pass(&node).await;
    assert_eq!(node.redis().await.say("SET y b NX EX 60").await, "+OK");
}

/// If the node's machine was paused, the client's kernel sends its write again some time after the stall.
#[virtual_time::test]
async fn a_write_that_tcp_delivers_after_a_stall_has_no_effect() {
    let node = WholeNode::start().await;
    let (mut redis, mut native) = (node.redis().await, Resp::on(send_unaccepted(&node, "P\n")));
    assert_eq!(redis.say("SETEX x 60 a").await, "+OK");
    native.answer().await;
    let mut etcd = GrpcClient::on(TcpStream::connect(node.address).await.unwrap()).await;
    assert_eq!(etcd.grant().await.unwrap(), "0");
    let mut http = Resp::on(send_unaccepted(&node, &request("GET", "/livez", &json!({}))));
    assert_eq!(http.answer().await, "HTTP/1.1 200 OK");
    advance(Duration::from_secs(8)).await;
    until_writes_pass(&node).await;
    sleep(Duration::from_millis(5_500)).await;

    assert!(redis.say("DEL x").await.starts_with("-LOADING"));
    native.send_text("A y 60 try\n").await;
    assert!(native.answer().await.starts_with("E A y code=overloaded applied=no"));
    assert_eq!(etcd.grant().await, None, "the connection is closed");
    // The empty line after the head, and the end of the connection.
    for _ in 0..2 {
        while !http.answer().await.is_empty() {}
    }
    assert_eq!(node.redis().await.say("GET x").await, "a");
}

/// gRPC's C core spins if it gets GOAWAY before it has sent a call.
#[virtual_time::test]
async fn an_etcd_connection_from_a_stall_is_ended_only_after_its_first_call() {
    let node = WholeNode::start().await;
    let stream = send_unaccepted(&node, "");
    advance(OVER_THE_BOUND).await;
    let mut etcd = GrpcClient::on(stream).await;
    until_writes_pass(&node).await;
    sleep(Duration::from_millis(100)).await;

    assert!(etcd.grant().await.is_some(), "the first call gets a status");
    until("the connection is closed", async || etcd.grant().await.is_none()).await;
}

#[virtual_time::test]
async fn idle_redis_connections_are_closed_after_a_stall_unless_their_clients_would_lose_something() {
    let node = WholeNode::start().await;
    let (mut idle, mut subscriber, mut tracker) =
        (node.redis().await, node.redis().await, node.redis().await);
    assert_eq!(idle.say("SETEX x 60 a").await, "+OK");
    assert_eq!(subscriber.say("SUBSCRIBE c").await, "*3");
    tracker.send("HELLO 3").await;
    tracker.send("CLIENT TRACKING ON").await;
    while tracker.answer().await != "+OK" {}
    advance(OVER_THE_BOUND).await;

    assert_eq!(idle.answer().await, "");
    assert_eq!([tracker.say("PING").await, tracker.say("DEL x").await], ["+PONG", ":1"]);
    assert_eq!(node.redis().await.say("PUBLISH c hello").await, ":1");
}

#[virtual_time::test]
async fn a_stall_fails_no_waiter_no_renewal_and_no_request_with_an_id() {
    let node = WholeNode::start().await;
    let mut waiter = node.redis().await;
    let lease =
        node.call("POST", "/locks/a/acquire", json!({ "clientId": "a" })).await.body["leaseId"].take();
    waiter.send("BLPOP signal 60").await;
    assert_eq!(node.redis().await.say("SETEX x 60 a").await, "+OK");

    let mut holder = node.redis().await;
    holder
        .send("EVAL if(redis.call('get','x')=='a')then\treturn(redis.call('pexpire','x',90000))end 0")
        .await;
    let requests = [
        (request("POST", "/locks/a/renew", &json!({ "leaseId": lease })), "HTTP/1.1 200"),
        (request("POST", "/locks/b/acquire", &json!({ "clientId": "b", "requestId": "1" })), "HTTP/1.1 200"),
        ("A c 60 try req=1\n".to_owned(), "A A c"),
    ]
    .map(|(text, expected)| (Resp::on(send_unaccepted(&node, &text)), expected));
    advance(OVER_THE_BOUND).await;

    assert_eq!(holder.answer().await, ":1");
    for (mut connection, expected) in requests {
        let answer = connection.answer().await;
        assert!(answer.starts_with(expected), "{answer}");
    }
    until_writes_pass(&node).await;
    assert_eq!(node.redis().await.say("LPUSH signal 1").await, ":1");
    assert_eq!(waiter.answer().await, "*2");
}

#[virtual_time::test]
async fn a_write_from_a_closed_connection_is_refused_even_after_a_short_stall() {
    let node = WholeNode::start().await;
    let mut holder = node.redis().await;
    assert_eq!(holder.say("SETEX x 60 a").await, "+OK");

    holder.send("DEL x").await;
    drop(holder);
    advance(Duration::from_millis(300)).await;

    node.audited("", json!({ "resource": "x", "outcome": "overloaded" })).await;
    assert_eq!(node.redis().await.say("GET x").await, "a");
}

#[virtual_time::test]
async fn a_connection_that_is_full_of_late_writes_is_closed_after_all_are_refused() {
    let node = WholeNode::start().await;
    let mut busy = Resp::on(send_unaccepted(&node, &"*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n".repeat(100)));
    advance(OVER_THE_BOUND).await;

    for _ in 0..100 {
        assert!(busy.answer().await.starts_with("-LOADING"));
    }
    assert_eq!(busy.answer().await, "");
    assert_eq!(node.redis().await.say("GET n").await, "$-1");
}

#[virtual_time::test]
async fn a_late_script_over_many_hashes_extends_them_and_shortens_none() {
    let node = WholeNode::start().await;
    let (mut extending, mut shortening) = (node.redis().await, node.redis().await);
    // Together they are too large for one transaction.
    for key in 1..=40 {
        let script = format!(
            "EVAL redis.call('hset','h{key}','a',string.rep('x',15000))return(redis.call('expire','h{key}',100)) 0"
        );
        assert_eq!(extending.say(&script).await, ":1");
    }
    let expire_all =
        |seconds| format!("EVAL for\tn=1,40\tdo\tredis.call('pexpire','h'..n,{seconds}000)end\treturn(1) 0");

    extending.send(&expire_all(200)).await;
    shortening.send(&expire_all(1)).await;
    advance(OVER_THE_BOUND).await;

    assert_eq!([extending.answer().await, shortening.answer().await], [":1", ""]);
    let left = node.redis().await.say("TTL h1").await;
    assert!(left[1..].parse::<i64>().unwrap() > 100, "{left}");
}
