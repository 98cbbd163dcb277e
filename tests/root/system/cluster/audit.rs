//! Which nodes of a cluster record a grant, with and without `audit_as_follower`.

use kunci_harness::cluster::{acquire, cluster, done};
use kunci_harness::{Cluster, until, until_some};
use serde_json::Value;

const LEADER_ONLY: &str = "--audit-as-follower=false";

/// Two nodes, of which the first leads.
struct Pair(Cluster);

impl Pair {
    fn form(replication: &str, setting: &str) -> Self {
        let nodes = Cluster::of(2).flags(setting);
        let pair = Self(
            if replication == "priority" { nodes.priority().flags("--preempt-ms off") } else { nodes }
                .start(),
        );
        pair.let_lead(0);
        pair
    }

    fn let_lead(&self, index: usize) {
        let (http, id) = (self.0.address(index), index + 1);
        if until_some("there is a leader", || cluster(http)?["leader"].as_u64()) != id as u64 {
            done(&format!("cluster transfer {id} --endpoints {http}"));
        }
        until_some("it leads", || (cluster(http)?["leader"] == id).then_some(()));
    }

    fn audit(&self, index: usize, options: &str) -> String {
        until("there is an audit log", || self.0.data(index).join("audit.jsonl").exists());
        done(&format!("audit --data {} {options}", self.0.data(index).display()))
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
        until(&format!("node {index} has recorded `{story}`"), is_recorded);
    }
}

#[test]
fn a_follower_records_the_grants_too() {
    let pair = Pair::form("quorum", "");

    acquire(pair.0.address(0), "first", "a");

    pair.has_story(0, "first");
    pair.has_story(1, "first");
}

#[test]
fn with_leader_only_auditing_each_node_has_gaps_for_the_time_that_it_followed() {
    for replication in ["quorum", "priority"] {
        let pair = Pair::form(replication, LEADER_ONLY);

        for (leader, resource) in [(0, "first"), (1, "second"), (0, "third")] {
            pair.let_lead(leader);
            acquire(pair.0.address(leader), resource, "a");
        }

        pair.has_story(0, "first gap third");
        pair.has_story(1, "second gap");
        let doubted = pair.audit(1, "--held third");
        assert!(doubted.contains("doubtful") && doubted.contains("see the leader's audit log"), "{doubted}");
        assert!(!pair.audit(0, "--held third").contains("gap"));
    }
}

#[test]
fn a_killed_leader_records_what_it_had_not_written_when_it_is_back() {
    let mut pair = Pair::form("quorum", LEADER_ONLY);
    acquire(pair.0.address(0), "first", "a");

    pair.0.kill(0);
    std::fs::remove_file(pair.0.data(0).join("audit.jsonl")).unwrap();
    pair.0.start_node(0);

    until("it has recorded the grant", || pair.story(0).contains("first"));
}
