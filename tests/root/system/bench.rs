//! `kunci bench` against a real node: each workload measures what it says, and leaves nothing behind.

use crate::helpers::{AtNode as _, NOBODY, has, side_by_side};
use kunci_harness::Cluster;
use kunci_harness::processes::{Background, finish, kunci, run, signal};
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader};
use std::process::Command;

/// `kunci bench` at the only node of a cluster, over the native protocol unless `words` name a URL.
fn bench(nodes: &Cluster, words: &str) -> Command {
    let mut command = kunci(None, &format!("bench {words} --ttl 10m"));
    if !words.contains("--endpoints") {
        command.args(["--endpoints", &nodes.endpoints()]);
    }
    command
}

/// Runs a bench without an end. Calls `meanwhile` once it has measured something, and interrupts it at the first line of its
/// progress that `is_last` accepts. Returns its figures.
fn interrupted(mut bench: Command, meanwhile: impl FnOnce(), is_last: impl Fn(&str) -> bool) -> Value {
    let mut bench = bench.args(["--duration=2m", "--warm-up=0s", "--progress", "--json"]).spawn().unwrap();
    let mut lines = BufReader::new(bench.stderr.as_mut().unwrap()).lines().map(Result::unwrap);
    let measured = lines.find(|line| line.contains("measuring") && line.contains(" p50 ")).unwrap();
    meanwhile();
    assert!(is_last(&measured) || lines.any(|line| is_last(&line)));
    signal(bench.id(), "INT");
    let ran = finish(bench);
    assert_eq!(ran.code, Some(0), "{ran:?}");
    ran.json()
}

/// The figures of a bench that is interrupted once it has measured something. It has to give back what it holds.
fn figures(nodes: &Cluster, words: &str) -> Value {
    let figures = interrupted(bench(nodes, words), || (), |_| true);
    assert_eq!((&figures["endedBy"], &figures["leftBehind"]), (&json!("stop"), &json!(0)), "{words}");
    assert_eq!(figures["errors"], json!({}), "{words}");
    has_nothing_left(nodes);
    figures
}

fn has_nothing_left(nodes: &Cluster) {
    assert_eq!(nodes.node(0).call("GET", "/locks?prefix=bench", None).unwrap().1["locks"], json!([]));
}

/// Returns the number of operations of each kind, and checks that each kind's latency percentiles ascend.
fn operations(figures: &Value) -> Vec<(String, u64)> {
    let kinds = figures["kinds"].as_array().unwrap().iter().map(|kind| {
        let at = |name: &str| kind["latencyUs"][name].as_u64().unwrap();
        let latencies = ["min", "p50", "p90", "p99", "p999", "max"].map(at);
        assert!(latencies.is_sorted(), "{kind}");
        (kind["kind"].as_str().unwrap().to_owned(), kind["operations"].as_u64().unwrap())
    });
    kinds.collect()
}

fn kinds(operations: &[(String, u64)]) -> Vec<&str> {
    operations.iter().map(|(kind, _)| kind.as_str()).collect()
}

#[test]
fn each_workload_measures_its_operations_over_either_protocol_and_leaves_nothing_behind() {
    side_by_side([false, true], |is_http| {
        let nodes = Cluster::of(1).start();
        let endpoint = if is_http { nodes.url(0) } else { nodes.endpoints() };
        let measured = |workload: &str| {
            let figures = figures(&nodes, &format!("{workload} --endpoints {endpoint}"));
            assert!(figures["endpoints"] == json!([endpoint]) && figures["cluster"].is_string(), "{figures}");
            assert!(!is_http || figures["connections"] == figures["clients"], "{figures}");
            operations(&figures)
        };
        let found = measured("acquire-release --clients 4");
        assert_eq!(kinds(&found), ["acquire", "release"]);
        assert!(found[0].1.abs_diff(found[1].1) <= 4, "each client does one after the other: {found:?}");

        let found = measured("mix --clients 4 --held 40");
        assert_eq!(kinds(&found), ["acquire", "renew", "release"]);
        assert!(found.iter().all(|(_, count)| count.abs_diff(found[0].1) <= 8), "a third of each: {found:?}");

        let found = measured("hand-off --clients 8");
        assert_eq!(kinds(&found), ["acquire", "release", "hand-off"]);
        assert!(found[1].1.abs_diff(found[2].1) <= 8, "a hand-off for each release: {found:?}");

        assert_eq!(kinds(&measured("reads --clients 4")), ["status"]);
    });
}

#[test]
fn an_open_loop_starts_as_many_operations_as_its_rate_says() {
    side_by_side(["acquire-release", "mix --held 30", "reads", "hand-off --clients 4"], |workload| {
        let nodes = Cluster::of(1).start();
        let figures =
            run(&mut bench(&nodes, &format!("{workload} --rate 20 --duration 3s --warm-up 200ms --json")))
                .json();
        let counts = |(kind, _): &&(String, u64)| !workload.starts_with("hand-off") || kind == "release";
        let started: u64 = operations(&figures).iter().filter(counts).map(|(_, count)| count).sum();
        assert_eq!(started + figures["neverBegun"].as_u64().unwrap(), 60, "{workload}: {figures}");
        assert_eq!(
            (&figures["seconds"], &figures["endedBy"]),
            (&json!(3.0), &json!("duration")),
            "{workload}"
        );
        assert_eq!(figures["errors"], json!({}), "{workload}");
        has_nothing_left(&nodes);
    });
}

#[test]
fn a_rate_beyond_the_node_shows_as_late_and_never_begun() {
    let figures = figures(&Cluster::of(1).start(), "acquire-release --rate 1000000 --clients 8");
    let [late, operations] = ["late", "operations"].map(|name| figures[name].as_u64().unwrap());
    assert!(
        operations > 0 && late + 8 >= operations,
        "only the first of each client can be in time: {figures}"
    );
    assert!(figures["neverBegun"].as_u64().unwrap() > 800_000, "{figures}");
}

#[test]
fn a_node_that_dies_shows_as_errors_by_code_and_as_locks_left_behind() {
    side_by_side([false, true], |is_http| {
        let mut nodes = Cluster::of(1).start();
        let endpoint = if is_http { nodes.url(0) } else { nodes.endpoints() };
        let bench = bench(&nodes, &format!("mix --held 20 --endpoints {endpoint}"));

        let figures = interrupted(bench, || nodes.kill(0), |line| !line.ends_with("errors 0"));

        for count in [&figures["errors"]["unreachable"], &figures["leftBehind"], &figures["operations"]] {
            assert!(count.as_u64() > Some(0), "{figures}");
        }
    });
}

#[test]
fn people_are_told_which_cluster_is_loaded_and_see_a_table() {
    let nodes = Cluster::of(1).start();
    let mut bench = Background::start(&mut bench(
        &nodes,
        "reads --clients 2 --rate 50 --duration 10m --warm-up 0s --progress",
    ));
    bench.until_said(" p50 ");
    bench.signal("INT");
    assert_eq!(bench.wait(), Some(0));

    let said = bench.said();
    for part in [nodes.status(0)["clusterId"].as_str().unwrap(), &nodes.endpoints(), "bench/"] {
        has(said.lines().next().unwrap(), part);
    }
    assert!(said.contains("\nreads, open loop") && said.contains("\nstatus "), "{said}");
}

#[test]
fn without_a_node_it_says_how_to_start_one() {
    let unreached = run(&mut kunci(None, &format!("bench reads --endpoints {NOBODY}")));
    assert!(unreached.code == Some(69) && unreached.stderr.contains("kunci server"), "{unreached:?}");
}
