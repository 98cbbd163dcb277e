//! Serves kunci's keys to the lock clients of Redis, as `docs/redis.md` describes.
//!
//! `frame` reads a command, `connection` makes a `job` of it, `command` or `script` runs that on a `draft` of the keys, and
//! `decide` turns the draft into a transaction.

mod answer;
mod checksum;
mod clock;
mod command;
mod connection;
mod decide;
mod derived;
mod draft;
mod escape;
mod fault;
mod frame;
#[cfg(any(fuzzing, test))]
pub mod fuzzing;
mod glob;
mod helper;
mod hot;
pub(crate) mod import;
mod job;
mod knowledge;
mod limits;
mod names;
mod number;
mod number_text;
mod permits;
mod polled;
mod redlock;
mod release;
mod script;
mod sentinel;
mod subscribers;
#[cfg(test)]
mod tests;
mod turns;
mod value;

pub use clock::RemoteTime;
pub use helper::{HelperName, is_beside_lock};
pub use permits::{is_list, takes_permit};
pub use sentinel::{RedisMaster, SentinelView};
pub use subscribers::{SubscriberReport, Subscribers};
pub use value::{adds_member, has_members};

use crate::{Keys, ProtocolClient, ProtocolNode, ProtocolResult};
use clock::DayClock;
use connection::RedisConnection;
use decide::{Decided, WaitingJobs};
use futures::future::BoxFuture;
use glob::Glob;
use hot::HotNames;
use kunci_core::key::ValueTag;
use kunci_process::BoxedStream;
use kunci_types::{NodeId, ResourceName, Revision};
use polled::PolledKeys;
use script::ScriptCache;
use sentinel::Sentinel;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use turns::Turns;

/// The node that serves a Redis client.
pub trait RedisNode: ProtocolNode {
    /// The time since 1970 that the wall clocks of a majority of the members have reached.
    ///
    /// # Errors
    /// When too few of them answer.
    fn wall_time(&self) -> BoxFuture<'_, ProtocolResult<Duration>>;

    /// Whether one of these names has got, changed or lost a key or a lease after the revision beside it, by this node's events up
    /// to `until`. It is also true if the node can't tell. The caller must have the right to read the names.
    fn has_changed<'a>(
        &'a self,
        after: &'a BTreeMap<ResourceName, Revision>,
        until: Revision,
    ) -> BoxFuture<'a, bool>;
}

/// The operator's settings for the Redis protocol.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RedisSettings {
    /// Whether `FLUSHDB`, `FLUSHALL` and `SCRIPT FLUSH` are served. Test suites need them; they end other clients' locks.
    pub flush: bool,
    /// The keys for which this node answers as one of Redlock's servers.
    pub redlock_keys: KeyPatterns,
    /// The names that `SENTINEL MASTERS` lists.
    pub master_names: Vec<String>,
    /// How many connections may keep using this node as a sentinel without authenticating.
    pub anonymous_listeners_max: usize,
}

/// Patterns of Redis keys, such as `locks:*`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyPatterns(Vec<Glob>);

impl KeyPatterns {
    /// Reads patterns that are separated by commas; `None` if one is longer than any key.
    pub fn parse(text: &str) -> Option<Self> {
        let patterns = text.split(',').map(str::trim).filter(|pattern| !pattern.is_empty());
        patterns.map(|pattern| Glob::parse(&pattern.to_owned().into()).ok()).collect::<Option<_>>().map(Self)
    }
}

/// Serves the Redis protocol for one node. Clones share their state.
#[derive(Clone)]
pub struct RedisServer(Arc<RedisParts>);

/// What the connections of one node share.
pub struct RedisParts {
    node: Arc<dyn RedisNode>,
    clock: DayClock,
    sentinel: Sentinel,
    settings: RedisSettings,
    scripts: Arc<ScriptCache>,
    subscribers: Arc<Subscribers>,
    /// For clients that wait for an element. A push wakes them all, and the later ones then see that it is gone.
    pop_turns: Turns,
    hot: HotNames<WaitingJobs, Box<Decided>>,
    polled: PolledKeys,
    own_tag: OnceLock<ValueTag>,
    connections: AtomicU64,
}

impl Deref for RedisServer {
    type Target = RedisParts;

    fn deref(&self) -> &RedisParts {
        &self.0
    }
}

impl RedisServer {
    /// Creates the Redis server for the keys of `node`. The caller must pass reports between `subscribers` and those of the other
    /// members.
    pub fn new(node: Arc<dyn RedisNode>, settings: RedisSettings, subscribers: Arc<Subscribers>) -> Self {
        Self(Arc::new(RedisParts {
            node,
            clock: DayClock::default(),
            sentinel: Sentinel::new(&settings),
            settings,
            scripts: Arc::default(),
            subscribers,
            pop_turns: Turns::default(),
            hot: HotNames::default(),
            polled: PolledKeys::default(),
            own_tag: OnceLock::new(),
            connections: AtomicU64::default(),
        }))
    }

    /// Serves one connection, from its first byte, until it ends. Once `stop` is cancelled, the commands that are being
    /// decided get their answers and the connection is closed.
    pub fn serve(
        &self,
        stream: BoxedStream,
        client: ProtocolClient,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        Box::pin(RedisConnection::new(self.clone(), stream, client, stop).serve())
    }

    /// Takes note that this node is a member of a cluster. Until then it isn't a sentinel.
    pub fn set_node_id(&self, id: NodeId) {
        self.sentinel.node_id.get_or_init(|| id);
    }

    /// Takes note of who leads. Without a quorum the connections are closed, so that their clients look for another node.
    pub fn set_view(&self, view: SentinelView) {
        self.sentinel.view.send_replace(view);
    }

    /// This node in the tag of a value; `None` until the node belongs to a cluster, and a client has been admitted.
    fn own_tag(&self, keys: &dyn Keys) -> Option<ValueTag> {
        if self.own_tag.get().is_none() {
            let id = keys.cluster_ids()?.node_id;
            self.own_tag.get_or_init(|| ValueTag::node(id));
        }
        self.own_tag.get().copied()
    }

    fn next_connection_id(&self) -> u64 {
        self.connections.fetch_add(1, Ordering::Relaxed) + 1
    }
}
