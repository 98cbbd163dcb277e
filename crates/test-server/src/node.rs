//! The node behind the proxy, and what a test's commands (the controls) do to it.
//!
//! Every change of a lock goes through the log, so holders, waiters and watchers learn of it as they do in production.

use crate::random;
use kunci_api::wire::{AccessToken, Code, Problem};
use kunci_core::LockTable;
use kunci_core::command::{
    AccessChange, Acquire, ChangeAccess, Command, ForceRelease, Handover, LeaseLasts, OpenResources,
    RequestIdFrom, SetPolicy,
};
use kunci_core::reply::{
    AcquireRefusal, AcquireReply, ChangeAccessReply, ForceReleaseReply, Obstacle, Reply, SetPolicyReply,
};
use kunci_core::view::ClosureView;
use kunci_process::Listener;
use kunci_replica::{Member, PeerSecurity, Refusal, Replica, TestReplica};
use kunci_server::http::{HttpLimits, HttpServer};
use kunci_server::native::{NativeLimits, NativeServer};
use kunci_server::protocols::ProtocolSettings;
use kunci_server::service::Service;
use kunci_server::{Certificates, clients};
use kunci_types::{
    AccessMode, AccessTokenKind, AccessTokenRecord, Attempt, Caller, CallerName, CallerRecord, ClusterPolicy,
    FencingToken, LeaseEnd, LeaseId, LockDelay, Owner, Quoted, Reason, ReplicationMode, RequestId,
    ResourceName, RoleName, Ttl, Wait,
};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The longest interval that a control takes, and that any policy allows: 366 days.
pub(crate) const INTERVAL_MS_MAX: u64 = 366 * 24 * 60 * 60 * 1_000;
/// The shortest lease, in ms. The rest of the policy is a new cluster's.
const TTL_MS_MIN: u64 = 10;
/// How long the node may take to serve, on a machine that runs many tests at a time.
const SERVES_WITHIN: Duration = Duration::from_secs(30);

/// The node of a test server.
pub(crate) struct TestNode {
    controlled: TestReplica,
    /// The changes that recreate the initial callers and roles from none.
    first_access: Vec<AccessChange>,
    /// The leases of [`TestNode::hold`]. Some may have ended.
    holds: BTreeMap<ResourceName, FencingToken>,
    /// Cancelled when the last time without a leader ends, or another one begins.
    leaderless: CancellationToken,
}

impl TestNode {
    /// Starts a node that serves at `listener`, and advertises `endpoint` as its address.
    pub(crate) async fn start(
        listener: Listener,
        endpoint: SocketAddr,
        admin: Option<&AccessToken>,
    ) -> Result<Self, String> {
        let (peer, zone) = ("test.invalid:0".to_owned(), Some("test".to_owned()));
        let member = Member { address: endpoint.to_string(), peer, zone, ..Member::default() };
        let node = Self {
            controlled: TestReplica::form(member.clone()).await.map_err(|error| error.to_string())?,
            first_access: first_access(admin),
            holds: BTreeMap::new(),
            leaderless: CancellationToken::new(),
        };
        if !node.replica().serving(SERVES_WITHIN).await {
            return Err(format!("it doesn't lead after {} s", SERVES_WITHIN.as_secs()));
        }
        node.set_policy_and_access().await.map_err(|problem| problem.detail)?;

        let service = Service::new(node.replica().clone());
        // The date goes with cluster time, so a test moves or stops both at once.
        let (replica, began) = (node.replica().clone(), (node.replica().now(), kunci_process::since_1970()));
        service.take_time_of_day_from(Box::new(move |_| {
            Box::pin(std::future::ready(Ok(began.1 + Duration::from_millis(replica.now().ms_since(began.0)))))
        }));
        let http = HttpServer::new(HttpLimits::default(), member.clone(), ReplicationMode::Quorum);
        let native = NativeServer::new(NativeLimits::default(), member, ReplicationMode::Quorum);
        http.shows(&native, Certificates::new(None, PeerSecurity::Plain));
        http.enter(service.clone());
        native.enter(service);
        tokio::spawn(clients::serve(
            listener,
            None,
            ProtocolSettings::default(),
            http,
            native,
            CancellationToken::new(),
        ));
        Ok(node)
    }

    pub(crate) fn replica(&self) -> &Replica {
        self.controlled.replica()
    }

    pub(crate) async fn advance(&mut self, ms: u64) -> Controlled<()> {
        self.controlled.advance(ms).await.map_err(undecided)
    }

    pub(crate) fn set_frozen(&mut self, is_frozen: bool) {
        self.controlled.set_frozen(is_frozen);
    }

    /// Ends the lease of a resource that has this token, or else its oldest, and returns the token.
    pub(crate) async fn lose(
        &mut self,
        resource: ResourceName,
        token: Option<FencingToken>,
        how: LeaseEnd,
    ) -> Controlled<FencingToken> {
        let under = token.map(|token| format!(" under fencing token {token}")).unwrap_or_default();
        let detail = format!(
            "nobody holds {}{under}: wait for the grant before you end it",
            Quoted(resource.as_str())
        );
        let token = token.or_else(|| current_token(self.replica(), &resource));
        self.end_lease(resource, token, how)
            .await?
            .ok_or_else(|| Problem::new(Code::NotHolder, detail).into())
    }

    /// Acquires a free resource; without a TTL for as long as the policy allows.
    pub(crate) async fn hold(
        &mut self,
        resource: ResourceName,
        owner: Owner,
        ttl: Option<Ttl>,
    ) -> Controlled<FencingToken> {
        let draw = || random().map_err(|why| Box::new(Problem::new(Code::Overloaded, why)));
        let acquire = Acquire {
            locks: resource.clone().into(),
            caller: Caller::Unproven(owner.clone()),
            owner,
            request_id: RequestId::from_log(&format!("test-{:x}", u128::from_ne_bytes(draw()?))),
            lasts: LeaseLasts::ForTtl,
            job: None,
            request_id_from: RequestIdFrom::Client,
            ttl: ttl.or_else(|| Some(Ttl::from_ms(self.view(|table| table.policy().ttl_ms_max)))),
            wait: Wait::Try,
            lock_delay: LockDelay::from_ms(0),
            metadata: None,
            lease_id: LeaseId::from_bytes(draw()?),
            // This acquire never queues, so its attempt id is never used.
            attempt: Attempt::new(0),
            session: None,
        };
        let token = match self.propose(Command::Acquire(acquire)).await? {
            Reply::Acquire(AcquireReply::Granted(grant)) => grant.token,
            reply => return Err(not_granted(&reply).into()),
        };
        self.holds
            .retain(|resource, token| current_token(self.controlled.replica(), resource) == Some(*token));
        self.holds.insert(resource, token);
        Ok(token)
    }

    /// Releases a lease of [`TestNode::hold`], and no other.
    pub(crate) async fn release(&mut self, resource: ResourceName) -> Controlled<FencingToken> {
        let detail = format!(
            "{} has no current lease that hold made: end other leases with lose",
            Quoted(resource.as_str())
        );
        let token = self.holds.get(&resource).copied();
        let ended = self.end_lease(resource, token, LeaseEnd::Released).await?;
        ended.ok_or_else(|| Problem::new(Code::NotHolder, detail).into())
    }

    /// Ends a lease, and returns its token if it was current.
    async fn end_lease(
        &mut self,
        resource: ResourceName,
        token: Option<FencingToken>,
        how: LeaseEnd,
    ) -> Controlled<Option<FencingToken>> {
        let Some(token) = token else { return Ok(None) };
        let force = ForceRelease {
            resource,
            token,
            reason: Reason::from_log("ended by a test"),
            handover: Handover::Now,
        };
        let reply = self.controlled.end_lease(force, how).await.map_err(undecided)?.value;
        Ok(matches!(reply, Reply::ForceRelease(ForceReleaseReply::Forced { .. })).then_some(token))
    }

    /// Begins a period without a leader. The token is cancelled by the next call of this or of [`TestNode::take_over`].
    pub(crate) fn step_down(&mut self) -> CancellationToken {
        std::mem::take(&mut self.leaderless).cancel();
        self.controlled.step_down();
        self.leaderless.clone()
    }

    pub(crate) async fn take_over(&mut self) -> Controlled<()> {
        self.leaderless.cancel();
        self.controlled.take_over().await.map_err(undecided)
    }

    /// Makes the node as it was at the start, except that revisions and cluster time go on.
    pub(crate) async fn reset(&mut self) -> Controlled<()> {
        self.take_over().await?;
        // The first step ends all waits and then all leases, so that no waiter is granted. The second one ends the
        // lock-delays and the remembered outcomes that the first one leaves.
        self.advance(INTERVAL_MS_MAX).await?;
        self.advance(INTERVAL_MS_MAX).await?;
        for ClosureView { id, scope, .. } in self.view(|table| table.view().closures()) {
            self.propose(Command::Open(OpenResources::Closure { id, scope })).await?;
        }
        self.set_frozen(false);
        self.set_policy_and_access().await?;
        self.controlled.forget_events();
        Ok(())
    }

    async fn set_policy_and_access(&self) -> Controlled<()> {
        let policy = ClusterPolicy {
            ttl_ms_min: TTL_MS_MIN,
            keys_without_end_max: None,
            ..ClusterPolicy::of_new_cluster()
        };
        let policy = SetPolicy::new(self.view(LockTable::policy_revision), policy);
        let changes = self.view(|table| {
            let access = table.access();
            let callers =
                access.callers().map(|(caller, _)| AccessChange::RemoveCaller { caller: caller.clone() });
            let roles = access.roles().map(|(role, _)| AccessChange::RemoveRole { role: role.clone() });
            callers.chain(roles).chain(self.first_access.iter().cloned()).collect()
        });
        let access = ChangeAccess { replaces: None, changes };
        match tokio::try_join!(
            self.propose(Command::SetPolicy(policy)),
            self.propose(Command::ChangeAccess(access))
        )? {
            (
                Reply::SetPolicy(SetPolicyReply::Changed { .. }),
                Reply::ChangeAccess(ChangeAccessReply::Changed { .. }),
            ) => Ok(()),
            _ => Err(Problem::new(
                Code::PolicyChanged,
                "a client changed the policy or access meanwhile: reset again",
            )
            .into()),
        }
    }

    async fn propose(&self, command: Command) -> Controlled<Reply> {
        Ok(self.replica().propose(command).await.map_err(undecided)?.value)
    }

    fn view<T>(&self, view: impl FnOnce(&LockTable) -> T) -> T {
        self.replica().local_view(view).value
    }
}

fn first_access(admin: Option<&AccessToken>) -> Vec<AccessChange> {
    let Some(admin) = admin else { return vec![AccessChange::SetMode(AccessMode::Open)] };
    let caller = CallerName::from_log("admin");
    let record = CallerRecord { roles: vec![RoleName::from_log("admin")], ..CallerRecord::default() };
    let token = AccessTokenRecord {
        caller: caller.clone(),
        hash: admin.hash(),
        kind: AccessTokenKind::Issued,
        ends_at: None,
        note: None,
    };
    vec![
        AccessChange::PutCaller { caller, record },
        AccessChange::PutToken { id: admin.id(), record: token },
        AccessChange::SetMode(AccessMode::Required),
    ]
}

fn current_token(replica: &Replica, resource: &ResourceName) -> Option<FencingToken> {
    replica.local_view(|table| table.view().status(resource)).value.holder.map(|held| held.token)
}

fn not_granted(reply: &Reply) -> Problem {
    match reply {
        Reply::Acquire(AcquireReply::Refused(AcquireRefusal::Blocked { by, .. })) => match by {
            Obstacle::Closed(_) => Problem::new(Code::Closed, "the resource is closed: open it first"),
            Obstacle::Held(by) => Problem::held(by.holder.as_str(), by.token.get(), by.remaining_ms),
            Obstacle::LockDelay { remaining_ms, .. } | Obstacle::Pause { remaining_ms } => {
                let detail =
                    format!("a lock-delay lasts for another {remaining_ms} ms: advance the clock first");
                Problem::new(Code::LockDelay, detail)
            }
            Obstacle::WaitersAhead { .. } => {
                Problem::new(Code::WaitersAhead, "a request waits for the resource: hold it before")
            }
        },
        Reply::Acquire(AcquireReply::Refused(AcquireRefusal::OutOfPolicy(why))) => {
            Problem::new(Code::OutOfPolicy, format!("ttlMs: {}", Problem::from(*why).detail))
        }
        // An exclusive acquire that doesn't wait and has a new request id can fail for no other reason.
        _ => Problem::new(Code::OverLimit, "the policy allows no further lease: release one, or reset"),
    }
}

fn undecided(refusal: Refusal) -> Box<Problem> {
    Box::new(match refusal {
        Refusal::NoLeader => Problem::new(
            Code::NoLeader,
            r#"the test server has no leader now: wait, or send leader {"do":"back"}"#,
        ),
        _ => Problem::new(Code::OutcomeUnknown, refusal.to_string()),
    })
}

/// The result of a control, or of a step of one.
pub(crate) type Controlled<T> = Result<T, Box<Problem>>;
