//! `kunci cluster`, against real nodes.

use crate::cluster::proxy::identifying_proxy;
use crate::helpers::{AtNode as _, NOBODY};
use kunci_harness::cluster::{acquire, holder, kunci, voters};
use kunci_harness::{Cluster, until, until_some};
use serde_json::Value;

/// Each command works, and every node lists the addresses that the members announce.
#[test]
fn a_cluster_is_formed_grown_moved_and_shrunk_by_its_verbs() {
    let flags = ["--zone x --advertise clients.example:1", "--zone x", "--zone z"];
    let nodes = Cluster::of(3).each(move |index, node| _ = node.args(flags[index].split(' '))).unformed();
    assert!(nodes.done_at(0, "cluster status").contains("belongs to no cluster yet"));

    let formed: Value = serde_json::from_str(&nodes.done_at(0, "cluster init --open --json")).unwrap();
    assert_eq!(formed["clusterId"], nodes.status(0)["clusterId"]);
    assert!(
        nodes.refused_at(0, 1, &format!("cluster replace 1 {}", nodes.peer(1))).contains("the only voter")
    );
    assert_eq!(nodes.done_at(0, &format!("cluster add {}", nodes.peer(1))), "node 2 is a voter\n");
    assert_eq!(nodes.done_at(2, &format!("cluster join {}", nodes.url(0))), "node 3 is a voter\n");
    // Each command succeeds when it is repeated.
    assert_eq!(nodes.done_at(2, &format!("cluster join {}", nodes.address(0))), "node 3 is a voter\n");
    assert_eq!(nodes.done_at(2, &format!("cluster add {}", nodes.peer(1))), "node 2 is a voter\n");

    let shown = nodes.done_at(2, "cluster status");
    assert!(shown.contains("clients.example:1") && shown.contains(&nodes.peer(1).to_string()), "{shown}");
    assert!(shown.contains("warning: ") && shown.contains('x'), "two voters share a zone: {shown}");
    acquire(nodes.address(2), "r", "w");

    assert_eq!(nodes.done_at(2, "cluster transfer 2"), "node 2 leads\n");
    until("the first node knows who leads", || nodes.status(0)["leader"] == 2);
    assert_eq!(nodes.done_at(0, "cluster remove 3"), "node 3 is removed\n");
    assert_eq!(nodes.done_at(0, "cluster remove 3"), "node 3 was removed before\n");
    until("node 3 is gone", || voters(&nodes.status(0)) == [1, 2]);
    assert_eq!(until_some("it is known who holds r", || holder(nodes.address(0), "r")).0, "w");
    assert!(nodes.refused_at(0, 1, "cluster transfer 3 --retry-timeout 0s").contains("node 3"));
}

/// A removed node says that it was removed, refuses requests, and can't be added again with its old data.
#[test]
fn a_removed_node_stays_up_refuses_and_says_what_to_do() {
    let nodes = Cluster::of(3).start();

    nodes.done_at(0, "cluster remove 3");

    until("it says so", || nodes.log(2).contains("was removed from cluster"));
    assert!(nodes.log(2).contains("empty"), "{}", nodes.log(2));
    assert_eq!(nodes.node(2).call("GET", "/readyz", None).unwrap().0, 503);
    assert_eq!(nodes.node(2).call("GET", "/livez", None).unwrap().0, 200);
    let again = nodes.refused_at(0, 1, &format!("cluster add {}", nodes.peer(2)));
    assert!(again.contains("removed") && again.contains("empty"), "{again}");
}

#[test]
fn tokens_of_a_new_cluster_begin_above_the_floor() {
    let nodes = Cluster::of(1).unformed();

    nodes.done_at(0, "cluster init --open --token-floor 2000000000000000");

    assert!(acquire(nodes.address(0), "r", "w")["fencingToken"].as_u64() > Some(2_000_000_000_000_000));
    let twice = nodes.refused_at(0, 1, "cluster init --open");
    assert!(twice.contains("belongs to cluster") && twice.contains("kunci cluster status"), "{twice}");
}

/// Two operators, or a script that runs twice, still form only one cluster.
#[test]
fn only_one_of_several_concurrent_cluster_inits_succeeds() {
    let nodes = Cluster::of(1).unformed();

    let line = format!("cluster init --open --retry-timeout 0s --endpoints {}", nodes.url(0));
    let codes = std::thread::scope(|scope| {
        let wishes = [0; 4].map(|_| scope.spawn(|| kunci(&line).status.code()));
        wishes.map(|wish| wish.join().unwrap())
    });

    let granted = codes.iter().filter(|code| **code == Some(0)).count();
    assert_eq!(granted, 1, "{codes:?}");
    assert!(codes.iter().all(|code| matches!(code, Some(0 | 1))), "{codes:?}");
}

/// A leader can be removed like any other member: leadership moves first.
#[test]
fn the_member_that_leads_is_removed_too() {
    let nodes = Cluster::of(3).start();
    acquire(nodes.address(0), "r", "w");

    assert_eq!(nodes.done_at(1, "cluster remove 1"), "node 1 is removed\n");

    until("node 1 is gone", || voters(&nodes.status(2)) == [2, 3]);
    until("it says so", || nodes.log(0).contains("was removed from cluster"));
    assert_eq!(until_some("it is known who holds r", || holder(nodes.address(2), "r")).0, "w");
}

/// Adding an address where no node listens changes nothing, and the right address can be added afterwards.
#[test]
fn adding_a_wrong_address_changes_nothing() {
    let mut nodes = Cluster::of(1).unformed();
    nodes.done_at(0, "cluster init --open");

    let said = nodes.refused_at(0, 69, &format!("cluster add {NOBODY} --retry-timeout 0s"));
    assert!(said.contains(&NOBODY.to_string()), "{said}");
    // Adding a node's client address fails too, because the peer protocol isn't served there.
    nodes.refused_at(0, 69, &format!("cluster add {} --retry-timeout 0s", nodes.address(0)));
    assert!(nodes.refused_at(0, 2, "cluster add nowhere").contains("host:port"));

    assert_eq!(voters(&nodes.status(0)), [1]);
    acquire(nodes.address(0), "r", "w");
    nodes.start_node(1);
    assert_eq!(nodes.done_at(0, &format!("cluster add {}", nodes.peer(1))), "node 2 is a voter\n");
}

/// Neither `add` nor `join` takes a node with the data of another cluster.
#[test]
fn a_node_of_another_cluster_is_refused() {
    let nodes = Cluster::of(2).unformed();
    nodes.done_at(0, "cluster init --open");
    nodes.done_at(1, "cluster init --open");

    let added = nodes.refused_at(0, 1, &format!("cluster add {}", nodes.peer(1)));
    let joined = nodes.refused_at(1, 1, &format!("cluster join {}", nodes.url(0)));

    let its_id = nodes.status(1)["clusterId"].as_str().unwrap().to_owned();
    assert!(added.contains(&its_id) && joined.contains(&its_id), "{added}{joined}");
    assert_eq!(voters(&nodes.status(0)), [1]);
}

/// A learner that never catches up blocks other changes but no locks, and it can be removed.
#[test]
fn while_one_change_is_under_way_a_second_is_refused() {
    let mut nodes = Cluster::of(1).unformed();
    nodes.done_at(0, "cluster init --open");
    let proxy = identifying_proxy(nodes.peer(1));
    nodes.spawn(1, &["--advertise-peer", &proxy.to_string()]).until_listening();
    nodes.start_node(2);

    let added = nodes.done_at(0, &format!("cluster add {proxy} --no-wait"));
    assert!(added.starts_with("node 2 is a learner"), "{added}");
    let second = nodes.refused_at(0, 1, &format!("cluster add {}", nodes.peer(2)));

    assert!(second.contains("one change of the members at a time"), "{second}");
    assert_eq!(voters(&nodes.status(0)), [1]);
    acquire(nodes.address(0), "r", "w");
    nodes.done_at(0, "cluster remove 2");
    assert_eq!(nodes.done_at(0, &format!("cluster add {}", nodes.peer(2))), "node 3 is a voter\n");
}

/// The replaced node never hears that the change is complete.
#[test]
fn a_replacement_ends_when_the_asked_node_is_the_one_that_is_replaced() {
    let mut nodes = Cluster::of(3).start();
    nodes.start_node(3);

    let replaced = nodes.done_at(0, &format!("cluster replace 1 {}", nodes.peer(3)));

    assert_eq!(replaced, "node 4 is a voter, in the place of node 1\n");
    assert_eq!(voters(&nodes.status(3)), [2, 3, 4]);
}

/// A node that is lost for good is replaced in one step, by one with a new id.
#[test]
fn a_lost_node_is_replaced() {
    let mut nodes = Cluster::of(3).start();
    acquire(nodes.address(1), "r", "w");
    nodes.kill(2);
    nodes.start_node(3);

    let replaced = nodes.done_at(0, &format!("cluster replace 3 {}", nodes.peer(3)));

    assert_eq!(replaced, "node 4 is a voter, in the place of node 3\n");
    until("the new one sees it too", || voters(&nodes.status(3)) == [1, 2, 4]);
    assert_eq!(until_some("it is known who holds r", || holder(nodes.address(3), "r")).0, "w");
}
