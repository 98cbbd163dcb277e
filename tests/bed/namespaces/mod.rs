//! A cluster of real processes, each in its own network namespace, and the faults that a test can inject.
//!
//! Dropping it removes everything that it created, also after a panic. It signals only processes that it started.

mod disk;
mod false_time;
mod forming;
mod inside;
pub(crate) mod leftovers;
mod network;
mod node;
pub(crate) mod programs;
mod slow_disk;

pub(crate) use false_time::FalseTime;
pub(crate) use network::CutDirection;
pub(crate) use node::Node;
pub(crate) use slow_disk::{DiskFault, SlowDisk};

use crate::client::ask_node;
use crate::clock::wait_for;
use crate::run::Run;
use disk::SmallDisk;
use network::Network;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;

/// Time for anything that should take a second or two on a quiet machine.
const TIMEOUT: Duration = Duration::from_secs(20);

/// The nodes of one test.
pub(crate) struct Testbed {
    nodes: Vec<Node>,
    /// Dropped after the nodes that use them.
    disks: BTreeMap<usize, SmallDisk>,
    network: Network,
}

impl Testbed {
    /// Starts `count` nodes and forms a cluster of them.
    pub(crate) fn start(run: &Run, count: usize) -> Self {
        let mut testbed = Self::prepare(run, count);
        for number in 1..=count {
            testbed.node(number).start();
        }
        testbed.form(count);
        testbed
    }

    /// Makes the network and the directories for `count` nodes, and starts none.
    pub(crate) fn prepare(run: &Run, count: usize) -> Self {
        let network = Network::make(count);
        let node =
            |number: usize| Node::new(number, network.node(number), network.address(number), run.directory());
        Self { nodes: (1..=count).map(node).collect(), disks: BTreeMap::new(), network }
    }

    /// A node, by its number from 1. The number is the test's; the cluster gives ids of its own.
    pub(crate) fn node(&mut self, number: usize) -> &mut Node {
        &mut self.nodes[number - 1]
    }

    /// Gives a node a disk of so many MiB, before its first start.
    pub(crate) fn give_disk(&mut self, number: usize, mebibytes: u32) {
        let disk = SmallDisk::mount(self.node(number).data(), mebibytes);
        self.disks.insert(number, disk);
    }

    /// The small disk of a node.
    pub(crate) fn disk(&self, number: usize) -> &SmallDisk {
        &self.disks[&number]
    }

    /// The number of nodes, running or not.
    pub(crate) fn count(&self) -> usize {
        self.nodes.len()
    }

    /// The faults of the network.
    pub(crate) fn network(&self) -> &Network {
        &self.network
    }

    /// Where clients reach the nodes.
    pub(crate) fn addresses(&self) -> Vec<std::net::SocketAddr> {
        self.nodes.iter().map(Node::address).collect()
    }

    /// The same, as `--endpoints` takes them.
    pub(crate) fn endpoints(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.address().to_string()).collect()
    }

    /// Runs a client on the clients' network, on a thread of its own, and waits for its end.
    pub(crate) fn inside<T, F, Fut>(&self, work: F) -> T
    where
        T: Send + 'static,
        F: FnOnce() -> Fut + Send + 'static,
        Fut: Future<Output = T>,
    {
        inside::join(self.begin_inside(work))
    }

    /// Runs a client on the clients' network, on a thread of its own.
    pub(crate) fn begin_inside<T, F, Fut>(&self, work: F) -> std::thread::JoinHandle<T>
    where
        T: Send + 'static,
        F: FnOnce() -> Fut + Send + 'static,
        Fut: Future<Output = T>,
    {
        inside::begin(self.network.clients(), work)
    }

    /// A command that runs on the clients' network.
    pub(crate) fn command_inside(&self, program: &std::path::Path) -> std::process::Command {
        inside::command(self.network.clients(), program)
    }

    /// Makes one call to one node, without recording it in the history. Returns the status and the JSON body.
    pub(crate) fn ask(
        &self,
        number: usize,
        method: &'static str,
        path: &str,
        body: Option<Value>,
    ) -> Option<(u16, Value)> {
        let (address, path) = (self.nodes[number - 1].address(), path.to_owned());
        self.inside(move || async move { ask_node(address, method, &path, body.as_ref()).await })
    }

    /// The number of the node that leads, once a node says that it does.
    pub(crate) fn leader(&self) -> usize {
        wait_for(TIMEOUT, || self.leader_now()).expect("no node leads after 20 s")
    }

    /// The number of the node that says that it leads and serves, if there is just one.
    pub(crate) fn leader_now(&self) -> Option<usize> {
        let running = self.nodes.iter().filter(|node| node.is_answering());
        let leading = running.map(Node::number).filter(|number| self.leads(*number));
        let leading: Vec<usize> = leading.collect();
        (leading.len() == 1).then(|| leading[0])
    }

    /// Whether a node says that it leads.
    pub(crate) fn leads(&self, number: usize) -> bool {
        let Some((200, cluster)) = self.ask(number, "GET", "/cluster", None) else { return false };
        cluster["leader"].is_u64() && cluster["leader"] == cluster["nodeId"]
    }

    /// The other nodes.
    pub(crate) fn others(&self, number: usize) -> Vec<usize> {
        (1..=self.count()).filter(|other| *other != number).collect()
    }
}
