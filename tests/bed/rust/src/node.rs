//! Starts a real `kunci server` process for a test, and makes plain HTTP calls to it.
//!
//! It kills only the process that it started.

use serde_json::Value;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// How long a node may take to start on a busy machine.
const READY_WITHIN: Duration = Duration::from_secs(20);

/// A running `kunci server`; killed when dropped.
pub struct Node {
    process: Child,
    http: SocketAddr,
    log: PathBuf,
}

impl Node {
    /// Starts a node on a port, with these flags besides, without waiting for it.
    pub fn spawn(data: &Path, port: u16, flags: &[&str]) -> Self {
        Self::spawn_at(data, SocketAddr::from(([127, 0, 0, 1], port)), flags)
    }

    /// The same at any address.
    pub fn spawn_at(data: &Path, http: SocketAddr, flags: &[&str]) -> Self {
        let log = data.with_extension("log");
        let words = std::fs::File::options().create(true).append(true).open(&log).unwrap();
        let process = Command::new(crate::program())
            .arg("server")
            .arg("--data")
            .arg(data)
            .args(["--listen", &http.to_string()])
            .args(flags)
            .stdin(Stdio::null())
            .stdout(words.try_clone().unwrap())
            .stderr(words)
            .spawn()
            .unwrap();
        Self { process, http, log }
    }

    /// Starts the only node of a cluster, with these extra flags, and waits until it is ready.
    pub fn serving(data: &Path, port: u16, flags: &[&str]) -> Self {
        // No peer connects to it, and tests run in parallel, so any free peer port will do.
        let mut node = Self::spawn(data, port, &[&["--peer", "127.0.0.1:0"], flags].concat());
        let began_at = Instant::now();
        while !matches!(node.call("GET", "/readyz", None), Ok((200, _))) {
            let ended = node.ended();
            assert!(ended.is_none(), "the node ended: {ended:?}\n{}", node.words());
            assert!(began_at.elapsed() < READY_WITHIN, "not ready after {READY_WITHIN:?}:\n{}", node.words());
            std::thread::sleep(Duration::from_millis(1));
        }
        node
    }

    /// One HTTP call on a connection of its own.
    pub fn call(&self, method: &str, path: &str, body: Option<&Value>) -> std::io::Result<(u16, Value)> {
        call(self.http, method, path, body)
    }

    /// Where it listens.
    pub fn http(&self) -> SocketAddr {
        self.http
    }

    /// The id of its process.
    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    /// Its whole log.
    pub fn words(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Kills it, as a power cut would, and waits for its end.
    pub fn kill(mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }

    /// How it ended, if it has.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.process.try_wait().unwrap()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

/// A free port that no other test of this process gets. It is below the system's ephemeral ports, so nobody takes it while its
/// node is down. It is also below the ranges of `free_base_port`.
pub fn free_port() -> u16 {
    const FIRST: u32 = 10_000;
    const COUNT: u32 = 2_000;
    static NEXT: AtomicU32 = AtomicU32::new(0);
    // Test processes with consecutive ids start their search at ports that are far apart.
    let start = std::process::id() % COUNT * 763;
    (0..COUNT)
        .map(|_| u16::try_from(FIRST + (start + NEXT.fetch_add(1, Ordering::Relaxed)) % COUNT).unwrap())
        .find(|port| is_free_port(*port))
        .unwrap()
}

/// The first of 100 free ports that no other test of this process gets: room for a cluster of nine.
pub fn free_base_port() -> u16 {
    const FIRST: u32 = 12_000;
    const BLOCKS: u32 = 200;
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let start = std::process::id() % BLOCKS * 77;
    let is_free =
        |base: &u16| (0..9).flat_map(|node| (0..3).map(move |n| base + 10 * node + n)).all(is_free_port);
    (0..BLOCKS)
        .map(|_| {
            u16::try_from(FIRST + (start + NEXT.fetch_add(1, Ordering::Relaxed)) % BLOCKS * 100).unwrap()
        })
        .find(is_free)
        .unwrap()
}

/// Whether nobody listens there. Not tried by listening: a child that another thread is just starting would keep that
/// socket open until its `exec`.
pub fn is_free_port(port: u16) -> bool {
    TcpStream::connect(("127.0.0.1", port)).is_err()
}

/// One HTTP call on a connection of its own: status and JSON body.
pub fn call(
    http: SocketAddr,
    method: &str,
    path: &str,
    body: Option<&Value>,
) -> std::io::Result<(u16, Value)> {
    call_with(http, method, path, &[], &body.map(Value::to_string).unwrap_or_default())
}

/// Like [`call`], with further header lines. A `Host` or `Content-Type` among them replaces the usual one.
pub fn call_with(
    http: SocketAddr,
    method: &str,
    path: &str,
    headers: &[&str],
    body: &str,
) -> std::io::Result<(u16, Value)> {
    let mut stream = TcpStream::connect_timeout(&http, Duration::from_secs(2))?;
    stream.set_read_timeout(Some(Duration::from_secs(30)))?;
    let host = format!("Host: {http}");
    let is_given =
        |usual: &str| headers.iter().any(|given| given.split(':').next() == usual.split(':').next());
    let usual =
        [host.as_str(), "Content-Type: application/json"].into_iter().filter(|usual| !is_given(usual));
    let head = usual.chain(headers.iter().copied()).collect::<Vec<_>>().join("\r\n");
    let length = body.len();
    write!(
        stream,
        "{method} {path} HTTP/1.1\r\n{head}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    )?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    parse(&answer).ok_or_else(|| std::io::Error::other(format!("not a whole answer: {answer:?}")))
}

fn parse(answer: &str) -> Option<(u16, Value)> {
    let (head, body) = answer.split_once("\r\n\r\n")?;
    let status = head.split(' ').nth(1)?.parse().ok()?;
    if head.to_ascii_lowercase().contains("transfer-encoding: chunked") {
        return None;
    }
    let body = if body.is_empty() { Value::Null } else { serde_json::from_str(body).unwrap_or(Value::Null) };
    Some((status, body))
}

/// The text of a node's `/metrics`.
pub fn metrics_text(http: SocketAddr) -> String {
    let mut stream = TcpStream::connect(http).unwrap();
    write!(stream, "GET /metrics HTTP/1.1\r\nHost: {http}\r\nConnection: close\r\n\r\n").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    assert!(head.starts_with("HTTP/1.1 200") && head.contains("text/plain; version=0.0.4"), "{head}");
    body.to_owned()
}
