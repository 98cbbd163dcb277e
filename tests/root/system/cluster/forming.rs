//! `kunci cluster form`, `kunci cluster repair` and the probes: what a supervisor or a job runs unattended.

use crate::helpers::{AtNode as _, NOBODY, has};
use kunci_harness::cluster::{acquire, done, holder, kunci, refused, voters, words};
use kunci_harness::processes::{Background, run};
use kunci_harness::{Cluster, tempdir, until, until_some};

/// The flag that names some nodes, in this order.
fn endpoints(nodes: &Cluster, some: &[usize]) -> String {
    let addresses: Vec<_> = some.iter().map(|index| nodes.address(*index).to_string()).collect();
    format!("--endpoints {}", addresses.join(","))
}

#[test]
fn form_waits_for_every_node_and_can_be_repeated_from_any_point() {
    let nodes = Cluster::of(3).unformed();
    let form = |some: &[usize]| {
        done(&format!("cluster form --open --token-floor 2000000000000000 {}", endpoints(&nodes, some)))
    };

    refused(
        69,
        &format!("cluster form --open --retry-timeout 0s --endpoints {},{NOBODY}", nodes.endpoints()),
    );
    assert!(nodes.status(0)["clusterId"].is_null(), "a silent node may belong to a cluster");
    let twice =
        format!("cluster form --open {},localhost:{}", endpoints(&nodes, &[0, 1]), nodes.address(0).port());
    has(&refused(1, &twice), "name each node once");
    assert!(nodes.status(0)["clusterId"].is_null());
    nodes.done_at(0, "live");
    nodes.refused_at(0, 69, "ready");

    form(&[1, 2]);
    let token = acquire(nodes.address(1), "kept", "a")["fencingToken"].as_u64().unwrap();
    let (whole, again) = (form(&[0, 1, 2]), form(&[0, 1, 2]));

    assert!(whole.ends_with("and 3 members\n") && again == whole, "{whole}{again}");
    assert_eq!((voters(&nodes.status(1)), &nodes.status(0)["nodeId"]), (vec![1, 2, 3], &3.into()));
    assert_eq!(until_some("a lock is read", || holder(nodes.address(0), "kept")), ("a".to_owned(), token));
    assert!(token > 2_000_000_000_000_000);
    let higher = format!("cluster form --open --token-floor 2100000000000000 {}", endpoints(&nodes, &[1, 2]));
    has(&refused(1, &higher), "`kunci token-floor 2100000000000000`");
    let secured = format!("cluster form --admin-token-file no.token {}", endpoints(&nodes, &[1, 2]));
    has(&refused(1, &secured), "requires no authentication");
    assert_eq!(nodes.done_at(0, "ready"), "ready\n");
    refused(2, &format!("ready --endpoints {}", nodes.endpoints()));
    refused(69, &format!("live --endpoints {NOBODY}"));

    nodes.done_at(1, "cluster remove 3");
    has(&refused(1, &format!("cluster form --open {}", endpoints(&nodes, &[1, 2, 0]))), "node 3 was removed");
}

#[test]
fn form_keeps_its_access_token_and_refuses_nodes_of_two_clusters() {
    let nodes = Cluster::of(3).unformed();
    let form = |some: &[usize]| format!("cluster form --admin-token-file admin {}", endpoints(&nodes, some));
    nodes.done_at(2, "cluster init --open");

    nodes.done(&form(&[0, 1]));
    nodes.done(&form(&[0, 1]));
    let mixed = run(&mut nodes.command(&form(&[0, 1, 2])));

    assert!(mixed.code != Some(0) && mixed.stderr.contains("different clusters"), "{mixed:?}");
    nodes.refused_at(1, 1, "acquire a");
    nodes.done_at(1, "acquire a --access-token-file admin");
    let other = format!(
        "cluster form --admin-token-file other --access-token-file admin {}",
        endpoints(&nodes, &[0, 1])
    );
    let unwritten = run(&mut nodes.command(&other));
    assert!(unwritten.code == Some(1) && unwritten.stderr.contains("no token was written"), "{unwritten:?}");
}

#[test]
fn mend_replaces_an_emptied_member_unless_its_data_comes_back_or_the_quorum_is_gone() {
    let mut nodes = Cluster::of(3).start();
    let token = acquire(nodes.address(0), "kept", "a")["fencingToken"].as_u64().unwrap();
    let unmounted = nodes.directory().join("unmounted");

    nodes.kill(0);
    std::fs::rename(nodes.data(0), &unmounted).unwrap();
    nodes.start_node(0);
    let mut mend = Background::start(&mut nodes.command("cluster repair --after 6s"));
    mend.until_said("without data: node 1");
    // It stands still until the data is back, however long that takes.
    mend.signal("STOP");
    nodes.kill(0);
    std::fs::rename(&unmounted, nodes.data(0)).unwrap();
    nodes.restart(0);
    mend.signal("CONT");
    assert!(mend.wait() == Some(0) && mend.said().contains("no member that answers"), "{}", mend.said());

    nodes.empty(0);
    assert_eq!(nodes.done("cluster repair --after 0s").stdout, "node 4 is a voter, in the place of node 1\n");
    until("the old member is gone", || voters(&nodes.status(1)) == [2, 3, 4]);
    assert_eq!(until_some("a lock is read", || holder(nodes.address(0), "kept")), ("a".to_owned(), token));
    until("the third node knows", || voters(&nodes.status(2)) == [2, 3, 4]);

    nodes.empty(0);
    nodes.empty(1);
    let said = refused(1, &format!("cluster repair --after 0s --endpoints {}", nodes.endpoints()));
    has(&said, "only 1 of 3 voters have their data");
    assert_eq!(voters(&nodes.status(2)), [2, 3, 4]);
}

#[test]
fn config_check_reads_the_files_that_settings_name() {
    let directory = tempdir();
    let path = |name: &str| directory.path().join(name).display().to_string();
    let check = |settings: &str| {
        std::fs::write(path("kunci.toml"), format!("data = {:?}\n{settings}", path("data"))).unwrap();
        let checked = kunci(&format!("config check --config {}", path("kunci.toml")));
        (checked.status.code(), words(&checked))
    };
    let missing = path("missing");

    assert_eq!(check("").0, Some(0));
    for (settings, code, why) in [
        ("lisen = \"x\"".to_owned(), 2, "listen"),
        (format!("tls_cert = {missing:?}\ntls_key = {missing:?}"), 1, &*missing),
        (format!("peer_ca = {missing:?}\npeer_cert = {missing:?}\npeer_key = {missing:?}"), 1, &*missing),
        (format!("node_token_file = {missing:?}"), 0, &*missing),
        ("expect_data = true".to_owned(), 1, "is its volume mounted?"),
    ] {
        let (found, said) = check(&settings);
        assert!(found == Some(code) && said.contains(why), "{settings}: {found:?} {said}");
    }
    assert!(!directory.path().join("data").exists());
}
