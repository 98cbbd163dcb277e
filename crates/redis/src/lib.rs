//! The door for lock clients of Redis.
//!
//! Owns: RESP, the commands and the scripts, as functions over keys. Never: a socket, or a rule about keys.

use kunci_door::{DoorClient, DoorNode};
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::sync::CancellationToken;

/// What a node's operator chooses about the Redis door.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RedisSettings {
    /// Whether `KEYS`, `FLUSHDB` and `FLUSHALL` are served. Test suites need them; they end other clients' locks.
    pub flush: bool,
}

/// The Redis door of one node. Its clones share the scripts that clients have loaded.
#[derive(Clone)]
pub struct RedisDoor {
    node: Arc<dyn DoorNode>,
    settings: RedisSettings,
}

impl RedisDoor {
    /// A door to the keys of `node`.
    pub fn new(node: Arc<dyn DoorNode>, settings: RedisSettings) -> Self {
        Self { node, settings }
    }

    /// Serves one connection, from its first byte, until it ends or `stop` is cancelled.
    pub async fn serve(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        client: DoorClient,
        stop: CancellationToken,
    ) {
        drop((&self.node, self.settings, stream, client, stop));
    }
}
