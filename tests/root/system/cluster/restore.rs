//! A restore without flags gives nothing away, and a wrong clock uses up no tokens.

use crate::helpers::has;
use kunci_harness::Cluster;
use kunci_harness::cluster::acquire;
use kunci_harness::processes::run;
use serde_json::Value;
use std::process::Command;

const AS_ADMIN: &str = "--access-token-file admin";

fn token(cluster: &Cluster, resource: &str) -> u64 {
    acquire(cluster.address(0), resource, "w")["fencingToken"].as_u64().unwrap()
}

/// Restores the file `saved` in the place of the node, starts that, and returns all that the restore has said.
fn restore(cluster: &mut Cluster, flags: &str) -> String {
    cluster.kill(0);
    let ran = cluster.done(&format!("backup restore saved --data node-0 --move-old-data {flags}"));
    cluster.restart(0);
    ran.stdout + &ran.stderr
}

fn secured(cluster: &mut Cluster) {
    cluster.start_all();
    cluster.form("--admin-token-file admin");
}

fn works(cluster: &Cluster, token_file: &str) -> bool {
    run(&mut cluster.command(&format!("ls --access-token-file {token_file}"))).code == Some(0)
}

#[test]
fn a_restore_without_flags_stays_closed_for_the_longest_hold_and_says_how_to_open_it() {
    let mut cluster = Cluster::of(1).start();
    cluster.done("backup save saved");
    cluster.done("policy ttlMsMax=48h");

    let said = restore(&mut cluster, "");

    has(&said, "for 2d00h from its start, so at least until 20");
    has(&said, "`kunci open --all`");
    has(&run(&mut cluster.command("acquire report --try")).stderr, "restored from a backup");
}

#[test]
fn a_removed_access_token_stays_removed_through_repeated_restores_of_an_older_backup() {
    let mut cluster = Cluster::of(1).stopped();
    secured(&mut cluster);
    let ids = ["first", "second"].map(|name| {
        let made = cluster.done(&format!("access token new admin --file {name} --json {AS_ADMIN}"));
        serde_json::from_str::<Value>(&made.stdout).unwrap()["id"].as_str().unwrap().to_owned()
    });
    cluster.done(&format!("backup save saved {AS_ADMIN}"));
    let working = |cluster: &Cluster| ["admin", "first", "second"].map(|file| works(cluster, file));

    cluster.done(&format!("access token remove {} {AS_ADMIN}", ids[0]));
    has(&restore(&mut cluster, ""), "they are those of the old data directory");
    assert_eq!(working(&cluster), [true, false, true]);

    cluster.done(&format!("access token remove {} {AS_ADMIN}", ids[1]));
    restore(&mut cluster, "");
    assert_eq!(working(&cluster), [true, false, false]);
}

#[test]
fn the_rules_of_an_unrelated_cluster_in_the_directory_do_not_count() {
    let mut cluster = Cluster::of(1).stopped();
    secured(&mut cluster);
    cluster.done(&format!("access token new admin --file saved-token {AS_ADMIN}"));
    cluster.done(&format!("backup save saved {AS_ADMIN}"));
    cluster.kill(0);
    std::fs::remove_dir_all(cluster.data(0)).unwrap();
    secured(&mut cluster);

    has(&restore(&mut cluster, ""), "the access rules are those of the backup");

    assert!(works(&cluster, "saved-token"));
}

/// Lets a program see the year 2100, if the file `far-ahead` exists in its directory.
fn with_false_clock(command: &mut Command) {
    if command.get_current_dir().unwrap().join("far-ahead").exists() {
        command.env("LD_PRELOAD", "/usr/$LIB/faketime/libfaketimeMT.so.1");
        command.envs([("FAKETIME", "@2100-06-01 00:00:00"), ("FAKETIME_DONT_FAKE_MONOTONIC", "1")]);
    }
}

#[test]
fn a_clock_that_is_far_ahead_uses_up_no_tokens() {
    let mut cluster = Cluster::of(1).each(|_, command| with_false_clock(command)).start();
    let before = token(&cluster, "a");
    cluster.done("backup save saved");
    std::fs::write(cluster.directory().join("far-ahead"), "").unwrap();

    cluster.restart(0);

    assert_eq!(token(&cluster, "b"), before + 1);
    cluster.node_mut(0).until_logged("shows the year 2100");
    let mut restore = cluster.command("backup restore saved --data elsewhere");
    with_false_clock(&mut restore);
    has(&run(&mut restore).stderr, "shows the year 2100");
    assert!(!cluster.directory().join("elsewhere").exists());

    cluster.kill(0);
    std::fs::remove_dir_all(cluster.data(0)).unwrap();
    cluster.start_node(0);
    has(
        &run(&mut cluster.command("cluster init --open --retry-timeout 1s")).stderr,
        "form the cluster with --token-floor",
    );
    cluster.form(&format!("--open --token-floor {}", before + 10));
    assert_eq!(token(&cluster, "c"), before + 11);
}
