//! What all connections of one client know about the cluster: its id, its leader and its members.
//!
//! A server of another cluster is refused while a server of the client's own cluster is connected. A server of another
//! cell of the same federation is always refused, and its address is noted for that cell.

use super::choice::LinkId;
use super::given::{GivenAddresses, NamedCluster, Reached};
use super::link_status::Source;
use super::terms::{SentInTerm, Terms};
use crate::lease::state::LeaseEnded;
use crate::network::endpoints::is_host_and_port;
use crate::network::http::AnsweringCluster;
use kunci_api::wire::native::AnnouncedLeader;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::Instant;

/// The most reports of ended leases that wait for the task that renews leases. If a report is dropped, the lease's next renewal
/// shows the end. All leases of a session may be reported at once.
const ENDED_MAX: usize = 100_000;

/// How long a waiter counts as absent from its queue after a failed try. Its next try fails sooner, even at a silent node.
const WAITER_ABSENT_FOR: Duration = Duration::from_secs(5);

/// The server's answer to the client's hello.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Welcome {
    pub(super) cluster: Option<String>,
    pub(super) federation: Option<String>,
    pub(super) leader: Option<String>,
    /// The members, if their list came in the same read.
    pub(super) members: Option<Vec<String>>,
    /// The leader that came with that list.
    pub(super) announced: Option<AnnouncedLeader>,
}

#[derive(Debug, Default)]
pub(super) struct ClusterView {
    facts: Mutex<KnownCluster>,
    pub(super) given: GivenAddresses,
    /// Whether a connection has ever been up.
    pub(super) has_connected: AtomicBool,
    /// Whether a restored cell has taken this cluster's place, so that it is connected only for a request.
    pub(super) is_replaced: AtomicBool,
    /// The receiver of reports about ended leases.
    keeper: OnceLock<mpsc::Sender<LeaseEnded>>,
    /// Notified when a connection may have to be added or dropped.
    members_changed: Notify,
    /// Its receivers are also notified when a connection comes up. Never lock `facts` while this is borrowed.
    pub(super) terms: watch::Sender<Terms>,
}

#[derive(Debug, Default)]
struct KnownCluster {
    cluster: Option<String>,
    /// Whether `cluster` was known before the first connection, and never changes.
    is_fixed: bool,
    federation: Option<String>,
    /// Whether the cluster is known to be a cell. It may have joined after the last welcome.
    is_cell: bool,
    /// The addresses that have led to other cells of the federation, and the cluster id of each.
    other_cells: BTreeMap<String, String>,
    leader: Option<Arc<str>>,
    /// Late answers of the leader since the last one that came in time.
    late: u32,
    /// The number of connections that are up.
    up: usize,
    /// The addresses in the newest list of members.
    members: Option<Vec<String>>,
    /// How often the client has moved to another cluster.
    moves: u64,
    /// When a try of an acquire that keeps waiting last failed.
    waiter_failed_at: Option<Instant>,
}

impl ClusterView {
    /// The view of a client that was given these addresses.
    pub(super) fn of_given(addresses: &[String]) -> Self {
        Self { given: GivenAddresses::new(addresses), ..Self::default() }
    }

    /// The view of connections that may only lead to the cell with this cluster id.
    pub(super) fn of_cell(cluster: &str) -> Self {
        let facts = KnownCluster {
            cluster: Some(cluster.to_owned()),
            is_fixed: true,
            is_cell: true,
            ..KnownCluster::default()
        };
        Self { facts: Mutex::new(facts), ..Self::default() }
    }

    /// An empty view that shares the announcements of this one.
    pub(super) fn with_same_terms(&self) -> Self {
        Self { terms: self.terms.clone(), ..Self::default() }
    }

    fn facts(&self) -> MutexGuard<'_, KnownCluster> {
        self.facts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a receiver for reports about ended leases. Only the first receiver gets them.
    pub(super) fn subscribe_to_ends(&self) -> mpsc::Receiver<LeaseEnded> {
        let (keeper, ended) = mpsc::channel(ENDED_MAX);
        // A second receiver gets nothing.
        let _ = self.keeper.set(keeper);
        ended
    }

    /// A server reported that a lease has ended.
    pub(super) fn report_end(&self, ended: LeaseEnded) {
        if let Some(keeper) = self.keeper.get() {
            let _ = keeper.try_send(ended);
        }
    }

    /// Compares a welcome with those of the other given addresses, if it would decide which cluster the client uses.
    ///
    /// # Errors
    /// When the addresses lead to unrelated clusters.
    pub(super) async fn compare_welcome(
        &self,
        address: &str,
        welcome: Option<&Welcome>,
    ) -> Result<(), String> {
        let Some(Welcome { cluster: Some(id), federation, .. }) = welcome else {
            self.given.record(address, Reached::NoCluster);
            return Ok(());
        };
        let cluster = NamedCluster { id: id.clone(), federation: federation.clone() };
        self.given.record(address, Reached::Cluster(cluster.clone()));
        let is_decided = {
            let facts = self.facts();
            facts.up > 0 || facts.cluster.as_ref() == Some(id)
        };
        if is_decided { Ok(()) } else { self.given.confirm(address, &cluster).await }
    }

    /// Notes the cluster that the server at `address` names in its welcome, which is the answer to the client's hello.
    ///
    /// # Errors
    /// When it belongs to another cluster than the connected servers, because its locks are other locks. A
    /// discovered address never takes the client to another cluster.
    pub(super) fn record_welcome(
        &self,
        address: &str,
        source: Source,
        welcome: Welcome,
    ) -> Result<(), String> {
        let mut facts = self.facts();
        facts.other_cells.remove(address);
        let Some(found) = welcome.cluster else {
            return Err("the node belongs to no cluster yet".to_owned());
        };
        if let Some(cluster) = facts.cluster.as_ref().filter(|cluster| **cluster != found) {
            if source == Source::Discovered || facts.is_fixed {
                return Err(format!("it belongs to cluster {found}, not to {cluster}"));
            }
            if welcome.federation.is_some() && welcome.federation == facts.federation {
                facts.other_cells.insert(address.to_owned(), found);
                return Err("it belongs to another cell".to_owned());
            }
            if facts.up > 0 {
                tracing::warn!(%address, %cluster, %found, "left out a server of another cluster");
                return Err(format!("it belongs to cluster {found}, the others to {cluster}"));
            }
            tracing::warn!(%address, %cluster, %found, "the addresses lead to another cluster than before");
            (facts.leader, facts.members, facts.moves) = (None, None, facts.moves + 1);
            (facts.is_cell, facts.federation) = (false, None);
            facts.other_cells.clear();
            self.members_changed.notify_one();
        }
        facts.cluster = Some(found.clone());
        // A follower may not know yet that its cluster has joined.
        if welcome.federation.is_some() {
            (facts.is_cell, facts.federation) = (true, welcome.federation);
        }
        // A welcome has no term, and may come from an old leader that has just woken up.
        if let Some(leader) = welcome.leader.filter(|_| self.terms.borrow().newest().is_none()) {
            facts.leader = Some(leader.into());
        }
        drop(facts);
        if let Some(members) = welcome.members {
            self.record_members(Some(&found), members);
        }
        Ok(())
    }

    /// Notes a list of members from a node whose welcome named `cluster`, unless that isn't the client's cluster.
    pub(super) fn record_members(&self, cluster: Option<&str>, mut members: Vec<String>) {
        members.retain(|address| is_host_and_port(address));
        let mut facts = self.facts();
        if cluster.is_some() && cluster == facts.cluster.as_deref() {
            facts.members = Some(members);
            self.members_changed.notify_one();
        }
    }

    /// Notes the leader that was announced on the connection to `address`.
    pub(super) fn record_announcement(&self, link: LinkId, address: &str, leader: AnnouncedLeader) {
        if !is_host_and_port(&leader.address) {
            return;
        }
        let named: Arc<str> = if leader.is_here { address } else { &leader.address }.into();
        let mut facts = self.facts();
        self.terms.send_modify(|terms| {
            if terms.record(link, leader) || (facts.leader.is_none() && !terms.is_behind(link)) {
                (facts.leader, facts.late) = (Some(named), 0);
            }
        });
    }

    /// A connection has ended, so its announcement no longer counts.
    pub(super) fn forget_term(&self, link: LinkId) {
        self.terms.send_if_modified(|terms| {
            terms.forget(link);
            false
        });
    }

    /// A connection has come up, and may take the requests that wait for another one.
    pub(super) fn wake_unsent(&self) {
        self.terms.send_modify(|_| {});
    }

    /// A connection has broken or couldn't be made, so it is dropped if it leads to no member.
    pub(super) fn record_failure(&self) {
        self.members_changed.notify_one();
    }

    /// Waits until a connection may have to be added or dropped. Only one task may wait.
    pub(super) async fn members_changed(&self) {
        self.members_changed.notified().await;
    }

    /// How often the client has moved to another cluster, and the members of the current one if a node has named them.
    pub(super) fn members(&self) -> (u64, Option<Vec<String>>) {
        let facts = self.facts();
        (facts.moves, facts.members.clone())
    }

    /// Notes the cluster of a server that answered over HTTP, which has no welcome.
    pub(super) fn record_cluster(&self, AnsweringCluster { id: found, is_cell }: AnsweringCluster) {
        let mut facts = self.facts();
        if let Some(cluster) = facts.cluster.as_ref().filter(|cluster| **cluster != found && !is_cell) {
            tracing::warn!(%cluster, %found, "the addresses lead to another cluster than before");
        }
        facts.is_cell |= is_cell;
        if facts.cluster.as_ref() != Some(&found) {
            facts.cluster = Some(found);
        }
    }

    pub(super) fn record_connect(&self) {
        self.has_connected.store(true, Ordering::Relaxed);
        self.facts().up += 1;
    }

    /// A connection to `address` has ended, and the leader there may be gone too.
    pub(super) fn record_disconnect(&self, address: &str) {
        self.given.record(address, Reached::Unknown);
        let mut facts = self.facts();
        facts.up = facts.up.saturating_sub(1);
        facts.leader.take_if(|leader| **leader == *address);
    }

    pub(super) fn record_absent_waiter(&self) {
        self.facts().waiter_failed_at = Some(kunci_process::now());
    }

    /// Whether an acquire is trying to get back into its queue.
    pub(super) fn has_absent_waiter(&self) -> bool {
        self.facts().waiter_failed_at.is_some_and(|at| kunci_process::since(at) < WAITER_ABSENT_FOR)
    }

    pub(super) fn leader(&self) -> Option<Arc<str>> {
        self.facts().leader.clone()
    }

    /// An answer shows that the node at `address` leads. It is ignored if an announcement knows better.
    pub(super) fn set_leader(&self, address: &str, sent: SentInTerm) {
        let mut facts = self.facts();
        if sent.is_outdated(&self.terms.borrow()) {
            return;
        }
        facts.late = 0;
        if facts.leader.as_deref() != Some(address) {
            facts.leader = Some(address.into());
        }
    }

    /// Notes a redirect to `named`. Returns where the request goes on: there, or at a leader of a newer term.
    pub(super) fn record_redirect(&self, named: String, sent: SentInTerm) -> String {
        self.set_leader(&named, sent);
        let terms = self.terms.borrow();
        terms.newest().filter(|_| sent.is_outdated(&terms)).map_or(named, |newest| newest.address.clone())
    }

    /// The node that counted as the leader doesn't lead.
    pub(super) fn forget_leader(&self, address: &str) {
        self.facts().leader.take_if(|leader| **leader == *address);
    }

    /// An answer of this node is late. After two late answers, it no longer counts as the leader.
    pub(super) fn record_late_answer(&self, address: &str) {
        let mut facts = self.facts();
        if facts.leader.as_deref() == Some(address) {
            facts.late += 1;
            if facts.late >= 2 {
                (facts.leader, facts.late) = (None, 0);
            }
        }
    }

    pub(super) fn is_cell(&self) -> bool {
        self.facts().is_cell
    }

    pub(super) fn mark_as_cell(&self) {
        self.facts().is_cell = true;
    }

    pub(super) fn is_of_other_cell(&self, address: &str) -> bool {
        self.facts().other_cells.contains_key(address)
    }

    /// The addresses that have led to other cells, by cluster id.
    pub(super) fn other_cells(&self) -> BTreeMap<String, Vec<String>> {
        let mut cells = BTreeMap::<_, Vec<_>>::new();
        for (address, cluster) in &self.facts().other_cells {
            cells.entry(cluster.clone()).or_default().push(address.clone());
        }
        cells
    }

    pub(super) fn cluster(&self) -> Option<String> {
        self.facts().cluster.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SENT: SentInTerm = SentInTerm { link: LinkId(0), term: None };

    fn welcome_from(cluster: &str) -> Welcome {
        Welcome { cluster: Some(cluster.to_owned()), leader: Some("b:1".to_owned()), ..Welcome::default() }
    }

    /// A rebuilt cluster under the same addresses counts as a new one, and two clusters are never mixed.
    #[test]
    fn a_server_of_another_cluster_is_left_out_while_one_of_ours_is_connected() {
        let cluster_view = ClusterView::default();
        cluster_view.record_welcome("a:1", Source::Named, welcome_from("one")).unwrap();
        cluster_view.record_connect();
        let refused = cluster_view.record_welcome("b:1", Source::Named, welcome_from("two")).unwrap_err();
        assert!(refused.contains("two") && refused.contains("one"), "{refused}");
        assert_eq!(cluster_view.cluster().as_deref(), Some("one"));

        cluster_view.record_disconnect("a:1");
        cluster_view.record_welcome("b:1", Source::Named, welcome_from("two")).unwrap();
        assert_eq!(cluster_view.cluster().as_deref(), Some("two"));
    }

    #[test]
    fn members_count_only_from_the_known_cluster_and_never_take_the_client_to_another() {
        let cluster_view = ClusterView::default();
        let list = |text: &str| text.split(',').map(str::to_owned).collect::<Vec<_>>();
        let members = Some(list("a:1,no port,http://c:1,b:1"));
        cluster_view
            .record_welcome("a:1", Source::Named, Welcome { members, ..welcome_from("one") })
            .unwrap();
        cluster_view.record_members(Some("two"), list("x:1"));
        cluster_view.record_members(None, list("x:1"));
        assert!(cluster_view.record_welcome("b:1", Source::Discovered, welcome_from("two")).is_err());
        assert_eq!(cluster_view.members(), (0, Some(list("a:1,b:1"))));

        cluster_view.record_welcome("a:1", Source::Named, welcome_from("two")).unwrap();
        assert_eq!(cluster_view.members(), (1, None));
    }

    #[test]
    fn a_leader_is_known_until_its_connection_breaks_or_it_says_otherwise() {
        let cluster_view = ClusterView::default();
        cluster_view.record_welcome("a:1", Source::Named, welcome_from("one")).unwrap();
        assert_eq!(cluster_view.leader().as_deref(), Some("b:1"));
        cluster_view.record_disconnect("a:1");
        assert_eq!(cluster_view.leader().as_deref(), Some("b:1"));
        cluster_view.record_disconnect("b:1");
        assert_eq!(cluster_view.leader(), None);
        cluster_view.set_leader("a:1", SENT);
        cluster_view.forget_leader("a:1");
        assert_eq!(cluster_view.leader(), None);
    }

    #[test]
    fn a_leader_whose_answers_are_late_is_forgotten_unless_they_come() {
        let cluster_view = ClusterView::default();
        cluster_view.set_leader("a:1", SENT);
        for _ in 0..9 {
            cluster_view.record_late_answer("a:1");
            cluster_view.record_late_answer("b:1");
            assert_eq!(cluster_view.leader().as_deref(), Some("a:1"));
            cluster_view.set_leader("a:1", SENT);
        }
        cluster_view.record_late_answer("a:1");
        cluster_view.record_late_answer("a:1");
        assert_eq!(cluster_view.leader(), None);
    }
}
