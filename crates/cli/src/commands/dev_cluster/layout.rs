//! Assigns each node of a dev-cluster its directory and ports, and checks that an existing `DIR` fits the options.

use super::args::DevClusterArgs;
use crate::exit::{Exit, Failure};
use kunci_server::config::PEERS_MAX;
use kunci_server::protocols::EnabledProtocols;
use kunci_types::ReplicationMode;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

/// The distance between the ports of two nodes.
const PORTS_EACH: u16 = 10;
/// The file in `DIR` with the first port of its nodes.
const BASE_PORT: &str = "base-port";
/// The file in `DIR` with the size of its federation, if it has one.
const CELLS: &str = "cells";
/// Bytes of a log that are shown when a node doesn't start.
const LOG_END_BYTES: usize = 2_000;

/// All nodes.
#[derive(Debug)]
pub(super) struct Layout {
    /// `DIR`.
    pub(super) directory: PathBuf,
    base_port: u16,
    replication: ReplicationMode,
    nodes: Vec<NodeLayout>,
    nodes_per_cell: usize,
}

#[derive(Debug)]
pub(super) struct NodeLayout {
    /// Its number, from 0.
    pub(super) index: usize,
    directory: PathBuf,
    port: u16,
    /// The protocols that its clients may speak.
    pub(super) protocols: EnabledProtocols,
    /// Whether its Redis clients may delete all keys.
    pub(super) redis_flush: bool,
    /// The Redis keys for which it answers as one of Redlock's servers.
    pub(super) redis_redlock: Option<String>,
    /// The master names that it lists as a Redis sentinel.
    pub(super) redis_service_names: Option<String>,
}

impl NodeLayout {
    /// Where clients connect to.
    pub(super) fn address(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.port))
    }

    /// Where the other members connect to.
    pub(super) fn peer(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.port.saturating_add(1)))
    }

    /// Its data directory. It is apart from pid and log, so that it holds only the node's data.
    pub(super) fn data(&self) -> PathBuf {
        self.directory.join("data")
    }

    /// The file with its process id, while it runs.
    pub(super) fn pid_file(&self) -> PathBuf {
        self.directory.join("pid")
    }

    pub(super) fn log(&self) -> PathBuf {
        self.directory.join("log")
    }

    /// The last lines of its log.
    pub(super) fn log_end(&self) -> String {
        let bytes = std::fs::read(self.log()).unwrap_or_default();
        let end = &bytes[bytes.len().saturating_sub(LOG_END_BYTES)..];
        let text = String::from_utf8_lossy(end);
        text.lines().last().unwrap_or("its log is empty").to_owned()
    }
}

impl Layout {
    /// Lays out the nodes.
    pub(super) fn new(args: &DevClusterArgs) -> Result<Self, Failure> {
        let count = args.nodes * args.cells;
        let last = u32::from(args.base_port) + u32::from(PORTS_EACH * (count - 1)) + 1;
        if last > u32::from(u16::MAX) {
            return Err(Failure::usage(format!(
                "--base-port {}: {count} nodes would need ports up to {last}; use a smaller one",
                args.base_port
            )));
        }
        if args.replication == ReplicationMode::Priority
            && !(2..=PEERS_MAX).contains(&usize::from(args.nodes))
        {
            let text = format!("--nodes {}: a priority cluster has 2 to {PEERS_MAX} nodes", args.nodes);
            return Err(Failure::usage(text));
        }
        if args.replication == ReplicationMode::Priority && args.cells > 1 {
            let text = format!(
                "--cells {}: a cell is a quorum cluster; leave out --replication priority",
                args.cells
            );
            return Err(Failure::usage(text));
        }
        let node = |index: u16| NodeLayout {
            index: usize::from(index),
            directory: args.data.join(format!("node-{index}")),
            port: args.base_port + PORTS_EACH * index,
            protocols: args.protocols,
            redis_flush: args.redis_flush,
            redis_redlock: args.redis_redlock.clone(),
            redis_service_names: args.redis_service_names.clone(),
        };
        Ok(Self {
            directory: args.data.clone(),
            base_port: args.base_port,
            replication: args.replication,
            nodes: (0..count).map(node).collect(),
            nodes_per_cell: usize::from(args.nodes),
        })
    }

    /// Every node, in order.
    pub(super) fn nodes(&self) -> &[NodeLayout] {
        &self.nodes
    }

    /// The nodes of each cell, in order. A lone cluster counts as one cell.
    pub(super) fn cells(&self) -> std::slice::Chunks<'_, NodeLayout> {
        self.nodes.chunks(self.nodes_per_cell)
    }

    /// The arguments of `kunci server` that set the replication mode.
    pub(super) fn replication_arguments(&self) -> Vec<String> {
        let peers: Vec<_> = self.nodes.iter().map(|node| node.peer().to_string()).collect();
        let peers =
            (self.replication == ReplicationMode::Priority).then(|| format!("--peers={}", peers.join(",")));
        [format!("--replication={}", self.replication.as_str())].into_iter().chain(peers).collect()
    }

    pub(super) fn node(&self, index: usize) -> Option<&NodeLayout> {
        self.nodes.get(index)
    }

    /// Checks that ports and directory can be used, and makes the directories.
    pub(super) fn prepare(&self) -> Result<(), Failure> {
        self.check_earlier_life()?;
        for node in &self.nodes {
            for (what, address) in [("clients", node.address()), ("peers", node.peer())] {
                TcpListener::bind(address).map_err(|error| {
                    Failure::new(
                        Exit::Refused,
                        format!(
                            "port {} is needed for the {what} of node-{} and can't be had ({error}); end what listens \
                             there, or choose another --base-port",
                            address.port(),
                            node.index
                        ),
                    )
                })?;
            }
        }
        for node in &self.nodes {
            std::fs::create_dir_all(&node.directory)
                .map_err(|error| cannot("make", &node.directory, &error))?;
        }
        if self.cells().len() > 1 {
            self.write_note(CELLS, &self.cells_note(self.cells().len()))?;
        }
        self.write_note(BASE_PORT, &self.base_port.to_string())
    }

    /// An earlier cluster in `DIR` runs on only with the same ports and at least as many nodes: its members know each
    /// other by their ports, and it misses each one that isn't started.
    fn check_earlier_life(&self) -> Result<(), Failure> {
        let Some(earlier) = self.read_note(BASE_PORT)? else { return Ok(()) };
        let directory = self.directory.display();
        if earlier != self.base_port.to_string() {
            return Err(Failure::new(
                Exit::Refused,
                format!(
                    "the cluster in {directory} was made with --base-port {earlier}, and its members know each other by \
                     those ports; use it again, or another --data"
                ),
            ));
        }
        if let Some(note) = self.read_note(CELLS)? {
            return self.check_earlier_cells(&note);
        }
        let is_there = |index: &usize| self.directory.join(format!("node-{index}")).exists();
        match (self.nodes_per_cell..9).rev().find(is_there) {
            None => Ok(()),
            Some(last) => Err(Failure::new(
                Exit::Refused,
                format!(
                    "the cluster in {directory} has {} nodes; start as many with --nodes {}, or choose another --data",
                    last + 1,
                    last + 1
                ),
            )),
        }
    }

    /// An earlier federation in `DIR` may get more cells. Another size of a cell would give nodes the data of other cells.
    fn check_earlier_cells(&self, note: &str) -> Result<(), Failure> {
        let fits = |cells| note == self.cells_note(cells);
        if (2..=self.cells().len()).any(fits) {
            return Ok(());
        }
        let text = format!(
            "the federation in {} was made with {note}; use that again, or another --data",
            self.directory.display()
        );
        Err(Failure::new(Exit::Refused, text))
    }

    fn cells_note(&self, cells: usize) -> String {
        format!("--cells {cells} --nodes {}", self.nodes_per_cell)
    }

    fn read_note(&self, name: &str) -> Result<Option<String>, Failure> {
        let note = self.directory.join(name);
        match std::fs::read_to_string(&note) {
            Ok(text) => Ok(Some(text.trim().to_owned())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(cannot("read", &note, &error)),
        }
    }

    fn write_note(&self, name: &str, text: &str) -> Result<(), Failure> {
        let note = self.directory.join(name);
        std::fs::write(&note, format!("{text}\n")).map_err(|error| cannot("write", &note, &error))
    }
}

/// The name of the cell with this number.
pub(super) fn cell_name(number: usize) -> String {
    if number == 0 { "root".to_owned() } else { format!("cell-{number}") }
}

/// The client addresses of these nodes, with commas between them.
pub(super) fn addresses(nodes: &[NodeLayout]) -> String {
    nodes.iter().map(|node| node.address().to_string()).collect::<Vec<_>>().join(",")
}

fn cannot(action: &str, path: &Path, error: &std::io::Error) -> Failure {
    Failure::new(
        Exit::Refused,
        format!("{action} {}: {error}; name a directory to write to with --data", path.display()),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(directory: &Path, nodes: u16, base_port: u16) -> Result<Layout, Failure> {
        Layout::new(&DevClusterArgs {
            replication: ReplicationMode::Quorum,
            nodes,
            cells: 1,
            data: directory.to_owned(),
            base_port,
            protocols: EnabledProtocols::default(),
            redis_flush: false,
            redis_redlock: None,
            redis_service_names: None,
        })
    }

    #[test]
    fn node_i_has_the_base_port_and_ten_times_i() {
        let layout = layout(Path::new("d"), 3, 7400).unwrap();

        let last = layout.node(2).unwrap();
        assert_eq!((last.address().port(), last.peer().port()), (7420, 7421));
        assert_eq!(last.pid_file(), Path::new("d/node-2/pid"));
        assert_eq!(last.data(), Path::new("d/node-2/data"));
    }

    #[test]
    fn ports_beyond_the_last_are_refused() {
        let text = layout(Path::new("d"), 9, 65_500).unwrap_err().text;
        assert!(text.contains("--base-port 65500") && text.contains("65581"), "{text}");
    }

    #[test]
    fn a_directory_of_another_cluster_is_refused_with_what_would_fit() {
        let directory = kunci_harness::tempdir();
        std::fs::write(directory.path().join(BASE_PORT), "7400\n").unwrap();
        for index in 0..5 {
            std::fs::create_dir(directory.path().join(format!("node-{index}"))).unwrap();
        }
        let said = |nodes, port| layout(directory.path(), nodes, port).unwrap().check_earlier_life();

        assert!(said(3, 7500).unwrap_err().text.contains("--base-port 7400"));
        assert!(said(3, 7400).unwrap_err().text.contains("--nodes 5"));
        assert!(said(5, 7400).is_ok());
    }
}
