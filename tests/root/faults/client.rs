//! Connects the oracle's recording client to real nodes, and runs clients on threads.

use crate::clock::{ms, now_us};
use crate::testbed::address;
use kunci_harness::{HANG, until};
use kunci_oracle::{History, RecordingClient, TestedCluster};
use std::io;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::net::TcpStream;

/// The pause before a failed call is repeated.
const PAUSE_MS: u32 = 100;
/// How often a call is repeated before its outcome stays unknown. The pauses add up to the limit for hangs.
pub(crate) const TRIES: u32 = HANG.as_millis() as u32 / PAUSE_MS;

pub(crate) type Caller = RecordingClient<RealNodes>;

/// The numbers of the nodes that a client asks.
pub(crate) struct RealNodes(Vec<usize>);

pub(crate) fn new_caller(name: u64, nodes: &[usize], history: &History) -> Caller {
    Caller::new(RealNodes(nodes.to_vec()), name, history)
}

/// Runs a future on this thread.
pub(crate) fn block_on<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}

/// Runs a future on a thread of its own.
pub(crate) fn begin<T: Send + 'static>(work: impl AsyncFnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    std::thread::spawn(move || block_on(work()))
}

/// Waits for a thread, and goes on with its panic if it had one.
#[track_caller]
pub(crate) fn join<T>(thread: JoinHandle<T>) -> T {
    until("the client ends", || thread.is_finished());
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

impl TestedCluster for RealNodes {
    type Node = usize;
    type Stream = TcpStream;

    fn nodes(&self) -> Vec<usize> {
        self.0.clone()
    }

    fn number(node: &usize) -> usize {
        *node
    }

    fn address(&self, node: &usize) -> String {
        address(*node).to_string()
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
        ms(PAUSE_MS.min(20 + 15 * turn).into())
    }
}
