//! What a crowd of clients that never read costs the node. Alone in its process, whose memory is measured.

use kunci_harness::native_node::{Client, Node, field};
use std::time::Duration;
use tokio::io::AsyncWriteExt as _;
use tokio::time::{Instant, timeout};

const DEAF: u64 = 50;
/// The memory limit: each client may have 4,096 requests in flight, of at most 2.5 KiB each.
const BYTES_MAX: u64 = DEAF * 4_096 * 2_560;

fn resident_bytes() -> u64 {
    let statm = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    statm.split(' ').nth(1).and_then(|pages| pages.parse::<u64>().ok()).unwrap_or_default() * 4_096
}

/// Clients send a slow request and then a million status requests and non-waiting acquires, and never read an answer. The node's
/// memory stays bounded, and a holder is served as before.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_that_never_read_take_a_bounded_part_of_the_nodes_memory() {
    if !kunci_harness::is_in_own_process() {
        return;
    }
    let node = Node::start().await;
    let mut holder = node.connect().await;
    let granted = holder.ask("A slow 600 try").await;
    let renew = format!("N slow {}", field(&granted, "lease"));
    let at_first = resident_bytes();

    let lines: String = (0..2_000).map(|number| format!("Q k{number}\nA slow 30 try\n")).collect();
    let mut deaf: Vec<Client> = Vec::new();
    for _ in 0..DEAF {
        let mut client = node.connect().await;
        client.say("A slow 30 600").await;
        deaf.push(client);
    }
    let end = Instant::now() + Duration::from_secs(5);
    let mut most = 0;
    while Instant::now() < end {
        for client in &mut deaf {
            // If the socket is full, the write times out, and the loop writes to this client again on its next pass.
            drop(timeout(Duration::from_millis(5), client.stream.write_all(lines.as_bytes())).await);
        }
        most = most.max(resident_bytes().saturating_sub(at_first));
        let renewed = holder.ask(&renew).await;
        assert!(renewed.starts_with("N N slow"), "{renewed}");
    }
    assert!(most < BYTES_MAX, "{DEAF} clients that never read take {} MB", most >> 20);
    println!("{DEAF} clients that never read take {} MB", most >> 20);
    drop(deaf);
    node.stop().await;
}
