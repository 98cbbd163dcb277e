//! Which nodes of a cluster record a grant, with and without `audit_as_follower`.

use kunci_harness::cluster::{acquire, cluster, done, until};
use kunci_harness::node::{Node, free_port};
use serde_json::Value;
use std::path::PathBuf;
use tempfile::TempDir;

const LEADER_ONLY: &str = "--audit-as-follower=false";

/// Two nodes, of which the first leads.
struct Pair {
    nodes: Vec<Node>,
    flags: [Vec<String>; 2],
    directory: TempDir,
}

impl Pair {
    fn form(replication: &str, setting: &str) -> Self {
        let peers = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
        let of_mode = match replication {
            "priority" => format!("--replication priority --preempt-ms off --peers {}", peers.join(",")),
            _ => "--wait-for-cluster".to_owned(),
        };
        let flags = peers.map(|peer| {
            format!("--peer {peer} {of_mode} {setting}").split_whitespace().map(str::to_owned).collect()
        });
        let mut pair = Self { nodes: Vec::new(), flags, directory: tempfile::tempdir().unwrap() };
        pair.nodes = vec![pair.start(0, free_port()), pair.start(1, free_port())];
        done(&format!("cluster form --open --endpoints {},{}", pair.nodes[0].http(), pair.nodes[1].http()));
        pair.let_lead(0);
        pair
    }

    fn start(&self, index: usize, port: u16) -> Node {
        let flags: Vec<&str> = self.flags[index].iter().map(String::as_str).collect();
        Node::spawn(&self.data(index), port, &flags)
    }

    fn data(&self, index: usize) -> PathBuf {
        self.directory.path().join(index.to_string())
    }

    fn let_lead(&self, index: usize) {
        let (http, id) = (self.nodes[index].http(), index + 1);
        if until("there is a leader", || cluster(http)?["leader"].as_u64()) != id as u64 {
            done(&format!("cluster transfer {id} --endpoints {http}"));
        }
        until("it leads", || (cluster(http)?["leader"] == id).then_some(()));
    }

    fn audit(&self, index: usize, options: &str) -> String {
        until("there is an audit log", || self.data(index).join("audit.jsonl").exists().then_some(()));
        done(&format!("audit --data {} {options}", self.data(index).display()))
    }

    /// The kinds of a node's grants and gaps, with their resources.
    fn story(&self, index: usize) -> String {
        let lines = self.audit(index, "--json --kind granted --kind gap");
        let records = lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let mut story: Vec<_> =
            records.map(|record| record["resource"].as_str().unwrap_or("gap").to_owned()).collect();
        story.dedup_by(|one, before| one == "gap" && before == "gap");
        story.join(" ")
    }

    /// A node may have been a follower while the cluster was formed, so its records may begin with a gap.
    fn has_story(&self, index: usize, story: &str) {
        let is_recorded = || self.story(index).trim_start_matches("gap ") == story;
        until(&format!("node {index} has recorded `{story}`"), || is_recorded().then_some(()));
    }
}

#[test]
fn a_follower_records_the_grants_too() {
    let pair = Pair::form("quorum", "");

    acquire(pair.nodes[0].http(), "first", "a");

    pair.has_story(0, "first");
    pair.has_story(1, "first");
}

#[test]
fn with_leader_only_auditing_each_node_has_gaps_for_the_time_that_it_followed() {
    for replication in ["quorum", "priority"] {
        let pair = Pair::form(replication, LEADER_ONLY);

        for (leader, resource) in [(0, "first"), (1, "second"), (0, "third")] {
            pair.let_lead(leader);
            acquire(pair.nodes[leader].http(), resource, "a");
        }

        pair.has_story(0, "first gap third");
        pair.has_story(1, "second gap");
        let doubted = pair.audit(1, "--held third");
        assert!(doubted.contains("doubtful") && doubted.contains("see the leader's audit log"), "{doubted}");
        assert!(!pair.audit(0, "--held third").contains("doubtful"));
    }
}

#[test]
fn a_killed_leader_records_what_it_had_not_written_when_it_is_back() {
    let mut pair = Pair::form("quorum", LEADER_ONLY);
    let http = pair.nodes[0].http();
    acquire(http, "first", "a");

    pair.nodes.remove(0).kill();
    std::fs::remove_file(pair.data(0).join("audit.jsonl")).unwrap();
    let _again = pair.start(0, http.port());

    until("it has recorded the grant", || pair.story(0).contains("first").then_some(()));
}
