//! Implements the node's traits for the protocols of other systems: it sends their requests to the leader, and counts them in the
//! metrics.

use super::watchers::KeyWatchers;
use super::{changes, scan, watch};
use crate::metrics::{ProtocolMeasures, RequestOperation, RequestOutcome};
use crate::routing::KeyRoute;
use crate::routing::import_arrivals::ClientAttempt;
use crate::service::{CallSource, KeyIntent, Service};
use futures::future::BoxFuture;
use futures::stream::{BoxStream, unfold};
use kunci_api::wire::import::OldSystem;
use kunci_api::wire::{Code, Problem};
use kunci_compat::redis::RedisNode;
use kunci_compat::zookeeper::{ReadRights, ServingNode, ZooKeeperNode};
use kunci_compat::{
    ClusterFacts, ClusterIds, KeyAnswer, KeyWatch, Keys, ProtocolClient, ProtocolNode, ProtocolResult,
    WriterFacts,
};
use kunci_core::access::AccessNeed;
use kunci_core::key::tree::{CallResult, ChildListing, TreeAction, TreeReply, TreeRequest};
use kunci_core::key::{KeyOperation, KeyRange, KeyReply, KeyRequest, KeySelection, KeyView, Transaction};
use kunci_process::stall::InputWatch;
use kunci_replica::Lead;
use kunci_types::{Owner, ReplicationMode, ResourceName, Revision, Ttl};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The node's side of one protocol.
#[derive(Clone)]
pub(super) struct RoutedNode {
    system: OldSystem,
    route: KeyRoute,
    watchers: Arc<KeyWatchers>,
    measures: Arc<ProtocolMeasures>,
}

/// One client's access to the keys.
struct ClientKeys {
    node: RoutedNode,
    source: CallSource,
    /// The connection, if its requests are served in order. An etcd call has keys of its own, with its delay in `source`.
    input: Option<InputWatch>,
    is_late_allowed: AtomicBool,
}

impl RoutedNode {
    pub(super) fn new(
        system: OldSystem,
        route: KeyRoute,
        watchers: Arc<KeyWatchers>,
        measures: Arc<ProtocolMeasures>,
    ) -> Arc<Self> {
        Arc::new(Self { system, route, watchers, measures })
    }
}

impl ProtocolNode for RoutedNode {
    fn keys_for(&self, client: &ProtocolClient, access_token: Option<&str>) -> Arc<dyn Keys> {
        let credentials = self.route.proof().credentials(access_token, &client.identities);
        let mut input = client.input.clone();
        let delay = input.take_if(|_| self.system == OldSystem::Etcd).map(|input| input.delay());
        let source = CallSource { address: client.address, credentials, delay, forwarder: None };
        self.route.charge_to(&source);
        Arc::new(ClientKeys { node: self.clone(), source, input, is_late_allowed: AtomicBool::new(false) })
    }

    fn is_best_effort(&self) -> bool {
        self.route.service().is_ok_and(|service| service.replication() == ReplicationMode::Priority)
    }

    fn leaderless(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.route.leaderless())
    }
}

impl RedisNode for RoutedNode {
    fn wall_time(&self) -> BoxFuture<'_, ProtocolResult<Duration>> {
        Box::pin(self.route.wall_time())
    }

    fn has_changed<'a>(
        &'a self,
        after: &'a BTreeMap<ResourceName, Revision>,
        until: Revision,
    ) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let Ok(service) = self.route.service() else { return true };
            changes::has_changed(service, after, until).await
        })
    }
}

impl ZooKeeperNode for RoutedNode {
    fn session_timeout(&self, wanted: Ttl) -> Option<Ttl> {
        self.route.service().ok().map(|service| service.tree_timeout(wanted))
    }

    fn child_listing(&self, name: &ResourceName) -> Option<ChildListing> {
        self.route.service().ok()?.child_listing(name)
    }

    fn read_rights(&self, client: &ProtocolClient, access_token: Option<&str>) -> ReadRights {
        let credentials = self.route.proof().credentials(access_token, &client.identities);
        let (route, source) = (
            self.route.clone(),
            CallSource { address: client.address, credentials, ..CallSource::default() },
        );
        Box::new(move |need| route.service().is_ok_and(|service| service.allows_watch(&source, need)))
    }

    fn access_changes(&self) -> BoxStream<'static, ()> {
        Box::pin(unfold(self.route.service().ok().map(Service::access_in_force), |mut access| async {
            access.as_mut()?.changed().await.ok()?;
            Some(((), access))
        }))
    }

    fn serving(&self) -> Option<ServingNode> {
        let service = self.route.service().ok()?;
        let is_leader = match *service.lead_changes().borrow() {
            Lead::Here => true,
            Lead::At { .. } => false,
            Lead::Nobody { .. } => return None,
        };
        Some(ServingNode {
            is_leader,
            znode_count: service.tree_counts().0,
            connections: self.measures.connections(),
        })
    }
}

impl Keys for ClientKeys {
    fn ask(&self, request: KeyRequest) -> BoxFuture<'_, ProtocolResult<KeyAnswer>> {
        Box::pin(async move {
            let RoutedNode { route, measures, .. } = &self.node;
            let began = kunci_process::now();
            let op = operation(KeyIntent::of(&request, |name| self.guess(name).is_some()));
            let answered = self.noted(&request, route.ask(&request, &self.current_source()).await);
            let took = kunci_process::now().saturating_duration_since(began);
            let outcome = match outcome(op, &request, &answered) {
                // The compares are the node's own, and it runs the command again. The client has lost nothing.
                RequestOutcome::Lost if self.node.system == OldSystem::Redis => RequestOutcome::Refused,
                outcome => outcome,
            };
            measures.requests.record(op, outcome, took);
            answered
        })
    }

    fn read_here(&self, request: &KeyRequest, at_least: Revision) -> Option<KeyAnswer> {
        let (RoutedNode { route, measures, .. }, began) = (&self.node, kunci_process::now());
        let answer = route.service().ok()?.read_tree_here(request, &self.source, at_least)?;
        measures.requests.record(RequestOperation::Read, RequestOutcome::Done, kunci_process::since(began));
        self.noted(request, Ok(answer)).ok()
    }

    fn allow_late(&self, is_late_allowed: bool) {
        self.is_late_allowed.store(is_late_allowed, Ordering::Relaxed);
    }

    fn writer_facts(&self) -> Option<WriterFacts<'_>> {
        let delay = self.input.as_ref()?.delay();
        let is_usual = !self.is_late_allowed.load(Ordering::Relaxed) && !delay.is_abandoned();
        is_usual.then(|| WriterFacts { credentials: &self.source.credentials, delay: delay.so_far() })
    }

    fn is_closed(&self, name: &ResourceName) -> bool {
        self.node.route.service().is_ok_and(|service| service.is_closed_here(name))
    }

    fn guess(&self, name: &ResourceName) -> Option<KeyView> {
        let service = self.node.route.service().ok()?;
        service.guess_key(name).filter(|_| service.may_read_key(&self.source, name))
    }

    fn may_read(&self, name: &ResourceName) -> bool {
        self.node.route.service().is_ok_and(|service| service.may_read_key(&self.source, name))
    }

    fn watch(&self, keys: KeySelection, after: Option<Revision>) -> BoxFuture<'_, ProtocolResult<KeyWatch>> {
        Box::pin(async move {
            let RoutedNode { route, watchers, .. } = &self.node;
            let place = watchers.take_place(self.source.address)?;
            let revision = self.admitted(Some(keys.clone())).await?;
            let wanted = watch::WantedWatch { keys, after: after.unwrap_or(revision), admitted_at: revision };
            watch::begin(wanted, route, self.source.clone(), place)
        })
    }

    fn moved_away(&self, namespace: &str, at_least: Revision) -> BoxFuture<'static, Box<Problem>> {
        let (route, namespace) = (self.node.route.clone(), namespace.to_owned());
        Box::pin(async move { watch::moved_away(route.entered().await, &namespace, at_least).await })
    }

    fn scan_etcd<'a>(
        &'a self,
        prefix: &'a str,
        visit: &'a mut (dyn FnMut(KeyView) + Send),
    ) -> BoxFuture<'a, ProtocolResult<Revision>> {
        Box::pin(async move {
            let revision = self.admitted(Some(KeySelection::OfEtcd(prefix.into()))).await?;
            scan::etcd_keys(self.node.route.service()?, prefix, revision, visit).await
        })
    }

    fn authenticate(&self) -> BoxFuture<'_, ProtocolResult<()>> {
        Box::pin(async move { self.admitted(None).await.map(drop) })
    }

    fn is_admitted(&self) -> bool {
        self.node
            .route
            .service()
            .is_ok_and(|service| service.allows_here(&self.source, &AccessNeed::AnyCaller))
    }

    fn cluster_ids(&self) -> Option<ClusterIds> {
        self.node.route.service().ok().filter(|_| self.is_admitted()).map(Service::cluster_ids)
    }

    fn cluster(&self) -> ProtocolResult<ClusterFacts> {
        let facts = self.node.route.service()?.cluster_facts(&self.source);
        facts
            .map_err(|refused| Box::new(refused.problem))
            .inspect_err(|problem| self.note_refusal(None, problem))
    }
}

impl ClientKeys {
    /// The client, with the delay of the request that is being served.
    fn current_source(&self) -> CallSource {
        let source = self.source.clone();
        let delay = self.input.as_ref().map(InputWatch::delay).or(source.delay);
        CallSource { delay: delay.filter(|_| !self.is_late_allowed.load(Ordering::Relaxed)), ..source }
    }

    /// Asks the leader whether the client has access, to these keys if any are given. Returns the cluster's revision at that
    /// time.
    async fn admitted(&self, keys: Option<KeySelection>) -> ProtocolResult<Revision> {
        // The read goes into the `otherwise` branch: the leader checks the rights of both branches, but without compares it never
        // executes that one.
        let otherwise = keys.map(|keys| KeyOperation::Range(KeyRange::of(keys))).into_iter().collect();
        let nothing = Transaction {
            owner: Owner::from_log("protocol"),
            compares: Vec::new(),
            then: Vec::new(),
            otherwise,
        };
        let request = KeyRequest::Transact(nothing);
        Ok(self.noted(&request, self.node.route.ask(&request, &self.source).await)?.revision)
    }

    /// Records an answer for imports, and withholds one that would end a session which the old server still has.
    fn noted(&self, request: &KeyRequest, answered: ProtocolResult<KeyAnswer>) -> ProtocolResult<KeyAnswer> {
        let (route, answer) =
            (&self.node.route, answered.inspect_err(|problem| self.note_refusal(Some(request), problem))?);
        route.arrivals().note_served(self.source.address, request);
        if let KeyRequest::Tree(TreeRequest { action: TreeAction::Resume { timeout, .. }, .. }) = request
            && answer.reply == KeyReply::Tree(TreeReply::Expired)
            && let Ok(service) = route.service()
            && route.arrivals().keeps_session(Duration::from_millis(timeout.as_ms()), |names| {
                names.scopes.iter().any(|scope| service.is_importing(scope.as_str()))
            })
        {
            let detail =
                "an import from ZooKeeper may still be switched back, so the client should keep its session";
            return Err(Box::new(Problem::new(Code::NoLeader, detail)));
        }
        Ok(answer)
    }

    fn note_refusal(&self, request: Option<&KeyRequest>, problem: &Problem) {
        if matches!(problem.code, Code::Unauthenticated | Code::Forbidden) {
            let mut attempt = ClientAttempt::new(Some(self.node.system), self.source.address);
            if let Some(request) = request.filter(|_| problem.code == Code::Forbidden) {
                attempt = attempt.about(request);
            }
            self.node.route.arrivals().note_refused(attempt, problem.detail.clone());
        }
    }
}

fn operation(intent: KeyIntent) -> RequestOperation {
    match intent {
        KeyIntent::Create => RequestOperation::Acquire,
        KeyIntent::Extend => RequestOperation::Renew,
        KeyIntent::End => RequestOperation::Release,
        KeyIntent::Read | KeyIntent::Nothing => RequestOperation::Read,
    }
}

fn outcome(
    op: RequestOperation,
    request: &KeyRequest,
    answered: &ProtocolResult<KeyAnswer>,
) -> RequestOutcome {
    let reply = match answered {
        Ok(answer) => &answer.reply,
        Err(problem) => return RequestOutcome::refused(problem.code),
    };
    let has_written = match (request, reply) {
        (KeyRequest::Transact(asked), KeyReply::Transacted(outcome)) => {
            let taken = if outcome.succeeded { &asked.then } else { &asked.otherwise };
            taken.iter().any(|operation| !matches!(operation, KeyOperation::Range(_)))
        }
        (_, KeyReply::Tree(TreeReply::Ran(outcomes))) => {
            outcomes.iter().any(|outcome| matches!(outcome.result, CallResult::Written(_)))
        }
        (_, reply) => !matches!(
            reply,
            KeyReply::Tree(TreeReply::Expired | TreeReply::Moved)
                | KeyReply::UnknownSession
                | KeyReply::SessionExists
        ),
    };
    match (op, has_written) {
        (RequestOperation::Acquire, true) => RequestOutcome::Granted,
        (RequestOperation::Acquire, false) => RequestOutcome::Refused,
        (RequestOperation::Renew | RequestOperation::Release, false) => RequestOutcome::Lost,
        _ => RequestOutcome::Done,
    }
}
