//! One table of locks: keys beside leases, and across the nodes of a cluster.

use crate::redis_protocol::client::{Client, PROTOCOLS, lone_node};
use kunci_harness::cluster::{Single, acquire, done, holder, until};
use serde_json::json;
use std::sync::atomic::{AtomicU64, Ordering};

#[test]
fn a_key_and_a_lease_exclude_each_other_and_share_one_count_of_tokens() {
    let (node, _directory) = lone_node(&[]);
    let mut client = Client::to(node.http());
    client.ask("CLIENT SETNAME worker-3");
    assert_eq!(client.ask("SET job mine NX PX 600000"), "+OK");
    let token = client.number("KUNCI.TOKEN job mine");
    assert_eq!(holder(node.http(), "job"), Some(("redis:worker-3".to_owned(), token)));

    let body = json!({ "clientId": "native", "leaseDurationMs": 600_000, "waitTimeoutMs": 60_000 });
    let grant = std::thread::scope(|scope| {
        let waiter = scope.spawn(|| node.call("POST", "/locks/job/acquire", Some(&body)).unwrap());
        until("the native client waits", || {
            (node.call("GET", "/locks/job", None).unwrap().1["queueLength"] == 1).then_some(())
        });
        assert_eq!(client.ask("DEL job"), ":1");
        assert_eq!(client.ask("SET job again NX PX 600000"), "$-1");
        waiter.join().unwrap().1
    });

    assert!(grant["fencingToken"].as_u64().unwrap() > token, "{grant}");
    assert_eq!(client.ask("GET job"), "$kunci:native");
    for write in ["DEL job", "SET job stolen", "PEXPIRE job 1", "HINCRBY job me 1"] {
        let answer = client.ask(write);
        assert!(answer.starts_with("-ERR kunci: job is held by a lease"), "{write}: {answer}");
    }
    assert_eq!(holder(node.http(), "job").unwrap().0, "native");
}

#[test]
fn a_closed_name_looks_held_and_a_forced_key_is_gone() {
    let (node, _directory) = lone_node(&[]);
    let (mut client, endpoints) = (Client::to(node.http()), format!("--endpoints {}", node.http()));
    assert_eq!(client.ask("SET jobs/a secret NX PX 600000"), "+OK");
    done(&format!("close jobs/ --prefix --reason migration {endpoints}"));
    assert_eq!(client.ask("SET jobs/b mine NX PX 600000"), "$-1");
    assert_eq!(client.ask("PEXPIRE jobs/a 500000"), ":1");

    let token = client.number("KUNCI.TOKEN jobs/a secret");
    done(&format!("force-release jobs/a --token {token} --reason stuck {endpoints}"));
    assert_eq!(client.ask("GET jobs/a"), "$-1");
}

#[test]
fn a_life_is_never_longer_than_the_policy_allows_and_ends_by_itself() {
    let (node, _directory) = lone_node(&[]);
    let mut client = Client::to(node.http());
    assert_eq!(client.ask("SETNX endless a"), ":1");
    assert!((86_000..=86_400).contains(&client.number("TTL endless")));
    assert_eq!([client.ask("EXPIRE endless 600 NX"), client.ask("EXPIRE endless 9 NX")], [":1", ":0"]);
    assert!(client.ask("SET long a EX 86401").starts_with("-ERR kunci:"));
    assert_eq!(client.ask("SET short a NX PX 50"), "+OK");
    until("the key has ended", || (client.ask("SET short b NX PX 600000") == "+OK").then_some(()));
}

#[test]
fn an_extension_beyond_the_total_hold_is_an_error_that_a_script_cannot_overlook() {
    let (node, _directory) = lone_node(&[]);
    let change = json!({ "policy": { "keyHoldMsMax": 600_000 }, "replaces": 0 });
    assert_eq!(node.call("PUT", "/policy", Some(&change)).unwrap().0, 200);
    let mut client = Client::to(node.http());
    assert_eq!(client.ask("SET job mine NX PX 500000"), "+OK");
    let answer = client.ask("EVAL redis.pcall('pexpire',KEYS[1],700000)return(1) 1 job");
    assert!(answer.starts_with("-ERR kunci:"), "{answer}");
    assert!(client.number("PTTL job") <= 500_000);
}

fn three(directory: &std::path::Path) -> [Single; 3] {
    let nodes = ["a", "b", "c"].map(|name| Single::start(directory, name, &PROTOCOLS));
    done(&format!("cluster init --open --endpoints {}", nodes[0].url()));
    for node in &nodes[1..] {
        done(&format!("cluster add {} --endpoints {}", node.peer, nodes[0].url()));
    }
    for node in &nodes {
        until("the node serves", || (Client::to(node.http()).ask("GET none") == "$-1").then_some(()));
    }
    nodes
}

/// Takes the lock ten times. Each holder must find that its predecessor has left, under a lower token.
fn contend(mut client: Client, me: &str, inside: &AtomicU64, last_token: &AtomicU64) {
    for _ in 0..10 {
        while client.ask(&format!("SET turn {me} NX PX 600000")) != "+OK" {
            client.ask("BLPOP turn-signal 0.2");
        }
        assert_eq!(inside.fetch_add(1, Ordering::SeqCst), 0, "two hold the lock");
        let token = client.number(&format!("KUNCI.TOKEN turn {me}"));
        assert!(last_token.swap(token, Ordering::SeqCst) < token);
        inside.fetch_sub(1, Ordering::SeqCst);
        let release = "if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end \
                       redis.call('del', KEYS[2]) redis.call('lpush', KEYS[2], 1) return redis.call('del', KEYS[1])";
        client.send(&[["EVAL", release, "2", "turn", "turn-signal", me].map(str::to_owned).into()]);
        assert_eq!(client.answer(), ":1");
    }
}

#[test]
fn the_nodes_of_a_cluster_are_one_redis_that_outlives_its_leader() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = three(directory.path());
    let (inside, last_token) = (&AtomicU64::new(0), &AtomicU64::new(0));
    std::thread::scope(|scope| {
        for (index, node) in nodes.iter().cycle().take(6).enumerate() {
            scope.spawn(move || contend(Client::to(node.http()), &index.to_string(), inside, last_token));
        }
    });

    let leader = nodes[0].cluster()["leader"].as_u64().unwrap();
    let mut nodes = Vec::from(nodes);
    let leader = nodes.remove(usize::try_from(leader).unwrap() - 1);
    let [mut holding, mut waiting, mut listening] = [0, 1, 1].map(|index| Client::to(nodes[index].http()));
    assert_eq!(listening.ask("SUBSCRIBE released"), "*3 $subscribe $released :1");
    assert_eq!(holding.ask("SET kept mine NX PX 600000"), "+OK");
    let token = holding.ask("KUNCI.TOKEN kept mine");
    leader.node.kill();

    acquire(nodes[0].http(), "another", "native");
    let mut answers = std::iter::repeat_with(|| waiting.ask("GET kept"));
    assert_eq!(answers.find(|answer| !answer.starts_with("-LOADING")).unwrap(), "$mine");
    assert_eq!(holding.ask("KUNCI.TOKEN kept mine"), token);
    assert_eq!(holding.ask("PUBLISH released 0"), ":1");
    assert_eq!(listening.answer(), "*3 $message $released $0");
}
