//! One table of locks: keys beside leases, and across the nodes of a cluster.

use crate::redis_protocol::client::{Client, PROTOCOLS};
use kunci_harness::cluster::{acquire, done, holder};
use kunci_harness::processes::run;
use kunci_harness::{Cluster, until};
use serde_json::json;
use std::sync::atomic::{AtomicU64, Ordering};

#[test]
fn a_key_and_a_lease_exclude_each_other_and_share_one_count_of_tokens() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let mut client = Client::to(nodes.address(0));
    client.ask("CLIENT SETNAME worker-3");
    assert_eq!(client.ask("SET job mine NX PX 600000"), "+OK");
    let token = client.number("KUNCI.TOKEN job mine");
    assert_eq!(holder(nodes.address(0), "job"), Some(("redis:worker-3".to_owned(), token)));

    let body = json!({ "clientId": "native", "leaseDurationMs": 600_000, "waitTimeoutMs": 60_000 });
    let grant = std::thread::scope(|scope| {
        let waiter = scope.spawn(|| nodes.node(0).call("POST", "/locks/job/acquire", Some(&body)).unwrap());
        until("the native client waits", || {
            nodes.node(0).call("GET", "/locks/job", None).unwrap().1["queueLength"] == 1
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
    assert_eq!(holder(nodes.address(0), "job").unwrap().0, "native");
}

#[test]
fn a_closed_name_looks_held_and_a_forced_key_is_gone() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let (mut client, endpoints) = (Client::to(nodes.address(0)), format!("--endpoints {}", nodes.address(0)));
    assert_eq!(client.ask("SET jobs/a secret NX PX 600000"), "+OK");
    done(&format!("close jobs/ --prefix --reason migration {endpoints}"));
    assert_eq!(client.ask("SET jobs/b mine NX PX 600000"), "$-1");
    assert_eq!(client.ask("PEXPIRE jobs/a 500000"), ":1");

    let token = client.number("KUNCI.TOKEN jobs/a secret");
    done(&format!("force-release jobs/a --now --token {token} --reason stuck {endpoints}"));
    assert_eq!(client.ask("GET jobs/a"), "$-1");
}

#[test]
fn a_closed_lock_with_members_gets_no_new_one_and_its_holders_renew_and_release() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let mut client = Client::to(nodes.address(0));
    for (add, renew, remove) in [
        ("ZADD z 1", "ZADD z 2 a", "ZREM z"),
        ("SADD s", "SADD s a", "SREM s"),
        ("EVAL return(redis.call('hset','h',ARGV[1],1)) 0", "HSET h a 2", "HDEL h"),
    ] {
        let name = &remove[5..];
        assert_eq!(["a", "b"].map(|member| client.ask(&format!("{add} {member}"))), [":1", ":1"]);
        for scope in [name, "--all"] {
            assert_eq!(run(&mut nodes.command(&format!("close {scope} --reason work"))).code, Some(0));
            let refused = client.ask(&format!("{add} c"));
            assert!(refused.contains("can't be taken now (closed)"), "{add}: {refused}");
            assert_eq!([client.ask(renew), client.ask(&format!("PEXPIRE {name} 600000"))], [":0", ":1"]);
            assert_eq!(client.ask(&format!("{remove} b")), if scope == name { ":1" } else { ":0" });
            assert_eq!(run(&mut nodes.command(&format!("open {scope}"))).code, Some(0));
        }
        assert_eq!(client.ask(&format!("{add} c")), ":1");
    }
}

#[test]
fn a_closed_list_set_or_number_gives_no_permit_and_takes_one_back() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let mut client = Client::to(nodes.address(0));
    let publishing =
        |call: &str| format!("EVAL redis.call('publish','woken',1);return(redis.call({call})) 0");
    for command in [
        "INCR invoice",
        "RPUSH list a",
        "SET free 4",
        "DECRBY free 2",
        "SET unused 1",
        "SET taken 0",
        "INCRBY taken 2",
        "RPUSH pool a",
        "SADD set a b",
        "SADD last a",
        "ZADD sorted 1 a 2 b",
        "RPOPLPUSH pool in-use",
        &publishing("'incrby','signals',2"),
        "SET lock me PX 600000",
    ] {
        assert!(!client.ask(command).starts_with('-'), "{command}");
    }
    let closed = run(&mut nodes.command("close --all --reason work"));
    assert_eq!((closed.code, closed.stderr.as_str()), (Some(0), ""));

    for release in [
        "RPUSH list b",
        "RPUSH all-taken a",
        "INCR free",
        "DECR taken",
        "SREM set b",
        "RPOPLPUSH in-use pool",
        &publishing("'incr','signals'"),
    ] {
        assert!(!client.ask(release).starts_with('-'), "{release}");
    }
    for take in [
        "LPOP list",
        "LPOP list 2",
        "LREM list 0 a",
        "LTRIM list 1 1",
        "LPOP all-taken",
        "SPOP set",
        "SPOP last",
        "SMOVE last set a",
        "ZPOPMIN sorted",
        "BZPOPMAX sorted 1",
        "RPOPLPUSH pool in-use",
        "INCR invoice",
        "DECR free",
        "DECR unused",
        "INCR unused",
        "INCR taken",
        "DECR signals",
        &publishing("'decr','free'"),
        &publishing("'incr','taken'"),
        &publishing("'lpop','list'"),
    ] {
        let refused = client.ask(take);
        assert!(refused.starts_with("-ERR") && refused.contains("closed"), "{take}: {refused}");
    }
    assert_eq!(client.ask("BLPOP list 0.01"), client.ask("BLPOP nothing 0.01"));
    // The release of Redisson's fair lock.
    assert_eq!(client.ask("EVAL redis.call('lpop','list');return(redis.call('del','lock')) 0"), ":1");

    let mut waiter = Client::to(nodes.address(0));
    let popped = std::thread::spawn(move || waiter.ask("BLPOP pool 0"));
    assert_eq!(client.ask("BLPOP pool 0.2"), client.ask("BLPOP nothing 0.01"));
    assert_eq!(run(&mut nodes.command("open --all")).code, Some(0));
    assert!(popped.join().unwrap().contains("pool"));
    assert_eq!([client.ask("LLEN list"), client.ask("DECR free")], [":1", ":2"]);
}

#[test]
fn a_move_into_a_closed_set_is_refused_as_closed() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let mut client = Client::to(nodes.address(0));
    assert_eq!([client.ask("SADD open a"), client.ask("SADD shut b")], [":1", ":1"]);
    assert_eq!(run(&mut nodes.command("close shut --reason work")).code, Some(0));

    let refused = client.ask("SMOVE open shut a");

    assert!(refused.starts_with("-ERR") && refused.contains("closed"), "{refused}");
    assert_eq!(client.ask("SCARD open"), ":1");
}

/// The loop of python-redis-lock. The lock is free, so no release sends a signal.
#[test]
fn a_client_that_waits_for_a_signal_after_a_closure_has_refused_it_tries_again_at_the_opening() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let (mut waiter, mut other) = (Client::to(nodes.address(0)), Client::to(nodes.address(0)));
    assert_eq!(run(&mut nodes.command("close lock:job --reason repair")).code, Some(0));
    assert_ne!(waiter.ask("SET lock:job mine NX"), "+OK");
    let woken = std::thread::spawn(move || {
        [waiter.ask("BLPOP lock-signal:job 0"), waiter.ask("SET lock:job mine NX")]
    });
    let nil = other.ask("BLPOP nothing 0.6");
    assert!(!woken.is_finished());

    assert_eq!(run(&mut nodes.command("open lock:job")).code, Some(0));

    assert_eq!(woken.join().unwrap(), [nil, "+OK".to_owned()]);
}

#[test]
fn data_is_shown_as_what_it_is_and_deleted_only_when_asked() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let mut client = Client::to(nodes.address(0));
    let kunci = |words: &str| run(&mut nodes.command(words));
    for (commands, kind) in [
        (&["INCR k"; 5][..], "counter"),
        (&["SET k 1000", "INCR k", "EXPIRE k 600"], "counter"),
        (&["DECR k"], "number"),
        (&["RPUSH k a"], "list"),
        (&["HSET k a 1"], "hash"),
        (&["SADD k a"], "set"),
        (&["ZADD k 1 a"], "sorted set"),
        (&["SET k a EX 600", "PERSIST k"], "value"),
    ] {
        commands.iter().for_each(|command| drop(client.ask(command)));
        let doubt = if kind == "value" { " without an end, and probably" } else { "," };
        let said = format!("is a {kind}{doubt} not a lock");
        assert!(kunci("status k").stdout.starts_with(&format!("k {said}\n")), "{commands:?}");
        assert!(kunci("ls").stdout.contains(kind), "{commands:?}");

        let force = format!(
            "force-release k --now --token {} --reason stuck",
            holder(nodes.address(0), "k").unwrap().1
        );
        let refused = kunci(&force);
        assert!(
            refused.stderr.contains(&said) && refused.stderr.contains("--delete-data"),
            "{}",
            refused.stderr
        );
        assert_eq!((refused.code, client.number("EXISTS k")), (Some(1), 1));
        assert!(kunci(&format!("{force} --delete-data")).stdout.contains("is deleted"));
        assert_eq!(client.number("EXISTS k"), 0);
    }
    for lock in ["SETNX k me", "EVAL redis.call('hset','k','me',1)redis.call('pexpire','k',600000) 0"] {
        client.ask(lock);
        assert!(kunci("status k").stdout.starts_with("k is held\n"), "{lock}");
        let token = holder(nodes.address(0), "k").unwrap().1;
        assert_eq!(kunci(&format!("force-release k --now --token {token} --reason stuck")).code, Some(0));
    }
}

#[test]
fn a_life_is_never_longer_than_the_policy_allows_and_ends_by_itself() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let mut client = Client::to(nodes.address(0));
    assert_eq!(client.ask("SETNX endless a"), ":1");
    assert_eq!(client.ask("TTL endless"), ":-1");
    assert_eq!([client.ask("EXPIRE endless 600 NX"), client.ask("EXPIRE endless 9 NX")], [":1", ":0"]);
    assert!(client.ask("SET long a EX 86401").starts_with("-ERR kunci:"));
    assert_eq!(client.ask("SET short a NX PX 50"), "+OK");
    until("the key has ended", || client.ask("SET short b NX PX 600000") == "+OK");
}

#[test]
fn an_extension_beyond_the_total_hold_is_an_error_that_a_script_cannot_overlook() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let change = json!({ "policy": { "keyHoldMsMax": 600_000 }, "replaces": 0 });
    assert_eq!(nodes.node(0).call("PUT", "/policy", Some(&change)).unwrap().0, 200);
    let mut client = Client::to(nodes.address(0));
    assert_eq!(client.ask("SET job mine NX PX 500000"), "+OK");
    let answer = client.ask("EVAL redis.pcall('pexpire',KEYS[1],700000)return(1) 1 job");
    assert!(answer.starts_with("-ERR kunci:"), "{answer}");
    assert!(client.number("PTTL job") <= 500_000);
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
    let mut nodes = Cluster::of(3).flags(PROTOCOLS).start();
    let (inside, last_token) = (&AtomicU64::new(0), &AtomicU64::new(0));
    std::thread::scope(|scope| {
        for index in 0..6 {
            let client = Client::to(nodes.address(index % 3));
            scope.spawn(move || contend(client, &index.to_string(), inside, last_token));
        }
    });

    let leader = nodes.leader();
    let [mut holding, mut waiting, mut listening] =
        [1, 2, 2].map(|after| Client::to(nodes.address((leader + after) % 3)));
    assert_eq!(listening.ask("SUBSCRIBE released"), "*3 $subscribe $released :1");
    assert_eq!(holding.ask("SET kept mine NX PX 600000"), "+OK");
    let token = holding.ask("KUNCI.TOKEN kept mine");
    nodes.kill(leader);

    acquire(nodes.address((leader + 1) % 3), "another", "native");
    let mut answers = std::iter::repeat_with(|| waiting.ask("GET kept"));
    assert_eq!(answers.find(|answer| !answer.starts_with("-LOADING")).unwrap(), "$mine");
    assert_eq!(holding.ask("KUNCI.TOKEN kept mine"), token);
    assert_eq!(holding.ask("PUBLISH released 0"), ":1");
    assert_eq!(listening.answer(), "*3 $message $released $0");
}
