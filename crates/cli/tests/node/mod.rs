//! A real node for tests: the binary, a data folder, and plain HTTP to it.
//!
//! Owns: starting and ending one `kunci server` process. Never: ends a process that it didn't start.

use serde_json::Value;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// A running `kunci server`; killed when dropped.
pub(crate) struct Node {
    process: Child,
    http: SocketAddr,
    log: PathBuf,
}

impl Node {
    /// Starts a node on a port, with these flags besides, without waiting for it.
    pub(crate) fn spawn(data: &Path, port: u16, flags: &[&str]) -> Self {
        Self::spawn_at(data, SocketAddr::from(([127, 0, 0, 1], port)), flags)
    }

    /// The same at any address.
    pub(crate) fn spawn_at(data: &Path, http: SocketAddr, flags: &[&str]) -> Self {
        let log = data.with_extension("log");
        let words = std::fs::File::options().create(true).append(true).open(&log).unwrap();
        let process = Command::new(env!("CARGO_BIN_EXE_kunci"))
            .arg("server")
            .arg("--data")
            .arg(data)
            .args(["--listen", &http.to_string()])
            .args(flags)
            // No peer connects to it, and tests run in parallel, so any free port will do.
            .stdin(Stdio::null())
            .stdout(words.try_clone().unwrap())
            .stderr(words)
            .spawn()
            .unwrap();
        Self { process, http, log }
    }

    /// One HTTP call on a connection of its own.
    pub(crate) fn call(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> std::io::Result<(u16, Value)> {
        call(self.http, method, path, body)
    }

    /// Where it listens.
    pub(crate) fn http(&self) -> SocketAddr {
        self.http
    }

    /// Its whole log.
    pub(crate) fn words(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Kills it, as a power cut would, and waits for its end.
    pub(crate) fn kill(mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }

    /// How it ended, if it has.
    pub(crate) fn ended(&mut self) -> Option<ExitStatus> {
        self.process.try_wait().unwrap()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

/// A free port that no other test of this process gets. It is below those that the system hands out, so nobody takes it
/// before its node listens, or while that is down; and below the blocks of whole clusters.
pub(crate) fn free_port() -> u16 {
    const FIRST: u32 = 10_000;
    const COUNT: u32 = 2_000;
    static NEXT: AtomicU32 = AtomicU32::new(0);
    // Processes that were started one after the other begin far apart.
    let start = std::process::id() % COUNT * 763;
    (0..COUNT)
        .map(|_| u16::try_from(FIRST + (start + NEXT.fetch_add(1, Ordering::Relaxed)) % COUNT).unwrap())
        .find(|port| is_free_port(*port))
        .unwrap()
}

/// Whether nobody listens there. Not tried by listening: a child that another thread is just starting would keep that
/// socket open until its `exec`.
pub(crate) fn is_free_port(port: u16) -> bool {
    TcpStream::connect(("127.0.0.1", port)).is_err()
}

/// One HTTP call on a connection of its own: status and JSON body.
pub(crate) fn call(
    http: SocketAddr,
    method: &str,
    path: &str,
    body: Option<&Value>,
) -> std::io::Result<(u16, Value)> {
    let mut stream = TcpStream::connect_timeout(&http, Duration::from_secs(2))?;
    stream.set_read_timeout(Some(Duration::from_secs(30)))?;
    let body = body.map(Value::to_string).unwrap_or_default();
    write!(
        stream,
        "{method} {path} HTTP/1.1\r\nHost: {http}\r\nContent-Type: application/json\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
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
