//! Runs the connections of Redis, etcd and ZooKeeper clients, limits their number, and waits a limited time for them when the
//! node stops.

use super::events::dispatch;
use super::keys::RoutedNode;
use super::sentinel::report_leaders;
use super::stream::ForeignStream;
use super::watchers::KeyWatchers;
use crate::metrics::{ForeignMeasures, ProtocolMeasures};
use crate::net::accept::AcceptLoop;
use crate::net::streams::{ClientStream, close};
use crate::net::unserved::{self, Unserved};
use crate::protocols::{ClientProtocol, ProtocolSettings};
use crate::routing::KeyRoute;
use futures::future::BoxFuture;
use kunci_api::wire::import::OldSystem;
use kunci_compat::ProtocolClient;
use kunci_compat::etcd::EtcdServer;
use kunci_compat::redis::{RedisServer, RedisSettings};
use kunci_compat::zookeeper::{TreeWatchers, ZooKeeperServer};
use kunci_process::fair::Accounts;
use kunci_process::{BoxedStream, LogThrottle, MemoryBudget, SharedSlots};
use kunci_types::ClientAddress;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// How long a stop waits for answers that are in progress.
const DRAIN_WITHIN: Duration = Duration::from_secs(5);
/// What an open connection takes, with its buffers and the small requests that are never refused.
const REDIS_CONNECTION_BYTES: usize = 24 << 10;
const ETCD_CONNECTION_BYTES: usize = 48 << 10;
const ZOOKEEPER_CONNECTION_BYTES: usize = 24 << 10;

/// The servers for Redis, etcd and ZooKeeper, if they are enabled.
pub(crate) struct ForeignServers {
    redis: Option<ForeignServer<RedisServer>>,
    etcd: Option<ForeignServer<EtcdServer>>,
    zookeeper: Option<ForeignServer<ZooKeeperServer>>,
    tree_watchers: Arc<TreeWatchers>,
    route: KeyRoute,
    watchers: Arc<KeyWatchers>,
}

/// The server of one enabled protocol.
struct ForeignServer<D> {
    system: OldSystem,
    route: KeyRoute,
    handler: Arc<D>,
    /// One for each open connection.
    connections: Arc<SharedSlots>,
    measures: Arc<ProtocolMeasures>,
}

impl ForeignServers {
    /// Creates the servers that the settings enable. Requests go to the leader by `route`.
    pub(crate) fn new(settings: &ProtocolSettings, route: KeyRoute, memory: &Arc<MemoryBudget>) -> Self {
        let watchers = KeyWatchers::new(settings.watches_max, Arc::clone(memory));
        let node = |system, measures| RoutedNode::new(system, route.clone(), Arc::clone(&watchers), measures);
        let redis = settings.open.has(ClientProtocol::Redis).then(|| {
            ForeignServer::new(OldSystem::Redis, &route, settings.redis_connections_max, |measures| {
                let own = RedisSettings {
                    flush: settings.redis_flush,
                    redlock_keys: settings.redis_redlock.clone(),
                    master_names: settings.redis_master_names.clone(),
                    anonymous_listeners_max: settings.redis_connections_max / 4,
                };
                RedisServer::new(node(OldSystem::Redis, measures), own, route.subscribers())
            })
        });
        let etcd = settings.open.has(ClientProtocol::Etcd).then(|| {
            ForeignServer::new(OldSystem::Etcd, &route, settings.etcd_connections_max, |measures| {
                EtcdServer::new(node(OldSystem::Etcd, measures))
            })
        });
        let tree_watchers = TreeWatchers::new(watchers.places());
        let zookeeper = settings.open.has(ClientProtocol::ZooKeeper).then(|| {
            ForeignServer::new(OldSystem::ZooKeeper, &route, settings.zookeeper_connections_max, |measures| {
                ZooKeeperServer::new(node(OldSystem::ZooKeeper, measures), Arc::clone(&tree_watchers))
                    .with_local_reads(settings.zookeeper_local_reads)
            })
        });
        Self { redis, etcd, zookeeper, tree_watchers, route, watchers }
    }

    /// The etcd server, for the paths of its gateway.
    pub(crate) fn gateway(&self) -> Option<Arc<EtcdServer>> {
        self.etcd.as_ref().map(|server| Arc::clone(&server.handler))
    }

    /// The measurements of the servers, for `/metrics`.
    pub(crate) fn measures(&self) -> ForeignMeasures {
        ForeignMeasures {
            redis: self.redis.as_ref().map(|server| Arc::clone(&server.measures)),
            etcd: self.etcd.as_ref().map(|server| Arc::clone(&server.measures)),
            zookeeper: self.zookeeper.as_ref().map(|server| Arc::clone(&server.measures)),
            watches: self.watchers.places(),
        }
    }

    /// How many connections the servers may have together.
    pub(crate) fn connections_max(&self) -> usize {
        let ForeignMeasures { redis, etcd, zookeeper, .. } = self.measures();
        [redis, etcd, zookeeper]
            .iter()
            .flatten()
            .map(|server| server.connections_max())
            .fold(0, usize::saturating_add)
    }

    /// Serves the connections of each protocol until they end, which `stop` announces. Then it sends the responses that
    /// are in progress.
    pub(crate) async fn serve<S: ClientStream>(
        &self,
        [redis, etcd, zookeeper]: [mpsc::Receiver<S>; 3],
        accounts: &Arc<Accounts>,
        stop: CancellationToken,
    ) {
        if self.redis.is_none() && self.etcd.is_none() && self.zookeeper.is_none() {
            return;
        }
        let redis = async {
            let Some(server) = &self.redis else { return };
            kunci_process::spawn(self.route.clone().report_subscribers());
            kunci_process::spawn(report_leaders(self.route.clone(), RedisServer::clone(&server.handler)));
            server.accept(redis, RedisServer::serve, accounts, &stop, &unserved::in_redis).await;
        };
        let etcd = async {
            let Some(server) = &self.etcd else { return };
            let log = LogThrottle::default();
            let words = |why, text: &str| unserved::in_grpc(&log, why, text);
            server.accept(etcd, EtcdServer::serve, accounts, &stop, &words).await;
        };
        let zookeeper = async {
            let Some(server) = &self.zookeeper else { return };
            // The responses that are in progress at a stop still need events.
            let (route, watchers) = (self.route.clone(), Arc::clone(&self.tree_watchers));
            let events = kunci_process::spawn(async move { dispatch(&route, &watchers).await });
            let log = LogThrottle::default();
            server
                .accept(zookeeper, ZooKeeperServer::serve, accounts, &stop, &|_, text| {
                    unserved::in_zookeeper(&log, text)
                })
                .await;
            events.abort();
        };
        tokio::join!(redis, etcd, zookeeper);
    }
}

impl<D> ForeignServer<D> {
    fn new(
        system: OldSystem,
        route: &KeyRoute,
        connections_max: usize,
        handler: impl FnOnce(Arc<ProtocolMeasures>) -> D,
    ) -> Self {
        let connections = SharedSlots::new(connections_max);
        let measures = ProtocolMeasures::new(&connections);
        Self {
            system,
            route: route.clone(),
            handler: Arc::new(handler(Arc::clone(&measures))),
            connections,
            measures,
        }
    }

    /// Accepts connections until their source ends, then waits for those that are open, for a bounded time.
    async fn accept<S: ClientStream>(
        &self,
        streams: mpsc::Receiver<S>,
        serve: fn(&D, BoxedStream, ProtocolClient, CancellationToken) -> BoxFuture<'static, ()>,
        accounts: &Arc<Accounts>,
        stop: &CancellationToken,
        words: &(dyn Fn(Unserved, &str) -> Vec<u8> + Sync),
    ) {
        let accepting = AcceptLoop {
            name: ClientProtocol::from(self.system).as_str(),
            connections: &self.connections,
            connection_bytes: match self.system {
                OldSystem::Redis => REDIS_CONNECTION_BYTES,
                OldSystem::Etcd => ETCD_CONNECTION_BYTES,
                OldSystem::ZooKeeper => ZOOKEEPER_CONNECTION_BYTES,
            },
            measures: &self.measures,
            accounts,
            drain_within: DRAIN_WITHIN,
        };
        let serve = |stream: S, cut: CancellationToken| {
            let address = stream.peer_address().map(ClientAddress::from);
            let client = ProtocolClient {
                address,
                identities: stream.identities().to_vec(),
                writes_tls_records: stream.has_tls(),
                input: stream.input().cloned(),
                memory: stream.memory(),
            };
            let stream = Arc::new(stream);
            let bytes = ForeignStream::new(Arc::clone(&stream), Arc::clone(&self.measures));
            let served = serve(&self.handler, Box::new(bytes), client, stop.clone());
            let is_importing = self.route.service().is_ok_and(|service| service.is_importing(""));
            let arrived = self.route.arrivals().connect(self.system, address, is_importing);
            async move {
                // Polled first, so that the stream knows of its close before the bytes in front of that are read.
                let abandoned = async {
                    stream.closed_by_peer().await;
                    arrived.waits_for_import().await;
                };
                tokio::select! {
                    biased;
                    () = abandoned => {}
                    _ = cut.run_until_cancelled(served) => {}
                }
                drop(arrived);
                close(&*stream).await;
            }
        };
        accepting.run(streams, serve, |detail| words(Unserved::TooMany, detail)).await;
    }
}
