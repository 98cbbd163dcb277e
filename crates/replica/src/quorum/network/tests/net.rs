//! A network in memory whose links can be cut, made slow, and made to lose answers.

use super::super::client::{PeerNetworks, PeerRequests};
use futures::future::BoxFuture;
use kunci_process::{Arrivals, Network, SimulatedNetwork, Stream};
use kunci_transport::{
    ClusterId, Dialer, EndpointGuard, Incoming, LocalNode, Member, PeerEndpoint, PeerSecurity, Roster,
};
use kunci_types::NodeId;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// How long a member may owe an answer.
pub(super) const SILENT_MAX: Duration = Duration::from_secs(1);

/// A clone is another handle to the same network.
#[derive(Clone, Default)]
pub(super) struct Net {
    inner: Arc<Mutex<Inner>>,
}

#[derive(Default)]
struct Inner {
    listeners: BTreeMap<u64, mpsc::UnboundedSender<io::Result<Stream>>>,
    /// From one node to another.
    routes: BTreeMap<(u64, u64), Arc<Route>>,
}

/// The faults of the connections that one node makes to another.
pub(super) struct Route {
    /// New connections don't come about, and bytes vanish, in both directions.
    is_silent: AtomicBool,
    /// New connections are refused, as by a system without such a process.
    pub(super) is_refused: AtomicBool,
    /// How many connections are still accepted although `is_refused` is set.
    pub(super) accepts_left: AtomicUsize,
    /// How many connections were refused because of `is_refused`.
    pub(super) refused: AtomicUsize,
    /// Each increment makes every open connection lose the next chunk of bytes that comes back.
    pub(super) lose_back: AtomicUsize,
    /// Bytes that come back are this late.
    pub(super) late_back_ms: AtomicU64,
    /// A connection breaks once it has carried more than this many bytes to the target node.
    pub(super) break_after: AtomicU64,
    /// Bytes sent to the target node, on all connections.
    pub(super) bytes_there: AtomicU64,
    /// Connections made.
    pub(super) made: AtomicUsize,
    broken: Mutex<CancellationToken>,
}

impl Route {
    fn new() -> Self {
        Self {
            is_silent: AtomicBool::new(false),
            is_refused: AtomicBool::new(false),
            accepts_left: AtomicUsize::new(0),
            refused: AtomicUsize::new(0),
            lose_back: AtomicUsize::new(0),
            late_back_ms: AtomicU64::new(0),
            break_after: AtomicU64::new(u64::MAX),
            bytes_there: AtomicU64::new(0),
            made: AtomicUsize::new(0),
            broken: Mutex::default(),
        }
    }

    /// Ends the connections that there are.
    pub(super) fn break_all(&self) {
        std::mem::take(&mut *self.broken.lock().unwrap()).cancel();
    }
}

pub(super) fn address(node: u64) -> String {
    format!("n{node}:7402")
}

pub(super) fn member(node: u64) -> Member {
    Member { peer: address(node), ..Member::default() }
}

fn node_at(address: &str) -> u64 {
    address.trim_start_matches('n').trim_end_matches(":7402").parse().unwrap()
}

/// All tests are of one cluster.
pub(super) fn me(node_id: NodeId) -> LocalNode {
    LocalNode { cluster_id: "00112233445566778899aabbccddeeff".parse::<ClusterId>().unwrap(), node_id }
}

/// A roster of nodes 1 to 3.
pub(super) fn roster() -> Roster {
    let roster = Roster::default();
    roster.update((1..=3).map(|node| (NodeId::new(node), member(node))).collect());
    roster.note_ids_used(NodeId::new(3));
    roster
}

impl Net {
    pub(super) fn route(&self, from: NodeId, to: NodeId) -> Arc<Route> {
        let mut inner = self.inner.lock().unwrap();
        Arc::clone(inner.routes.entry((from.get(), to.get())).or_insert_with(|| Arc::new(Route::new())))
    }

    /// An endpoint for `node`.
    pub(super) fn endpoint(&self, node: u64) -> PeerEndpoint {
        PeerEndpoint::new(
            self.network(node).listen(([0, 0, 0, 0], 7402).into()).unwrap(),
            PeerSecurity::Plain,
        )
    }

    fn network(&self, node: u64) -> Network {
        Network::simulated(NodeLinks { net: self.clone(), node })
    }

    /// The library's clients for `node`, which has no endpoint.
    pub(super) fn networks(&self, node: u64) -> PeerNetworks {
        PeerNetworks::new(self.dialer(node), PeerRequests::new(self.dialer(node)), SILENT_MAX)
    }

    /// A dialer for `node`, which has no endpoint.
    pub(super) fn dialer(&self, node: u64) -> Dialer {
        Dialer::new(self.network(node), PeerSecurity::Plain, me(NodeId::new(node)), roster())
    }

    /// An endpoint for `node` whose connections a test answers.
    pub(super) fn scripted(&self, node: u64) -> (mpsc::Receiver<Incoming>, EndpointGuard) {
        let (incoming, taken) = mpsc::channel(16);
        let guard = self.endpoint(node).open(me(NodeId::new(node)), roster(), member(node), incoming);
        (taken, guard)
    }

    /// Partitions the two nodes: all bytes between them vanish, and neither gets an error.
    pub(super) fn part(&self, one: u64, other: u64) {
        for route in [
            self.route(NodeId::new(one), NodeId::new(other)),
            self.route(NodeId::new(other), NodeId::new(one)),
        ] {
            route.is_silent.store(true, Relaxed);
        }
    }

    /// Heals the partition. The earlier connections are closed, because they have lost bytes.
    pub(super) fn join(&self, one: u64, other: u64) {
        for route in [
            self.route(NodeId::new(one), NodeId::new(other)),
            self.route(NodeId::new(other), NodeId::new(one)),
        ] {
            route.is_silent.store(false, Relaxed);
            route.break_all();
        }
    }
}

struct NodeLinks {
    net: Net,
    node: u64,
}

impl SimulatedNetwork for NodeLinks {
    fn listen(&self, address: SocketAddr) -> io::Result<Arrivals> {
        let (to, mut arriving) = mpsc::unbounded_channel();
        self.net.inner.lock().unwrap().listeners.insert(self.node, to);
        Ok(Arrivals {
            address,
            streams: Box::pin(futures::stream::poll_fn(move |cx| arriving.poll_recv(cx))),
        })
    }

    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async move {
            let to = node_at(address);
            let route = self.net.route(NodeId::new(self.node), NodeId::new(to));
            if route.is_silent.load(Relaxed) {
                return std::future::pending().await;
            }
            let accept = || route.accepts_left.fetch_update(Relaxed, Relaxed, |left| left.checked_sub(1));
            if route.is_refused.load(Relaxed) && accept().is_err() {
                route.refused.fetch_add(1, Relaxed);
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            let endpoint = self.net.inner.lock().unwrap().listeners.get(&to).cloned();
            let endpoint = endpoint.ok_or(io::ErrorKind::ConnectionRefused)?;
            let ((near, near_end), (far_end, far)) =
                (tokio::io::duplex(64 << 10), tokio::io::duplex(64 << 10));
            let arrival = Ok(Stream::simulated(far, None));
            endpoint.send(arrival).map_err(|_| io::ErrorKind::ConnectionRefused)?;
            route.made.fetch_add(1, Relaxed);
            let broken = route.broken.lock().unwrap().clone().child_token();
            let (there, back) = (Pump::new(&route, &broken), Pump::new(&route, &broken));
            let (near_read, near_write) = tokio::io::split(near_end);
            let (far_read, far_write) = tokio::io::split(far_end);
            tokio::spawn(there.run(near_read, far_write, Direction::There));
            tokio::spawn(back.run(far_read, near_write, Direction::Back));
            Ok(Stream::simulated(near, None))
        })
    }
}

#[derive(PartialEq, Eq)]
enum Direction {
    There,
    Back,
}

struct Pump {
    route: Arc<Route>,
    lost_before: usize,
    broken: CancellationToken,
}

impl Pump {
    fn new(route: &Arc<Route>, broken: &CancellationToken) -> Self {
        Self { route: Arc::clone(route), lost_before: route.lose_back.load(Relaxed), broken: broken.clone() }
    }

    /// Carries bytes in one direction until either end is gone.
    async fn run(
        self,
        mut from: ReadHalf<DuplexStream>,
        mut to: WriteHalf<DuplexStream>,
        direction: Direction,
    ) {
        let _breaks_both = self.broken.clone().drop_guard();
        let (mut carried, mut lost) = (0, self.lost_before);
        let mut piece = vec![0; 64 << 10];
        let carry = async {
            while let Ok(bytes @ 1..) = from.read(&mut piece).await {
                let route = &self.route;
                if direction == Direction::There {
                    carried += bytes as u64;
                    route.bytes_there.fetch_add(bytes as u64, Relaxed);
                    if carried > route.break_after.load(Relaxed) {
                        return;
                    }
                } else {
                    match route.late_back_ms.load(Relaxed) {
                        0 => {}
                        late => tokio::time::sleep(Duration::from_millis(late)).await,
                    }
                    if lost < route.lose_back.load(Relaxed) {
                        lost += 1;
                        continue;
                    }
                }
                if !route.is_silent.load(Relaxed) && to.write_all(&piece[..bytes]).await.is_err() {
                    return;
                }
            }
        };
        tokio::select! {
            () = self.broken.cancelled() => {}
            () = carry => {}
        }
    }
}
