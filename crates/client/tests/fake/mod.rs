//! A cluster in memory: nodes that speak the native protocol, with faults that a test sets. On tokio's paused clock an
//! hour takes no time.

#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test helper fails by panicking")]

mod cells;
mod node;
mod table;

use futures::future::BoxFuture;
use kunci_api::wire::native::{AnnouncedLeader, Op, OwningCell, Request};
use kunci_client::{Client, ClientBuilder};
use kunci_process::{Host, Process, SimulatedNetwork, Stream};
use node::serve;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use table::Table;
use tokio::sync::broadcast;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

pub(crate) use cells::FakeCells;

pub(crate) const A: &str = "a:1";
pub(crate) const B: &str = "b:1";
pub(crate) const C: &str = "c:1";

/// The state of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NodeCondition {
    /// It serves.
    Fine,
    /// Nothing listens there.
    Refused,
    /// Its name can't be resolved.
    Unnamed,
    /// It refuses every line with this code, even a hello.
    Rejects(&'static str),
    /// New connections are never made, and existing ones carry nothing.
    Blackhole,
    /// It accepts and says nothing, as a stopped process does.
    Mute,
    /// It points to the leader.
    Follows(&'static str),
    /// It refuses everything with this code.
    Refuses(&'static str),
    /// It refuses everything with this code, after some time.
    Hesitates(&'static str, Duration),
}

/// A fault that a test injects into one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestFault {
    /// The connection breaks before anything is applied.
    Cut,
    /// Applied; the connection breaks instead of an answer.
    AnswerLost,
    /// Applied; no answer ever comes.
    AnswerSwallowed,
    /// Refused with this code, not applied.
    Refused(&'static str),
    /// The answer takes this long.
    Slow(Duration),
    /// Granted; the report that an operator has ended the lease overtakes the answer.
    ForcedAtOnce,
}

/// A request that reached a node.
#[derive(Clone, Debug)]
pub(crate) struct ReceivedRequest {
    pub(crate) when: Instant,
    pub(crate) node: String,
    pub(crate) request: Request,
}

pub(crate) struct Fixture {
    pub(crate) table: Table,
    pub(crate) weather: BTreeMap<String, NodeCondition>,
    /// For each node, the tokens that break its open connections.
    pub(crate) connections: BTreeMap<String, Vec<CancellationToken>>,
    pub(crate) connects: BTreeMap<String, usize>,
    pub(crate) fates: VecDeque<(Op, RequestFault)>,
    pub(crate) seen: Vec<ReceivedRequest>,
    pub(crate) cluster: String,
    pub(crate) federation: Option<String>,
    /// The owner of each namespace, as far as this cell knows.
    pub(crate) owners: BTreeMap<String, OwningCell>,
    /// Whether acquires are refused with `moving`.
    pub(crate) is_draining: bool,
    /// The addresses that a node names after its welcome.
    pub(crate) members: Vec<String>,
    /// Each message makes a node announce a leader on its open connections.
    announcements: broadcast::Sender<(&'static str, AnnouncedLeader)>,
    /// The replication mode that a welcome names.
    pub(crate) replication_mode: Option<String>,
    /// The access token without which a hello is refused.
    pub(crate) access_token: Option<&'static str>,
    /// Connections are closed by their server after this much time.
    pub(crate) closes_after: Option<Duration>,
    /// The delay of every answer.
    pub(crate) delay: Duration,
    /// Whether renewals of locks that `me` holds get lost.
    pub(crate) renewals_vanish: bool,
}

/// The cluster. A clone is another handle to the same cluster.
#[derive(Clone)]
pub(crate) struct Fake(pub(crate) Arc<Mutex<Fixture>>);

impl std::fmt::Debug for Fake {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Fake")
    }
}

impl Fake {
    /// Nodes A, B and C; A leads.
    pub(crate) fn three() -> Self {
        let fake = Self::with(&[A, B, C]);
        fake.weather(B, NodeCondition::Follows(A));
        fake.weather(C, NodeCondition::Follows(A));
        fake
    }

    /// A node alone.
    pub(crate) fn one() -> Self {
        Self::with(&[A])
    }

    fn with(nodes: &[&str]) -> Self {
        let weather = nodes.iter().map(|node| ((*node).to_owned(), NodeCondition::Fine)).collect();
        Self(Arc::new(Mutex::new(Fixture {
            table: Table::default(),
            weather,
            connections: BTreeMap::new(),
            connects: BTreeMap::new(),
            fates: VecDeque::new(),
            seen: Vec::new(),
            cluster: "one".to_owned(),
            federation: None,
            owners: BTreeMap::new(),
            is_draining: false,
            members: Vec::new(),
            announcements: broadcast::Sender::new(16),
            replication_mode: None,
            access_token: None,
            closes_after: None,
            delay: Duration::ZERO,
            renewals_vanish: false,
        })))
    }

    pub(crate) fn fixture(&self) -> MutexGuard<'_, Fixture> {
        self.0.lock().unwrap()
    }

    pub(crate) fn weather(&self, node: &str, weather: NodeCondition) {
        self.fixture().weather.insert(node.to_owned(), weather);
    }

    pub(crate) fn all(&self, weather: &NodeCondition) {
        for node in [A, B, C] {
            if self.fixture().weather.contains_key(node) {
                self.weather(node, weather.clone());
            }
        }
    }

    /// `node` leads, and the others point to it.
    pub(crate) fn lead(&self, node: &'static str) {
        for other in [A, B, C] {
            let weather = if other == node { NodeCondition::Fine } else { NodeCondition::Follows(node) };
            self.weather(other, weather);
        }
    }

    /// These nodes announce a leader, even if they are mute. Returns when the client has read it.
    pub(crate) async fn announce(&self, nodes: &[&'static str], address: &str, term: u64) {
        for node in nodes {
            let leader = AnnouncedLeader { address: address.to_owned(), term, is_here: *node == address };
            self.fixture().announcements.send((node, leader)).unwrap();
        }
        sleep(Duration::from_millis(1)).await;
    }

    /// Breaks every connection to a node.
    pub(crate) fn cut(&self, node: &str) {
        for connection in self.fixture().connections.remove(node).unwrap_or_default() {
            connection.cancel();
        }
    }

    pub(crate) fn cut_all(&self) {
        for node in [A, B, C] {
            self.cut(node);
        }
    }

    /// The node's process dies.
    pub(crate) fn kill(&self, node: &str) {
        self.weather(node, NodeCondition::Refused);
        self.cut(node);
    }

    /// Injects a fault into the next request of this kind.
    pub(crate) fn next(&self, op: Op, fate: RequestFault) {
        self.fixture().fates.push_back((op, fate));
    }

    /// A process that reaches this cluster, and whose boot clock follows the runtime's clock.
    pub(crate) fn process(&self) -> Process {
        Host::default().with_network(self.clone()).start("client")
    }

    pub(crate) fn builder(&self) -> ClientBuilder {
        self.process().enter(Client::builder)
    }

    pub(crate) async fn client(&self) -> Client {
        let nodes: Vec<String> = self.fixture().weather.keys().cloned().collect();
        self.builder().owner("me").connect(nodes).await.unwrap()
    }

    pub(crate) fn holder(&self, resource: &str) -> Option<String> {
        self.fixture().table.holder(resource)
    }

    /// Another client acquires the resource and keeps it for this long.
    pub(crate) fn taken_by_another(&self, resource: &str, ttl: Duration) {
        Table::take(&self.0, resource, "another", ttl);
    }

    /// Ends the current lease.
    pub(crate) fn end(&self, resource: &str, how: &'static str) {
        self.fixture().table.end(resource, how);
    }

    pub(crate) fn waiters(&self, resource: &str) -> Vec<String> {
        self.fixture().table.waiters(resource)
    }

    /// How many requests of that kind were seen.
    pub(crate) fn count(&self, op: Op) -> usize {
        self.fixture().seen.iter().filter(|seen| seen.request.subject().op == op).count()
    }

    /// The ids of the acquires that were seen.
    pub(crate) fn request_ids(&self) -> BTreeSet<String> {
        let id = |seen: &ReceivedRequest| match &seen.request {
            Request::Acquire(acquire) => acquire.request_id.as_ref().map(ToString::to_string),
            _ => None,
        };
        self.fixture().seen.iter().filter_map(id).collect()
    }

    /// How many connections were made.
    pub(crate) fn connects(&self) -> usize {
        self.fixture().connects.values().sum()
    }

    /// Waits until `is_so` returns true.
    pub(crate) async fn until(&self, what: &str, is_so: impl Fn(&Self) -> bool) {
        let waiting = async {
            while !is_so(self) {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(Duration::from_secs(120), waiting).await.unwrap_or_else(|_| panic!("never: {what}"));
    }
}

impl SimulatedNetwork for Fake {
    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async move {
            let weather = {
                let mut fixture = self.fixture();
                *fixture.connects.entry(address.to_owned()).or_default() += 1;
                fixture.weather.get(address).cloned().unwrap_or(NodeCondition::Refused)
            };
            match weather {
                NodeCondition::Refused => return Err(io::ErrorKind::ConnectionRefused.into()),
                NodeCondition::Unnamed => {
                    return Err(io::Error::other("failed to lookup address information"));
                }
                NodeCondition::Blackhole => std::future::pending::<()>().await,
                _ => {}
            }
            let (ours, theirs) = tokio::io::duplex(64 * 1024);
            let cut = CancellationToken::new();
            let mut fixture = self.fixture();
            fixture.connections.entry(address.to_owned()).or_default().push(cut.clone());
            if let Some(after) = fixture.closes_after {
                let cut = cut.clone();
                tokio::spawn(async move {
                    sleep(after).await;
                    cut.cancel();
                });
            }
            drop(fixture);
            let (fake, node) = (self.clone(), address.to_owned());
            tokio::spawn(async move { cut.run_until_cancelled(serve(fake, node, theirs)).await });
            Ok(Stream::simulated(ours, None))
        })
    }
}
