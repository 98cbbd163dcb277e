//! Starts, measures and stops the server processes of a system.
//!
//! Only processes that were started here are signalled, and they end with the benchmark.

use crate::usage::Usage;
use crate::zones::Zones;
use anyhow::{Context, bail};
use kunci_harness::node::Node;
use kunci_harness::{Cluster, free_port};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// Where three nodes run.
#[derive(Clone, Copy)]
pub(crate) struct Site<'a> {
    /// For their data and logs.
    pub(crate) directory: &'a Path,
    /// Without zones they run on loopback, and on any processor.
    pub(crate) zones: Option<&'a Zones>,
}

impl Site<'_> {
    /// Where each node listens for clients, and where for the other nodes.
    pub(crate) fn addresses(self) -> [[SocketAddr; 3]; 2] {
        [free_ports(), free_ports()]
            .map(|ports| std::array::from_fn(|node| (self.host(node), ports[node]).into()))
    }

    pub(crate) fn host(self, node: usize) -> Ipv4Addr {
        self.zones.map_or(Ipv4Addr::LOCALHOST, |_| Zones::address(node))
    }

    /// The words before a node's program.
    pub(crate) fn wrapper(self, node: usize) -> Vec<OsString> {
        self.zones.map(|zones| zones.wrapper(node)).unwrap_or_default()
    }
}

/// Some processes, and what they used.
#[derive(Default)]
pub(crate) struct Servers {
    pids: Vec<u32>,
    /// Those that were started here. Dropping one kills it.
    started: Vec<Node>,
}

impl Servers {
    /// The nodes of a cluster, which has to live as long as this does.
    pub(crate) fn of(cluster: &Cluster) -> Self {
        Self { pids: (0..cluster.size()).map(|node| cluster.node(node).pid()).collect(), started: Vec::new() }
    }

    /// Starts one more; what it prints goes to `log`.
    pub(crate) fn start(&mut self, command: &mut Command, address: SocketAddr, log: &Path) {
        let node = Node::start(command, address, log);
        self.pids.push(node.pid());
        self.started.push(node);
    }

    /// What they have used so far.
    pub(crate) fn usage(&self) -> anyhow::Result<Usage> {
        Usage::of(self.pids.iter().copied())
    }

    /// Sends KILL or STOP to one, and returns when it runs no more.
    pub(crate) fn halt(&self, place: usize, signal: Signal) -> anyhow::Result<()> {
        kill_process(self.process(place)?, signal).context("signal it")?;
        let halted = WaitIdOptions::EXITED | WaitIdOptions::STOPPED | WaitIdOptions::NOWAIT;
        waitid(WaitId::Pid(self.process(place)?), halted).context("wait for it").map(drop)
    }

    /// Asks one to stop, as a supervisor does.
    pub(crate) fn terminate(&self, place: usize) -> anyhow::Result<()> {
        kill_process(self.process(place)?, Signal::TERM).context("send it TERM")
    }

    fn process(&self, place: usize) -> anyhow::Result<Pid> {
        self.pids
            .get(place)
            .and_then(|id| Pid::from_raw(id.cast_signed()))
            .context("there is no such process")
    }
}

/// Shows the end of each log in a directory that is about to be removed.
pub(crate) fn show_last_words(directory: &Path) {
    let files = std::fs::read_dir(directory).into_iter().flatten().flatten().map(|file| file.path());
    for log in files.filter(|file| file.extension().is_some_and(|extension| extension == "log")) {
        let said = std::fs::read_to_string(&log).unwrap_or_default();
        for line in said.lines().skip(said.lines().count().saturating_sub(5)) {
            eprintln!("{}: {line}", log.file_name().unwrap_or_default().display());
        }
    }
}

/// A free port for each of three nodes.
pub(crate) fn free_ports() -> [u16; 3] {
    std::array::from_fn(|_| free_port())
}

/// Retries for up to 60 s, because a server that was just started isn't ready at once.
pub(crate) async fn until<T, F>(what: &str, mut attempt: impl FnMut() -> F) -> anyhow::Result<T>
where
    F: Future<Output = anyhow::Result<T>>,
{
    let begun = tokio::time::Instant::now();
    loop {
        match tokio::time::timeout(Duration::from_secs(5), attempt()).await {
            Ok(Ok(done)) => return Ok(done),
            Ok(Err(error)) if begun.elapsed() > Duration::from_secs(60) => {
                return Err(error.context(format!("{what}, in vain for 60 s")));
            }
            Err(_) if begun.elapsed() > Duration::from_secs(60) => bail!("{what}: no answer for 60 s"),
            Ok(Err(_)) | Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}
