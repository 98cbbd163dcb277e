//! Commands and calls that tests of clusters share, and `kunci dev-cluster` for its own tests.

pub use crate::node::free_base_port;
pub use crate::processes::{is_alive, signal};
pub use crate::until_some as until;

use crate::node::{LATE_AFTER_VARIABLE, call};
use serde_json::{Value, json};
use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};

/// Runs the binary with these arguments, split at spaces.
pub fn kunci(words: &str) -> Output {
    Command::new(crate::program()).args(words.split(' ')).stdin(Stdio::null()).output().unwrap()
}

/// Both outputs as text.
pub fn words(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

/// Runs the binary with these arguments and expects success; returns its output.
pub fn done(line: &str) -> String {
    let output = kunci(line);
    assert_eq!(output.status.code(), Some(0), "kunci {line}: {}", words(&output));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Runs the binary with these arguments and expects this exit code; returns its messages.
pub fn refused(code: i32, line: &str) -> String {
    let output = kunci(line);
    assert_eq!(output.status.code(), Some(code), "kunci {line}: {}", words(&output));
    words(&output)
}

/// The answer to `GET /cluster`.
pub fn cluster(http: SocketAddr) -> Option<Value> {
    match call(http, "GET", "/cluster", None) {
        Ok((200, body)) => Some(body),
        _ => None,
    }
}

/// The ids of the voters in this answer.
pub fn voters(body: &Value) -> Vec<u64> {
    let nodes = body["nodes"].as_array().unwrap();
    let voters = nodes.iter().filter(|node| !matches!(node["role"].as_str(), Some("learner" | "new")));
    voters.map(|node| node["id"].as_u64().unwrap()).collect()
}

/// Acquires a lock, trying again while there is no leader; returns the grant.
pub fn acquire(http: SocketAddr, resource: &str, owner: &str) -> Value {
    let id = format!("{resource}-{owner}");
    let body =
        json!({ "clientId": owner, "requestId": id, "leaseDurationMs": 600_000, "waitTimeoutMs": 5_000 });
    until(&format!("{resource} is granted to {owner}"), || {
        match call(http, "POST", &format!("/locks/{resource}/acquire"), Some(&body)) {
            Ok((200, grant)) => Some(grant),
            Ok((503, _)) | Err(_) => None,
            Ok(other) => panic!("{resource} for {owner}: {other:?}"),
        }
    })
}

/// The holder of a lock, if the node can answer now.
pub fn holder(http: SocketAddr, resource: &str) -> Option<(String, u64)> {
    let Ok((200, lock)) = call(http, "GET", &format!("/locks/{resource}"), None) else { return None };
    Some((lock["holder"].as_str()?.to_owned(), lock["fencingToken"].as_u64()?))
}

/// A running `kunci dev-cluster`; killed when dropped, and its nodes with it.
pub struct Dev {
    process: Child,
    directory: PathBuf,
    base_port: u16,
}

impl Dev {
    /// Starts it in a directory, without waiting for it.
    pub fn spawn(directory: &Path, base_port: u16, nodes: u16) -> Self {
        Self::spawn_with(directory, base_port, nodes, &[])
    }

    fn spawn_with(directory: &Path, base_port: u16, nodes: u16, flags: &[&str]) -> Self {
        let out = |name: &str| {
            let path = directory.join(name);
            File::options().create(true).append(true).open(path).unwrap()
        };
        let process = Command::new(crate::program())
            .args(["dev-cluster", "--data", "dev"])
            .args(["--nodes", &nodes.to_string(), "--base-port", &base_port.to_string()])
            .args(flags)
            // Settings in the environment are for a single node, and mustn't reach these nodes.
            .env("KUNCI_LISTEN", "127.0.0.1:1")
            .env(LATE_AFTER_VARIABLE, crate::HANG.as_millis().to_string())
            .current_dir(directory)
            .stdin(Stdio::null())
            .stdout(out("dev.out"))
            .stderr(out("dev.err"))
            .spawn()
            .unwrap();
        Self { process, directory: directory.to_owned(), base_port }
    }

    /// Starts it, and waits until it reports that the cluster is up.
    pub fn start(directory: &Path, base_port: u16, nodes: u16) -> Self {
        Self::start_with(directory, base_port, nodes, &[])
    }

    /// The same with these flags besides.
    pub fn start_with(directory: &Path, base_port: u16, nodes: u16, flags: &[&str]) -> Self {
        std::fs::write(directory.join("dev.out"), "").unwrap();
        let mut dev = Self::spawn_with(directory, base_port, nodes, flags);
        until("the cluster is up", || {
            let ended = dev.process.try_wait().unwrap();
            assert!(ended.is_none(), "dev-cluster ended: {ended:?}\n{}", dev.words());
            dev.words().contains("Ctrl-C here").then_some(())
        });
        dev
    }

    /// All its output.
    pub fn words(&self) -> String {
        let text = |name: &str| std::fs::read_to_string(self.directory.join(name)).unwrap_or_default();
        format!("{}{}", text("dev.out"), text("dev.err"))
    }

    /// Where a node's HTTP is.
    pub fn http(&self, index: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.base_port + 10 * index))
    }

    /// A file or directory of a node.
    pub fn of_node(&self, index: u16, name: &str) -> PathBuf {
        self.directory.join(format!("dev/node-{index}")).join(name)
    }

    /// The process id in a node's pid file.
    pub fn pid(&self, index: u16) -> Option<u32> {
        std::fs::read_to_string(self.of_node(index, "pid")).ok()?.trim().parse().ok()
    }

    /// The leader, according to the first node of `asked` that knows it.
    pub fn leader(&self, asked: &[u16]) -> u16 {
        until("there is a leader", || {
            asked.iter().find_map(|index| {
                let body = cluster(self.http(*index))?;
                let id = body["leader"].as_u64()?;
                let leader = body["nodes"].as_array()?.iter().find(|node| node["id"].as_u64() == Some(id))?;
                let http: SocketAddr = leader["address"].as_str()?.parse().ok()?;
                Some((http.port() - self.base_port) / 10)
            })
        })
    }

    /// Sends it a signal.
    pub fn signal(&self, name: &str) {
        signal(self.process.id(), name);
    }

    /// Waits for its end.
    pub fn wait(&mut self) -> ExitStatus {
        until("dev-cluster ends", || self.process.try_wait().unwrap())
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}
