//! Admission of calls that arrived together from one client, and of calls about several resources.

use super::{AdmittedCall, CallSource, requests_per_second_max};
use crate::service::{CallKind, Refused, Service};
use kunci_core::access::{AccessNeed, AccessVerdict};
use kunci_replica::AccessInForce;
use kunci_types::{ResourceName, ResourceScope};

/// The rules and the caller for a batch of calls.
pub(in crate::service) struct BatchAdmission {
    access: AccessInForce,
    /// It stands for each call that [`Service::admits_at_once`] has allowed.
    pub(in crate::service) admitted: AdmittedCall,
}

impl Service {
    /// Reads the rules and authenticates the client, once for a batch. `None` when this node doesn't serve.
    pub(in crate::service) fn admit_batch(&self, source: &CallSource) -> Option<BatchAdmission> {
        self.replica.check_serves().ok().map(|()| self.admit_batch_here(source))
    }

    /// The same by this node's rules, which may be behind.
    pub(super) fn admit_batch_here(&self, source: &CallSource) -> BatchAdmission {
        let access = self.replica.access().borrow().clone();
        #[cfg(kunci_inject)]
        let access = {
            let mut access = access;
            access.state = kunci_replica::injected::known_access(&access.state);
            access
        };
        let (source, caller) = (source.clone(), access.state.prove(&source.credentials));
        let admitted = AdmittedCall { source, caller, need: AccessNeed::AnyCaller, also: Vec::new() };
        BatchAdmission { access, admitted }
    }

    /// Whether the rules and the caller's rate limit allow a call of the batch. If not, nothing is counted or recorded:
    /// [`Self::admit`] has to refuse it.
    pub(in crate::service) fn admits_at_once(
        &self,
        batch: &BatchAdmission,
        kind: CallKind,
        scopes: impl Iterator<Item = ResourceScope>,
    ) -> bool {
        let BatchAdmission { access, admitted: AdmittedCall { source, caller, .. } } = batch;
        let mut in_trial = Vec::new();
        for need in scopes.map(|scope| kind.need(scope)) {
            match access.state.verdict(caller.as_ref(), &source.credentials, &need) {
                AccessVerdict::Allowed => {}
                AccessVerdict::AllowedInTrial(_) if in_trial.iter().any(|(other, _)| *other == need) => {}
                verdict @ AccessVerdict::AllowedInTrial(_) => in_trial.push((need, verdict)),
                AccessVerdict::Refused(_) => return false,
            }
        }
        if let Some(proven) = caller.as_ref().filter(|_| kind.is_rate_limited())
            && !self.rates.take(&proven.name, requests_per_second_max(access, proven), kunci_process::now())
        {
            return false;
        }
        for (need, verdict) in in_trial {
            self.recorded_refusal(source, kind, &need, caller.as_ref(), verdict);
        }
        true
    }

    /// Admits a call about these scopes, or about everything if there is none. It counts once against the caller's rate limit.
    pub(in crate::service) async fn admit_for_all(
        &self,
        source: &CallSource,
        kind: CallKind,
        mut scopes: impl Iterator<Item = ResourceScope>,
    ) -> Result<AdmittedCall, Box<Refused>> {
        let mut admitted =
            self.admit(source, kind, scopes.next().unwrap_or_else(ResourceScope::everything)).await?;
        for scope in scopes {
            Box::pin(self.admit_also(&mut admitted, kind, scope)).await?;
        }
        Ok(admitted)
    }
}

impl AdmittedCall {
    /// The admission of one call of this client, which keeps waiting only while it has the right for these resources.
    pub(in crate::service) fn about(&self, kind: CallKind, resources: &[ResourceName]) -> Self {
        let mut needs = resources.iter().map(|resource| kind.need(ResourceScope::Resource(resource.clone())));
        let need = needs.next().unwrap_or(AccessNeed::AnyCaller);
        Self { source: self.source.clone(), caller: self.caller.clone(), need, also: needs.collect() }
    }
}
