//! Keeps the connections to one cluster, and chooses one for each attempt of a request.
//!
//! A link is the connection to one server. A round is one request's pass over the links, which tries each at most once. An
//! answer is late if it comes after its attempt has timed out; it still counts.

mod attempt;
mod cells;
mod choice;
mod cluster_view;
mod conversation;
mod discovery;
mod each;
mod framing;
mod given;
mod link;
mod link_request;
mod link_status;
mod over_http;
mod overtaking;
mod round;
mod terms;

use crate::lease::clock::LeaseClock;
use crate::lease::state::LeaseEnded;
use crate::network::call_error::CallError;
use crate::network::connector::NodeConnector;
use crate::network::http::{HttpServer, StreamedBody, first_alive};
use crate::protocol::http_call::HttpCall;
use crate::protocol::response::Decision;
use crate::protocol::wire::Transient;
use choice::{Candidate, Health, LinkId, choose};
use cluster_view::ClusterView;
use futures::stream::{FuturesUnordered, StreamExt as _};
use given::GivenAddresses;
use kunci_api::wire::{Applied, Problem};
use kunci_process::Moment;
use link::Link;
use link_status::Source;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError, RwLock, RwLockReadGuard};
use terms::LeaderNews;
use tokio::sync::{OnceCell, mpsc};
use tokio_util::sync::{CancellationToken, DropGuard};

pub(crate) use given::TWO_CLUSTERS;
pub(crate) use round::Round;

/// The most addresses that are learned from redirects and lists of members. A cluster has fewer members.
const LEARNED_MAX: usize = 16;

/// All connections of one client. A clone is another handle to the same connections. Dropping the last handle ends
/// them.
#[derive(Clone, Debug)]
pub(crate) struct Links(Arc<LinksState>);

/// Handles are equal if they have the same connections.
impl PartialEq for Links {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

#[derive(Debug)]
struct LinksState {
    clock: LeaseClock,
    peers: Peers,
    cluster_view: Arc<ClusterView>,
    /// The connections to the given addresses, and then the learned ones, oldest first.
    links: RwLock<Vec<Arc<Link>>>,
    next_id: AtomicU32,
    started: Once,
    /// Set once the first HTTP call has looked for a server that answers.
    probed: OnceCell<()>,
    turn: AtomicUsize,
    /// Why renewals fail, until one is decided.
    renewal_failure: Mutex<Option<String>>,
    stop: CancellationToken,
    _stops: DropGuard,
    runtime: tokio::runtime::Handle,
}

/// The servers and their protocol.
#[derive(Debug)]
enum Peers {
    /// The native protocol at each `host:port`. Redirects and lists of members add others.
    Lines(Vec<String>, NodeConnector),
    Http(Vec<HttpServer>),
}

impl Peers {
    /// The number of connections to the given addresses. A second connection to a single server survives the end of the first.
    fn link_count(&self) -> usize {
        match self {
            Self::Lines(addresses, _) => addresses.len().max(2),
            Self::Http(servers) => servers.len(),
        }
    }
}

#[derive(Debug)]
pub(crate) enum AttemptOutcome {
    /// A decision, and when its request was sent.
    Decided(Decision, Moment),
    /// A transient error: the server can't decide now, or doesn't lead.
    Transient(Transient),
    /// No answer on one connection.
    Failed(CallError),
    /// Every connection has been tried.
    NoneLeft,
}

impl AttemptOutcome {
    /// Whether the attempt may have taken effect, although its outcome doesn't say so.
    pub(crate) fn may_be_applied(&self) -> bool {
        match self {
            Self::Transient(transient) => transient.problem.applied == Applied::Unknown,
            Self::Decided(Decision::Refused(problem), _) => problem.applied == Applied::Unknown,
            Self::Failed(error) => !matches!(error, CallError::NotSent(_)),
            Self::Decided(..) | Self::NoneLeft => false,
        }
    }
}

impl Links {
    /// Connections by the native protocol to each `host:port`. Must be called inside a runtime. The connections are
    /// started when they are first needed.
    pub(crate) fn lines(addresses: &[String], clock: LeaseClock, connector: NodeConnector) -> Self {
        Self::lines_of(ClusterView::of_given(addresses), addresses, clock, connector)
    }

    fn lines_of(
        cluster_view: ClusterView,
        addresses: &[String],
        clock: LeaseClock,
        connector: NodeConnector,
    ) -> Self {
        let mut distinct: Vec<String> = Vec::new();
        for address in addresses {
            if !distinct.contains(address) {
                distinct.push(address.clone());
            }
        }
        let links = Self::new(Peers::Lines(distinct, connector.clone()), cluster_view, clock);
        if connector.discovers {
            let follow =
                discovery::follow_members(Arc::downgrade(&links.0), links.0.cluster_view.clone(), connector);
            kunci_process::spawn(links.0.stop.clone().run_until_cancelled_owned(follow));
        }
        links
    }

    /// Connections over HTTP. Must be called inside a runtime.
    pub(crate) fn http(servers: Vec<HttpServer>, clock: LeaseClock) -> Self {
        Self::new(Peers::Http(servers), ClusterView::default(), clock)
    }

    /// Connections over HTTP to the addresses that these native ones were given, in the same order. A node has the same
    /// [`LinkId`] in both, so its HTTP calls follow what the native connections announce.
    pub(crate) fn http_to_same_nodes(&self, servers: Vec<HttpServer>) -> Self {
        let mut urls = BTreeSet::new();
        let distinct: Vec<_> = servers.into_iter().filter(|server| urls.insert(server.url())).collect();
        // With a single address, a call has nowhere else to go.
        let view =
            if distinct.len() > 1 { self.0.cluster_view.with_same_terms() } else { ClusterView::default() };
        Self::new(Peers::Http(distinct), view, self.0.clock.clone())
    }

    fn new(peers: Peers, mut cluster_view: ClusterView, clock: LeaseClock) -> Self {
        if let Peers::Http(servers) = &peers {
            cluster_view.given = GivenAddresses::new(servers.iter().map(|server| server.url().to_string()));
        }
        let stop = CancellationToken::new();
        Self(Arc::new(LinksState {
            clock,
            peers,
            cluster_view: Arc::new(cluster_view),
            links: RwLock::default(),
            next_id: AtomicU32::new(0),
            started: Once::new(),
            probed: OnceCell::new(),
            turn: AtomicUsize::new(0),
            renewal_failure: Mutex::default(),
            _stops: stop.clone().drop_guard(),
            stop,
            runtime: tokio::runtime::Handle::current(),
        }))
    }

    pub(crate) fn clock(&self) -> &LeaseClock {
        &self.0.clock
    }

    /// The runtime in which the client was built.
    pub(crate) fn runtime(&self) -> &tokio::runtime::Handle {
        &self.0.runtime
    }

    /// Why renewals on these connections fail; `None` while they work.
    pub(crate) fn renewal_failure(&self) -> MutexGuard<'_, Option<String>> {
        self.0.renewal_failure.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn are_http(&self) -> bool {
        matches!(self.0.peers, Peers::Http(_))
    }

    /// Returns once a server has answered on one connection.
    ///
    /// # Errors
    /// When every connection failed, with the reason for each.
    pub(crate) async fn any_up(&self) -> Result<(), String> {
        let links: Vec<_> = self.0.all().iter().filter(|link| !link.is_discovered()).cloned().collect();
        let settling = links.iter().map(|link| Box::pin(link.settled()));
        let mut settling: FuturesUnordered<_> = settling.collect();
        while let Some(health) = settling.next().await {
            if health == Health::Up {
                return Ok(());
            }
        }
        // Two connections to one address have the same reason.
        let reasons: BTreeSet<Arc<str>> = links.iter().filter_map(|link| link.why()).collect();
        Err(reasons.iter().map(|why| &**why).collect::<Vec<_>>().join("; "))
    }

    /// As [`HttpServer::stream`], unless the client mustn't take the server's cluster.
    pub(crate) async fn stream(
        &self,
        server: &HttpServer,
        call: &HttpCall,
        last_seen: Option<u64>,
    ) -> Result<Result<StreamedBody, Box<Problem>>, CallError> {
        // The links find out the clusters of the other servers, so they have to run.
        drop(self.0.all());
        over_http::compare(&self.0.cluster_view.given, server).await?;
        server.stream(call, last_seen).await
    }

    /// Whether a node has ever answered the hello of a connection.
    pub(crate) fn were_welcomed(&self) -> bool {
        self.0.cluster_view.has_connected.load(Ordering::Relaxed)
    }

    /// Whether a node has ever answered, on either protocol. Until then the addresses may lead to no cluster at all.
    pub(crate) fn have_answered(&self) -> bool {
        match &self.0.peers {
            Peers::Lines(..) => self.were_welcomed(),
            Peers::Http(servers) => servers.iter().any(HttpServer::has_answered),
        }
    }

    /// Whether no connection will ever work again, because their runtime has shut down.
    pub(crate) fn have_ended(&self) -> bool {
        self.0.all().iter().all(|link| link.has_ended())
    }

    /// Makes broken connections connect every second for a while, because a waiter has to be back soon after an outage.
    pub(crate) fn connect_often(&self) {
        self.0.cluster_view.record_absent_waiter();
    }

    /// The number of connections that a request may try.
    pub(crate) fn count(&self) -> u32 {
        u32::try_from(self.0.all().iter().filter(|link| link.takes_requests()).count()).unwrap_or(u32::MAX)
    }

    /// Leases that servers reported as ended without being asked. Only the first receiver gets them.
    pub(crate) fn subscribe_to_ends(&self) -> mpsc::Receiver<LeaseEnded> {
        self.0.cluster_view.subscribe_to_ends()
    }

    /// The id of the cluster that was connected last.
    pub(crate) fn cluster(&self) -> Option<String> {
        self.0.cluster_view.cluster()
    }

    /// Notices the leaders that are announced from now on.
    pub(crate) fn leader_news(&self) -> LeaderNews {
        LeaderNews::subscribe(&self.0.cluster_view.terms)
    }
}

impl LinksState {
    /// All connections. The first call starts them.
    fn all(&self) -> RwLockReadGuard<'_, Vec<Arc<Link>>> {
        self.started.call_once(|| {
            let mut links = self.links.write().unwrap_or_else(PoisonError::into_inner);
            match &self.peers {
                Peers::Lines(addresses, connector) => {
                    for address in addresses.iter().cycle().take(self.peers.link_count()) {
                        self.add(&mut links, address, connector, Source::Named);
                    }
                }
                Peers::Http(servers) => {
                    let _inside = self.runtime.enter();
                    for (id, server) in (0..).map(LinkId).zip(servers) {
                        let (cluster_view, stop) = (self.cluster_view.clone(), self.stop.clone());
                        links.push(Arc::new(Link::over_http(id, server.clone(), cluster_view, stop)));
                    }
                }
            }
        });
        self.links.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a connection to a learned address, unless another task has added it.
    fn learn(&self, address: &str, connector: &NodeConnector) -> Arc<Link> {
        let mut links = self.links.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(there) = links.iter().find(|link| *link.address == *address) {
            return there.clone();
        }
        let given = self.peers.link_count();
        if links.len() >= given + LEARNED_MAX {
            // Forgets the oldest learned address. Its connection ends when its last user drops it.
            links.remove(given);
        }
        self.add(&mut links, address, connector, Source::Named)
    }

    fn add(
        &self,
        links: &mut Vec<Arc<Link>>,
        address: &str,
        connector: &NodeConnector,
        source: Source,
    ) -> Arc<Link> {
        let id = LinkId(self.next_id.fetch_add(1, Ordering::Relaxed));
        let _inside = self.runtime.enter();
        let (connector, cluster_view) = (connector.clone(), self.cluster_view.clone());
        let link =
            Arc::new(Link::start(id, address.into(), source, connector, cluster_view, self.stop.clone()));
        links.push(link.clone());
        link
    }

    /// HTTP has no welcome that shows a silent server, so the first call looks for one that answers.
    async fn pass_over_silent_servers(&self) {
        let (Peers::Http(servers), false) = (&self.peers, self.probed.initialized()) else { return };
        let probe = || async {
            let links = self.all().clone();
            let silent = first_alive(servers).await;
            links.iter().take(silent).for_each(|link| link.pass_over());
        };
        Box::pin(self.probed.get_or_init(probe)).await;
    }

    fn pick(&self, tried: &[LinkId]) -> Option<Arc<Link>> {
        let leader = self.cluster_view.leader();
        let links = self.all();
        let terms = self.cluster_view.terms.borrow();
        let candidates = links.iter().filter(|link| link.takes_requests()).map(|link| Candidate {
            id: link.id,
            health: link.health(),
            leads: leader.as_ref() == Some(&link.address),
            is_behind: terms.is_behind(link.id) && !terms.is_current(link.id, &link.address),
        });
        let id = choose(candidates, tried, self.turn.fetch_add(1, Ordering::Relaxed));
        let chosen = links.iter().find(|link| Some(link.id) == id);
        if chosen.is_none_or(|link| link.health() != Health::Up) {
            // No request waits for these, but its next round may find one of them up.
            links.iter().filter(|link| !link.takes_requests()).for_each(|link| link.connect_soon());
        }
        chosen.cloned()
    }

    /// The connection to the leader that a redirect named; `None` if this round has tried it.
    fn follow(&self, leader: &str, tried: &[LinkId]) -> Option<Arc<Link>> {
        let links = self.all().clone();
        let there: Vec<&Arc<Link>> = links.iter().filter(|link| *link.address == *leader).collect();
        if there.is_empty() {
            // HTTP has no redirects.
            let Peers::Lines(_, connector) = &self.peers else { return None };
            tracing::debug!(%leader, "a leader's address that wasn't known");
            return Some(self.learn(leader, connector));
        }
        if there.iter().any(|link| tried.contains(&link.id)) {
            return None;
        }
        let best = there.iter().min_by_key(|link| link.health())?;
        Some((*best).clone())
    }
}
