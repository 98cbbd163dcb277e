//! Starts a real `kunci server` process for a test, and makes plain HTTP calls to it.
//!
//! It kills only the process that it started.

pub use crate::ports::{free_base_port, free_port};

use crate::{ELECTION_TIMEOUT, HANG, until, until_some};
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
use serde_json::Value;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

/// Raises the limit of the guarantee S11, in milliseconds. Only a `kunci` with debug assertions reads it.
pub const LATE_AFTER_VARIABLE: &str = "TEST_KUNCI_LATE_AFTER_MS";

/// Gives a `kunci server` command the fixtures' timeouts, so that a stalled machine causes no election and no late write. They are
/// variables, so a flag overrides them. Call it after the flag for priority replication is added, since that mode has no elections.
pub fn tolerate_slowness(command: &mut Command) -> &mut Command {
    if !command.get_args().any(|word| word == "priority" || word == "--replication=priority") {
        command.env("KUNCI_ELECTION_TIMEOUT_MS", ELECTION_TIMEOUT.as_millis().to_string());
    }
    command.env(LATE_AFTER_VARIABLE, HANG.as_millis().to_string())
}

/// A running `kunci server`; killed when dropped.
pub struct Node {
    process: Child,
    http: SocketAddr,
    log: PathBuf,
}

impl Node {
    /// Starts a node on a port, with these flags besides, without waiting for it.
    pub fn spawn(data: &Path, port: u16, flags: &[&str]) -> Self {
        let http = SocketAddr::from(([127, 0, 0, 1], port));
        let mut command = Command::new(crate::program());
        command.arg("server").arg("--data").arg(data).args(["--listen", &http.to_string()]).args(flags);
        Self::start(tolerate_slowness(&mut command), http, &data.with_extension("log"))
    }

    /// Starts a command that serves clients at `http`, and appends its output to the file `log`.
    pub fn start(command: &mut Command, http: SocketAddr, log: &Path) -> Self {
        let words = std::fs::File::options().create(true).append(true).open(log).unwrap();
        let process = command.stdin(Stdio::null()).stdout(words.try_clone().unwrap()).stderr(words).spawn();
        let process = process.unwrap_or_else(|error| panic!("start {command:?}: {error}"));
        Self { process, http, log: log.to_owned() }
    }

    /// Starts the only node of a cluster, with these extra flags, and waits until it is ready.
    pub fn serving(data: &Path, port: u16, flags: &[&str]) -> Self {
        // No peer connects to it, and tests run in parallel, so any free peer port will do.
        let mut node = Self::spawn(data, port, &[&["--peer", "127.0.0.1:0"], flags].concat());
        node.until_ready();
        node
    }

    /// Waits until it accepts connections.
    pub fn until_listening(&mut self) {
        self.until("the node listens", |node| TcpStream::connect(node.http).is_ok());
    }

    /// Waits until it serves requests. It must speak plain HTTP.
    pub fn until_ready(&mut self) {
        self.until("the node is ready", |node| matches!(node.call("GET", "/readyz", None), Ok((200, _))));
    }

    /// Waits for a whole line with this text in its log, and returns that line.
    pub fn until_logged(&mut self, text: &str) -> String {
        let find = |node: &Self| {
            node.words()
                .split_inclusive('\n')
                .find(|line| line.contains(text) && line.ends_with('\n'))
                .map(str::to_owned)
        };
        self.until(text, |node| find(node).is_some());
        find(self).unwrap()
    }

    /// Waits until the condition holds, and fails with the node's log if it ends first.
    pub fn until(&mut self, what: &str, mut is_so: impl FnMut(&Self) -> bool) {
        until(what, || {
            let ended = self.ended();
            assert!(ended.is_none(), "the node ended: {ended:?}\n{}", self.words());
            is_so(self)
        });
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

    /// Sends it a signal, such as `TERM`.
    pub fn signal(&self, name: &str) {
        crate::processes::signal(self.pid(), name);
    }

    /// Whether a signal has stopped it.
    pub fn is_paused(&self) -> bool {
        let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        matches!(waitid(WaitId::Pid(Pid::from_child(&self.process)), options), Ok(Some(_)))
    }

    /// Waits for its end.
    pub fn wait(&mut self) -> ExitStatus {
        until_some("the node ends", || self.ended())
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
    let mut stream = TcpStream::connect_timeout(&http, HANG)?;
    stream.set_read_timeout(Some(HANG))?;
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
