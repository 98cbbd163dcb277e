//! Renewals, of one lease or of many in one log entry.

use super::{AdmittedCall, CallKind, CallSource, Outcome, Refused, Service, Stamped, answer, core_proof};
use kunci_api::{RenewBody, RenewManyBody, Renewed};
use kunci_core::command::{Command, Renew, Renewal};
use kunci_core::reply::{RenewReply, Reply};
use kunci_replica::LogAnswer;
use kunci_types::ResourceName;

impl Service {
    /// Renews one lease for its full duration.
    ///
    /// # Errors
    /// When the lease isn't the caller's, has ended, or the node can't commit the renewal.
    pub async fn renew(&self, renewed: Renewed, from: &CallSource) -> Outcome<RenewBody> {
        let admitted = self.admit_for(from, CallKind::Renew, &renewed.resource).await?;
        let answered = self.renew_all(vec![renewed], &admitted).await?;
        let Some(reply) = answered.value.first() else { return Err(self.astray(&answered)) };
        match answer::renewed(reply, answered.revision.get()) {
            Ok(body) => Ok(Stamped { body, position: answered.position }),
            Err(problem) => Err(self.refused_at(*problem, &answered)),
        }
    }

    /// Renews many leases in one log entry, each with its own result.
    ///
    /// # Errors
    /// When the node can't commit the renewals. A lease that isn't the caller's has its own result.
    pub async fn renew_many(&self, leases: Vec<Renewed>, from: &CallSource) -> Outcome<RenewManyBody> {
        let names: Vec<ResourceName> = leases.iter().map(|lease| lease.resource.clone()).collect();
        let (admitted, refused) = self.admit_each(from, CallKind::Renew, &names).await?;
        let allowed = leases.into_iter().zip(&refused).filter(|(_, refused)| refused.is_none());
        let allowed: Vec<Renewed> = allowed.map(|(lease, _)| lease).collect();
        let answered = if allowed.is_empty() {
            self.read(&admitted, |_| Vec::new()).await?
        } else {
            self.renew_all(allowed, &admitted).await?
        };
        let revision = answered.revision.get();
        let mut replies = answered.value.iter();
        let results = names.iter().zip(refused).filter_map(|(name, refused)| match refused {
            Some(problem) => Some(answer::not_renewed_result(name, problem, revision)),
            None => Some(answer::renew_result(name, replies.next()?, revision)),
        });
        let results: Vec<_> = results.collect();
        for problem in results.iter().filter_map(|result| result.problem.as_ref()) {
            self.counters.count_refusal(problem.code);
        }
        Ok(Stamped { body: RenewManyBody { results, revision }, position: answered.position })
    }

    async fn renew_all(
        &self,
        leases: Vec<Renewed>,
        admitted: &AdmittedCall,
    ) -> Result<LogAnswer<Vec<RenewReply>>, Box<Refused>> {
        let count = leases.len();
        let leases = leases
            .into_iter()
            .map(|Renewed { resource, proof, ttl }| Renewal {
                resource,
                proof: core_proof(proof, admitted),
                ttl,
            })
            .collect();
        let answered = self.propose(Command::Renew(Renew { leases }), admitted).await?;
        match answered.value.clone() {
            Reply::Renew(replies) if replies.len() == count => Ok(answered.map(|_| replies)),
            _ => Err(self.astray(&answered)),
        }
    }
}
