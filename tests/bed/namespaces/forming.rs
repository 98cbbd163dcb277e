//! From single nodes to a cluster, the way an operator does it.

use super::{Node, Testbed, call, get};
use kunci_harness::{until, until_some};
use serde_json::{Value, json};

impl Testbed {
    /// Forms a cluster of the first `count` nodes, which run already. Node 1 founds it, and adds the others one after another.
    pub(crate) fn form(&mut self, count: usize) {
        self.found(1, &json!({}));
        for number in 2..=count {
            self.add(1, number);
        }
        (1..=count).for_each(|number| self.node(number).wait_ready());
    }

    /// Starts all nodes as a priority cluster in the order of their numbers, which are their ids there.
    pub(crate) fn start_by_priority(&mut self, preempt_ms: &str) {
        let peers = self.nodes().map(|node| node.peer()).collect::<Vec<_>>().join(",");
        for node in self.nodes() {
            node.set(&["--replication", "priority", "--peers", &peers, "--preempt-ms", preempt_ms]);
            node.start();
        }
        self.nodes().for_each(Node::wait_answering);
        self.found(1, &json!({}));
        (2..=self.count()).for_each(|number| self.wait_in_sync(number));
    }

    /// Lets a node found a cluster, with this body of the request.
    pub(crate) fn found(&mut self, number: usize, request: &Value) {
        self.node(number).wait_answering();
        let (status, answer) = call(number, "POST", "/cluster/init", Some(request)).unwrap();
        assert!(status == 200, "node {number} doesn't found a cluster: {status} {answer}");
        self.node(number).wait_ready();
    }

    /// Waits until a node of a priority cluster has all that the leader has now.
    pub(crate) fn wait_in_sync(&mut self, number: usize) {
        self.node(number).wait_ready();
        let revision = |number| get(number, "/cluster")["revision"].as_u64();
        let wanted = until_some("the leader has a revision", || revision(self.leader()));
        until("the node catches up", || revision(number) >= Some(wanted));
        self.wait_voter(self.id_of(number));
    }

    /// Starts a node that was a member, and waits until it is one again.
    pub(crate) fn revive(&mut self, number: usize) {
        self.node(number).start();
        self.node(number).wait_ready();
        self.wait_voter(self.id_of(number));
    }

    /// Adds a node through a member, and waits until it is a voter.
    pub(crate) fn add(&mut self, member: usize, number: usize) {
        self.node(number).wait_answering();
        let peer = self.node(number).peer();
        let id = self.change(member, "/cluster/add", &json!({ "peer": peer }))["nodeId"].as_u64().unwrap();
        until("the new member is a voter", || self.is_voter(member, id));
    }

    /// Starts a node again, without its data.
    pub(crate) fn restart_empty(&mut self, number: usize) {
        let node = self.node(number);
        node.kill();
        node.wipe();
        node.start();
        node.wait_answering();
    }

    /// Waits until the leader knows the member with this id as a voter that is up.
    pub(crate) fn wait_voter(&self, id: u64) {
        until(&format!("member {id} is a healthy voter"), || self.is_voter(self.leader(), id));
    }

    fn is_voter(&self, asked: usize, id: u64) -> bool {
        self.member(asked, id).is_some_and(|member| {
            let role = member["role"].as_str().unwrap_or_default();
            member["healthy"] == true && ["leader", "follower", "candidate"].contains(&role)
        })
    }

    /// What a node says of the member with this id.
    pub(crate) fn member(&self, asked: usize, id: u64) -> Option<Value> {
        get(asked, "/cluster")["nodes"].as_array()?.iter().find(|node| node["id"] == id).cloned()
    }

    /// The id that the cluster gave a node.
    pub(crate) fn id_of(&self, number: usize) -> u64 {
        until_some("the node has an id", || get(number, "/cluster")["nodeId"].as_u64())
    }

    /// Requests a change of the members or the leader, and repeats that until it is accepted, since another may be under way.
    pub(crate) fn change(&self, member: usize, path: &str, body: &Value) -> Value {
        until_some(&format!("{path} {body} is accepted"), || match call(member, "POST", path, Some(body)) {
            Some((200, answer)) => Some(answer),
            refusal => {
                println!("{path}: {refusal:?}");
                None
            }
        })
    }
}
