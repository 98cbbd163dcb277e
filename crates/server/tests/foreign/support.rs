//! A whole node in this process, and clients that speak a little Redis and gRPC.

use axum::body::Bytes;
use futures::stream::{StreamExt as _, poll_fn, repeat};
use http_body_util::{BodyExt as _, Full};
use hyper_util::rt::TokioIo;
use kunci_api::wire::AccessToken;
use kunci_harness::http_node::wire::Wire;
use kunci_harness::http_node::{Reply, connect, request, until};
use kunci_harness::{HANG, finished};
use kunci_replica::{Lead, Member, PeerSecurity, Replica};
use kunci_server::Certificates;
use kunci_server::audit::{Audit, AuditSettings, Leaders, Renewals};
use kunci_server::clients::ClientTls;
use kunci_server::http::HttpLimits;
use kunci_server::native::NativeLimits;
use kunci_server::node::{Founding, NodeEnd, NodeInputs, StopSignals, live};
use kunci_server::protocols::{EnabledProtocols, ProtocolSettings};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader,
};
use tokio::net::TcpStream;
use tokio::sync::{SetOnce, mpsc};
use tokio::task::JoinHandle;

pub(crate) struct WholeNode {
    pub(crate) address: SocketAddr,
    pub(crate) wire: Wire,
    peer: String,
    replica: Arc<SetOnce<Replica>>,
    signals: mpsc::Sender<i32>,
    life: JoinHandle<NodeEnd>,
    _data: TempDir,
}

pub(crate) fn protocols(names: &str) -> ProtocolSettings {
    ProtocolSettings::of(EnabledProtocols::parse(names).unwrap())
}

impl WholeNode {
    /// A cluster of one with every protocol enabled.
    pub(crate) async fn start() -> Self {
        Self::start_with(ProtocolSettings::of(EnabledProtocols::ALL), None).await
    }

    pub(crate) async fn start_with(protocols: ProtocolSettings, tls: Option<ClientTls>) -> Self {
        let node = Self::spawn(protocols, tls, Founding::AtOnce, HttpLimits::default()).await;
        assert!(node.replica().await.serving(HANG).await);
        node
    }

    /// A cluster of one with every protocol enabled, and this much memory for clients.
    pub(crate) async fn with_client_bytes(client_bytes_max: usize) -> Self {
        let limits = HttpLimits { client_bytes_max, ..HttpLimits::default() };
        let node =
            Self::spawn(ProtocolSettings::of(EnabledProtocols::ALL), None, Founding::AtOnce, limits).await;
        assert!(node.replica().await.serving(HANG).await);
        node
    }

    /// Three voters. The first leads, and serves neither Redis nor etcd.
    pub(crate) async fn three() -> [Self; 3] {
        let first = Self::start_with(ProtocolSettings::default(), None).await;
        let all = || ProtocolSettings::of(EnabledProtocols::ALL);
        let (second, third) = (first.add(all()).await, first.add(all()).await);
        [first, second, third]
    }

    pub(crate) async fn add(&self, protocols: ProtocolSettings) -> Self {
        let node = Self::spawn(protocols, None, Founding::WhenAsked, HttpLimits::default()).await;
        let add =
            async || self.call("POST", "/cluster/add", json!({ "peer": node.peer })).await.status == 200;
        until("the node is taken in", add).await;
        until("it is a voter", async || {
            let cluster = self.get("/cluster").await.body;
            let nodes = cluster["nodes"].as_array().unwrap();
            nodes.iter().any(|member| member["peer"] == node.peer && member["role"] == "follower")
        })
        .await;
        until("it knows the leader", async || matches!(node.replica().await.lead(), Lead::At { .. })).await;
        node
    }

    async fn spawn(
        protocols: ProtocolSettings,
        tls: Option<ClientTls>,
        founding: Founding,
        http_limits: HttpLimits,
    ) -> Self {
        let data = kunci_harness::tempdir();
        let listener = kunci_process::listen(([127, 0, 0, 1], 0).into()).unwrap();
        let (address, wire) = (listener.address(), Wire::default());
        let (peers, peer) = wire.endpoint();
        let me = Member { address: address.to_string(), peer: peer.to_string(), ..Member::default() };
        let inputs = NodeInputs {
            listener,
            certificates: Certificates::new(tls, PeerSecurity::Plain),
            peers,
            replica: kunci_harness::replica::config(data.path(), me),
            audit: Some(
                Audit::start(AuditSettings {
                    directory: data.path().to_owned(),
                    data: data.path().to_owned(),
                    renewals: Renewals::LeftOut,
                    leaders: Leaders::All,
                    file_bytes_max: 1 << 24,
                    file_age_max: Duration::from_secs(3_600),
                    total_bytes_max: 1 << 26,
                })
                .unwrap(),
            ),
            protocols,
            http_limits,
            native_limits: NativeLimits::default(),
            founding,
        };
        let (replica, (signals, mut received)) = (Arc::new(SetOnce::new()), mpsc::channel(2));
        let entered = Arc::clone(&replica);
        let stops = StopSignals::new(poll_fn(move |context| received.poll_recv(context)).chain(repeat(15)));
        let life = tokio::spawn(live(inputs, stops, Box::new(move |new| drop(entered.set(new.clone())))));
        Self { address, wire, peer: peer.to_string(), replica, signals, life, _data: data }
    }

    pub(crate) async fn replica(&self) -> &Replica {
        finished(self.replica.wait()).await
    }

    pub(crate) async fn call(&self, method: &str, path: &str, body: Value) -> Reply {
        connect(self.address).await.call(method, path, body).await
    }

    pub(crate) async fn get(&self, path: &str) -> Reply {
        self.call("GET", path, Value::Null).await
    }

    /// A call with more headers, each of which ends in a line break.
    pub(crate) async fn call_with(&self, headers: &str, method: &str, path: &str, body: Value) -> Reply {
        let mut connection = connect(self.address).await;
        connection.send(&request(method, path, &body).replacen("\r\n", &format!("\r\n{headers}"), 1)).await;
        connection.reply().await
    }

    /// Waits until the audit log has a record with these fields; all its records then, as text.
    pub(crate) async fn audited(&self, headers: &str, fields: Value) -> String {
        let mut text = String::new();
        until(&format!("the audit log has {fields}"), async || {
            // The audit log is written by a thread of its own, in real time.
            std::thread::sleep(Duration::from_millis(30));
            let reply = self.call_with(headers, "GET", "/audit", Value::Null).await;
            let has = |record: &Value| {
                fields.as_object().unwrap().iter().all(|(name, value)| record[name] == *value)
            };
            text = reply.text;
            reply.body["records"].as_array().is_some_and(|records| records.iter().any(has))
        })
        .await;
        text
    }

    pub(crate) async fn redis(&self) -> Resp<TcpStream> {
        Resp::on(TcpStream::connect(self.address).await.unwrap())
    }

    /// Sends bytes, and takes what comes back until the node ends the connection.
    pub(crate) async fn last_words(&self, bytes: &[u8]) -> String {
        let mut stream = TcpStream::connect(self.address).await.unwrap();
        stream.write_all(bytes).await.unwrap();
        let mut answer = Vec::new();
        finished(stream.read_to_end(&mut answer)).await.unwrap();
        String::from_utf8_lossy(&answer).into_owned()
    }

    pub(crate) async fn stop(self) {
        self.signals.send(15).await.unwrap();
        assert_eq!(finished(self.life).await.unwrap(), NodeEnd::Stopped);
    }
}

/// The access token of a caller: the same each time.
pub(crate) fn token(caller: &str) -> AccessToken {
    let mut random = [7; 40];
    random.iter_mut().zip(caller.bytes()).for_each(|(byte, letter)| *byte = letter);
    AccessToken::new(&random)
}

/// A client of Redis.
pub(crate) struct Resp<S>(BufReader<S>);

impl<S: AsyncRead + AsyncWrite + Unpin> Resp<S> {
    pub(crate) fn on(stream: S) -> Self {
        Self(BufReader::new(stream))
    }

    pub(crate) async fn say(&mut self, words: &str) -> String {
        self.send(words).await;
        self.answer().await
    }

    pub(crate) async fn send(&mut self, words: &str) {
        let words: Vec<String> =
            words.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
        self.send_text(&format!("*{}\r\n{}", words.len(), words.concat())).await;
    }

    pub(crate) async fn send_text(&mut self, text: &str) {
        self.0.write_all(text.as_bytes()).await.unwrap();
    }

    /// The first line of an answer, or the text of a bulk string; empty when the connection has ended.
    pub(crate) async fn answer(&mut self) -> String {
        let line = self.line().await;
        if line.starts_with('$') && line != "$-1" { self.line().await } else { line }
    }

    async fn line(&mut self) -> String {
        let mut line = String::new();
        finished(self.0.read_line(&mut line)).await.unwrap();
        line.trim_end().to_owned()
    }
}

#[derive(Clone)]
struct TestTasks;

impl<F: Future<Output: Send> + Send + 'static> hyper::rt::Executor<F> for TestTasks {
    fn execute(&self, task: F) {
        tokio::spawn(task);
    }
}

pub(crate) struct GrpcClient(hyper::client::conn::http2::SendRequest<Full<Bytes>>);

impl GrpcClient {
    pub(crate) async fn on(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> Self {
        let (sender, connection) =
            hyper::client::conn::http2::handshake(TestTasks, TokioIo::new(stream)).await.unwrap();
        tokio::spawn(connection);
        Self(sender)
    }

    /// Asks for a lease of 30 s. Returns the status of the answer, or `None` if the connection has ended.
    pub(crate) async fn grant(&mut self) -> Option<String> {
        self.call("etcdserverpb.Lease/LeaseGrant", &[8, 30]).await
    }

    /// Sends one message. Returns the status of the answer, or `None` if the connection has ended.
    pub(crate) async fn call(&mut self, method: &str, message: &[u8]) -> Option<String> {
        let length = u32::try_from(message.len()).unwrap().to_be_bytes();
        let request = http::Request::post(format!("http://localhost/{method}"))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(Full::new(Bytes::from([&[0], &length[..], message].concat())));
        let (head, body) = finished(self.0.send_request(request.unwrap())).await.ok()?.into_parts();
        let body = body.collect().await.unwrap();
        Some(body.trailers().unwrap_or(&head.headers)["grpc-status"].to_str().unwrap().to_owned())
    }
}

/// Asks for a lease of 30 s over gRPC; the status of the answer.
pub(crate) async fn grant_over_grpc(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> String {
    GrpcClient::on(stream).await.grant().await.unwrap()
}
