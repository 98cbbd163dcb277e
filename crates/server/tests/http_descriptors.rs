//! A node that has run out of file descriptors. Alone in its process, because it lowers the process's limit.

#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]

use kunci_harness::http_node::{Node, until};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::time::{ClockId, clock_gettime};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::net::TcpSocket;
use tokio::time::sleep;

fn processor_time() -> Duration {
    let now = clock_gettime(ClockId::ProcessCPUTime);
    Duration::from_secs(now.tv_sec.unsigned_abs()) + Duration::from_nanos(now.tv_nsec.unsigned_abs())
}

/// Without descriptors the server neither spins nor hangs, open connections go on, and it takes new ones as soon as it can.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_descriptors_the_server_waits_and_open_connections_go_on() {
    if !kunci_harness::is_in_own_process() {
        return;
    }
    let node = Node::start().await;
    let mut holder = node.connect().await;
    let grant = holder.call("POST", "/locks/r/acquire", json!({"clientId": "a"})).await;

    // The thirty clients get their descriptors before the limit is lowered. That leaves the server only five to accept them.
    let sockets: Vec<TcpSocket> = (0..30).map(|_| TcpSocket::new_v4().unwrap()).collect();
    let before = getrlimit(Resource::Nofile);
    let open = u64::try_from(std::fs::read_dir("/proc/self/fd").unwrap().count()).unwrap();
    setrlimit(Resource::Nofile, Rlimit { current: Some(open + 5), ..before }).unwrap();
    let mut idle = Vec::new();
    for socket in sockets {
        idle.push(socket.connect(node.address).await.unwrap());
    }
    let renew = json!({"leaseId": grant.body["leaseId"]});
    let (began, began_at) = (processor_time(), tokio::time::Instant::now());
    for _ in 0..10 {
        assert_eq!(holder.call("POST", "/locks/r/renew", renew.clone()).await.status, 200);
        sleep(Duration::from_millis(100)).await;
    }
    let (used, took) = (processor_time() - began, began_at.elapsed());
    assert!(used < took * 7 / 10, "it spins: {used:?} of processor time in {took:?}");

    drop(idle);
    until("the server takes connections again", async || {
        match tokio::net::TcpStream::connect(node.address).await {
            Ok(_) => node.get("/livez").await.status == 200,
            Err(_) => false,
        }
    })
    .await;
    assert_eq!(holder.call("GET", "/locks/r", Value::Null).await.body["held"], true);
    setrlimit(Resource::Nofile, before).unwrap();
    node.stop().await;
}
