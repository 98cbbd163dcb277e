//! Keeps and ends the leases of a session that have moved to other cells.

use crate::service::{CallSource, Service, refusal};
use futures::future::join_all;
use futures::{StreamExt as _, stream};
use kunci_api::{Code, Problem, Proof, Renewed, lease_id_text};
use kunci_core::cell::{MigrationCommand, MovedLease};
use kunci_core::session::KeptSession;
use kunci_process::timeout;
use kunci_types::Reason;
use serde::de::IgnoredAny;
use serde_json::json;
use std::time::Duration;

/// The renewals in one call.
const RENEWALS_AT_ONCE: usize = 512;
/// The releases that are under way together.
const RELEASES_AT_ONCE: usize = 256;
/// The leases that aren't released after this long end by their TTL.
const RELEASED_WITHIN: Duration = Duration::from_secs(2);

impl Service {
    /// Completes a committed keep. Its client relies on it for all leases, so each moved one is renewed or counted as lost.
    pub(in crate::service) async fn keep_moved_leases(
        &self,
        kept: &mut KeptSession,
        from: &CallSource,
    ) -> Result<(), Box<Problem>> {
        let id = kept.id;
        let read = || {
            self.replica
                .local_view(|table| table.moved_leases(id))
                .value
                .map_err(|fault| Box::new(refusal::session(fault)))
        };
        let leases;
        (leases, kept.losses) = read()?;
        #[cfg(kunci_inject)]
        if kunci_core::injected::is(kunci_core::injected::Bug::KeepSkipsMovedLeases) {
            return Ok(());
        }
        let renewal = |lease: &MovedLease| Renewed {
            resource: lease.resource.clone(),
            proof: Proof::LeaseId(lease.lease_id),
            ttl: None,
        };
        let renewals: Vec<_> = leases.iter().map(renewal).collect();
        let answers =
            join_all(renewals.chunks(RENEWALS_AT_ONCE).map(|some| self.relay_renewals(some, from))).await;
        let (mut lost, mut failure) = (Vec::new(), None);
        for (lease, answer) in leases.iter().zip(answers.into_iter().flatten()) {
            match answer {
                Ok(renewed) if !renewed.is_final => {
                    kept.remaining_ms = kept.remaining_ms.min(renewed.remaining_ms);
                }
                Err(problem)
                    if !matches!(problem.code, Code::LeaseEnded | Code::NotHolder | Code::Forbidden) =>
                {
                    failure = Some(problem);
                }
                // A lease near its hold limit would end before the session, and by another cell's clock.
                Ok(_) | Err(_) => lost.push(lease.token),
            }
        }
        for some in lost.chunks(kunci_core::DUE_PER_ENTRY_MAX) {
            self.commit_migration(MigrationCommand::Forget(id, some.to_vec())).await?;
            (_, kept.losses) = read()?;
        }
        failure.map_or(Ok(()), |problem| {
            let detail = format!(
                "a lease of the session has moved, and its cell hasn't renewed it: {}",
                problem.detail
            );
            Err(Problem::new(Code::OutcomeUnknown, detail).into())
        })
    }

    /// Releases the moved leases of sessions that have ended; by force if there is a reason.
    pub(in crate::service) async fn end_moved_leases(
        &self,
        leases: Vec<MovedLease>,
        reason: Option<&Reason>,
        from: &CallSource,
    ) {
        let ending = stream::iter(leases).for_each_concurrent(RELEASES_AT_ONCE, |lease| async move {
            let (verb, body) = match reason {
                Some(reason) => {
                    ("force-release", json!({ "fencingToken": lease.token.get(), "reason": reason.as_str() }))
                }
                None => ("release", json!({ "leaseId": lease_id_text(&lease.lease_id) })),
            };
            drop(self.relay::<IgnoredAny>(&lease.resource, verb, body, from).await);
        });
        drop(timeout(RELEASED_WITHIN, ending).await);
    }
}
