//! Nodes that serve the native protocol on a real socket, and a client that sends lines.

pub use crate::http_node::until;

use kunci_replica::{Lead, Member, NodeRole, PeerEndpoint, PeerSecurity, Replica, ReplicaConfig};
use kunci_server::clients;
use kunci_server::http::{HttpLimits, HttpServer};
use kunci_server::native::{NativeLimits, NativeServer};
use kunci_server::protocols::ProtocolSettings;
use kunci_server::service::{CallSource, Service};
use kunci_types::ReplicationMode;
use std::net::SocketAddr;
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

pub use crate::HANG as SOON;

pub struct Node {
    pub address: SocketAddr,
    pub replica: Replica,
    pub service: Service,
    pub stop: CancellationToken,
    pub serving: JoinHandle<()>,
    _data: TempDir,
}

/// A node that accepts connections and belongs to no cluster yet.
pub struct Opening {
    pub address: SocketAddr,
    pub native: NativeServer,
    me: Member,
    peers: PeerEndpoint,
    stop: CancellationToken,
    serving: JoinHandle<()>,
    data: TempDir,
}

impl Opening {
    pub async fn new(limits: NativeLimits) -> Self {
        let listener = kunci_process::listen(([127, 0, 0, 1], 0).into()).unwrap();
        let address = listener.address();
        let peers = PeerEndpoint::new(
            kunci_process::listen(([127, 0, 0, 1], 0).into()).unwrap(),
            PeerSecurity::Plain,
        );
        let peer = peers.local_address().to_string();
        let me = Member { address: address.to_string(), peer, ..Member::default() };
        let (native, stop) =
            (NativeServer::new(limits, me.clone(), ReplicationMode::Quorum), CancellationToken::new());
        let http = HttpServer::new(HttpLimits::default(), me.clone(), ReplicationMode::Quorum);
        let serving = tokio::spawn(clients::serve(
            listener,
            None,
            ProtocolSettings::default(),
            http,
            native.clone(),
            stop.clone(),
        ));
        Self { address, native, me, peers, stop, serving, data: crate::tempdir() }
    }

    fn config(&self) -> ReplicaConfig {
        crate::replica::config(self.data.path(), self.me.clone())
    }

    /// The only node of a new cluster.
    pub async fn form(self) -> Node {
        let config = self.config();
        let replica = Replica::form(config, self.peers, None).await.unwrap();
        assert!(replica.serving(SOON).await, "the replica doesn't serve");
        let service = Service::new(replica.clone());
        self.native.enter(service.clone());
        let Self { address, stop, serving, data, .. } = self;
        Node { address, replica, service, stop, serving, _data: data }
    }
}

impl Node {
    pub async fn start() -> Self {
        Self::start_with(NativeLimits::default()).await
    }

    pub async fn start_with(limits: NativeLimits) -> Self {
        Opening::new(limits).await.form().await
    }

    /// A new node, taken into this one's cluster, once it is a voter.
    async fn join(&self) -> Self {
        let mut opening = Opening::new(NativeLimits::default()).await;
        let (peer, config) = (opening.me.peer.clone(), opening.config());
        let joining = async {
            let invited = opening.peers.invitation(&opening.me, None).await;
            Replica::join(config, opening.peers, invited).await.unwrap()
        };
        let both = async { tokio::join!(self.replica.add_member(&peer), joining) };
        let (added, replica) = timeout(SOON, both).await.unwrap();
        let id = added.unwrap().node_id;
        until("the new node is a voter", async || {
            let status = self.replica.status();
            status.members.iter().any(|member| member.id == id && member.role == NodeRole::Follower)
        })
        .await;
        let service = Service::new(replica.clone());
        opening.native.enter(service.clone());
        let Opening { address, stop, serving, data, .. } = opening;
        Self { address, replica, service, stop, serving, _data: data }
    }

    pub async fn connect(&self) -> Client {
        Client::connect(self.address).await
    }

    /// Waits until the resource's queue has `wanted` waiters whose clients are connected.
    pub async fn attached(&self, key: &str, wanted: usize) {
        until("so many are attached", async || {
            let queue =
                self.service.queue(kunci_api::resource(key).unwrap(), &CallSource::default()).await.unwrap();
            queue.body.waiters.iter().filter(|waiter| waiter.attached).count() == wanted
        })
        .await;
    }

    pub async fn is_held(&self, key: &str) -> bool {
        self.service
            .status(kunci_api::resource(key).unwrap(), &CallSource::default())
            .await
            .unwrap()
            .body
            .status
            .held
    }

    pub async fn change_policy(&self, fields: &str) {
        let replaces = self.service.policy(&CallSource::default()).await.unwrap().body.policy_revision;
        let change = format!(r#"{{"replaces":{replaces},"policy":{{{fields}}}}}"#);
        let change = kunci_api::parse(change.as_bytes()).unwrap();
        self.service.change_policy(&change, &CallSource::default()).await.unwrap();
    }

    pub async fn stop(self) {
        self.stop.cancel();
        timeout(SOON, self.serving).await.unwrap().unwrap();
        self.replica.stop().await;
    }
}

/// A cluster of three voters. The first leads.
pub async fn three() -> [Node; 3] {
    let first = Node::start().await;
    let second = first.join().await;
    let third = first.join().await;
    let nodes = [first, second, third];
    for node in &nodes {
        until("every node knows who leads", async || !matches!(node.replica.lead(), Lead::Nobody { .. }))
            .await;
    }
    nodes
}

pub struct Client {
    pub stream: TcpStream,
    unread: Vec<u8>,
}

impl Client {
    pub async fn connect(address: SocketAddr) -> Self {
        Self { stream: TcpStream::connect(address).await.unwrap(), unread: Vec::new() }
    }

    /// Sends the lines, each with a line ending.
    pub async fn say(&mut self, lines: &str) {
        let text: String = lines.lines().map(|line| format!("{line}\n")).collect();
        self.send(text.as_bytes()).await;
    }

    pub async fn send(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).await.unwrap();
    }

    /// One request and its answer.
    pub async fn ask(&mut self, line: &str) -> String {
        self.say(line).await;
        self.hear().await
    }

    /// The next answer.
    pub async fn hear(&mut self) -> String {
        match timeout(SOON, self.hear_or_end()).await.unwrap() {
            Some(line) => line,
            None => panic!("the connection ended with: {:?}", String::from_utf8_lossy(&self.unread)),
        }
    }

    /// Reads the next answer. Returns `None` if the connection ends instead.
    pub async fn hear_or_end(&mut self) -> Option<String> {
        loop {
            if let Some(end) = self.unread.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.unread.drain(..=end).collect();
                return Some(String::from_utf8(line).unwrap().trim_end().to_owned());
            }
            let mut bytes = [0; 4096];
            match self.stream.read(&mut bytes).await {
                Ok(0) | Err(_) => return None,
                Ok(count) => self.unread.extend_from_slice(&bytes[..count]),
            }
        }
    }

    /// Checks that no response arrives for a while.
    pub async fn hears_nothing(&mut self) {
        let heard = timeout(Duration::from_millis(300), self.hear_or_end()).await;
        assert!(heard.is_err(), "{heard:?}");
    }

    /// Every answer until the server closes the connection.
    pub async fn hear_all(&mut self) -> Vec<String> {
        let mut all = Vec::new();
        let read = async {
            while let Some(line) = self.hear_or_end().await {
                all.push(line);
            }
        };
        timeout(SOON, read).await.unwrap();
        all
    }
}

/// The value of a field of an answer.
pub fn field<'a>(answer: &'a str, name: &str) -> &'a str {
    let found = answer.split(' ').find_map(|field| field.strip_prefix(name)?.strip_prefix('='));
    found.unwrap_or_else(|| panic!("no {name} in: {answer}"))
}

/// The answer without the fields whose values differ from run to run.
pub fn gist(answer: &str) -> String {
    let changing = ["at=", "ttl_ms=", "lease=", "detail=", "held_ms=", "retry_ms="];
    let fields = answer.split(' ').filter(|field| !changing.iter().any(|name| field.starts_with(name)));
    fields.collect::<Vec<_>>().join(" ")
}
