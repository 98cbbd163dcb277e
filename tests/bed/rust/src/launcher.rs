//! Starts a cluster of real `kunci server` processes, and kills, pauses and restarts its nodes.

use crate::node::{Node, call, tolerate_slowness};
use crate::ports::{PORTS_EACH, PortBlock};
use crate::processes::{Ran, run};
use crate::wait::{HANG, until, until_some};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use tempfile::TempDir;

type ForNode<T> = Box<dyn Fn(usize) -> T + Send + Sync>;
type Adjust = Box<dyn Fn(usize, &mut Command) + Send + Sync>;

/// How the nodes of a [`Cluster`] are started. Nodes are numbered from 0.
#[must_use]
pub struct ClusterBuilder {
    size: usize,
    program: Option<PathBuf>,
    directory: Option<PathBuf>,
    host: ForNode<IpAddr>,
    wrapper: ForNode<Vec<OsString>>,
    adjustments: Vec<Adjust>,
    is_priority: bool,
    has_default_timeouts: bool,
}

impl ClusterBuilder {
    /// More flags for every node, split at spaces. A relative path begins at the cluster's directory.
    pub fn flags(self, flags: &str) -> Self {
        let flags = flags.to_owned();
        self.each(move |_, command| _ = command.args(flags.split_whitespace()))
    }

    /// Adds flags or variables to a node's command, at each of its starts.
    pub fn each(mut self, adjust: impl Fn(usize, &mut Command) + Send + Sync + 'static) -> Self {
        self.adjustments.push(Box::new(adjust));
        self
    }

    /// Uses priority replication, with the nodes in the order of their numbers.
    pub fn priority(self) -> Self {
        Self { is_priority: true, ..self }
    }

    /// Keeps the product's election timeout and its limit for late writes: for tests about silence, and for benchmarks.
    pub fn default_timeouts(self) -> Self {
        Self { has_default_timeouts: true, ..self }
    }

    /// Keeps data and logs in this directory, for example on a real disk, and not in memory. The caller removes it.
    pub fn directory(self, directory: &Path) -> Self {
        Self { directory: Some(std::path::absolute(directory).unwrap()), ..self }
    }

    /// Runs this `kunci`, and not [`crate::program`].
    pub fn program(self, program: &Path) -> Self {
        Self { program: Some(std::path::absolute(program).unwrap()), ..self }
    }

    /// Gives each node another address than 127.0.0.1.
    pub fn host(self, host: impl Fn(usize) -> IpAddr + Send + Sync + 'static) -> Self {
        Self { host: Box::new(host), ..self }
    }

    /// Puts words before each node's program, such as `ip netns exec a`. They must replace their process with the node.
    pub fn wrapper(self, words: impl Fn(usize) -> Vec<OsString> + Send + Sync + 'static) -> Self {
        Self { wrapper: Box::new(words), ..self }
    }

    /// Starts the nodes, forms an open cluster, and waits until every node is ready. Node `i` gets the id `i + 1`.
    pub fn start(self) -> Cluster {
        let mut cluster = self.stopped();
        if cluster.size() == 1 && cluster.address(0).ip().is_loopback() {
            // Such a node forms a cluster by itself, which saves a command.
            cluster.launch(0, &[]).until_ready();
        } else {
            cluster.start_all();
            cluster.form("--open");
        }
        cluster
    }

    /// Starts the nodes, and waits until they listen. They belong to no cluster yet.
    pub fn unformed(self) -> Cluster {
        let mut cluster = self.stopped();
        cluster.start_all();
        cluster
    }

    /// Starts no node yet, so that the caller can first put certificates or data into the directory.
    pub fn stopped(self) -> Cluster {
        let temporary = self.directory.is_none().then(crate::tempdir);
        let directory = self.directory.clone().unwrap_or_else(|| temporary.as_ref().unwrap().path().into());
        std::fs::create_dir_all(&directory).unwrap();
        let ports = PortBlock::claim();
        Cluster { nodes: BTreeMap::new(), builder: self, directory, ports, _temporary: temporary }
    }
}

/// Nodes on this machine. Dropping it kills them, and shows the ends of their logs if the test is failing.
///
/// Any number below 10 names a node. Those from [`Cluster::size`] on are spares, which run only after [`Cluster::start_node`].
pub struct Cluster {
    nodes: BTreeMap<usize, Node>,
    builder: ClusterBuilder,
    directory: PathBuf,
    ports: PortBlock,
    _temporary: Option<TempDir>,
}

impl Cluster {
    /// Describes a cluster of so many nodes.
    pub fn of(size: usize) -> ClusterBuilder {
        ClusterBuilder {
            size,
            program: None,
            directory: None,
            host: Box::new(|_| Ipv4Addr::LOCALHOST.into()),
            wrapper: Box::new(|_| Vec::new()),
            adjustments: Vec::new(),
            is_priority: false,
            has_default_timeouts: false,
        }
    }

    /// The number of nodes, without spares.
    pub fn size(&self) -> usize {
        self.builder.size
    }

    /// Where a node serves clients.
    pub fn address(&self, index: usize) -> SocketAddr {
        assert!(index < 10, "a block of ports has room for ten nodes");
        SocketAddr::new((self.builder.host)(index), self.ports.first + PORTS_EACH * index as u16)
    }

    /// Where a node serves the other members.
    pub fn peer(&self, index: usize) -> SocketAddr {
        SocketAddr::new(self.address(index).ip(), self.address(index).port() + 1)
    }

    /// The addresses of the nodes, without spares, as `--endpoints` takes them.
    pub fn endpoints(&self) -> String {
        self.list(Self::address)
    }

    /// The working directory of the nodes and of [`Cluster::command`].
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// A node's data directory.
    pub fn data(&self, index: usize) -> PathBuf {
        self.directory.join(format!("node-{index}"))
    }

    /// What a node has logged in all its runs.
    pub fn log(&self, index: usize) -> String {
        std::fs::read_to_string(self.data(index).with_extension("log")).unwrap_or_default()
    }

    /// A node that was started and not killed.
    pub fn node(&self, index: usize) -> &Node {
        self.nodes.get(&index).expect("the node was started, and not killed")
    }

    /// The same, to wait for its end.
    pub fn node_mut(&mut self, index: usize) -> &mut Node {
        self.nodes.get_mut(&index).expect("the node was started, and not killed")
    }

    /// `kunci` with these arguments, split at spaces, and with the nodes in `KUNCI_ENDPOINTS`.
    pub fn command(&self, words: &str) -> Command {
        let mut command = Command::new(self.program());
        command.args(words.split_whitespace()).env("KUNCI_ENDPOINTS", self.endpoints());
        command.current_dir(&self.directory).stdin(Stdio::null());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// Runs such a command, which has to succeed.
    #[track_caller]
    pub fn done(&self, words: &str) -> Ran {
        let ran = run(&mut self.command(words));
        assert_eq!(ran.code, Some(0), "kunci {words}: {ran:?}");
        ran
    }

    /// Runs `kunci cluster form` with these flags, and waits until every node is ready. The nodes must speak plain HTTP.
    pub fn form(&mut self, flags: &str) {
        let seconds = HANG.as_secs();
        self.done(&format!("cluster form {flags} --retry-timeout {seconds}s --within {seconds}s"));
        self.until_ready();
    }

    /// Waits until every node that runs is ready.
    pub fn until_ready(&mut self) {
        self.nodes.values_mut().filter(|node| !node.is_paused()).for_each(Node::until_ready);
    }

    /// Waits until a node that runs says that it leads and is ready, and returns its number.
    pub fn leader(&self) -> usize {
        let leads = |node: &Node| {
            let get = |path| call(node.http(), "GET", path, None).ok().filter(|(status, _)| *status == 200);
            get("/cluster")
                .is_some_and(|(_, body)| body["leader"].is_u64() && body["leader"] == body["nodeId"])
                && get("/readyz").is_some()
        };
        until_some("a node leads", || {
            self.nodes.iter().find(|(_, node)| !node.is_paused() && leads(node)).map(|(index, _)| *index)
        })
    }

    /// Starts each node that doesn't run, except the spares, and waits until all listen.
    pub fn start_all(&mut self) {
        for index in 0..self.size() {
            if !self.nodes.contains_key(&index) {
                self.spawn(index, &[]);
            }
        }
        self.nodes.values_mut().for_each(Node::until_listening);
    }

    /// Starts a node with the data that it has, and waits until it listens.
    pub fn start_node(&mut self, index: usize) {
        self.spawn(index, &[]).until_listening();
    }

    /// Starts a node with more flags for this one run, and doesn't wait for it.
    pub fn spawn(&mut self, index: usize, flags: &[&str]) -> &mut Node {
        self.launch(index, &[&["--wait-for-cluster"], flags].concat())
    }

    /// Kills a node, as a power cut would, and waits for its end.
    pub fn kill(&mut self, index: usize) {
        self.nodes.remove(&index).expect("the node was started, and not killed").kill();
    }

    /// Kills a node if it runs, starts it again, and waits until it is ready. That needs a quorum.
    pub fn restart(&mut self, index: usize) {
        self.nodes.remove(&index);
        self.spawn(index, &[]).until_ready();
    }

    /// Stops a node's process with SIGSTOP, and waits until it stands still.
    pub fn pause(&self, index: usize) {
        self.node(index).signal("STOP");
        until("the node stands still", || self.node(index).is_paused());
    }

    /// As [`Self::spawn`], but without `--wait-for-cluster`.
    pub fn launch(&mut self, index: usize, flags: &[&str]) -> &mut Node {
        let has_ended = self.nodes.get_mut(&index).is_none_or(|node| node.ended().is_some());
        assert!(has_ended, "node {index} still runs");
        let words = [(self.builder.wrapper)(index), vec![self.program().into()]].concat();
        let mut command = Command::new(&words[0]);
        command
            .args(&words[1..])
            .current_dir(&self.directory)
            .arg("server")
            .arg("--data")
            .arg(self.data(index));
        command.args(["--listen", &self.address(index).to_string(), "--peer", &self.peer(index).to_string()]);
        if self.builder.is_priority {
            command.args(["--replication", "priority"]).env("KUNCI_PEERS", self.list(Self::peer));
        }
        if !self.builder.has_default_timeouts {
            tolerate_slowness(&mut command);
        }
        self.builder.adjustments.iter().for_each(|adjust| adjust(index, &mut command));
        let log = self.data(index).with_extension("log");
        self.nodes.insert(index, Node::start(command.args(flags), self.address(index), &log));
        self.node_mut(index)
    }

    fn program(&self) -> PathBuf {
        self.builder.program.clone().unwrap_or_else(|| crate::program().into())
    }

    fn list(&self, address: fn(&Self, usize) -> SocketAddr) -> String {
        (0..self.size()).map(|index| address(self, index).to_string()).collect::<Vec<_>>().join(",")
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for index in (0..self.size()).filter(|_| std::thread::panicking()) {
            let log = self.log(index);
            for line in log.lines().skip(log.lines().count().saturating_sub(20)) {
                eprintln!("node-{index}: {line}");
            }
        }
    }
}
