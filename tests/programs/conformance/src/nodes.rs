//! Forms the cluster or the federation of a test from the nodes of a [`Cluster`], and changes its members.

use crate::operator::ClusterOperator;
use crate::wait::until_ok;
use anyhow::{Context, ensure};
use futures::future::try_join_all;
use kunci_harness::Cluster;
use kunci_harness::node::Node;
use rustix::process::{Pid, Signal, kill_process};
use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use tokio::net::TcpStream;

/// The number of members. The node with index `i` has the id `i + 1`.
pub(crate) const NODES: usize = 3;

/// The addresses of a cluster: those of its first members, and then those of their replacements. Replicated cells use all but
/// the last, which is for a restored node.
pub(crate) const ADDRESSES: usize = NODES * NODES + 1;

/// Makes a process read the offset of its wall clock from a file. The dynamic linker expands `$LIB`.
const FALSE_TIME: [(&str, &str); 4] = [
    ("LD_PRELOAD", "/usr/$LIB/faketime/libfaketimeMT.so.1"),
    ("FAKETIME_NO_CACHE", "1"),
    ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
    ("FAKETIME_DONT_RESET", "1"),
];

/// How a cluster is formed.
#[derive(Clone, Copy, Default)]
pub(crate) struct ClusterOptions {
    /// Clients speak TLS and must prove who they are.
    pub(crate) is_secure: bool,
    /// Clients must prove who they are, without TLS.
    pub(crate) requires_access: bool,
    /// The nodes serve the Redis, etcd and ZooKeeper protocols too.
    pub(crate) has_all_protocols: bool,
    /// A script of `tests/root/holders/originals`, which starts another server in place of each node.
    pub(crate) original: Option<&'static str>,
    /// Only the first member runs.
    pub(crate) is_single: bool,
    /// [`NodeProcesses::set_wall_clock`] works.
    pub(crate) has_false_time: bool,
    /// The nodes keep the product's election timeout and its limit for late writes, because one of them will go silent.
    pub(crate) has_default_timeouts: bool,
    /// Use priority replication, which needs no quorum.
    pub(crate) is_priority: bool,
    /// Each node is a cell of a federation.
    pub(crate) has_cells: bool,
    /// Each of those cells has two more nodes.
    pub(crate) has_replicated_cells: bool,
    /// Every fencing token is larger than this.
    pub(crate) token_floor: u64,
}

impl ClusterOptions {
    pub(crate) fn size(self) -> usize {
        if self.is_single {
            1
        } else if self.has_replicated_cells {
            NODES * NODES
        } else {
            NODES
        }
    }

    /// The same with three nodes in the cluster, or in each cell.
    pub(crate) fn replicated(self) -> Self {
        Self { is_single: false, has_replicated_cells: self.has_cells, ..self }
    }

    pub(crate) fn is_replicated(self) -> bool {
        self.nodes_of_cell(0).count() > 1
    }

    /// The indexes of a cell's nodes, such as 1, 4 and 7. A lone cluster counts as cell 0.
    pub(crate) fn nodes_of_cell(self, number: usize) -> impl Iterator<Item = usize> {
        (number..self.size()).step_by(if self.has_cells { NODES } else { 1 })
    }

    fn stopped_cluster(self, kunci: &Path, host: IpAddr) -> Cluster {
        let mut cluster = Cluster::of(self.size()).program(kunci).host(move |_| host).flags("--audit=false");
        if self.is_secure {
            cluster = cluster.flags("--tls-cert node-1.pem --tls-key node-1.key --client-ca ca.pem");
        }
        if self.has_all_protocols {
            cluster = cluster.flags("--protocols http,native,redis,etcd,zookeeper");
        }
        if self.has_default_timeouts {
            cluster = cluster.default_timeouts();
        }
        if self.is_priority {
            cluster = cluster.priority();
        }
        if self.has_false_time {
            cluster = cluster.each(|index, command| use_false_time(command, clock_file(index).into()));
        }
        cluster.stopped()
    }
}

/// A cluster. Dropping it kills its nodes and removes their data.
pub(crate) struct NodeProcesses {
    pub(crate) operator: ClusterOperator,
    pub(crate) addresses: [SocketAddr; ADDRESSES],
    /// The index of each member.
    pub(crate) members: [usize; NODES],
    pub(crate) options: ClusterOptions,
    /// The process of each node that runs, by its index.
    running: BTreeMap<usize, u32>,
    /// The other servers that run in place of the cluster's nodes.
    originals: BTreeMap<usize, Node>,
    cluster: Cluster,
}

impl NodeProcesses {
    /// Starts the nodes, and returns when all of them vote.
    pub(crate) async fn form(kunci: &Path, options: ClusterOptions) -> anyhow::Result<Self> {
        let mut nodes = Self::stopped(kunci, options);
        if options.is_secure {
            nodes.operator.make_certificates(nodes.addresses[0].ip()).await?;
        }
        nodes.form_anew().await?;
        Ok(nodes)
    }

    /// Claims the addresses of the nodes, and starts none of them.
    pub(crate) fn stopped(kunci: &Path, options: ClusterOptions) -> Self {
        // With a loopback address of its own, a cluster and its proxies are never found by a client of another test.
        let cluster = options.stopped_cluster(kunci, random_host().into());
        let addresses = std::array::from_fn(|index| cluster.address(index));
        let operator =
            ClusterOperator::new(kunci, cluster.directory(), &addresses[..options.size()], options.is_secure);
        let (members, (running, originals)) = (std::array::from_fn(|index| index), Default::default());
        Self { operator, addresses, members, options, running, originals, cluster }
    }

    /// Kills the nodes, removes their data, and forms another cluster at the same addresses.
    pub(crate) async fn rebuild(&mut self) -> anyhow::Result<()> {
        for index in self.members {
            self.kill(index)?;
            fs::remove_dir_all(self.cluster.data(index))?;
        }
        self.form_anew().await
    }

    /// Kills each member, and replaces it with a node at a new address. The leader is last, so no old member ever redirects a
    /// client to a new one.
    pub(crate) async fn replace_members(&mut self) -> anyhow::Result<()> {
        ensure!(self.members[0] < NODES, "the members were replaced before, and no address is left");
        let leader = self.operator.leader().await?;
        for (old, new) in (1..=NODES).map(|offset| (leader + offset) % NODES).zip(NODES..) {
            self.kill(old)?;
            self.members[old] = new;
            self.start_missing().await?;
            self.operator.insist(&format!("cluster replace {} {}", old + 1, self.cluster.peer(new))).await?;
            self.operator.use_endpoints(&self.members.map(|index| self.addresses[index]));
        }
        Ok(())
    }

    /// The other two members, beginning with the one after this node.
    pub(crate) fn others(&self, index: usize) -> anyhow::Result<[usize; 2]> {
        let place =
            self.members.iter().position(|member| *member == index).context("the node is no member")?;
        Ok([1, 2].map(|offset| self.members[(place + offset) % NODES]))
    }

    async fn form_anew(&mut self) -> anyhow::Result<()> {
        self.start_missing().await?;
        if self.options.original.is_some() {
            return Ok(());
        }
        let floor = self.options.token_floor;
        let requires_access = self.options.is_secure || self.options.requires_access;
        let access = if requires_access { "--admin-token-file admin.token" } else { "--open" };
        let form = format!("cluster form {access} --token-floor {floor}");
        if self.options.has_cells {
            self.form_cells(&form).await?;
        } else {
            self.operator.insist(&form).await?;
        }
        if requires_access {
            self.operator.make_caller().await?;
        }
        Ok(())
    }

    /// Makes a cluster of each cell with the command `form`, and joins them. Later commands go to the root.
    async fn form_cells(&mut self, form: &str) -> anyhow::Result<()> {
        for number in (0..NODES).rev() {
            let own: Vec<_> = self.options.nodes_of_cell(number).map(|index| self.addresses[index]).collect();
            self.operator.use_endpoints(&own);
            self.operator.insist(form).await?;
        }
        for number in 1..NODES {
            self.operator.insist(&format!("cells join cell-{number} {}", self.addresses[number])).await?;
        }
        let assign =
            async |number| self.operator.insist(&format!("cells assign r{number} cell-{number}")).await;
        try_join_all((1..NODES).map(assign)).await.map(drop)
    }

    /// Starts every node that doesn't run, and returns when all accept connections.
    pub(crate) async fn start_missing(&mut self) -> anyhow::Result<()> {
        let members = self.members.into_iter().chain(NODES..).take(self.options.size());
        for index in members.clone() {
            if !self.running.contains_key(&index) {
                self.start(index)?;
            }
        }
        for index in members {
            let address = self.addresses[index];
            until_ok(async || Ok(TcpStream::connect(address).await?)).await.with_context(|| {
                format!("the node at {address} doesn't listen; its log:\n{}", self.cluster.log(index))
            })?;
        }
        Ok(())
    }

    fn start(&mut self, index: usize) -> anyhow::Result<()> {
        let clock = self.file(&clock_file(index));
        fs::write(&clock, "+0")?;
        let node = if self.options.original.is_some() {
            let mut command = self.original_command("start", index)?;
            if self.options.has_false_time {
                use_false_time(&mut command, clock);
            }
            let log = self.cluster.data(index).with_extension("log");
            self.originals.entry(index).or_insert(Node::start(&mut command, self.addresses[index], &log))
        } else {
            self.cluster.spawn(index, &[])
        };
        self.running.insert(index, node.pid());
        Ok(())
    }

    /// A call of the other server's script, in the directory of one member.
    pub(crate) fn original_command(&self, verb: &str, index: usize) -> anyhow::Result<Command> {
        let (address, directory) = (self.addresses[index], self.cluster.data(index));
        fs::create_dir_all(&directory)?;
        let ports: Vec<_> =
            self.addresses[..self.options.size()].iter().map(|one| one.port().to_string()).collect();
        let mut command = Command::new("sh");
        command.args(["-c", self.options.original.context("the nodes are kunci's")?, "sh", verb]);
        command.args([address.ip().to_string(), address.port().to_string(), ports.join(" ")]);
        command.current_dir(directory);
        Ok(command)
    }

    /// Sets a node's wall clock off by so many seconds.
    pub(crate) fn set_wall_clock(&self, index: usize, seconds: i64) -> anyhow::Result<()> {
        let pid = self.running.get(&index).context("the node is dead")?;
        let libraries = fs::read_to_string(format!("/proc/{pid}/maps"))?;
        ensure!(libraries.contains("libfaketime"), "the node runs without libfaketime: install faketime");
        fs::write(self.file("next.time"), format!("{seconds:+}\n"))?;
        Ok(fs::rename(self.file("next.time"), self.file(&clock_file(index)))?)
    }

    /// Starts a node with this index from the file `backup`.
    pub(crate) async fn restore(&mut self, index: usize, close_for: &str) -> anyhow::Result<()> {
        ensure!(!self.running.contains_key(&index), "the node still runs");
        let data = self.cluster.data(index);
        if data.exists() {
            fs::remove_dir_all(data)?;
        }
        self.operator
            .run(&format!("backup restore backup --data node-{index} --close-for {close_for}"))
            .await?;
        self.start(index)
    }

    /// Kills all nodes, restores the first one from the file `backup`, and adds the others to it without their data.
    pub(crate) async fn restore_cluster(&mut self, close_for: &str) -> anyhow::Result<()> {
        self.kill_cell(0)?;
        self.restore(0, close_for).await?;
        let others = 1..self.options.size();
        for index in others.clone() {
            fs::remove_dir_all(self.cluster.data(index))?;
        }
        self.start_missing().await?;
        for index in others {
            self.operator.insist(&format!("cluster add {}", self.cluster.peer(index))).await?;
        }
        Ok(())
    }

    pub(crate) fn kill_cell(&mut self, number: usize) -> anyhow::Result<()> {
        self.options.nodes_of_cell(number).try_for_each(|index| self.kill(index))
    }

    pub(crate) fn kill(&mut self, index: usize) -> anyhow::Result<()> {
        self.running.remove(&index).context("the node is dead already")?;
        let node = self.originals.get_mut(&index).unwrap_or_else(|| self.cluster.node_mut(index));
        ensure!(node.ended().is_none(), "the node at {} has ended by itself", self.addresses[index]);
        self.originals.remove(&index).map_or_else(|| self.cluster.kill(index), Node::kill);
        Ok(())
    }

    pub(crate) fn signal(&self, index: usize, signal: Signal) -> anyhow::Result<()> {
        send_signal(self.running.get(&index).copied(), signal)
    }

    /// A file in the cluster's directory, such as `ca.pem`.
    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.cluster.directory().join(name)
    }
}

fn clock_file(index: usize) -> String {
    format!("node-{index}.time")
}

fn use_false_time(command: &mut Command, clock_file: PathBuf) {
    command.envs(FALSE_TIME).env("FAKETIME_TIMESTAMP_FILE", clock_file);
}

pub(crate) fn random_host() -> Ipv4Addr {
    Ipv4Addr::new(127, rand::random_range(1..255), rand::random(), rand::random_range(1..255))
}

/// Sends a signal to a child that nobody has waited for yet, so its process id is still its own.
pub(crate) fn send_signal(id: Option<u32>, signal: Signal) -> anyhow::Result<()> {
    let pid = id.and_then(|id| Pid::from_raw(id.try_into().ok()?)).context("the process has ended")?;
    Ok(kill_process(pid, signal)?)
}

/// Addresses as `--endpoints` and drivers take them.
pub(crate) fn endpoints(addresses: &[SocketAddr]) -> String {
    addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}
