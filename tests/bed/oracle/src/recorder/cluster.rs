//! What differs for a recording client between the simulator and real processes.

use crate::history::{RecordedAnswer, RecordedCall};
use http::request;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};

/// A cluster under test, as one client reaches it.
pub trait TestedCluster {
    /// What names a node.
    type Node: Clone + Default + Ord;
    /// A connection, which closes when it is dropped.
    type Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static;

    /// The nodes that clients may use now, in ascending order.
    fn nodes(&self) -> Vec<Self::Node>;

    /// How the history names the node.
    fn number(node: &Self::Node) -> usize;

    /// The `host:port` at which the node serves clients.
    fn address(&self, node: &Self::Node) -> String;

    /// The caller limits how long this takes.
    fn connect(&self, address: &str) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// The clock that all clients of a history share.
    fn now_us(&self) -> u64;

    /// The pause after the failed attempt with this number, counted from 0.
    fn pause_after(turn: u32) -> Duration;

    /// By default a client has no credentials.
    fn add_credentials(&self, request: request::Builder) -> request::Builder {
        request
    }

    /// Whether the client takes this answer as final, although another attempt might get a different one.
    fn gives_up(&self, _answer: &RecordedAnswer, _turn: u32) -> bool {
        false
    }

    /// Gets each call before it is added to the history.
    fn count_call(&self, _call: &RecordedCall) {}
}
