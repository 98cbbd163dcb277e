//! Asks every member of a cluster for its status and metrics. Members don't tell each other about their errors.

use crate::cluster::scrape::Scrape;
use crate::cluster::target::Target;
use crate::exit::{CHECK, Exit, Failure};
use futures::future::join_all;
use kunci_api::wire::{
    ClusterBody, ListedBody, NodeBody, NoticeBody, RecentBody, VerdictBody, VerdictReason, VerdictWarning,
};
use kunci_client::Error;
use kunci_client::unstable::PageRequest;
use kunci_client::unstable::wire::Calls;
use kunci_types::ResourceName;
use std::time::Duration;
use tokio::time::timeout;

/// How many leases are looked at, from the beginning of the list.
pub(super) const LEASES_MAX: u64 = 1_000;
/// How many of the longest queues are looked at.
pub(super) const QUEUES_MAX: usize = 5;

/// How much is looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Depth {
    /// What is wrong now. This needs no quorum, and only the right `monitor`.
    Faults,
    /// Also what may go wrong later.
    Risks,
}

/// What the conditions are checked on.
pub(super) struct ObservedCluster {
    pub(super) status: ClusterBody,
    /// The leader's reasons if it has answered, since the asked node may be cut off or behind. The warnings are the asked node's.
    pub(super) verdict: VerdictBody,
    pub(super) nodes: Vec<ObservedNode>,
    /// Some leases, and the longest queues that are no jobs'; or why they can't be read.
    pub(super) locks: Result<[Vec<ListedBody>; 2], String>,
}

/// What is known of one member.
#[derive(Default)]
pub(super) struct ObservedNode {
    pub(super) id: u64,
    /// What the cluster says about it.
    pub(super) listed: Option<NodeBody>,
    /// What it says about the cluster.
    pub(super) view: Option<ClusterBody>,
    /// Its errors and recent changes; `None` from a node of no cluster.
    pub(super) recent: Option<RecentBody>,
    /// The authorities that it trusts between members. Empty without TLS.
    pub(super) peer_authorities: Vec<String>,
    /// Those of them that have signed its certificate.
    pub(super) own_peer_authorities: Vec<String>,
    /// Empty if it didn't answer.
    pub(super) metrics: Scrape,
    /// Why it didn't answer.
    pub(super) unreached: Option<String>,
}

impl ObservedCluster {
    /// Asks the members that `first`, the answer of `calls`, lists.
    pub(super) async fn ask(target: &Target, calls: &Calls, first: ClusterBody, depth: Depth) -> Self {
        let within = Duration::from_secs(if depth == Depth::Faults { 3 } else { 10 });
        let nodes = first.nodes.iter().map(async |listed| {
            let is_first = first.node_id.unwrap_or_default() == listed.id;
            let asked = timeout(within, async {
                // The given address may be a tunnel, and the only way to this node.
                if is_first
                    && depth == Depth::Faults
                    && let Ok(node) = ask_node(calls, &first, listed).await
                {
                    return Ok(node);
                }
                ask_node(&calls_at(target, listed)?, &first, listed).await
            });
            let late = |_| Err(unavailable(format!("no answer from {} within {within:?}", listed.address)));
            let node = asked.await.unwrap_or_else(late).unwrap_or_else(|why| ObservedNode {
                recent: first.recent.clone().filter(|_| is_first),
                unreached: Some(why.text.replace(&format!("; {CHECK}"), "")),
                ..ObservedNode::default()
            });
            ObservedNode { id: listed.id, listed: Some(listed.clone()), ..node }
        });
        let (nodes, locks) = tokio::join!(join_all(nodes), locks(calls, depth));
        let mut observed = Self::new(first, nodes, locks.map_err(|why| Failure::from(why).text));
        observed.take_losses_from_leader();
        observed
    }

    pub(super) fn new(
        first: ClusterBody,
        nodes: Vec<ObservedNode>,
        locks: Result<[Vec<ListedBody>; 2], String>,
    ) -> Self {
        let mut verdict = first.verdict.clone();
        let leader =
            nodes.iter().find_map(|node| node.view.as_ref().filter(|view| view.leader == Some(node.id)));
        if let Some(leader) = leader
            // The leader doesn't speak for a node that is no member any more.
            && !verdict.has(VerdictReason::Removed)
        {
            (verdict.granting, verdict.reasons) = (leader.verdict.granting, leader.verdict.reasons.clone());
        }
        Self { status: first, verdict, nodes, locks }
    }

    /// Marks the silent members that the leader has lost too. A follower learns of that a second later.
    fn take_losses_from_leader(&mut self) {
        let node = |id| self.nodes.iter().find(|node| node.id == id);
        let Some(leader) = self.status.leader.and_then(|id| node(id)?.view.as_ref()) else { return };
        for listed in self.status.nodes.iter_mut().filter(|listed| listed.healthy) {
            let is_silent = node(listed.id).is_some_and(|node| node.unreached.is_some());
            let is_its_loss = |warning: &&NoticeBody| {
                warning.warning() == Some(VerdictWarning::NodeDown) && warning.node_id == Some(listed.id)
            };
            if is_silent && let Some(warning) = leader.verdict.warnings.iter().find(is_its_loss) {
                listed.healthy = false;
                self.status.warnings.push(warning.message.clone());
                self.verdict.warnings.push(warning.clone());
            }
        }
    }

    pub(super) fn metrics(&self) -> impl Iterator<Item = &Scrape> {
        self.nodes.iter().map(|node| &node.metrics)
    }

    /// One recent number of each member that has it.
    pub(super) fn recent(&self, number: fn(&RecentBody) -> u64) -> impl Iterator<Item = u64> {
        self.nodes.iter().filter_map(|node| node.recent.as_ref()).map(number)
    }
}

fn calls_at(target: &Target, listed: &NodeBody) -> Result<Calls, Failure> {
    if listed.address.is_empty() {
        return Err(unavailable("its address isn't known before the asked node has heard it".to_owned()));
    }
    target.at(&listed.address)?.calls(Duration::ZERO)
}

async fn ask_node(calls: &Calls, cluster: &ClusterBody, listed: &NodeBody) -> Result<ObservedNode, Failure> {
    let view: ClusterBody = calls.get("/cluster", &[]).await?;
    let metrics = Scrape::read(&calls.metrics().await?);
    let id = listed.id.to_string();
    let is_member = view.cluster_id == cluster.cluster_id
        && view.node_id == Some(listed.id)
        && metrics.sum("kunci_node_info", &[("node", &id)]).is_some();
    let is_new = view.cluster_id.is_none() && view.nodes.iter().any(|new| new.peer == listed.peer);
    if !is_member && !is_new {
        return Err(unavailable(format!("another node answers at {}", listed.address)));
    }
    Ok(ObservedNode {
        recent: view.recent.clone(),
        peer_authorities: view.peer_authorities.clone(),
        own_peer_authorities: view.own_peer_authorities.clone(),
        view: Some(view),
        metrics,
        ..ObservedNode::default()
    })
}

async fn locks(calls: &Calls, depth: Depth) -> Result<[Vec<ListedBody>; 2], Error> {
    if depth == Depth::Faults {
        return Ok(Default::default());
    }
    let page = PageRequest { limit: Some(LEASES_MAX), ..PageRequest::default() };
    let (leases, queues) = tokio::try_join!(calls.list(&page), calls.hot(QUEUES_MAX))?;
    // It is no risk that all hosts of a fleet stand by for a job.
    let unless_job = async |lock: ListedBody| {
        calls.job(&ResourceName::from_log(&lock.resource)).await.is_err().then_some(lock)
    };
    let queues = join_all(queues.locks.into_iter().map(unless_job)).await;
    Ok([leases.locks, queues.into_iter().flatten().collect()])
}

fn unavailable(text: String) -> Failure {
    Failure::new(Exit::Unavailable, text)
}
