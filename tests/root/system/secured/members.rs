//! Forming a cluster, replacing its nodes, and bringing it back after a loss.

use super::advice::{messages, runbook};
use super::site::{HOSTS, Site, days_later, recipe, server};
use crate::helpers::has;
use kunci_core::FeatureLevel;
use kunci_harness::root;

const AS_NEW: &str = "--expect-data=false --wait-for-cluster";

/// Empties a machine's data directory, with `expect_data` set as the page recommends.
fn lose_data(site: &mut Site, host: &str) {
    site.nodes.remove(host);
    site.done_on(
        host,
        &format!(
            "cd {host}; rm -rf data; grep -q expect_data kunci.toml || echo 'expect_data = true' >>kunci.toml"
        ),
    );
}

/// Starts a node without data as its refusal advises.
fn start_empty(site: &mut Site, host: &str) {
    let command = format!("{} {AS_NEW}", server(host));
    site.advised(&site.run_on(host, &server(host)).1, &command);
    site.start_as(host, &command);
}

#[test]
fn new_nodes_get_a_cluster_as_they_advise() {
    let mut site = Site::started("forming");
    let new = site.until_says("kunci cluster status --access-token-file node.token", "no cluster yet");
    let form = "kunci cluster form --access-token-file node.token --admin-token-file admin.token";
    site.follow(&new, &format!("{form} --endpoints db1:7400"));
    let alone = site.until_says("kunci doctor --endpoints db1:7400", "has 1 voter");
    site.follow(&alone, "kunci cluster add db2:7401 --endpoints db1:7400");
    site.follow(&new, "kunci cluster join db1:7400 --endpoints db3:7400");
    site.until_healthy(3);
    has(&site.follow(&messages("compat/src/zookeeper/request.rs"), "kunci cluster 2>&1 | cat"), "remove");

    for host in HOSTS {
        lose_data(&mut site, host);
    }
    HOSTS.iter().for_each(|host| start_empty(&mut site, host));
    site.follow(&site.finding("this node belongs to no cluster\n"), form);
    site.until_cured("no cluster");

    site.nodes.clear();
    lose_data(&mut site, "db1");
    start_empty(&mut site, "db1");
    site.done(&format!("{form} --token-floor 2000000000000000 --endpoints db1:7400"));
    assert!(site.json("kunci acquire a")["fencingToken"].as_u64().unwrap() > 2_000_000_000_000_000);
}

#[test]
fn nodes_are_replaced_and_added_under_a_held_lock() {
    let mut site = Site::formed("replacing");
    site.done("printf 'zone = \"three\"\\r\\nexpect_data = true\\r\\n' >>db3/kunci.toml");
    has(&site.follow(&site.fails("kunci cert add db4 --replaces 9"), "kunci cluster status"), "db3:7401");
    has(&site.fails("kunci cert add db2"), "add --replaces 2");
    site.while_a_lock_is_held(|site| {
        site.nodes.remove("db3");
        site.advised(&site.fault("node 3 isn't heard of"), "kunci cluster replace");
        recipe("Replace a node").iter().for_each(|step| site.step(step));
        has(&site.until_healthy(3), " three ");

        // This gives out id 5, which no certificate has.
        lose_data(site, "db2");
        start_empty(site, "db2");
        site.follow(
            &site.until_says("kunci doctor --endpoints db1:7400", "data_lost"),
            "kunci cluster repair --after 0s",
        );
        site.until_cured("data_lost");

        let mistaken = site
            .done("kunci cert cluster db5 --dir ../mistaken --ca-dir .; cd ../mistaken; scp -rp db5 db5:");
        site.advised(&mistaken, "kunci cert add db5");
        site.start("db5");
        let refused =
            site.until_says("kunci cluster add db5:7401 --retry-timeout 0s", "expected node-6.kunci");
        site.stop("db5");
        let added = site.follow(&refused, "kunci cert add db5");
        let printed: Vec<_> = added.lines().filter_map(|line| line.strip_prefix("  ")).collect();
        site.done(printed[0]);
        site.start_as("db5", printed[1]);
        site.done(&format!("unset KUNCI_CA_FILE KUNCI_ACCESS_TOKEN_FILE; {}", printed[2]));
        site.until_healthy(4);

        let renewed = site.done("kunci cert renew");
        has(&renewed, "for host in db1 db2 db4 db5;");
        let sent_to = site.done("ssh() { cat >/dev/null; echo $1; }; send");
        assert_eq!(sent_to, "db1\ndb2\ndb4\ndb5\n");
        site.copy_as_told(&renewed);
        site.until_cured("tls_files");
    });
}

#[test]
fn a_backup_is_saved_and_restored_with_expect_data_and_other_ids() {
    let mut site = Site::formed("restore");
    site.done("kunci acquire held --ttl 10m; kunci exec done --at-least 10d -- true");
    site.nodes.clear();
    HOSTS.iter().for_each(|host| site.start_as(host, &days_later(2, &server(host))));
    site.until_says("kunci status held", "is held");
    site.follow(&site.fault("no backup was saved"), "kunci backup save backup; scp backup db2:");
    site.until_cured("no backup");

    HOSTS.iter().for_each(|host| lose_data(&mut site, host));
    start_empty(&mut site, "db3");
    let restore =
        site.advised(&site.fails("kunci cluster repair"), "kunci backup restore backup --data db2/data");
    let (is_done, said) = site.run_on("db2", restore);
    assert!(!is_done && said.contains("--token-floor"), "the backup is from the future: {said}");
    let restored = site.done_on("db2", &format!("{restore} --close-for 10m --token-floor 5000"));
    site.copy_as_told(&site.follow(&restored, "kunci cert add db1 --id 4"));
    site.start("db2");
    start_empty(&mut site, "db1");
    for host in ["db3", "db1"] {
        site.follow(&restored, &format!("kunci cluster add {host}:7401 --endpoints db2:7400"));
    }
    site.until_healthy(3);

    site.fails("kunci acquire other --try");
    site.advised(runbook("A lock is stuck"), "kunci open --all");
    let opened = site.follow(&restored, "kunci open --all");
    site.done("kunci acquire other --try; kunci acquire held --try");
    has(&opened, "but done is done for another");
    site.fails("kunci acquire done --try");
    has(&opened, "--again repeats the job");
    has(&site.done("kunci exec done --at-least 10d --again -- echo repeated"), "repeated");
    site.done("kunci open done; kunci acquire done --try");

    // The only directory that is left is damaged.
    let last = site.json("kunci acquire last --try")["fencingToken"].as_u64();
    site.nodes.clear();
    site.done_on(
        "db2",
        "printf damage | dd of=$(ls db2/data/log/*.wal | tail -1) bs=1 seek=200 conv=notrunc",
    );
    let save = site.advised(&site.run_on("db2", &server("db2")).1, "kunci backup save saved --data db2/data");
    has(&site.done_on("db2", save), "is damaged at byte");
    // The first restore couldn't trust the clock, and has put the tokens ahead of it.
    let restore = "kunci backup restore saved --data db2/data --move-old-data";
    let (_, said) = site.run_on("db2", restore);
    let floor = said.split_once("give --token-floor ").unwrap().1.split(',').next().unwrap();
    site.done_on("db2", &format!("{restore} --token-floor {floor}"));
    site.start("db2");
    site.until_says("kunci open --all --endpoints db2:7400", "opened");
    assert!(site.json("kunci acquire last --try --endpoints db2:7400")["fencingToken"].as_u64() > last);
}

#[test]
fn the_feature_level_of_an_old_backup_is_raised() {
    let mut site = Site::started("level");
    site.nodes.clear();
    std::fs::copy(root().join("tests/upgrade/level-2/backup"), site.directory("db1").join("backup")).unwrap();
    site.done_on("db1", "rm -rf db1/data; kunci backup restore backup --data db1/data --close-for 0s");
    site.start("db1");
    site.until_says("kunci ready --endpoints db1:7400 --access-token-file node.token", "ready\n");
    for change in ["caller put me --role admin", "token new me --file admin.token"] {
        site.done(&format!("kunci access {change} --access-token-file node.token"));
    }

    site.done("kunci guard -- kunci exec new/1 -- true");
    site.follow(&site.finding("level 8 is in force"), "kunci cluster raise-level --yes");

    assert_eq!(site.json("kunci cluster status")["featureLevel"], FeatureLevel::NEWEST.get());
}
