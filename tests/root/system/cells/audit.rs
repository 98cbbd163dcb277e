//! `kunci audit` across the nodes of one cluster, and across cells.

use super::{Background, DevCells, exits, lease, pairs};
use kunci_harness::Cluster;
use kunci_harness::cluster::until;
use kunci_harness::processes::{Ran, kunci};
use serde_json::Value;

/// Waits until a search has at least `count` records: they are written after their calls are answered.
fn records(done: impl Fn(&str) -> Ran, words: &str, count: usize) -> Value {
    until("the records are written", || {
        let lines = done(&format!("audit --json {words}")).stdout;
        (lines.lines().count() >= count)
            .then(|| lines.lines().map(|line| line.parse::<Value>().unwrap()).collect())
    })
}

#[test]
fn a_record_of_all_nodes_comes_once_and_one_of_a_single_node_comes_too_even_without_a_quorum() {
    let mut cluster = Cluster::of(3).start();
    let addresses = [0, 1, 2].map(|index| cluster.address(index).to_string());
    let at = |index: usize, words: &str| kunci(Some(&addresses[index]), words);
    let done = |index, words: &str| exits(0, &mut at(index, words));
    let following = Background::start(at(0, "audit job --follow"));
    let grant = done(0, "acquire job --owner first --ttl 10m --json").json();
    following.until_said("first");
    done(0, &format!("release job {}", lease(&grant)));
    done(0, "acquire job --owner second --ttl 10m");
    // In a trial, the node that answers a call by itself records it alone.
    done(0, "access mode trial");
    until("node 3 has the mode", || {
        done(2, "cluster status");
        let own = done(0, &format!("audit --kind denied --data {}", cluster.data(2).display()));
        (!own.stdout.is_empty()).then_some(())
    });
    done(0, "access mode open");

    assert!(done(0, "audit --kind denied").stdout.contains("(trial)  on node 3"));
    let story = ["granted first", "released first", "granted second"];
    let kinds = "job --kind granted --kind released";
    assert_eq!(pairs(&records(|words| done(1, words), kinds, 3), ["kind", "owner"]), story);
    assert_eq!(
        pairs(&records(|words| done(1, words), &format!("{kinds} --last 2"), 2), ["kind", "owner"]),
        story[1..]
    );
    assert_eq!(following.until_said("second").matches("granted").count(), 2);

    cluster.kill(0);
    cluster.kill(1);
    let held = exits(69, &mut at(2, "audit --held job --json"));
    assert_eq!((&held.json()["grant"]["owner"], &held.json()["certain"]), (&"second".into(), &false.into()));
    assert_eq!(held.stderr.matches("is missing").count(), 2, "{held:?}");
    let said = exits(69, &mut at(2, "audit job")).stderr;
    assert!(said.contains(&format!("it lacks the records of the node at {}", addresses[0])), "{said}");
}

#[test]
fn the_records_of_all_cells_are_merged_and_a_missing_cell_is_an_error() {
    let cells = DevCells::start("2");
    cells.done(0, "cells assign eu cell-1");
    for name in ["eu/1", "us/1", "eu/2"] {
        cells.done(0, &format!("acquire {name} --owner worker --ttl 10m"));
    }

    let granted = records(|words| cells.done(0, words), "--kind granted", 3);
    assert_eq!(pairs(&granted, ["resource", "cell"]), ["eu/1 cell-1", "us/1 root", "eu/2 cell-1"]);
    assert_eq!(cells.json(0, "audit --held eu/2")["grant"]["owner"], "worker");
    let before = format!("audit --held eu/2 --at {}", granted[0]["wallTime"].as_str().unwrap());
    assert_eq!(cells.json(0, &before)["held"], false);

    cells.kill(1);
    assert!(exits(69, &mut cells.at(0, "audit --kind granted")).stdout.contains("us/1"));
    cells.fails(0, "audit --held eu/2", 69, "no node of cell-1");
}
