//! Admission: checks that the access rules allow a call for its sender.
//!
//! Nothing reaches the replica without an [`AdmittedCall`], and only a check against the rules in force makes one. `call_kind`
//! says which right each call needs.

mod batch;
mod keys;
mod tree;

use super::{CallKind, Refused, Service, refusal};
use crate::audit::Denied;
use kunci_api::wire::{Applied, Code, Problem};
use kunci_core::access::{AccessNeed, AccessRefusal, AccessVerdict, CallerProof, ProvenCaller};
use kunci_process::stall::RequestDelay;
use kunci_replica::{AccessInForce, ForwarderTerm};
use kunci_types::{
    AccessTokenId, Caller, ClientAddress, Credentials, Origin, Owner, ResourceName, ResourceScope, ShownToken,
};
use tokio::sync::watch;

/// How many refused calls may wait for a quorum's confirmation at a time.
pub(super) const REFUSALS_AT_ONCE: usize = 64;

/// The address and the credentials of a call's client.
#[derive(Clone, Debug, Default)]
pub struct CallSource {
    pub address: Option<ClientAddress>,
    /// The credentials that it presented.
    pub credentials: Credentials,
    /// How long the call has been held up. Routing refuses some writes by it.
    pub delay: Option<RequestDelay>,
    /// The member that has forwarded it, if that counts as a confirmation for its reads.
    pub forwarder: Option<ForwarderTerm>,
}

/// A call that the rules allow. Only [`Service::admit`] and the other `admit` methods make one.
#[derive(Clone, Debug)]
pub(crate) struct AdmittedCall {
    source: CallSource,
    caller: Option<ProvenCaller>,
    need: AccessNeed,
    /// Further rights that the call needs, such as the right on each further resource.
    also: Vec<AccessNeed>,
}

/// The verdict about a call, with what the rest of its admission needs.
struct AccessDecision {
    caller: Option<ProvenCaller>,
    verdict: AccessVerdict,
    /// For a refused call: the scopes in which the caller does have the right.
    elsewhere: Vec<ResourceScope>,
}

impl CallSource {
    /// A client of which nothing but its address is known.
    pub fn at(address: Option<ClientAddress>) -> Self {
        Self { address, ..Self::default() }
    }

    /// Whether the client's address is a loopback address: it is on this machine, or came through a proxy that is.
    pub(crate) fn is_this_machine(&self) -> bool {
        self.address.is_some_and(|address| address.ip().is_loopback())
    }
}

impl AdmittedCall {
    /// Who makes the requests: the authenticated caller, or else the owner that the client names.
    pub(super) fn caller(&self, owner: &Owner) -> Caller {
        match &self.caller {
            Some(proven) => Caller::Proven(proven.name.clone()),
            None => Caller::Unproven(owner.clone()),
        }
    }

    pub(super) fn forwarder(&self) -> Option<ForwarderTerm> {
        self.source.forwarder
    }

    /// The authenticated caller.
    pub(super) fn proven(&self) -> Option<&ProvenCaller> {
        self.caller.as_ref()
    }

    /// Why these rules don't allow it, if they don't.
    pub(super) fn refusal(&self, access: &AccessInForce) -> Option<Problem> {
        std::iter::once(&self.need).chain(&self.also).find_map(|need| {
            let AccessDecision { caller, verdict, elsewhere } =
                AccessDecision::of(access, &self.source, need);
            let AccessVerdict::Refused(refusal) = verdict else { return None };
            Some(refusal::not_admitted(refusal, &self.source.credentials, need, caller.as_ref(), &elsewhere))
        })
    }

    /// The caller and address to record with the call's commands.
    pub(super) fn origin(&self) -> Origin {
        let caller = self.caller.as_ref().map(|proven| proven.name.clone());
        Origin { caller, address: self.source.address }
    }
}

impl AccessDecision {
    fn of(access: &AccessInForce, source: &CallSource, need: &AccessNeed) -> Self {
        let state = &access.state;
        #[cfg(kunci_inject)]
        let state = &kunci_replica::injected::known_access(state);
        let caller = state.prove(&source.credentials);
        let verdict = state.verdict(caller.as_ref(), &source.credentials, need);
        let elsewhere = match (&verdict, need, &caller) {
            (AccessVerdict::Refused(AccessRefusal::Forbidden), AccessNeed::Rule(right, _), Some(proven)) => {
                state.scopes_of(&proven.name, *right)
            }
            _ => Vec::new(),
        };
        Self { caller, verdict, elsewhere }
    }
}

impl Service {
    /// Admits a call that the leader decides. The rules that are checked include every acknowledged change.
    ///
    /// # Errors
    /// When the rules don't allow it, or this node doesn't lead.
    pub(super) async fn admit(
        &self,
        source: &CallSource,
        kind: CallKind,
        scope: ResourceScope,
    ) -> Result<AdmittedCall, Box<Refused>> {
        self.replica.check_serves().map_err(|refusal| self.undecided(refusal))?;
        let need = kind.need(scope);
        let mut decision = AccessDecision::of(&self.replica.access().borrow(), source, &need);
        if let Some(problem) = self.over_rate(source, kind, &need, decision.caller.as_ref()) {
            Box::pin(self.rates.pause()).await;
            return Err(self.refuse(problem));
        }
        if let AccessVerdict::Refused(_) = decision.verdict {
            // Boxed, because it is rare and would otherwise enlarge the future of every call.
            decision = Box::pin(self.decide_as_leader(source, &need)).await?;
        }
        self.admitted(source, kind, need, decision)
    }

    /// Admits a call about one resource.
    pub(super) async fn admit_for(
        &self,
        source: &CallSource,
        kind: CallKind,
        resource: &ResourceName,
    ) -> Result<AdmittedCall, Box<Refused>> {
        self.admit(source, kind, ResourceScope::Resource(resource.clone())).await
    }

    /// Admits a call for a further scope.
    pub(super) async fn admit_also(
        &self,
        admitted: &mut AdmittedCall,
        kind: CallKind,
        scope: ResourceScope,
    ) -> Result<(), Box<Refused>> {
        let (source, need) = (&admitted.source, kind.need(scope));
        let mut decision = AccessDecision::of(&self.replica.access().borrow(), source, &need);
        if let AccessVerdict::Refused(_) = decision.verdict {
            decision = self.decide_as_leader(source, &need).await?;
        }
        admitted.also.push(self.admitted(source, kind, need, decision)?.need);
        Ok(())
    }

    /// Checks the rules after this node has confirmed that it still leads. A leader that was replaced without knowing it may have
    /// old rules. It can't carry out what they allow, but it could wrongly refuse what newer rules allow.
    async fn decide_as_leader(
        &self,
        source: &CallSource,
        need: &AccessNeed,
    ) -> Result<AccessDecision, Box<Refused>> {
        self.read_rules(|access| AccessDecision::of(access, source, need)).await
    }

    /// A linearizable read of the rules, for a call that is about to be refused. Anybody can cause one, so only a few at a time
    /// reach the replica.
    async fn read_rules<T>(&self, read: impl FnOnce(&AccessInForce) -> T) -> Result<T, Box<Refused>> {
        let _place = self.refusals.acquire().await;
        let proved = self.replica.read(|view| read(&AccessInForce::of(view))).await;
        Ok(proved.map_err(|refusal| self.undecided(refusal))?.value)
    }

    /// Admits a call that this node answers by itself, by its own state, which may be behind.
    ///
    /// # Errors
    /// When the rules don't allow it.
    pub(crate) fn admit_here(
        &self,
        source: &CallSource,
        kind: CallKind,
        scope: ResourceScope,
    ) -> Result<AdmittedCall, Box<Refused>> {
        let need = kind.need(scope);
        let decision = AccessDecision::of(&self.replica.access().borrow(), source, &need);
        if let Some(problem) = self.over_rate(source, kind, &need, decision.caller.as_ref()) {
            return Err(self.refuse(problem));
        }
        self.admitted(source, kind, need, decision)
    }

    /// Admits calls about many resources, each separately. Returns the errors for those that aren't allowed, in the order of the
    /// resources, and an [`AdmittedCall`] for all others.
    ///
    /// # Errors
    /// When the client isn't authenticated, or this node doesn't lead.
    pub(super) async fn admit_each(
        &self,
        source: &CallSource,
        kind: CallKind,
        resources: &[ResourceName],
    ) -> Result<(AdmittedCall, Vec<Option<Problem>>), Box<Refused>> {
        self.replica.check_serves().map_err(|refusal| self.undecided(refusal))?;
        let decide = |access: &AccessInForce| {
            let (access, shown) = (&access.state, &source.credentials);
            let caller = access.prove(shown);
            let need = |resource: &ResourceName| kind.need(ResourceScope::Resource(resource.clone()));
            let verdict = |resource| access.verdict(caller.as_ref(), shown, &need(resource));
            let verdicts: Vec<AccessVerdict> = resources.iter().map(verdict).collect();
            (caller.clone(), verdicts)
        };
        let is_refused = |verdict: &AccessVerdict| matches!(verdict, AccessVerdict::Refused(_));
        let (mut caller, mut verdicts) = decide(&self.replica.access().borrow());
        if verdicts.iter().any(is_refused) {
            // Boxed, because it is rare and would otherwise enlarge the future of every call.
            (caller, verdicts) = Box::pin(self.read_rules(decide)).await?;
        }
        if let Some(AccessVerdict::Refused(AccessRefusal::Unauthenticated)) = verdicts.first() {
            // This error applies to all the resources.
            self.record_denied(source, kind, &AccessNeed::AnyCaller, None, (Code::Unauthenticated, None));
            return Err(self.counted(Refused::without_state(refusal::not_proven(&source.credentials))));
        }
        let refused = resources.iter().zip(verdicts).map(|(resource, verdict)| {
            let need = kind.need(ResourceScope::Resource(resource.clone()));
            self.over_rate(source, kind, &need, caller.as_ref()).or_else(|| {
                let refusal = self.recorded_refusal(source, kind, &need, caller.as_ref(), verdict)?;
                Some(refusal::not_admitted(refusal, &source.credentials, &need, caller.as_ref(), &[]))
            })
        });
        let refused: Vec<Option<Problem>> = refused.collect();
        if refused.iter().flatten().any(|problem| problem.code == Code::RateLimited) {
            self.rates.pause().await;
        }
        Ok((
            AdmittedCall { source: source.clone(), caller, need: AccessNeed::AnyCaller, also: Vec::new() },
            refused,
        ))
    }

    /// Waits until the caller loses the right that it was admitted with, and returns the error for it.
    pub(crate) async fn no_longer_admitted(&self, admitted: &AdmittedCall) -> Box<Refused> {
        #[cfg(kunci_inject)]
        if kunci_replica::injected::is(kunci_replica::injected::Bug::RightsOutlived) {
            return std::future::pending().await;
        }
        let mut changes = self.replica.access();
        loop {
            let refusal = admitted.refusal(&changes.borrow_and_update()).map(Box::new);
            if let Some(problem) = refusal {
                // The waiting request may have taken effect. A grant that is never delivered is ended after a while.
                return self.refuse(Problem { applied: Applied::Unknown, ..*problem });
            }
            if changes.changed().await.is_err() {
                // The node is stopping, which ends the waiting call anyway.
                std::future::pending::<()>().await;
            }
        }
    }

    /// The caller that these credentials belong to, according to this node's state.
    pub(crate) fn proven_here(&self, shown: &Credentials) -> Option<ProvenCaller> {
        self.replica.access().borrow().state.prove(shown)
    }

    /// Who may do what, as this node knows, and each change of it.
    pub(crate) fn access_in_force(&self) -> watch::Receiver<AccessInForce> {
        self.replica.access()
    }

    fn admitted(
        &self,
        source: &CallSource,
        kind: CallKind,
        need: AccessNeed,
        decision: AccessDecision,
    ) -> Result<AdmittedCall, Box<Refused>> {
        let AccessDecision { caller, verdict, elsewhere } = decision;
        if let Some(refusal) = self.recorded_refusal(source, kind, &need, caller.as_ref(), verdict) {
            let problem =
                refusal::not_admitted(refusal, &source.credentials, &need, caller.as_ref(), &elsewhere);
            return Err(match refusal {
                // A client that isn't authenticated learns nothing about the state, not even its revision or position.
                AccessRefusal::Unauthenticated => self.counted(Refused::without_state(problem)),
                AccessRefusal::Forbidden => self.refuse(problem),
            });
        }
        Ok(AdmittedCall { source: source.clone(), caller, need, also: Vec::new() })
    }

    /// Counts a call against its caller's rate limit, whether or not the rules allow it. Returns the error if it is over the
    /// limit.
    fn over_rate(
        &self,
        source: &CallSource,
        kind: CallKind,
        need: &AccessNeed,
        caller: Option<&ProvenCaller>,
    ) -> Option<Problem> {
        let proven = caller.filter(|_| kind.is_rate_limited())?;
        let max = requests_per_second_max(&self.replica.access().borrow(), proven);
        if self.rates.take(&proven.name, max, kunci_process::now()) {
            return None;
        }
        self.record_denied(source, kind, need, caller, (Code::RateLimited, None));
        Some(refusal::rate_limited(max))
    }

    /// Returns the error if the call is refused. It counts and records what is refused, or would be if access control were
    /// required.
    fn recorded_refusal(
        &self,
        source: &CallSource,
        kind: CallKind,
        need: &AccessNeed,
        caller: Option<&ProvenCaller>,
        verdict: AccessVerdict,
    ) -> Option<AccessRefusal> {
        let refusal = match verdict {
            AccessVerdict::Allowed => return None,
            AccessVerdict::AllowedInTrial(refusal) | AccessVerdict::Refused(refusal) => refusal,
        };
        let code = refusal::code_of(refusal);
        if let AccessVerdict::AllowedInTrial(_) = verdict {
            self.counters.count_in_trial(refusal);
            self.record_denied(source, kind, need, caller, (code, Some("trial")));
            return None;
        }
        self.record_denied(source, kind, need, caller, (code, None));
        Some(refusal)
    }

    fn record_denied(
        &self,
        source: &CallSource,
        kind: CallKind,
        need: &AccessNeed,
        caller: Option<&ProvenCaller>,
        (code, reason): (Code, Option<&'static str>),
    ) {
        let Some(audit) = &self.audit else { return };
        let resource = match need {
            AccessNeed::Rule(_, ResourceScope::Resource(resource)) => Some(resource.clone()),
            AccessNeed::Rule(_, ResourceScope::Prefix(_)) | AccessNeed::AnyCaller => None,
        };
        audit.denied(Denied {
            action: kind.action(),
            outcome: code.as_str(),
            resource,
            owner: None,
            token: None,
            lease_id: None,
            origin: Origin { caller: caller.map(|proven| proven.name.clone()), address: source.address },
            access_token: shown_id(source, caller),
            reason,
        });
    }
}

/// The caller's own limit, or else the policy's.
fn requests_per_second_max(access: &AccessInForce, caller: &ProvenCaller) -> u64 {
    let own = access.state.caller(&caller.name).and_then(|record| record.limits.requests_per_second_max);
    own.unwrap_or(access.requests_per_second_max)
}

/// The number of the access token that was shown, whether or not it is in force.
fn shown_id(source: &CallSource, caller: Option<&ProvenCaller>) -> Option<AccessTokenId> {
    match (caller.map(|proven| proven.by), &source.credentials.token) {
        (Some(CallerProof::Token(id) | CallerProof::Session(id)), _) => Some(id),
        (_, Some(ShownToken::Cluster { id, .. })) => Some(*id),
        _ => None,
    }
}
