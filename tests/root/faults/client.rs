//! Connects the oracle's recording client to real nodes.

use crate::clock::now_us;
use kunci_oracle::{History, RecordingClient, TestedCluster, call_unrecorded};
use serde_json::Value;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;

pub(crate) type Caller = RecordingClient<RealNodes>;

/// The addresses of the nodes, which are numbered from 1.
pub(crate) struct RealNodes(Vec<SocketAddr>);

pub(crate) fn new_caller(name: u64, addresses: &[SocketAddr], history: &History) -> Caller {
    Caller::new(RealNodes(addresses.to_vec()), name, history)
}

/// Makes one call that isn't recorded in any history.
pub(crate) async fn ask_node(
    address: SocketAddr,
    method: &'static str,
    path: &str,
    body: Option<&Value>,
) -> Option<(u16, Value)> {
    let nodes = RealNodes(vec![address]);
    // Changes of the members and hand-overs may take a while.
    let answer =
        timeout(Duration::from_secs(8), call_unrecorded(&nodes, &1, method, path, body)).await.ok()??;
    Some((answer.status, answer.body))
}

impl TestedCluster for RealNodes {
    type Node = usize;
    type Stream = TcpStream;

    fn nodes(&self) -> Vec<usize> {
        (1..=self.0.len()).collect()
    }

    fn number(node: &usize) -> usize {
        *node
    }

    fn address(&self, node: &usize) -> String {
        self.0[node - 1].to_string()
    }

    async fn connect(&self, address: &str) -> io::Result<TcpStream> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }

    fn now_us(&self) -> u64 {
        now_us()
    }

    fn pause_after(turn: u32) -> Duration {
        Duration::from_millis(u64::from(20 + 15 * turn.min(10)))
    }
}
