//! `kunci cluster`, against real nodes.

use crate::cluster::proxy::Proxy;
use kunci_harness::cluster::{Single, acquire, done, holder, kunci, refused, until, voters};
use kunci_harness::node::free_port;
use serde_json::Value;

/// Three nodes that are one cluster.
fn three(directory: &std::path::Path) -> [Single; 3] {
    let all = ["a", "b", "c"].map(|name| Single::start(directory, name, &["--zone", name]));
    let url = all[0].url();
    done(&format!("cluster init --open --endpoints {url}"));
    done(&format!("cluster add {} --endpoints {url}", all[1].peer));
    done(&format!("cluster add {} --endpoints {url}", all[2].peer));
    all
}

/// Each command works, and every node lists the addresses that the members announce.
#[test]
fn a_cluster_is_formed_grown_moved_and_shrunk_by_its_verbs() {
    let directory = tempfile::tempdir().unwrap();
    let a = Single::start(directory.path(), "a", &["--zone", "x", "--advertise", "clients.example:1"]);
    let b = Single::start(directory.path(), "b", &["--zone", "x"]);
    let c = Single::start(directory.path(), "c", &["--zone", "z"]);
    assert!(done(&format!("cluster status --endpoints {}", a.url())).contains("belongs to no cluster yet"));

    let formed: Value =
        serde_json::from_str(&done(&format!("cluster init --open --json --endpoints {}", a.url()))).unwrap();
    assert_eq!(formed["clusterId"], a.cluster()["clusterId"]);
    assert_eq!(done(&format!("cluster add {} --endpoints {}", b.peer, a.url())), "node 2 is a voter\n");
    assert_eq!(done(&format!("cluster join {} --endpoints {}", a.url(), c.url())), "node 3 is a voter\n");
    // Each command succeeds when it is repeated.
    assert_eq!(done(&format!("cluster join {} --endpoints {}", a.http(), c.url())), "node 3 is a voter\n");
    assert_eq!(done(&format!("cluster add {} --endpoints {}", b.peer, c.url())), "node 2 is a voter\n");

    let shown = done(&format!("cluster status --endpoints {}", c.url()));
    assert!(shown.contains("clients.example:1") && shown.contains(&b.peer), "{shown}");
    assert!(shown.contains("warning: ") && shown.contains('x'), "two voters share a zone: {shown}");
    acquire(c.http(), "r", "w");

    assert_eq!(done(&format!("cluster transfer 2 --endpoints {}", c.url())), "node 2 leads\n");
    assert_eq!(until("who leads is known", || a.cluster()["leader"].as_u64()), 2);
    assert_eq!(done(&format!("cluster remove 3 --endpoints {}", a.url())), "node 3 is removed\n");
    assert_eq!(done(&format!("cluster remove 3 --endpoints {}", a.url())), "node 3 was removed before\n");
    until("c is gone", || (voters(&a.cluster()) == [1, 2]).then_some(()));
    assert_eq!(until("it is known who holds r", || holder(a.http(), "r")).0, "w");
    assert!(
        refused(1, &format!("cluster transfer 3 --endpoints {} --retry-timeout 0s", a.url()))
            .contains("node 3")
    );
}

/// A removed node says that it was removed, refuses requests, and can't be added again with its old data.
#[test]
fn a_removed_node_stays_up_refuses_and_says_what_to_do() {
    let directory = tempfile::tempdir().unwrap();
    let [a, _b, c] = three(directory.path());

    done(&format!("cluster remove 3 --endpoints {}", a.url()));

    until("it says so", || c.node.words().contains("was removed from cluster").then_some(()));
    assert!(c.node.words().contains("empty"), "{}", c.node.words());
    assert_eq!(c.node.call("GET", "/readyz", None).unwrap().0, 503);
    assert_eq!(c.node.call("GET", "/livez", None).unwrap().0, 200);
    let again = refused(1, &format!("cluster add {} --endpoints {}", c.peer, a.url()));
    assert!(again.contains("removed") && again.contains("empty"), "{again}");
}

#[test]
fn tokens_of_a_new_cluster_begin_above_the_floor() {
    let directory = tempfile::tempdir().unwrap();
    let a = Single::start(directory.path(), "a", &[]);

    done(&format!("cluster init --open --token-floor 1000000 --endpoints {}", a.url()));

    assert!(acquire(a.http(), "r", "w")["fencingToken"].as_u64() > Some(1_000_000));
    let twice = refused(1, &format!("cluster init --open --endpoints {}", a.url()));
    assert!(twice.contains("belongs to cluster") && twice.contains("kunci cluster status"), "{twice}");
}

/// Two operators, or a script that runs twice, still form only one cluster.
#[test]
fn only_one_of_several_concurrent_cluster_inits_succeeds() {
    let directory = tempfile::tempdir().unwrap();
    let a = Single::start(directory.path(), "a", &[]);

    let line = format!("cluster init --open --retry-timeout 0s --endpoints {}", a.url());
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
    let directory = tempfile::tempdir().unwrap();
    let [a, b, c] = three(directory.path());
    acquire(a.http(), "r", "w");

    assert_eq!(done(&format!("cluster remove 1 --endpoints {}", b.url())), "node 1 is removed\n");

    until("a is gone", || (voters(&c.cluster()) == [2, 3]).then_some(()));
    until("a says so", || a.node.words().contains("was removed from cluster").then_some(()));
    assert_eq!(until("it is known who holds r", || holder(c.http(), "r")).0, "w");
}

/// Adding an address where no node listens changes nothing, and the right address can be added afterwards.
#[test]
fn adding_a_wrong_address_changes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let a = Single::start(directory.path(), "a", &[]);
    done(&format!("cluster init --open --endpoints {}", a.url()));

    let nobody = format!("127.0.0.1:{}", free_port());
    let said = refused(69, &format!("cluster add {nobody} --retry-timeout 0s --endpoints {}", a.url()));
    assert!(said.contains(&nobody), "{said}");
    // Adding a node's client address fails too, because the peer protocol isn't served there.
    refused(69, &format!("cluster add {} --retry-timeout 0s --endpoints {}", a.http(), a.url()));
    assert!(refused(2, &format!("cluster add nowhere --endpoints {}", a.url())).contains("host:port"));

    assert_eq!(voters(&a.cluster()), [1]);
    acquire(a.http(), "r", "w");
    let b = Single::start(directory.path(), "b", &[]);
    assert_eq!(done(&format!("cluster add {} --endpoints {}", b.peer, a.url())), "node 2 is a voter\n");
}

/// Neither `add` nor `join` takes a node with the data of another cluster.
#[test]
fn a_node_of_another_cluster_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let (a, other) = (Single::start(directory.path(), "a", &[]), Single::start(directory.path(), "b", &[]));
    done(&format!("cluster init --open --endpoints {}", a.url()));
    done(&format!("cluster init --open --endpoints {}", other.url()));

    let added = refused(1, &format!("cluster add {} --endpoints {}", other.peer, a.url()));
    let joined = refused(1, &format!("cluster join {} --endpoints {}", a.url(), other.url()));

    let its_id = other.cluster()["clusterId"].as_str().unwrap().to_owned();
    assert!(added.contains(&its_id) && joined.contains(&its_id), "{added}{joined}");
    assert_eq!(voters(&a.cluster()), [1]);
}

/// A learner that never catches up blocks other changes but no locks, and it can be removed.
#[test]
fn while_one_change_is_under_way_a_second_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let a = Single::start(directory.path(), "a", &[]);
    done(&format!("cluster init --open --endpoints {}", a.url()));
    let proxy = Proxy::start();
    let slow = Single::start(directory.path(), "b", &["--advertise-peer", proxy.address()]);
    proxy.leads_to(&slow.peer);
    let c = Single::start(directory.path(), "c", &[]);

    let added = done(&format!("cluster add {} --no-wait --endpoints {}", proxy.address(), a.url()));
    assert!(added.starts_with("node 2 is a learner"), "{added}");
    let second = refused(1, &format!("cluster add {} --endpoints {}", c.peer, a.url()));

    assert!(second.contains("one change of the members at a time"), "{second}");
    assert_eq!(voters(&a.cluster()), [1]);
    acquire(a.http(), "r", "w");
    done(&format!("cluster remove 2 --endpoints {}", a.url()));
    assert_eq!(done(&format!("cluster add {} --endpoints {}", c.peer, a.url())), "node 3 is a voter\n");
}

/// A node that is lost for good is replaced in one step, by one with a new id.
#[test]
fn a_lost_node_is_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let [a, b, c] = three(directory.path());
    acquire(b.http(), "r", "w");
    c.node.kill();
    let new = Single::start(directory.path(), "d", &[]);

    let replaced = done(&format!("cluster replace 3 {} --endpoints {}", new.peer, a.url()));

    assert_eq!(replaced, "node 4 is a voter, in the place of node 3\n");
    until("the new one sees it too", || (voters(&new.cluster()) == [1, 2, 4]).then_some(()));
    assert_eq!(until("it is known who holds r", || holder(new.http(), "r")).0, "w");
}
