//! Kunci nodes on this machine: a cluster or two cells by `kunci dev-cluster`, or one side of a priority cluster that is split.

use crate::worker::TTL;
use std::fs::File;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

const NODES: u16 = 3;
/// How far the ports of two nodes are from each other.
const PORTS_EACH: u16 = 10;
const TRIES: usize = 5;
const STEP: Duration = Duration::from_millis(50);
/// How many times a starting cluster is polled before it is given up.
const STEPS_MAX: usize = 600;

/// A running cluster; killed when dropped, and its nodes with it.
pub(crate) struct Cluster {
    process: Child,
    directory: PathBuf,
    base_port: u16,
    nodes: u16,
}

impl Cluster {
    /// Starts it in a directory of its own and waits until it serves.
    pub(crate) fn start(directory: &Path) -> Self {
        Self::start_prepared(directory, &format!("--nodes {NODES}"), NODES, |_| ())
    }

    /// Starts a federation of the cells `root` and `cell-1`, with one node each.
    pub(crate) fn two_cells(directory: &Path) -> Self {
        Self::start_prepared(directory, "--cells 2 --nodes 1", 2, |_| ())
    }

    /// Runs a command of `kunci` against it, and returns the standard output.
    pub(crate) fn command(&self, arguments: &str) -> Vec<u8> {
        succeed(kunci().args(arguments.split(' ')).args(["--endpoints", &self.endpoints().join(",")]))
    }

    /// Saves a backup, and returns its file.
    pub(crate) fn backup(&self) -> PathBuf {
        let file = self.directory.join("backup");
        succeed(kunci().args(["backup", "save", "--endpoints", &self.endpoints().join(",")]).arg(&file));
        file
    }

    /// Kills this cluster, and starts a new one from a backup.
    pub(crate) fn replace_by(&self, backup: &Path, directory: &Path) -> Self {
        succeed(Command::new("kill").args(["-KILL", &self.process.id().to_string()]));
        Self::start_prepared(directory, &format!("--nodes {NODES}"), NODES, |directory| {
            let mut restore = kunci();
            restore.args(["backup", "restore", "--close-for", &format!("{}ms", TTL.as_millis())]).arg(backup);
            succeed(restore.arg("--data").arg(directory.join("dev/node-0/data")));
        })
    }

    /// The two nodes of one priority cluster, which both lead; the one with the smaller tokens comes first.
    pub(crate) fn split(directory: &Path) -> [Self; 2] {
        let mut whole = Self::start_prepared(directory, "--replication priority --nodes 2", 2, |_| ());
        succeed(Command::new("kill").arg(whole.process.id().to_string()));
        whole.process.wait().unwrap();
        let mut halves = [0, 1].map(|index| {
            // Each node gets a wrong address for the other one, so both believe that they are alone.
            let port = whole.base_port + PORTS_EACH * index;
            let mut peers = ["127.0.0.1:1".to_owned(), "127.0.0.1:2".to_owned()];
            let peer = format!("127.0.0.1:{}", port + 1);
            peers[usize::from(index)].clone_from(&peer);
            let arguments = format!(
                "server --data data --listen 127.0.0.1:{port} --peer {peer} --replication priority --peers {}",
                peers.join(",")
            );
            Self::spawn(whole.directory.join(format!("dev/node-{index}")), port, 1, &arguments)
        });
        for half in &mut halves {
            assert!(half.says("leads and serves"), "{}", half.words());
        }
        halves.sort_by_cached_key(Self::next_token);
        halves
    }

    /// Acquires the resource `probe`, and returns its token.
    pub(crate) fn next_token(&self) -> u64 {
        let grant = self.command("acquire probe --try --best-effort --json");
        serde_json::from_slice::<serde_json::Value>(&grant).unwrap()["fencingToken"].as_u64().unwrap()
    }

    /// `nodes` is how many nodes `kunci dev-cluster` starts with these options.
    fn start_prepared(directory: &Path, options: &str, nodes: u16, prepare: impl Fn(&Path)) -> Self {
        for attempt in 0..TRIES {
            let directory = directory.join(format!("cluster-{attempt}"));
            std::fs::create_dir_all(&directory).unwrap();
            prepare(&directory);
            let base_port = free_base_port();
            let arguments = format!("dev-cluster --data dev {options} --base-port {base_port}");
            let mut cluster = Self::spawn(directory, base_port, nodes, &arguments);
            if cluster.says("Ctrl-C here") {
                return cluster;
            }
            // Somebody else took one of its ports in between.
            eprintln!("a cluster didn't start:\n{}", cluster.words());
        }
        panic!("no cluster after {TRIES} tries");
    }

    fn spawn(directory: PathBuf, base_port: u16, nodes: u16, arguments: &str) -> Self {
        let words = File::options().create(true).append(true).open(directory.join("words")).unwrap();
        // The kernel ends it should this test be killed.
        let process = Command::new("setpriv")
            .args(["--pdeathsig", "KILL", "--", kunci_harness::program()])
            .args(arguments.split(' '))
            .current_dir(&directory)
            .stdin(Stdio::null())
            .stdout(words.try_clone().unwrap())
            .stderr(words)
            .spawn()
            .expect("setpriv is there: it is in the package util-linux");
        Self { process, directory, base_port, nodes }
    }

    /// Waits for these words; false when it ends without them, or takes too long.
    fn says(&mut self, words: &str) -> bool {
        for _ in 0..STEPS_MAX {
            if self.words().contains(words) {
                return true;
            }
            if self.process.try_wait().unwrap().is_some() {
                return false;
            }
            std::thread::sleep(STEP);
        }
        false
    }

    /// All its output.
    pub(crate) fn words(&self) -> String {
        std::fs::read_to_string(self.directory.join("words")).unwrap_or_default()
    }

    /// Where clients reach its nodes, as `--endpoints` takes it.
    pub(crate) fn endpoints(&self) -> Vec<String> {
        (0..self.nodes).map(|node| format!("127.0.0.1:{}", self.base_port + PORTS_EACH * node)).collect()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

fn kunci() -> Command {
    Command::new(kunci_harness::program())
}

/// Returns the standard output.
fn succeed(command: &mut Command) -> Vec<u8> {
    let output = command.stdin(Stdio::null()).output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    output.stdout
}

/// The first of a range of ports that was free a moment ago, below the system's ephemeral ports.
fn free_base_port() -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let start = 12_000 + u16::try_from(std::process::id() % 170).unwrap() * 100;
    let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    let blocks = (0..20).map(|_| start + NEXT.fetch_add(1, Ordering::Relaxed) % 20 * 50);
    let all_free = |base: &u16| {
        let mut block = (0..NODES).flat_map(|node| (0..2).map(move |port| base + PORTS_EACH * node + port));
        block.all(is_free)
    };
    blocks.into_iter().find(all_free).expect("one of twenty blocks of ports is free")
}
