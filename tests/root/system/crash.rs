//! A node that is killed at any moment loses nothing that it acknowledged.

use kunci_harness::node::Node;
use kunci_harness::small_disk::SmallDisk;
use kunci_harness::{Cluster, free_port, node, tempdir, until};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const CLIENTS: usize = 8;
const KILLS: usize = 10;

/// The answers that one client got, by request id.
#[derive(Default)]
struct ReceivedAnswers {
    grants: BTreeMap<String, Value>,
    released: BTreeMap<String, Value>,
}

/// Acquires new resources until the test stops it, and releases every second one.
fn client(number: usize, http: SocketAddr, received: &Mutex<ReceivedAnswers>, stop: &AtomicBool) {
    for turn in 0.. {
        if stop.load(Ordering::Relaxed) {
            return;
        }
        let id = format!("c{number}-{turn}");
        let body =
            json!({ "clientId": format!("client-{number}"), "requestId": id, "leaseDurationMs": 3_600_000 });
        let path = format!("/locks/crash%2F{id}");
        let Ok((200, grant)) = node::call(http, "POST", &format!("{path}/acquire"), Some(&body)) else {
            std::thread::sleep(Duration::from_millis(5));
            continue;
        };
        received.lock().unwrap().grants.insert(id.clone(), grant.clone());
        if turn % 2 == 1 {
            let lease = json!({ "leaseId": grant["leaseId"] });
            if let Ok((200, answer)) = node::call(http, "DELETE", &path, Some(&lease)) {
                assert_eq!(answer["released"], json!(true), "{id}: {answer}");
                received.lock().unwrap().released.insert(id, answer);
            }
        }
    }
}

/// One node is killed repeatedly under load. After the last start every acknowledged grant and release is there, with its token
/// and lease id. This tests the guarantees S2 (tokens grow), S4 (what is acknowledged is on disk) and S5 (one grant per request).
#[test]
fn nothing_acknowledged_is_lost_when_the_node_is_killed() {
    let mut nodes = Cluster::of(1).start();
    let http = nodes.address(0);
    let (received, stop) =
        (Arc::new(Mutex::new(ReceivedAnswers::default())), Arc::new(AtomicBool::new(false)));
    let clients: Vec<_> = (0..CLIENTS)
        .map(|number| {
            let (received, stop) = (Arc::clone(&received), Arc::clone(&stop));
            std::thread::spawn(move || client(number, http, &received, &stop))
        })
        .collect();
    for round in 0..KILLS {
        until("ten more grants", || received.lock().unwrap().grants.len() > 10 * (round + 1));
        // The pauses differ, so that the node is killed at different moments, also while it starts.
        std::thread::sleep(Duration::from_millis(10 + 23 * (round as u64 % 7)));
        nodes.restart(0);
    }
    stop.store(true, Ordering::Relaxed);
    for client in clients {
        client.join().unwrap();
    }
    let (received, node) = (received.lock().unwrap(), nodes.node(0));
    assert!(received.grants.len() > 100, "only {} grants in {KILLS} rounds", received.grants.len());
    for (id, grant) in &received.grants {
        let owner = format!("client-{}", &id[1..id.find('-').unwrap()]);
        let body = json!({ "clientId": owner, "requestId": id, "leaseDurationMs": 3_600_000 });
        let (status, answer) =
            node.call("POST", &format!("/locks/crash%2F{id}/acquire"), Some(&body)).unwrap();
        if received.released.contains_key(id) {
            assert_eq!((status, &answer["code"]), (409, &json!("lease_ended")), "{id}: {answer}");
        } else if status == 200 {
            assert_eq!(answer["leaseId"], grant["leaseId"], "{id}");
            assert_eq!(answer["fencingToken"], grant["fencingToken"], "{id}");
            assert_eq!(answer["repeated"], json!(true), "{id}");
        } else {
            // A release whose answer was lost may have taken effect.
            assert_eq!((status, &answer["code"]), (409, &json!("lease_ended")), "{id}: {answer}");
            assert!(id.rsplit('-').next().unwrap().parse::<u64>().unwrap() % 2 == 1, "{id}: {answer}");
        }
    }
    let mut tokens: Vec<u64> =
        received.grants.values().map(|grant| grant["fencingToken"].as_u64().unwrap()).collect();
    tokens.sort_unstable();
    tokens.dedup();
    assert_eq!(tokens.len(), received.grants.len(), "a token was minted twice");
    let newest = *tokens.last().unwrap();
    let body = json!({ "clientId": "last" });
    let (_, last) = node.call("POST", "/locks/after/acquire", Some(&body)).unwrap();
    assert!(last["fencingToken"].as_u64().unwrap() > newest, "{last}");
}

/// The disk fills up under load. First acquires are refused while renewals continue. When there is no space at all, the node
/// exits with a clear message. No refused request takes effect later, and once there is space the node continues with everything
/// that it acknowledged.
#[test]
fn a_full_disk_ends_the_node_in_plain_words_and_loses_nothing() {
    let directory = tempdir();
    let disk = SmallDisk::mount(directory.path(), DISK_MIB << 10);
    let data = disk.path.join("data");
    let mut node = Node::serving(&data, free_port(), &[]);
    let ballast = disk.path.join("ballast");
    let (mut granted, mut low, mut renewed_when_low) = (Vec::new(), 0_u64, 0_u64);
    let mut turn = 0_u64;
    let status = loop {
        assert!(turn < 100_000, "the disk never filled up:\n{}", node.words());
        if let Some(status) = node.ended() {
            break status;
        }
        if turn == 50 {
            fill(&ballast, DISK_MIB - 40);
        }
        if low == 50 {
            // Fills the disk down to the last block.
            fill(&ballast, DISK_MIB);
        }
        let id = format!("d-{turn}");
        let body = json!({ "clientId": "w", "requestId": id, "leaseDurationMs": 3_600_000, "metadata": "m".repeat(1_000) });
        match node.call("POST", &format!("/locks/{id}/acquire"), Some(&body)) {
            Ok((200, grant)) => granted.push((id, body, grant)),
            Ok((503, refused)) if refused["code"] == "storage_low" => low += 1,
            _ => {}
        }
        if let Some((id, _, grant)) = granted.first() {
            let lease = json!({ "leaseId": grant["leaseId"] });
            let renewed = node.call("POST", &format!("/locks/{id}/renew"), Some(&lease));
            renewed_when_low += u64::from(low > 0 && matches!(renewed, Ok((200, _))));
        }
        if low > 50 {
            // One entry with many renewals soon uses up the room that the log's file has already.
            let leases: Vec<_> = granted
                .iter()
                .take(50)
                .map(|(id, _, grant)| json!({ "resource": id, "leaseId": grant["leaseId"] }))
                .collect();
            drop(node.call("POST", "/leases/renew", Some(&json!({ "leases": leases }))));
        }
        turn += 1;
    };
    assert_eq!(status.code(), Some(70), "{}", node.words());
    assert!(node.words().to_lowercase().contains("no space left"), "{}", node.words());
    assert!(low >= 50 && renewed_when_low >= 50, "{low} refused, {renewed_when_low} renewed meanwhile");
    drop(node);
    std::fs::remove_file(&ballast).unwrap();

    let node = Node::serving(&data, free_port(), &[]);
    assert!(granted.len() >= 50, "only {} grants before the disk was full", granted.len());
    for (id, body, grant) in granted {
        let (status, answer) = node.call("POST", &format!("/locks/{id}/acquire"), Some(&body)).unwrap();
        assert_eq!((status, &answer["fencingToken"]), (200, &grant["fencingToken"]), "{id}: {answer}");
    }
}

/// The size of the disk: far more than the free space below which a node refuses acquires.
const DISK_MIB: usize = 112;

/// Makes a file this large, or as large as there is room.
fn fill(file: &Path, mib: usize) {
    drop(std::fs::write(file, vec![1_u8; mib << 20]));
}
