//! Serves kunci's keys to the lock clients of Redis, as `docs/redis.md` describes.
//!
//! `frame` reads a command, `connection` makes a `job` of it, `command` or `script` runs that on a `draft` of the keys, and
//! `decide` turns the draft into a transaction.

mod answer;
mod command;
mod connection;
mod decide;
mod draft;
mod fault;
mod frame;
#[cfg(any(fuzzing, test))]
pub mod fuzzing;
mod job;
mod limits;
mod names;
mod script;
#[cfg(test)]
mod tests;

use crate::{DoorClient, DoorNode};
use connection::{PopTurns, RedisConnection};
use futures::future::BoxFuture;
use kunci_process::BoxedStream;
use script::ScriptCache;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio_util::sync::CancellationToken;

/// The operator's settings for the Redis protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RedisSettings {
    /// Whether `KEYS`, `FLUSHDB` and `FLUSHALL` are served. Test suites need them; they end other clients' locks.
    pub flush: bool,
}

/// Serves the Redis protocol for one node. Its clones share the scripts that clients have loaded.
#[derive(Clone)]
pub struct RedisDoor {
    node: Arc<dyn DoorNode>,
    settings: RedisSettings,
    scripts: Arc<ScriptCache>,
    pop_turns: Arc<PopTurns>,
    connections: Arc<AtomicU64>,
}

impl RedisDoor {
    /// Creates the Redis server for the keys of `node`.
    pub fn new(node: Arc<dyn DoorNode>, settings: RedisSettings) -> Self {
        Self {
            node,
            settings,
            scripts: Arc::default(),
            pop_turns: Arc::default(),
            connections: Arc::default(),
        }
    }

    /// Serves one connection, from its first byte, until it ends. Once `stop` is cancelled, the commands that are being
    /// decided get their answers and the connection is closed.
    pub fn serve(
        &self,
        stream: BoxedStream,
        client: DoorClient,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        Box::pin(RedisConnection::new(self.clone(), stream, client, stop).serve())
    }

    fn next_connection_id(&self) -> u64 {
        self.connections.fetch_add(1, Ordering::Relaxed) + 1
    }
}
