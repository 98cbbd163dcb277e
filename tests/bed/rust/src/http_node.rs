//! A node's HTTP server on a real socket, and a client that can also misbehave.

pub mod cluster;
pub mod wire;

pub use crate::eventually as until;

use crate::finished;
use kunci_replica::{Member, PeerEndpoint, Replica, ReplicaConfig};
use kunci_server::clients;
use kunci_server::http::{HttpLimits, HttpServer};
use kunci_server::native::{NativeLimits, NativeServer};
use kunci_server::protocols::ProtocolSettings;
use kunci_server::service::Service;
use kunci_types::ReplicationMode;
use serde_json::{Value, json};
use std::collections::HashMap;
use std::net::SocketAddr;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use wire::Wire;

pub struct Node {
    pub address: SocketAddr,
    pub replica: Replica,
    pub service: Service,
    pub stop: CancellationToken,
    pub serving: JoinHandle<()>,
    pub http: HttpServer,
    pub wire: Wire,
    /// Where its peers reach it.
    pub peer: String,
    data: TempDir,
}

/// A node that accepts connections and belongs to no cluster yet.
pub struct Opening {
    pub address: SocketAddr,
    pub me: Member,
    pub http: HttpServer,
    pub native: NativeServer,
    pub peers: PeerEndpoint,
    pub stop: CancellationToken,
    pub serving: JoinHandle<()>,
    pub wire: Wire,
    pub data: TempDir,
}

impl Opening {
    pub async fn new(data: TempDir, limits: HttpLimits) -> Self {
        Self::with_limits(
            data,
            NativeLimits { proof: limits.proof.clone(), ..NativeLimits::default() },
            limits,
        )
    }

    pub fn with_limits(data: TempDir, native_limits: NativeLimits, limits: HttpLimits) -> Self {
        let listener = kunci_process::listen(([127, 0, 0, 1], 0).into()).unwrap();
        let address = listener.address();
        let wire = Wire::default();
        let (peers, peer) = wire.endpoint();
        let me = Member { address: address.to_string(), peer: peer.to_string(), ..Member::default() };
        let (http, stop) =
            (HttpServer::new(limits, me.clone(), ReplicationMode::Quorum), CancellationToken::new());
        let native = NativeServer::new(native_limits, me.clone(), ReplicationMode::Quorum);
        let serving = tokio::spawn(clients::serve(
            listener,
            None,
            ProtocolSettings::default(),
            http.clone(),
            native.clone(),
            stop.clone(),
        ));
        Self { address, me, http, native, peers, stop, serving, wire, data }
    }

    /// Starts the node whose data is in the directory, or the only node of a new cluster.
    pub async fn form(self) -> Node {
        // In a box, since unoptimised code would copy this large future on the stack of each caller.
        Box::pin(self.serve(crate::replica::serving_at)).await
    }

    /// As [`Self::form`], for a release that knows only this feature level.
    pub async fn form_at_level(self, feature_level: kunci_core::FeatureLevel) -> Node {
        let open = async move |mut config: ReplicaConfig, peers| {
            config.member.version.feature_level = feature_level;
            crate::replica::serving_at(config, peers).await
        };
        Box::pin(self.serve(open)).await
    }

    /// Serves the replica that `open` makes.
    async fn serve(self, open: impl AsyncFnOnce(ReplicaConfig, PeerEndpoint) -> Replica) -> Node {
        let Self { address, me, http, native, peers, stop, serving, wire, data } = self;
        let replica = open(crate::replica::config(data.path(), me.clone()), peers).await;
        let service = Service::new(replica.clone());
        http.enter(service.clone());
        native.enter(service.clone());
        Node { address, replica, service, http, stop, serving, wire, peer: me.peer, data }
    }

    /// One call on a connection of its own.
    pub async fn call(&self, method: &str, path: &str, body: Value) -> Reply {
        connect(self.address).await.call(method, path, body).await
    }
}

pub async fn connect(address: SocketAddr) -> Connection {
    Connection { stream: TcpStream::connect(address).await.unwrap(), unread: Vec::new() }
}

impl Node {
    pub async fn start() -> Self {
        Self::start_with(HttpLimits::default()).await
    }

    pub async fn start_with(limits: HttpLimits) -> Self {
        Box::pin(Opening::new(crate::tempdir(), limits).await.form()).await
    }

    pub async fn connect(&self) -> Connection {
        connect(self.address).await
    }

    /// One call on a connection of its own.
    pub async fn call(&self, method: &str, path: &str, body: Value) -> Reply {
        self.connect().await.call(method, path, body).await
    }

    /// Sends a request on a connection of its own, and doesn't wait for the response.
    pub async fn sent(&self, method: &str, path: &str, body: &Value) -> Connection {
        let mut connection = self.connect().await;
        connection.send(&request(method, path, body)).await;
        connection
    }

    pub async fn get(&self, path: &str) -> Reply {
        self.call("GET", path, Value::Null).await
    }

    pub async fn post(&self, path: &str, body: Value) -> Reply {
        self.call("POST", path, body).await
    }

    pub async fn acquire(&self, resource: &str, owner: &str) -> Reply {
        self.post(&format!("/locks/{resource}/acquire"), json!({ "clientId": owner })).await
    }

    pub async fn release(&self, resource: &str, grant: &Reply) -> Reply {
        self.post(&format!("/locks/{resource}/release"), json!({ "leaseId": grant.body["leaseId"] })).await
    }

    /// Waits until the resource's queue has `wanted` waiters whose clients are connected.
    pub async fn attached(&self, resource: &str, wanted: usize) {
        until("so many are attached", async || {
            let queue = self.get(&format!("/locks/{resource}/queue")).await;
            let waiters = queue.body["waiters"].as_array().unwrap();
            waiters.iter().filter(|waiter| waiter["attached"] == true).count() == wanted
        })
        .await;
    }

    /// Takes a snapshot and restarts, so that no earlier event is kept.
    pub async fn restart_from_snapshot(self) -> Self {
        self.replica.trigger_snapshot().await;
        let snapshots = self.data.path().join("snapshots");
        until("a snapshot file is there", async || {
            std::fs::read_dir(&snapshots).is_ok_and(|files| {
                files.flatten().any(|file| file.file_name().to_string_lossy().ends_with(".kunci"))
            })
        })
        .await;
        self.restart().await
    }

    /// Stops and starts again.
    pub async fn restart(self) -> Self {
        let Self { replica, service, stop, serving, data, .. } = self;
        stop.cancel();
        finished(serving).await.unwrap();
        replica.stop().await;
        drop((replica, service));
        Opening::new(data, HttpLimits::default()).await.form().await
    }

    pub async fn stop(self) {
        self.stop.cancel();
        finished(self.serving).await.unwrap();
        self.replica.stop().await;
    }
}

pub struct Connection {
    pub stream: TcpStream,
    unread: Vec<u8>,
}

#[derive(Debug)]
pub struct Reply {
    pub status: u16,
    pub headers: HashMap<String, String>,
    pub body: Value,
    pub text: String,
}

impl Reply {
    pub fn code(&self) -> &str {
        self.body["code"].as_str().unwrap_or_default()
    }

    pub fn is(&self, status: u16, code: &str) -> bool {
        (self.status, self.code()) == (status, code)
    }
}

pub fn request(method: &str, path: &str, body: &Value) -> String {
    if body.is_null() {
        return format!("{method} {path} HTTP/1.1\r\nhost: localhost\r\n\r\n");
    }
    let body = body.to_string();
    let length = body.len();
    format!(
        "{method} {path} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: {length}\r\n\r\n{body}"
    )
}

impl Connection {
    pub async fn call(&mut self, method: &str, path: &str, body: Value) -> Reply {
        self.send(&request(method, path, &body)).await;
        self.reply().await
    }

    pub async fn send(&mut self, text: &str) {
        self.stream.write_all(text.as_bytes()).await.unwrap();
    }

    pub async fn reply(&mut self) -> Reply {
        let read = finished(self.read_reply()).await;
        let Some(reply) = read else {
            panic!("the connection ended with: {:?}", String::from_utf8_lossy(&self.unread));
        };
        reply
    }

    /// Reads the next response. Returns `None` if the connection ends instead.
    pub async fn read_reply(&mut self) -> Option<Reply> {
        let (status, headers) = self.head().await?;
        let length = headers.get("content-length").map_or(0, |length| length.parse().unwrap());
        while self.unread.len() < length {
            self.more().await?;
        }
        let body: Vec<u8> = self.unread.drain(..length).collect();
        let text = String::from_utf8(body).unwrap();
        let body = serde_json::from_str(&text).unwrap_or(Value::Null);
        Some(Reply { status, headers, body, text })
    }

    pub async fn head(&mut self) -> Option<(u16, HashMap<String, String>)> {
        let end = loop {
            if let Some(at) = self.unread.windows(4).position(|four| four == b"\r\n\r\n") {
                break at;
            }
            self.more().await?;
        };
        let head: Vec<u8> = self.unread.drain(..end + 4).collect();
        let head = String::from_utf8(head).unwrap();
        let mut lines = head.lines();
        let status = lines.next().unwrap().split(' ').nth(1).unwrap().parse().unwrap();
        let headers = lines.filter_map(|line| line.split_once(": "));
        let headers = headers.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect();
        Some((status, headers))
    }

    async fn more(&mut self) -> Option<()> {
        // Not an array, which would be a part of each caller's future, and so fill the stack of an unoptimised test.
        let mut bytes = vec![0; 16 << 10];
        match self.stream.read(&mut bytes).await {
            Ok(0) | Err(_) => None,
            Ok(count) => {
                self.unread.extend_from_slice(&bytes[..count]);
                Some(())
            }
        }
    }

    /// Reads until the received data contains `text`, and returns all of it.
    pub async fn read_until(&mut self, text: &str) -> String {
        let read = async {
            loop {
                let seen = String::from_utf8_lossy(&self.unread).into_owned();
                if seen.contains(text) {
                    self.unread.clear();
                    return seen;
                }
                assert!(self.more().await.is_some(), "the stream ended with: {seen}");
            }
        };
        finished(read).await
    }

    /// Waits until the server has closed the connection.
    pub async fn closed(&mut self) {
        let read = async { while self.more().await.is_some() {} };
        finished(read).await;
    }
}
