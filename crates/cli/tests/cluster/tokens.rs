//! Guarantee S2: fencing tokens keep growing, also when a node's data is lost or replaced by an old copy.

use kunci_harness::Cluster;
use kunci_harness::cluster::acquire;
use std::process::Command;

fn token(cluster: &Cluster, resource: &str) -> u64 {
    acquire(cluster.address(0), resource, "w")["fencingToken"].as_u64().unwrap()
}

#[test]
fn a_cluster_that_is_formed_after_the_loss_of_all_data_has_larger_tokens() {
    let tokens = [(1, ""), (1, ""), (3, ""), (1, "--token-floor 5")].map(|(size, flags)| {
        if size == 1 && flags.is_empty() {
            return token(&Cluster::of(1).start(), "report");
        }
        let mut cluster = Cluster::of(size).unformed();
        cluster.form(&format!("--open {flags}"));
        token(&cluster, "report")
    });

    assert!(tokens.is_sorted_by(|earlier, later| earlier < later), "{tokens:?}");
}

#[test]
fn a_lone_node_on_an_old_copy_of_its_directory_has_larger_tokens() {
    let mut cluster = Cluster::of(1).start();
    let (data, copy) = (cluster.data(0), cluster.directory().join("copy"));
    cluster.kill(0);
    assert!(Command::new("cp").arg("-a").args([&data, &copy]).status().unwrap().success());
    cluster.restart(0);
    let last = ["a", "b", "c"].map(|resource| token(&cluster, resource))[2];
    cluster.kill(0);
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(&copy, &data).unwrap();

    cluster.restart(0);

    assert!(token(&cluster, "c") > last);
}

#[test]
fn small_tokens_begin_at_1_and_reach_the_clock_once_the_setting_is_gone() {
    let mut cluster = Cluster::of(1).stopped();
    cluster.spawn(0, &["--small-tokens"]).until_listening();
    cluster.form("--open");
    assert_eq!(token(&cluster, "a"), 1);

    cluster.restart(0);

    assert!(token(&cluster, "b") > 1_700_000_000_000_000);
}
