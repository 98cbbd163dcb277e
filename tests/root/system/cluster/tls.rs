//! Members that prove to each other who they are.

use crate::helpers::{AtNode as _, has};
use kunci_harness::cluster::{acquire, done, holder, kunci, refused, voters};
use kunci_harness::processes::run;
use kunci_harness::{Cluster, ClusterBuilder, tempdir, until, until_some};
use std::net::SocketAddr;

/// Stopped nodes whose members speak TLS. Each has a certificate for the id at its place in `ids`.
fn certified(nodes: ClusterBuilder, ids: &[u64]) -> Cluster {
    let files = |index| format!("--peer-ca=ca.pem --peer-cert=of-{index}.pem --peer-key=of-{index}.key");
    let nodes = nodes.each(move |index, node| _ = node.args(files(index).split(' '))).stopped();
    nodes.done("cert ca");
    ids.iter().enumerate().for_each(|(index, id)| certify(&nodes, index, *id));
    nodes
}

/// Gives a node a certificate for this id.
fn certify(nodes: &Cluster, index: usize, id: u64) {
    nodes.done(&format!("cert node {id}"));
    for end in ["pem", "key"] {
        let [made, own] = [format!("node-{id}.{end}"), format!("of-{index}.{end}")]
            .map(|name| nodes.directory().join(name));
        std::fs::rename(made, own).unwrap();
    }
}

#[test]
fn an_authority_is_never_written_over_and_a_certificate_only_when_asked() {
    let directory = tempdir();
    let at = directory.path().display();
    done(&format!("cert ca --dir {at}"));
    let ca = std::fs::read(directory.path().join("ca.key")).unwrap();
    assert!(refused(1, &format!("cert ca --dir {at}")).contains("is there already"));
    assert_eq!(std::fs::read(directory.path().join("ca.key")).unwrap(), ca);

    let said = done(&format!("cert node 4 --host db4 --dir {at}"));
    assert!(said.contains("node-4.kunci, db4, good until "), "{said}");
    assert!(refused(1, &format!("cert node 4 --dir {at}")).contains("--replace"));
    let key = directory.path().join("node-4.key");
    let before = std::fs::read(&key).unwrap();
    done(&format!("cert node 4 --replace --dir {at}"));
    assert_ne!(std::fs::read(&key).unwrap(), before);
    assert_eq!(std::os::unix::fs::MetadataExt::mode(&key.metadata().unwrap()) & 0o777, 0o600);
}

/// A certificate names its member. A node without one, or with another member's, isn't let in.
#[test]
fn only_a_node_whose_certificate_names_its_id_joins() {
    let mut nodes = certified(Cluster::of(3), &[1, 7, 2]);
    nodes.start_all();
    nodes.done_at(0, "cluster init --open");
    let plain = Cluster::of(1).unformed();

    // The code is 3 if an attempt has timed out before the refusal.
    let refusal = |peer: SocketAddr| {
        let ran = run(&mut nodes
            .command(&format!("cluster add {peer} --retry-timeout 0s --endpoints {}", nodes.url(0))));
        assert!(matches!(ran.code, Some(3 | 69)), "{ran:?}");
        ran.stderr
    };
    has(&refusal(plain.peer(0)), "TLS");
    has(&refusal(nodes.peer(1)), "node-2.kunci");
    assert_eq!(voters(&nodes.status(0)), [1]);

    assert_eq!(nodes.done_at(0, &format!("cluster add {}", nodes.peer(2))), "node 2 is a voter\n");
    acquire(nodes.address(2), "r", "w");
}

#[test]
fn an_emptied_node_comes_back_with_its_old_certificate_or_with_that_of_its_new_id() {
    let mut nodes = certified(Cluster::of(3), &[1, 2, 3]);
    nodes.start_all();
    nodes.form("--open");
    let token = acquire(nodes.address(0), "kept", "w")["fencingToken"].as_u64().unwrap();
    let empty_and_mend = |nodes: &mut Cluster, old: u64, new: u64| {
        nodes.empty(1);
        let mended = nodes.done("cluster repair --after 0s").stdout;
        assert_eq!(mended, format!("node {new} is a voter, in the place of node {old}\n"));
        until("the old member is gone", || !voters(&nodes.status(0)).contains(&old));
    };

    empty_and_mend(&mut nodes, 2, 4);
    empty_and_mend(&mut nodes, 4, 5);

    // After a restart it calls the others, and they call it.
    nodes.restart(1);
    for leader in [5, 1] {
        let mut transfer = nodes.command(&format!("cluster transfer {leader}"));
        until("the lead has moved", || run(&mut transfer).code == Some(0));
        assert_eq!(
            until_some("a lock is read", || holder(nodes.address(1), "kept")),
            ("w".to_owned(), token)
        );
    }

    certify(&nodes, 1, 6);
    empty_and_mend(&mut nodes, 5, 6);
}

#[test]
fn a_founder_whose_certificate_is_anothers_says_so_and_ends() {
    let mut nodes = certified(Cluster::of(1), &[5]);
    nodes.start_all();

    has(&nodes.refused_at(0, 69, "cluster init --open --retry-timeout 0s"), "node-1.kunci");

    assert_eq!(nodes.node_mut(0).wait().code(), Some(1));
}

#[test]
fn in_a_priority_cluster_a_certificate_names_the_place_in_peers() {
    let mut nodes = certified(Cluster::of(3).priority(), &[1, 2, 7]);
    nodes.start_all();
    nodes.done_at(1, "cluster init --open");

    let token = acquire(nodes.address(0), "r", "w")["fencingToken"].as_u64().unwrap();
    let transfer = format!("cluster transfer 1 --endpoints {}", nodes.address(1));
    until("the first node is in sync, and takes the lead", || kunci(&transfer).status.success());
    until("the third node's certificate is refused", || nodes.log(1).contains("node-3.kunci"));
    nodes.kill(1);

    assert_eq!(
        until_some("the first node answers", || holder(nodes.address(0), "r")),
        ("w".to_owned(), token)
    );
    assert!(nodes.status(2)["clusterId"].is_null());
}
