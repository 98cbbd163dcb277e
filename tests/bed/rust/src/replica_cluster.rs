//! Several replicas in one process, over loopback, with links that a test can cut.

pub use crate::replica::until;
use crate::replica::{endpoint, log, serving_at};
use kunci_process::{Arrivals, Network, SimulatedNetwork, SimulatedStream, Stream};
use kunci_replica::data_directory::DirectoryError;
use kunci_replica::{
    Lead, Member, NodeVersion, OpenError, PeerEndpoint, PeerSecurity, Replica, ReplicaConfig,
};
use kunci_types::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The links that are cut: from the node that listens at the first address to the one at the second.
#[derive(Clone, Debug, Default)]
pub struct Cuts(Arc<Mutex<Ways>>);

#[derive(Debug, Default)]
struct Ways {
    cut: BTreeSet<(String, String)>,
    /// The links whose responses are held back, with the tasks to wake afterwards. `None` once responses may pass again.
    delayed: BTreeMap<(String, String), Option<Vec<Waker>>>,
    /// How often the node at each address was silenced.
    silenced: BTreeMap<String, u32>,
}

impl Cuts {
    /// Holds up what `to` answers on the connections that `from` has made.
    pub fn delay_answers(&self, from: &str, to: &str) {
        self.0.lock().unwrap().delayed.insert((from.to_owned(), to.to_owned()), Some(Vec::new()));
    }

    pub fn let_answers_through(&self, from: &str, to: &str) {
        let waiting = self.0.lock().unwrap().delayed.insert((from.to_owned(), to.to_owned()), None);
        waiting.flatten().into_iter().flatten().for_each(Waker::wake);
    }

    pub fn cut_both_ways(&self, one: &str, other: &str) {
        let cuts = &mut self.0.lock().unwrap().cut;
        cuts.insert((one.to_owned(), other.to_owned()));
        cuts.insert((other.to_owned(), one.to_owned()));
    }

    pub fn heal(&self) {
        self.0.lock().unwrap().cut.clear();
    }

    /// Drops all that the node at this address still sends, but not what a node sends that starts there later. A stopped replica's
    /// tasks can go on for a moment, while those of a real node end with its process.
    pub fn silence(&self, from: &str) {
        *self.0.lock().unwrap().silenced.entry(from.to_owned()).or_default() += 1;
    }

    fn times_silenced(&self, from: &str) -> u32 {
        self.0.lock().unwrap().silenced.get(from).copied().unwrap_or_default()
    }

    fn is_cut(&self, from: &str, to: &str) -> bool {
        self.0.lock().unwrap().cut.contains(&(from.to_owned(), to.to_owned()))
    }
}

/// The outgoing connections of the node that listens at `from`.
struct CutLinks {
    from: String,
    /// How often that address had been silenced when this node started.
    silenced: u32,
    cuts: Cuts,
}

impl SimulatedNetwork for CutLinks {
    fn listen(&self, address: SocketAddr) -> io::Result<Arrivals> {
        Network::system().listen(address).map(Arrivals::from)
    }

    fn connect<'a>(&'a self, to: &'a str) -> futures::future::BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async move {
            if self.cuts.is_cut(&self.from, to) {
                return std::future::pending().await;
            }
            let inner = Network::system().connect(to).await?;
            let (from, cuts) = (self.from.clone(), self.cuts.clone());
            let stream = CutStream { inner, from, silenced: self.silenced, to: to.to_owned(), cuts };
            Ok(Stream::simulated(stream, None))
        })
    }
}

/// Passes nothing while its link is cut. Bytes written in that time are lost, so the stream never recovers.
struct CutStream {
    inner: Stream,
    from: String,
    silenced: u32,
    to: String,
    cuts: Cuts,
}

impl SimulatedStream for CutStream {}

impl AsyncRead for CutStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let way = (self.from.clone(), self.to.clone());
        let is_late = match self.cuts.0.lock().unwrap().delayed.get_mut(&way) {
            Some(Some(waiting)) => {
                waiting.push(cx.waker().clone());
                return Poll::Pending;
            }
            delayed => delayed.is_some(),
        };
        let read = Pin::new(&mut self.inner).poll_read(cx, buffer);
        if read.is_ready() && !is_late && self.cuts.is_cut(&self.to, &self.from) {
            buffer.clear();
            return Poll::Pending;
        }
        read
    }
}

impl AsyncWrite for CutStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.cuts.is_cut(&self.from, &self.to) || self.cuts.times_silenced(&self.from) > self.silenced {
            return Poll::Ready(Ok(bytes.len()));
        }
        Pin::new(&mut self.inner).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}

/// A node of a test's cluster.
pub struct Node {
    pub replica: Replica,
    pub member: Member,
    pub data: PathBuf,
}

/// A cluster in one process.
pub struct Cluster {
    pub nodes: Vec<Node>,
    pub cuts: Cuts,
    /// The bytes of log after which a snapshot is taken, and the number of entries that stay in the log after it.
    snapshots: (u64, u64),
    directory: tempfile::TempDir,
}

impl Cluster {
    /// `count` voters.
    pub async fn of(count: usize) -> Self {
        Self::with_snapshots(count, (64 << 20, 1_000)).await
    }

    /// The same, with a snapshot after `snapshots.0` bytes of log, after which `snapshots.1` entries stay in the log.
    pub async fn with_snapshots(count: usize, snapshots: (u64, u64)) -> Self {
        log();
        let directory = crate::tempdir();
        let mut cluster = Self { nodes: Vec::new(), cuts: Cuts::default(), snapshots, directory };
        let (endpoint, member) = cluster.endpoint(None).await;
        let data = cluster.directory(1);
        let replica = serving_at(cluster.config(&data, &member), endpoint).await;
        cluster.nodes.push(Node { replica, member, data });
        for _ in 1..count {
            cluster.grow().await;
        }
        cluster
    }

    /// Takes in one more node and waits until it votes.
    pub async fn grow(&mut self) {
        let new = self.new_node(0).await;
        let peer = new.member.peer.clone();
        let (added, node) =
            tokio::join!(async { self.leader().replica.add_member(&peer).await.unwrap() }, new.join());
        self.nodes.push(node);
        self.until_voter(added.node_id).await;
    }

    /// A node that belongs to no cluster yet. It can join once a member is asked to add it.
    pub async fn new_node(&self, priority: u8) -> NewNode {
        let (endpoint, member) = self.endpoint(None).await;
        let data = self.directory.path().join(format!("data-{}", member.peer.replace(':', "-")));
        let member = Member { priority, ..member };
        let config = self.config(&data, &member);
        NewNode { endpoint, member, config }
    }

    /// Starts a stopped node again, at the same address or another.
    pub async fn start_again(&self, node: &Node, at: &str) -> Node {
        self.start_as(node, at, NodeVersion::default()).await.unwrap()
    }

    /// The same with another release.
    pub async fn start_as(&self, node: &Node, at: &str, version: NodeVersion) -> Result<Node, OpenError> {
        let mut tries = 0;
        loop {
            let (endpoint, member) = self.endpoint(Some(at)).await;
            let member = Member { version: version.clone(), ..member };
            match Replica::open(self.config(&node.data, &member), endpoint).await {
                // Tasks of the stopped replica may still be running, with the log open.
                Err(OpenError::Directory(DirectoryError::InUse { .. }))
                    if tries < crate::HANG.as_millis() / 50 =>
                {
                    tries += 1;
                }
                opened => return opened.map(|replica| Node { replica, member, data: node.data.clone() }),
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    pub async fn until_voter(&self, node_id: NodeId) {
        until("the learner becomes a voter", || {
            let status = self.leader().replica.status();
            status
                .members
                .iter()
                .any(|member| member.id == node_id && member.role != kunci_replica::NodeRole::Learner)
        })
        .await;
    }

    /// Who leads, once somebody does.
    pub async fn led(&self) -> &Node {
        until("somebody leads", || self.nodes.iter().any(|node| node.replica.lead() == Lead::Here)).await;
        self.leader()
    }

    pub fn leader(&self) -> &Node {
        self.nodes.iter().find(|node| node.replica.lead() == Lead::Here).unwrap()
    }

    pub fn node(&self, node_id: NodeId) -> &Node {
        self.nodes.iter().find(|node| node.replica.node_id() == node_id).unwrap()
    }

    pub fn config(&self, data: &Path, member: &Member) -> ReplicaConfig {
        let (snapshot_every_bytes, entries_kept) = self.snapshots;
        let digest_every = Duration::from_secs(3);
        ReplicaConfig {
            snapshot_every_bytes,
            entries_kept,
            digest_every,
            ..crate::replica::config(data, member.clone())
        }
    }

    fn directory(&self, number: usize) -> PathBuf {
        self.directory.path().join(format!("data-{number}"))
    }

    async fn endpoint(&self, at: Option<&str>) -> (PeerEndpoint, Member) {
        let Some(at) = at else {
            let (plain, member) = endpoint().await;
            drop(plain);
            return Box::pin(self.endpoint(Some(&member.peer))).await;
        };
        let silenced = self.cuts.times_silenced(at);
        let network = Network::simulated(CutLinks { from: at.to_owned(), silenced, cuts: self.cuts.clone() });
        let listener = loop {
            match network.listen(at.parse().unwrap()) {
                Ok(listener) => break listener,
                // The endpoint of a stopped replica is still closing.
                Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        };
        let endpoint = PeerEndpoint::new(listener, PeerSecurity::Plain);
        let member = Member { peer: at.to_owned(), address: format!("clients of {at}"), ..Member::default() };
        (endpoint, member)
    }
}

/// A node of no cluster.
pub struct NewNode {
    pub endpoint: PeerEndpoint,
    pub member: Member,
    config: ReplicaConfig,
}

impl NewNode {
    /// Waits until a cluster's member invites this node, and joins that cluster.
    pub async fn join(self) -> Node {
        let Self { mut endpoint, member, config } = self;
        let config = ReplicaConfig { member: member.clone(), ..config };
        let invited = endpoint.invitation(&member, None).await;
        let data = config.data.clone();
        let replica = Replica::join(config, endpoint, invited).await.unwrap();
        Node { replica, member, data }
    }
}
