//! The launcher of real nodes in network namespaces, and the faults that a test can inject. It needs root and Linux.
//!
//! A testbed moves the calling thread into a network namespace and a mount namespace of its own. The threads and processes that it
//! starts afterwards are there too, so they reach the nodes and nothing else. No namespace has a name. So any number of tests can
//! run at once, and the kernel removes all networks and mounts even of a test that was killed.

mod forming;
mod network;
mod node;
mod slow_disk;

pub(crate) use network::{CutDirection, address};
pub(crate) use node::Node;
pub(crate) use slow_disk::{DiskFault, SlowDisk};

use kunci_harness::until_some;
use network::Network;
use serde_json::Value;
use std::ffi::OsStr;
use std::path::Path;
use std::process::{Command, Stdio};
use tempfile::TempDir;

/// The nodes of one test. They die with the thread that starts them.
pub(crate) struct Testbed {
    nodes: Vec<Node>,
    network: Network,
    /// Dropped after the nodes, whose disks are mounted in it.
    directory: TempDir,
}

impl Testbed {
    /// Makes the network and the disks for `count` nodes, and starts none.
    pub(crate) fn prepare(count: usize) -> Self {
        let network = Network::enter(count);
        let runs = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("faults");
        std::fs::create_dir_all(&runs).unwrap();
        // The test runner names each thread after its test.
        let test = std::thread::current().name().unwrap().rsplit(':').next().unwrap().to_owned();
        let directory = TempDir::with_prefix_in(test + "-", runs).unwrap();
        let node = |number| Node::new(number, network.namespace(number), directory.path());
        Self { nodes: (1..=count).map(node).collect(), network, directory }
    }

    /// The directory of the test's files and the nodes' logs. It is kept if the test fails.
    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// The data directory of a node, relative to [`Self::directory`].
    pub(crate) fn data_of(&self, number: usize) -> String {
        self.nodes[number - 1].data().strip_prefix(self.directory()).unwrap().display().to_string()
    }

    /// A node, by its number from 1. The number is the test's; the cluster gives ids of its own.
    pub(crate) fn node(&mut self, number: usize) -> &mut Node {
        &mut self.nodes[number - 1]
    }

    /// All nodes, running or not.
    pub(crate) fn nodes(&mut self) -> impl Iterator<Item = &mut Node> {
        self.nodes.iter_mut()
    }

    /// The number of nodes, running or not.
    pub(crate) fn count(&self) -> usize {
        self.nodes.len()
    }

    /// The numbers of the other nodes.
    pub(crate) fn others(&self, number: usize) -> Vec<usize> {
        (1..=self.count()).filter(|other| *other != number).collect()
    }

    /// The faults of the network.
    pub(crate) fn network(&self) -> &Network {
        &self.network
    }

    /// The number of the node that leads, once just one says that it does.
    pub(crate) fn leader(&self) -> usize {
        until_some("one node leads", || self.leader_now())
    }

    /// The number of the node that says that it leads, if there is just one.
    pub(crate) fn leader_now(&self) -> Option<usize> {
        let running = self.nodes.iter().filter(|node| node.is_answering());
        let leading: Vec<usize> = running.map(Node::number).filter(|number| leads(*number)).collect();
        (leading.len() == 1).then(|| leading[0])
    }
}

impl Drop for Testbed {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.directory.disable_cleanup(true);
            eprintln!("the logs are kept in {}", self.directory().display());
        }
    }
}

/// Makes one HTTP call to a node. Returns the status and the JSON body.
pub(crate) fn call(number: usize, method: &str, path: &str, body: Option<&Value>) -> Option<(u16, Value)> {
    kunci_harness::node::call(address(number), method, path, body).ok()
}

/// Reads a path at a node, as soon as the node serves it.
#[track_caller]
pub(crate) fn get(number: usize, path: &str) -> Value {
    let served = || call(number, "GET", path, None).filter(|(status, _)| *status == 200);
    until_some(&format!("node {number} serves {path}"), served).1
}

/// Whether a node says that it leads.
pub(crate) fn leads(number: usize) -> bool {
    let Some((200, cluster)) = call(number, "GET", "/cluster", None) else { return false };
    cluster["leader"].is_u64() && cluster["leader"] == cluster["nodeId"]
}

/// The addresses of these nodes, as `--endpoints` takes them.
pub(crate) fn endpoints(numbers: impl IntoIterator<Item = usize>) -> String {
    Vec::from_iter(numbers.into_iter().map(|number| address(number).to_string())).join(",")
}

/// A command whose process dies with the thread that starts it, so that a killed test leaves nothing running.
pub(crate) fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "--"]).arg(program).stdin(Stdio::null());
    command
}
