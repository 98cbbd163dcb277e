//! Keeps and ends the leases of a session that have moved to other cells.

use crate::service::{CallSource, EndedLease, Service, leases_remain, refusal};
use futures::future::join_all;
use futures::{StreamExt as _, stream};
use kunci_api::wire::{Code, ForceMode, Forced, Problem, Proof, RenewBody, Renewed, lease_id_text};
use kunci_core::cell::{CellNumber, MigrationCommand, Misplaced, MovedLease};
use kunci_core::command::Handover;
use kunci_core::session::KeptSession;
use kunci_core::view::ForcedView;
use kunci_core::{DUE_PER_ENTRY_MAX, LockTable};
use kunci_process::{now, spawn, timeout, timeout_at};
use kunci_types::{FencingToken, Owner, Reason, ResourceName, Ttl};
use serde::de::IgnoredAny;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// The renewals in one call.
const RENEWALS_AT_ONCE: usize = 512;
/// The releases that are under way together in one cell.
const RELEASES_AT_ONCE: usize = 256;
/// The answer to the end of a session waits this long for its releases. The libraries wait 2.5 s for a response.
const RELEASED_WITHIN: Duration = Duration::from_secs(2);
/// The releases go on for this long. The remaining leases end by their TTL.
const RELEASES_FOR: Duration = Duration::from_secs(30);

type RenewalAnswer = Result<RenewBody, Box<Problem>>;

/// How far the releases of a session's moved leases have come.
struct ReleaseProgress {
    remaining: BTreeMap<FencingToken, ResourceName>,
    last_failure: Option<String>,
    /// The forced ones whose locks haven't passed on.
    awaited: Vec<ForcedView>,
}

impl Service {
    /// Completes a committed keep. Its client relies on it for all leases, so each moved one is renewed or counted as lost.
    /// `left` is the time that the session had before.
    ///
    /// While a cell doesn't renew its leases, the keep fails, so that they outlast a short outage. They are given up before the
    /// failures cost the holder the session's other leases.
    pub(in crate::service) async fn keep_moved_leases(
        &self,
        kept: &mut KeptSession,
        left: Duration,
        from: &CallSource,
    ) -> Result<(), Box<Problem>> {
        let (id, notes) = (kept.id, &self.moved_leases);
        let mut leases = self.settled_leases(kept).await?;
        #[cfg(kunci_inject)]
        if kunci_core::injected::is(kunci_core::injected::Bug::KeepSkipsMovedLeases) {
            return Ok(());
        }
        let mut lost: Vec<_> =
            leases.extract_if(.., |lease| notes.take_end(lease)).map(|lease| lease.token).collect();
        let (by_cell, mut failure) = (self.by_cell(leases), None);
        if !by_cell.is_empty() {
            let (ttl, has_own) =
                self.replica.local_view(|table| (table.session_ttl(id), table.has_own_requests(id))).value;
            let ttl = Duration::from_millis(ttl.map_or(0, Ttl::as_ms));
            // If all leases are in one other cell, giving up would save none.
            let give_up_at = Some(notes.begin_keep(id, left, ttl)).filter(|_| has_own || by_cell.len() > 1);
            let until = give_up_at.map(|at| at.max(now() + ttl / 8));
            let calls = by_cell.values().flat_map(|leases| leases.chunks(RENEWALS_AT_ONCE));
            let answers = join_all(calls.map(|some| self.renew_moved(some, until, from))).await;
            let gives_up = give_up_at.is_some_and(|at| now() >= at);
            for (lease, answer) in by_cell.values().flatten().zip(answers.into_iter().flatten()) {
                match answer {
                    Ok(renewed) if !renewed.is_final => {
                        kept.remaining_ms = kept.remaining_ms.min(renewed.remaining_ms);
                    }
                    Err(problem) if !gives_up && !is_gone(&problem) && problem.code != Code::Forbidden => {
                        failure = Some(problem);
                    }
                    // A lease near its hold limit would end before the session, and by another cell's clock.
                    Ok(_) | Err(_) => lost.push(lease.token),
                }
            }
        }
        for some in lost.chunks(DUE_PER_ENTRY_MAX) {
            self.commit_migration(MigrationCommand::Forget(id, some.to_vec())).await?;
            self.read_moved_leases(kept)?;
        }
        if let Some(problem) = failure {
            let detail = format!(
                "a lease of the session has moved, and its cell hasn't renewed it: {}",
                problem.detail
            );
            return Err(Problem::new(Code::OutcomeUnknown, detail).into());
        }
        notes.end_keep(id);
        Ok(())
    }

    /// The moved leases of a session, after those that have come back have joined it again.
    async fn settled_leases(&self, kept: &mut KeptSession) -> Result<Vec<MovedLease>, Box<Problem>> {
        let id = kept.id;
        let (returned, is_void) = self
            .replica
            .local_view(|table| {
                let is_confirmed = table.federation().is_none_or(|view| view.is_confirmed());
                (table.returned_leases(id), !is_confirmed && table.has_own_requests(id))
            })
            .value;
        // This cluster was replaced, and its successor may grant the session's locks to others.
        if is_void {
            return Err(self.misplaced(&ResourceName::from_log(""), Misplaced::Unconfirmed).into());
        }
        for some in returned.chunks(DUE_PER_ENTRY_MAX) {
            self.commit_migration(MigrationCommand::Rejoin(id, some.to_vec())).await?;
        }
        self.read_moved_leases(kept)
    }

    /// Returns the session's moved leases, and sets the keep's losses to those of the same instant.
    fn read_moved_leases(&self, kept: &mut KeptSession) -> Result<Vec<MovedLease>, Box<Problem>> {
        let read = self.replica.local_view(|table| table.moved_leases(kept.id)).value;
        let leases;
        (leases, kept.losses) = read.map_err(refusal::session)?;
        Ok(leases)
    }

    /// Sorts leases by their cells, so that a cell that is down delays only its own.
    fn by_cell(&self, leases: Vec<MovedLease>) -> BTreeMap<Option<CellNumber>, Vec<MovedLease>> {
        let (view, mut by_cell) = (self.federation(), BTreeMap::<_, Vec<_>>::new());
        for lease in leases {
            let cell = view.as_ref().map(|view| view.placements.of_name(&lease.resource).cell);
            by_cell.entry(cell).or_default().push(lease);
        }
        by_cell
    }

    async fn renew_moved(
        &self,
        leases: &[MovedLease],
        until: Option<Instant>,
        from: &CallSource,
    ) -> Vec<RenewalAnswer> {
        let renewal = |lease: &MovedLease| Renewed {
            resource: lease.resource.clone(),
            proof: Proof::LeaseId(lease.lease_id),
            ttl: None,
        };
        let renewals: Vec<_> = leases.iter().map(renewal).collect();
        let answers = self.relay_renewals(&renewals, from);
        let Some(until) = until else { return answers.await };
        timeout_at(until, answers).await.unwrap_or_else(|_| {
            vec![Err(Problem::new(Code::OutcomeUnknown, "no answer in time").into()); leases.len()]
        })
    }

    /// Notes that a request which passed this node has ended a lease, so that no keep depends on that lease's cell any more.
    pub(crate) fn record_end_of_moved(&self, lease: EndedLease) {
        if self.replica.local_view(LockTable::has_moved_leases).value {
            self.moved_leases.record_end(lease);
        } else {
            self.moved_leases.clear_ends();
        }
    }

    /// Releases the moved leases of sessions that have ended; by force if there is a reason. Returns the forced ones
    /// whose locks haven't passed on.
    ///
    /// # Errors
    /// When some aren't known to have ended. The sessions no longer list them, so only this error names them.
    pub(in crate::service) async fn end_moved_leases(
        &self,
        mut leases: Vec<MovedLease>,
        force: Option<(Reason, Handover)>,
        from: &CallSource,
    ) -> Result<Vec<ForcedView>, Box<Problem>> {
        leases.retain(|lease| !self.moved_leases.take_end(lease));
        if leases.is_empty() {
            return Ok(Vec::new());
        }
        let remaining = leases.iter().map(|lease| (lease.token, lease.resource.clone())).collect();
        let (sender, progress) =
            watch::channel(ReleaseProgress { remaining, last_failure: None, awaited: Vec::new() });
        let (service, from) = (self.clone(), from.clone());
        let ending = spawn(timeout(RELEASES_FOR, async move {
            let mut cells = Vec::new();
            for leases in service.by_cell(leases).into_values() {
                cells.push(service.end_in_one_cell(leases, force.as_ref(), &from, &sender));
            }
            join_all(cells).await;
        }));
        drop(timeout(RELEASED_WITHIN, ending).await);
        let ReleaseProgress { remaining, last_failure, awaited } = &*progress.borrow();
        if remaining.is_empty() {
            return Ok(awaited.clone());
        }
        Err(leases_remain(format!(
            "the session has ended, but its moved leases may remain: {}; {}; the session no longer renews them, so they end \
             by their TTL, or earlier by `kunci force-release`",
            refusal::some_leases(remaining.iter().map(|(token, name)| (name, *token))),
            last_failure.as_deref().unwrap_or("their cell hasn't answered in time"),
        ))
        .into())
    }

    async fn end_in_one_cell(
        &self,
        leases: Vec<MovedLease>,
        force: Option<&(Reason, Handover)>,
        from: &CallSource,
        progress: &watch::Sender<ReleaseProgress>,
    ) {
        let ending = stream::iter(leases).for_each_concurrent(RELEASES_AT_ONCE, |lease| async move {
            let ended = self.end_moved(&lease, force, from).await;
            progress.send_modify(|progress| match ended {
                Ok(awaited) => {
                    progress.remaining.remove(&lease.token);
                    progress.awaited.extend(awaited);
                }
                Err(problem) => progress.last_failure = Some(problem.detail),
            });
        });
        ending.await;
    }

    async fn end_moved(
        &self,
        lease: &MovedLease,
        force: Option<&(Reason, Handover)>,
        from: &CallSource,
    ) -> Result<Option<ForcedView>, Box<Problem>> {
        let MovedLease { resource, token, .. } = lease;
        if let Some((reason, handover)) = force {
            let forced = Forced { token: *token, reason: reason.clone() };
            let mode = ForceMode::of(*handover == Handover::Now, Some(0));
            return Ok(self.force_moved(resource, &forced, mode, from).await?.map(|awaited| ForcedView {
                resource: resource.clone(),
                owner: Owner::from_log(&awaited.holder),
                token: *token,
                remaining_ms: awaited.remaining_ms,
            }));
        }
        let body = json!({ "leaseId": lease_id_text(&lease.lease_id) });
        match self.relay::<IgnoredAny>(resource, "release", body, from).await {
            Err(problem) if !is_gone(&problem) => Err(problem),
            Ok(_) | Err(_) => Ok(None),
        }
    }
}

/// Whether the owner says that the lease isn't current.
fn is_gone(problem: &Problem) -> bool {
    matches!(problem.code, Code::LeaseEnded | Code::NotHolder)
}
