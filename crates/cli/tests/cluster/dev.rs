//! `kunci dev-cluster`.

use kunci_harness::Cluster;
use kunci_harness::cluster::{
    Dev, acquire, cluster, done, free_base_port, holder, is_alive, kunci, signal, until, voters, words,
};
use std::net::TcpListener;

/// The cluster survives the death of its leader: a new leader serves (guarantee L4), and fencing tokens keep growing (S2).
/// dev-cluster doesn't restart the node.
#[test]
fn three_nodes_from_one_command_go_on_without_their_leader() {
    let directory = kunci_harness::tempdir();
    let mut dev = Dev::start(directory.path(), free_base_port(), 3);
    let body = cluster(dev.http(1)).unwrap();
    assert_eq!(voters(&body), [1, 2, 3], "{body}");
    until("nothing is amiss", || cluster(dev.http(1))?["warnings"].as_array()?.is_empty().then_some(()));
    let pids: Vec<u32> = (0..3).map(|index| dev.pid(index).unwrap()).collect();
    for (index, pid) in pids.iter().enumerate() {
        let command = std::fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap();
        assert!(command.contains(&format!("dev/node-{index}/data")), "{command}");
        assert!(dev.words().contains(&pid.to_string()), "{}", dev.words());
    }
    let before = acquire(dev.http(0), "a", "first");

    let leader = dev.leader(&[0, 1, 2]);
    signal(pids[usize::from(leader)], "KILL");

    let others: Vec<u16> = (0..3).filter(|index| *index != leader).collect();
    let after = acquire(dev.http(others[0]), "b", "second");
    assert!(after["fencingToken"].as_u64() > before["fencingToken"].as_u64(), "{before} {after}");
    assert_eq!(until("it is known who holds a", || holder(dev.http(others[1]), "a")).0, "first");
    until("the end is told", || {
        dev.words().contains(&format!("node-{leader} ended (signal 9) and isn't started again")).then_some(())
    });
    assert!(dev.pid(leader).is_none(), "the pid file of a process that is gone");
    assert!(cluster(dev.http(leader)).is_none());

    dev.signal("TERM");
    assert_eq!(dev.wait().code(), Some(0), "{}", dev.words());
    for index in 0..3 {
        assert!(!is_alive(pids[usize::from(index)]));
        assert!(dev.pid(index).is_none());
    }
}

/// With two nodes, the survivor can't elect a new leader whose health reports would replace those of the dead one.
#[test]
fn a_leader_whose_process_has_ended_is_not_shown_as_healthy() {
    let mut nodes = Cluster::of(2).start();
    let leader = nodes.leader();
    let follower = nodes.address(1 - leader);
    let is_healthy = || cluster(follower).unwrap()["nodes"][leader]["healthy"] == true;
    until("the follower has the leader's report", || is_healthy().then_some(()));

    nodes.kill(leader);

    nodes.node_mut(1 - leader).until_logged("the process of the leader has ended");
    assert!(!is_healthy());
}

/// A lower bound, which a busy machine can't miss. With the default a silent leader is replaced in under a second.
#[test]
fn a_longer_election_timeout_keeps_a_silent_leader_for_longer() {
    let nodes = Cluster::of(3).default_timeouts().flags("--election-timeout-ms 2000").start();
    let (leader, began_at) = (nodes.leader(), tokio::time::Instant::now());
    acquire(nodes.address(leader), "a", "w");

    nodes.pause(leader);

    let next = nodes.leader();
    assert!(began_at.elapsed().as_millis() >= 4_000, "{:?}", began_at.elapsed());
    acquire(nodes.address(next), "b", "w");
}

/// All nodes are stopped and started again, and locks and tokens are as they were.
#[test]
fn a_second_start_goes_on_with_the_data() {
    let directory = kunci_harness::tempdir();
    let base_port = free_base_port();
    let mut dev = Dev::start(directory.path(), base_port, 3);
    let id = cluster(dev.http(0)).unwrap()["clusterId"].clone();
    let grant = acquire(dev.http(2), "a", "w");
    dev.signal("INT");
    assert_eq!(dev.wait().code(), Some(0), "{}", dev.words());

    let dev = Dev::start(directory.path(), base_port, 3);

    let body = cluster(dev.http(0)).unwrap();
    assert_eq!((&body["clusterId"], voters(&body)), (&id, vec![1, 2, 3]));
    let held = until("it is known who holds a", || holder(dev.http(1), "a"));
    assert_eq!(held, ("w".to_owned(), grant["fencingToken"].as_u64().unwrap()));
}

#[test]
fn a_second_start_is_refused_with_its_reason_if_the_cluster_requires_access() {
    let directory = kunci_harness::tempdir();
    let (base_port, token) = (free_base_port(), directory.path().join("ops.token"));
    let mut dev = Dev::start(directory.path(), base_port, 1);
    for command in [
        "caller put ops --role admin".to_owned(),
        format!("token new ops --file {}", token.display()),
        format!("mode required --access-token-file {}", token.display()),
    ] {
        done(&format!("access {command} --endpoints {}", dev.http(0)));
    }
    dev.signal("INT");
    dev.wait();

    let mut dev = Dev::spawn(directory.path(), base_port, 1);

    assert_eq!(dev.wait().code(), Some(1), "{}", dev.words());
    assert!(dev.words().contains("requires access"), "{}", dev.words());
}

/// A node that lost its data replaces its old self under a new id.
#[test]
fn a_node_with_an_emptied_directory_comes_back_under_a_new_id() {
    let directory = kunci_harness::tempdir();
    let base_port = free_base_port();
    let mut dev = Dev::start(directory.path(), base_port, 3);
    acquire(dev.http(0), "a", "w");
    dev.signal("TERM");
    dev.wait();
    std::fs::remove_dir_all(dev.of_node(2, "data")).unwrap();

    let dev = Dev::start(directory.path(), base_port, 3);

    assert_eq!(voters(&cluster(dev.http(0)).unwrap()), [1, 2, 4]);
    assert_eq!(until("it is known who holds a", || holder(dev.http(2), "a")).0, "w");
}

#[test]
fn no_node_outlives_a_dev_cluster_that_is_killed() {
    let directory = kunci_harness::tempdir();
    let mut dev = Dev::start(directory.path(), free_base_port(), 2);
    let pids: Vec<u32> = (0..2).map(|index| dev.pid(index).unwrap()).collect();

    dev.signal("KILL");
    dev.wait();

    until("the nodes are gone", || (!pids.iter().any(|pid| is_alive(*pid))).then_some(()));
}

#[test]
fn a_port_in_use_is_refused_by_its_number_before_any_node_starts() {
    let directory = kunci_harness::tempdir();
    let base_port = free_base_port();
    let _taken = TcpListener::bind(("127.0.0.1", base_port + 11)).unwrap();

    let mut dev = Dev::spawn(directory.path(), base_port, 3);

    assert_eq!(dev.wait().code(), Some(1), "{}", dev.words());
    let expected = format!("port {} is needed for the peers of node-1", base_port + 11);
    assert!(dev.words().contains(&expected) && dev.words().contains("--base-port"), "{}", dev.words());
    assert!(dev.pid(0).is_none());
}

#[test]
fn a_cluster_has_one_to_nine_nodes() {
    for line in ["dev-cluster --nodes 0", "dev-cluster --nodes 10", "dev-cluster --base-port 65530"] {
        let output = kunci(line);
        assert_eq!(output.status.code(), Some(2), "{line}: {}", words(&output));
    }
}
