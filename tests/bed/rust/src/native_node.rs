//! Nodes that serve the native protocol on a real socket, and a client that sends lines.

pub use crate::http_node::until;

use crate::finished;
use crate::http_node::{self, Opening};
use kunci_server::http::HttpLimits;
use kunci_server::native::NativeLimits;
use kunci_server::service::CallSource;
use std::net::SocketAddr;
use std::ops::Deref;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The node of the HTTP tests, with calls that speak the native protocol.
pub struct Node(http_node::Node);

impl Deref for Node {
    type Target = http_node::Node;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl Node {
    pub async fn start() -> Self {
        Self::start_with(NativeLimits::default()).await
    }

    pub async fn start_with(limits: NativeLimits) -> Self {
        Self(Opening::with_limits(crate::tempdir(), limits, HttpLimits::default()).form().await)
    }

    pub async fn connect(&self) -> Client {
        Client::connect(self.address).await
    }

    pub async fn is_held(&self, key: &str) -> bool {
        let status =
            self.service.status(kunci_api::wire::resource(key).unwrap(), &CallSource::default()).await;
        status.unwrap().body.status.held
    }

    pub async fn change_policy(&self, fields: &str) {
        let replaces = self.service.policy(&CallSource::default()).await.unwrap().body.policy_revision;
        let change = format!(r#"{{"replaces":{replaces},"policy":{{{fields}}}}}"#);
        let change = kunci_api::wire::parse(change.as_bytes()).unwrap();
        self.service.change_policy(&change, &CallSource::default()).await.unwrap();
    }

    pub async fn stop(self) {
        self.0.stop().await;
    }
}

/// A cluster of three voters. The first leads.
pub async fn three() -> [Node; 3] {
    http_node::cluster::three().await.map(Node)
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
        match finished(self.hear_or_end()).await {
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
            let mut bytes = vec![0; 4096];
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
        finished(read).await;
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
