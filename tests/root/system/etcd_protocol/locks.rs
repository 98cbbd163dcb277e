//! Locks and elections over the etcd protocol.

use crate::etcd_protocol::calls::{PROTOCOLS, under};
use crate::etcd_protocol::client::Client;
use kunci_compat::etcd::wire::{
    CampaignResponse, EmptyMessage, HeaderResponse, Kv, LeaderRequest, LeaderResponse, LeaseName,
    ProclaimRequest, QueueRequest, RangeRequest, RangeResponse, SortOrder, SortTarget, StatusResponse,
};
use kunci_harness::cluster::{acquire, holder};
use kunci_harness::processes::run;
use kunci_harness::{Cluster, finished, until};
use serde_json::json;
use std::io::Write as _;
use std::time::Duration;
use tonic::Code;

#[tokio::test]
async fn waiters_follow_in_order_and_one_that_goes_away_or_runs_out_is_passed_over() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let client = Client::to(nodes.address(0)).await;
    let held = client.locked("q", client.grant(600).await.unwrap()).await;
    let (mut waiters, mut leases) = (Vec::new(), Vec::new());
    for length in 2..=5 {
        leases.push(client.grant(600).await.unwrap());
        waiters.push(client.lock("q", leases[length - 2]));
        client.queue("q", length).await;
    }
    let [gone, revoked, third, last] = waiters.try_into().unwrap();
    gone.abort();
    client.call::<_, HeaderResponse>("Lease/LeaseRevoke", LeaseName { id: leases[1] }).await.unwrap();
    assert_eq!(revoked.await.unwrap().unwrap_err().message(), "mutex: session is expired");
    let runs_out = client.lock("q", client.grant(1).await.unwrap()).await.unwrap().unwrap_err();
    assert!(matches!(runs_out.code(), Code::Unknown | Code::NotFound), "{runs_out}");

    let queue = client.queue("q", 3).await;
    assert!(!third.is_finished());
    client.unlock(&held).await.unwrap();
    assert_eq!(third.await.unwrap().unwrap().key, queue[1].key);
    client.queue("q", 2).await;
    assert!(!last.is_finished());
    client.unlock(&queue[1].key).await.unwrap();
    assert_eq!(last.await.unwrap().unwrap().key, queue[2].key);
}

#[tokio::test]
async fn an_operator_sees_the_holder_and_the_waiters_of_a_lock_and_ends_the_holders_turn() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let client = Client::to(nodes.address(0)).await;
    let get = |path: &str| nodes.node(0).call("GET", path, None).unwrap().1;
    let (first, second) = (client.grant(600).await.unwrap(), client.grant(600).await.unwrap());
    client.locked("q", first).await;
    let waiter = client.lock("q", second);
    let token = client.queue("q", 2).await[0].create_revision.cast_unsigned();

    assert_eq!(holder(nodes.address(0), "q"), Some((format!("etcd:{first:x}"), token)));
    assert_eq!(get("/locks/q")["queueLength"], 1);
    assert_eq!(get("/locks/q/queue")["waiters"][0]["owner"], format!("etcd:{second:x}"));
    let listed = get("/locks?prefix=q")["locks"].as_array().unwrap().clone();
    assert_eq!(listed.len(), 2);
    assert!(listed.iter().all(|key| key["held"] == (key["fencingToken"] == token)), "{listed:?}");

    let request = json!({ "fencingToken": token, "reason": "stuck", "now": true });
    let force = || nodes.node(0).call("POST", "/locks/q/force-release", Some(&request)).unwrap();
    assert_eq!(force().0, 200);
    assert_eq!(force().1["reason"], "other_lease");
    until("the lock's name finds the key's record", || {
        get("/audit?resource=q&kind=forced")["records"][0]["fencingToken"] == token
    });
    client.unlock(&waiter.await.unwrap().unwrap().key).await.unwrap();
    assert_eq!(holder(nodes.address(0), "q"), None);
}

#[tokio::test]
async fn a_closure_keeps_new_clients_out_and_waiters_in_their_places() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let client = Client::to(nodes.address(0)).await;
    for scope in ["q", "q/ --prefix", "--all"] {
        let held = client.locked("q", client.grant(600).await.unwrap()).await;
        let waiter = client.lock("q", client.grant(600).await.unwrap());
        let token = client.queue("q", 2).await[1].create_revision;
        let closed = run(&mut nodes.command(&format!("close {scope} --reason repair")));
        assert!(closed.code == Some(0) && closed.stderr.is_empty(), "{}", closed.stderr);

        let lease = client.grant(600).await.unwrap();
        let refused = client.put(&format!("q/{lease:x}"), lease).await.unwrap_err();
        assert!(refused.message().starts_with("kunci: closed"), "{refused}");
        client.unlock(&held).await.unwrap();
        // A client that keeps the queue itself asks for the key ahead of its own.
        let (sort_target, sort_order) = (SortTarget::Create as i32, SortOrder::Descend as i32);
        let ahead =
            RangeRequest { sort_target, sort_order, limit: 1, max_create_revision: token - 1, ..under("q") };
        // Go's `RWMutex` asks by the time of the last change, and its readers ask only for writers.
        let sort_target = SortTarget::Mod as i32;
        let of_writer = RangeRequest {
            sort_target,
            max_mod_revision: token - 1,
            max_create_revision: 0,
            ..ahead.clone()
        };
        let of_reader =
            RangeRequest { key: "q/write".into(), range_end: "q/writf".into(), ..of_writer.clone() };
        let looks = [ahead, of_writer, of_reader]
            .map(|range| tokio::spawn(finished(client.call::<_, RangeResponse>("KV/Range", range))));
        tokio::time::sleep(Duration::from_millis(500)).await;
        assert!(!waiter.is_finished() && looks.iter().all(|look| !look.is_finished()), "{scope}");

        assert_eq!(run(&mut nodes.command(&format!("open {scope}"))).code, Some(0));
        for look in looks {
            assert!(look.await.unwrap().unwrap().kvs.is_empty());
        }
        client.unlock(&waiter.await.unwrap().unwrap().key).await.unwrap();
    }
}

#[tokio::test]
async fn a_lock_and_a_native_lock_of_one_name_exclude_each_other() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let client = Client::to(nodes.address(0)).await;
    let held = client.locked("q", client.grant(600).await.unwrap()).await;
    let refused = run(&mut nodes.command("exec q --try -- true"));
    assert!(refused.code == Some(75) && refused.stderr.contains("etcd:"), "{refused:?}");
    client.unlock(&held).await.unwrap();

    let lease: serde_json::Value =
        serde_json::from_str(&nodes.done("acquire q --ttl 10m --json").stdout).unwrap();
    let waiter = client.lock("q", client.grant(600).await.unwrap());
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert!(!waiter.is_finished());
    nodes.done(&format!("release q -- {}", lease["leaseId"].as_str().unwrap()));
    waiter.await.unwrap().unwrap();
}

#[tokio::test]
async fn a_waiters_key_is_ended_only_by_its_own_name_and_with_a_warning() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let client = Client::to(nodes.address(0)).await;
    client.locked("q", client.grant(600).await.unwrap()).await;
    let _waiter = client.lock("q", client.grant(600).await.unwrap());
    let keys = client.queue("q", 2).await;
    let name_of = |place: usize| std::str::from_utf8(&keys[place].key).unwrap();
    let force = |name: &str, place: usize| {
        let command =
            format!("force-release {name} --now --token {} --reason stuck", keys[place].create_revision);
        let ran = run(&mut nodes.command(&command));
        (ran.code, ran.stderr.contains("was only waiting"))
    };

    assert_eq!(force("q", 1), (Some(1), false));
    assert_eq!(force(name_of(1), 1), (Some(0), true));
    assert_eq!(force(name_of(0), 0), (Some(0), false));
}

#[test]
fn a_name_that_may_be_a_path_of_zookeeper_gets_a_note() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    for command in ["status /jobs/a", "audit --held /jobs/a", "close /jobs/a --reason repair"] {
        let said = run(&mut nodes.command(command)).stderr;
        assert!(said.contains("no leading slash: jobs/a"), "{command}: {said}");
    }
}

#[tokio::test]
async fn readers_before_the_first_writer_are_shown_as_holders() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let client = Client::to(nodes.address(0)).await;
    for (number, role) in ["read", "read", "write", "read"].into_iter().enumerate() {
        let lease = client.grant(600).await.unwrap();
        client.put(&format!("rw/{role}/180000000000000000{number}"), lease).await.unwrap();
    }

    assert_eq!(nodes.node(0).call("GET", "/locks/rw", None).unwrap().1["queueLength"], 2);
    let listed = nodes.node(0).call("GET", "/locks?prefix=rw", None).unwrap().1;
    let held: Vec<_> = listed["locks"].as_array().unwrap().iter().map(|key| key["held"] == true).collect();
    assert_eq!(held, [true, true, false, false]);
}

#[tokio::test]
async fn a_repeated_unlock_spares_the_next_turn_of_its_session() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let client = Client::to(nodes.address(0)).await;
    let lease = client.grant(600).await.unwrap();
    let first = client.locked("q", lease).await;
    assert_eq!(client.locked("q", lease).await, first);
    // A real etcd never creates a key at revision 1, and its clients can't win an election with such a key.
    assert!(client.queue("q", 1).await[0].create_revision > 1);
    client.unlock(&first).await.unwrap();

    let second = client.locked("q", lease).await;
    client.unlock(&first).await.unwrap();
    assert_eq!(client.queue("q", 1).await[0].key, second);
    client.unlock(format!("q/{lease:x}").as_bytes()).await.unwrap();
    client.queue("q", 0).await;
}

#[tokio::test]
async fn a_key_and_a_native_lease_exclude_each_other_and_share_their_tokens() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let client = Client::to(nodes.address(0)).await;
    let lease = client.grant(600).await.unwrap();
    let token = client.put("one", lease).await.unwrap().header.unwrap().revision.cast_unsigned();
    assert_eq!(holder(nodes.address(0), "one"), Some((format!("etcd:{lease:x}"), token)));
    let (status, refusal) =
        nodes.node(0).call("POST", "/locks/one/acquire", Some(&json!({"clientId": "native"}))).unwrap();
    assert_eq!((status, &refusal["code"]), (409, &json!("held")), "{refusal}");

    client.call::<_, HeaderResponse>("Lease/LeaseRevoke", LeaseName { id: lease }).await.unwrap();
    assert!(acquire(nodes.address(0), "one", "native")["fencingToken"].as_u64().unwrap() > token);
    let refused = client.put("one", client.grant(600).await.unwrap()).await.unwrap_err();
    assert!(refused.code() == Code::FailedPrecondition && refused.message().contains("held"), "{refused}");
    let change = json!({ "policy": { "keysWithoutEndMax": 0 }, "replaces": 0 });
    assert_eq!(nodes.node(0).call("PUT", "/policy", Some(&change)).unwrap().0, 200);
    let endless = client.put("two", 0).await.unwrap_err();
    assert!(
        endless.code() == Code::InvalidArgument && endless.message().ends_with("docs/etcd.md"),
        "{endless}"
    );
}

#[tokio::test]
async fn an_observer_sees_each_value_of_each_leader_and_a_stale_proof_changes_nothing() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let client = Client::to(nodes.address(0)).await;
    let campaign = |value: &str, lease| {
        let request = QueueRequest { name: b"e".into(), lease, value: value.into() };
        tokio::spawn(finished(client.call::<_, CampaignResponse>("Election/Campaign", request)))
    };
    let observe = futures::stream::iter([LeaderRequest { name: b"e".into() }]);
    let mut observed = client.begin::<_, LeaderResponse>("Election/Observe", observe).await.unwrap();
    let mut sees = async |value: &str| {
        assert_eq!(finished(observed.message()).await.unwrap().unwrap().kv.unwrap().value, value.as_bytes());
    };
    let leader = campaign("one", client.grant(600).await.unwrap()).await.unwrap().unwrap().leader;
    sees("one").await;
    let second = campaign("two", client.grant(600).await.unwrap());
    client.queue("e", 2).await;
    let proof = ProclaimRequest { leader, value: b"one again".into() };
    client.call::<_, HeaderResponse>("Election/Proclaim", proof.clone()).await.unwrap();
    sees("one again").await;
    client.call::<_, HeaderResponse>("Election/Resign", proof.clone()).await.unwrap();
    sees("two").await;
    second.await.unwrap().unwrap();
    let stale = client.call::<_, HeaderResponse>("Election/Proclaim", proof).await.unwrap_err();
    assert_eq!(stale.message(), "election: not leader");
}

#[tokio::test]
async fn a_waiter_of_the_gateway_that_hangs_up_leaves_the_queue() {
    let nodes = Cluster::of(1).flags(PROTOCOLS).start();
    let client = Client::to(nodes.address(0)).await;
    client.locked("q", 0).await;
    let (mut stream, body) = (std::net::TcpStream::connect(nodes.address(0)).unwrap(), r#"{"name":"cQ=="}"#);
    write!(
        stream,
        "POST /v3/lock/lock HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )
    .unwrap();
    let lease = client.queue("q", 2).await[1].lease;
    drop(stream);
    client.queue("q", 1).await;
    // The node removed the waiter; its session hasn't ended.
    client.put("other", lease).await.unwrap();
}

#[tokio::test]
async fn a_waiter_at_a_follower_keeps_its_place_when_the_leader_is_killed() {
    let mut nodes = Cluster::of(3).flags(PROTOCOLS).start();
    let leader = nodes.leader();
    let follower = |after: usize| Client::to(nodes.address((leader + after) % 3));
    let (one, other) = (follower(1).await, follower(2).await);
    let held = one.locked("q", one.grant(600).await.unwrap()).await;
    let waiter = other.lock("q", other.grant(600).await.unwrap());
    let queue = one.queue("q", 2).await;

    nodes.kill(leader);
    // The answer to the waiter's put may be lost with the leader. Its key is then put again, and keeps its place.
    let places = |keys: &[Kv]| keys.iter().map(|kv| (kv.key.clone(), kv.create_revision)).collect::<Vec<_>>();
    assert_eq!(places(&other.queue("q", 2).await), places(&queue));
    assert!(!waiter.is_finished());
    one.unlock(&held).await.unwrap();
    assert_eq!(waiter.await.unwrap().unwrap().key, queue[1].key);
    let status: StatusResponse = one.call("Maintenance/Status", EmptyMessage {}).await.unwrap();
    assert!(status.header.is_some_and(|header| header.cluster_id != 0 && header.member_id != 0));
}
