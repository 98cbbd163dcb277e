//! Nodes whose standard error has a reader that never reads.

use kunci_harness::assert_latency;
use kunci_harness::cluster::{acquire, cluster, done, holder, signal, until};
use kunci_harness::node::{call, free_port};
use serde_json::json;
use std::io::{BufRead as _, BufReader, PipeReader, PipeWriter, Read as _, Write as _, pipe};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;
use tokio::time::Instant;

/// How long an answer may take on a busy machine.
const ANSWERED_WITHIN: Duration = Duration::from_secs(5);

/// How many requests are sent before an answer is read.
const ASKED_AT_ONCE: usize = 1_000;

/// A pipe that is open at both ends and never read.
struct Unread {
    _reader: PipeReader,
    writer: PipeWriter,
}

impl Unread {
    fn new() -> Self {
        let (reader, writer) = pipe().unwrap();
        Self { _reader: reader, writer }
    }
}

/// A node that logs as much as it can; killed when dropped.
struct Node {
    process: Child,
    http: SocketAddr,
    peer: String,
}

impl Node {
    fn start(directory: &Path, name: &str, unread: &Unread, flags: &[&str]) -> Self {
        let (http, peer) =
            (SocketAddr::from(([127, 0, 0, 1], free_port())), format!("127.0.0.1:{}", free_port()));
        let process = Command::new(kunci_harness::program())
            .args(["server", "--log-level", "trace", "--trace-one-in", "1"])
            .args(["--data", name])
            .args(["--listen", &http.to_string(), "--peer", &peer])
            .args(flags)
            .current_dir(directory)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(unread.writer.try_clone().unwrap())
            .spawn()
            .unwrap();
        until(&format!("{name} answers"), || cluster(http));
        Self { process, http, peer }
    }

    /// Makes the node log so much that the pipe and the queue before it are full, and lines are dropped.
    fn talk(&self) {
        let mut native = BufReader::new(TcpStream::connect(self.http).unwrap());
        native.get_ref().set_read_timeout(Some(ANSWERED_WITHIN)).unwrap();
        until("lines are dropped", || {
            native.get_mut().write_all("A talk 30 try\n".repeat(ASKED_AT_ONCE).as_bytes()).unwrap();
            native.by_ref().lines().take(ASKED_AT_ONCE).for_each(|answer| drop(answer.unwrap()));
            (self.dropped() > 0).then_some(())
        });
    }

    fn dropped(&self) -> u64 {
        let mut stream = TcpStream::connect(self.http).unwrap();
        stream.set_read_timeout(Some(ANSWERED_WITHIN)).unwrap();
        write!(stream, "GET /metrics HTTP/1.1\r\nHost: {}\r\nConnection: close\r\n\r\n", self.http).unwrap();
        let mut text = String::new();
        stream.read_to_string(&mut text).unwrap();
        let line = text.lines().find_map(|line| line.strip_prefix("kunci_log_lines_dropped_total "));
        line.unwrap().parse().unwrap()
    }

    fn stop(&mut self) -> ExitStatus {
        signal(self.process.id(), "TERM");
        until("it stops", || self.process.try_wait().unwrap())
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

/// Locks, probes and TERM work even if nobody reads the log.
#[test]
fn a_node_whose_log_nobody_reads_serves_and_stops() {
    let (directory, unread) = (tempfile::tempdir().unwrap(), Unread::new());
    let mut node = Node::start(directory.path(), "node", &unread, &[]);
    node.talk();

    let asked_at = Instant::now();
    assert_eq!(call(node.http, "GET", "/livez", None).unwrap().0, 200);
    acquire(node.http, "by-http", "w");
    let mut native = TcpStream::connect(node.http).unwrap();
    native.set_read_timeout(Some(ANSWERED_WITHIN)).unwrap();
    native.write_all(b"A by-native 30 try\n").unwrap();
    let mut granted = [0; 4];
    native.read_exact(&mut granted).unwrap();
    assert_eq!(&granted, b"A A ");
    assert_latency!(asked_at.elapsed(), ANSWERED_WITHIN);
    assert_eq!(node.stop().code(), Some(0));
}

/// If the log collector of three nodes is stuck, they lose log lines but no leader.
#[test]
fn a_cluster_whose_log_nobody_reads_keeps_its_leader_and_hands_over() {
    let (directory, unread) = (tempfile::tempdir().unwrap(), Unread::new());
    let [mut leader, second, third] = ["one", "two", "three"]
        .map(|name| Node::start(directory.path(), name, &unread, &["--wait-for-cluster"]));
    done(&format!("cluster init --open --endpoints http://{}", leader.http));
    for other in [&second, &third] {
        done(&format!("cluster add {} --endpoints http://{}", other.peer, leader.http));
    }
    leader.talk();

    let term = |node: &Node| cluster(node.http).unwrap()["term"].clone();
    let before = term(&second);
    let grant = acquire(third.http, "a", "w");
    std::thread::sleep(Duration::from_secs(1));
    assert_eq!(term(&second), before, "the leader is still there");
    assert_eq!(leader.stop().code(), Some(0));
    assert_eq!(until("another one leads", || holder(second.http, "a")).0, "w");
    let renewal = json!({ "leaseId": grant["leaseId"] });
    assert_eq!(call(third.http, "POST", "/locks/a/renew", Some(&renewal)).unwrap().0, 200);
}
