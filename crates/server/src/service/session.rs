//! The calls about native sessions: those of their holders and guardians, and those of operators.

use super::draw::{RandomBlock, SESSION_ID_BYTES};
use super::hidden::{hidden_by_cell, unconfirmed};
use super::read::stamped;
use super::{AdmittedCall, CallKind, CallSource, Forcing, Outcome, Refused, Service, refusal};
use kunci_api::wire::{
    ForceMode, GuardEndedBody, KeptBody, ListedSessionBody, SESSION_PAGE_MAX, SessionBody, SessionEndedBody,
    SessionGrant, SessionLeaseBody, SessionProof, SessionRequest, SessionStatusBody, SessionTokensBody,
    SessionsBody, guard_id, secret_hash,
};
use kunci_core::LockTable;
use kunci_core::cell::CellSet;
use kunci_core::command::{Command, ForceRelease, Handover};
use kunci_core::reply::{Repeated, Reply};
use kunci_core::session::{
    BeginSession, GrantInSession, Losses, NativeSessionView, SessionClaim, SessionCommand, SessionReply,
};
use kunci_core::view::{ForcedView, View};
use kunci_process::fair;
use kunci_replica::{LeaseEndSender, LogAnswer};
use kunci_types::{
    FencingToken, Owner, Reason, ReplicationMode, ResourceName, ResourceScope, SessionFault, SessionId,
};
use std::time::Duration;

/// How many of the takeovers' low bits fit beside 32 bits of lost leases in a number that JSON carries exactly.
const TAKEOVERS_MASK: u32 = (1 << 21) - 1;

impl Service {
    /// Carries out a request of a session's holder or guardian. A session has no name, so the right `lock` on any scope is enough.
    ///
    /// # Errors
    /// When the session isn't the caller's or has ended, a limit is reached, or the node can't decide.
    pub async fn session_request(&self, request: SessionRequest, from: &CallSource) -> Outcome<SessionBody> {
        let kind = match request {
            SessionRequest::Begin { .. } => CallKind::Acquire,
            SessionRequest::Keep(_) | SessionRequest::List(..) => CallKind::Renew,
            SessionRequest::End(_) | SessionRequest::EndGuarded(_) => CallKind::Release,
        };
        let admitted = self.admit_for_all(from, kind, self.lock_scope(from).into_iter()).await?;
        #[cfg(kunci_inject)]
        let request = match request {
            SessionRequest::Begin { secret, ttl, owner: Some(owner), guard: None } => {
                let guard = kunci_replica::injected::guard_of(&owner);
                SessionRequest::Begin { secret, ttl, owner: Some(owner), guard }
            }
            other => other,
        };
        let command = match request {
            SessionRequest::Begin { secret, ttl, owner, guard } => SessionCommand::Begin(BeginSession {
                id: RandomBlock::draw(SESSION_ID_BYTES)
                    .map_err(|error| self.without_randomness(&error))?
                    .session_id(),
                secret: secret_hash(&secret),
                guard: guard.as_ref().map(secret_hash),
                owner: owner.unwrap_or_else(|| Owner::from_log("unnamed")),
                caller: admitted.origin().caller,
                ttl,
            }),
            SessionRequest::Keep(proof) => SessionCommand::Keep(claim_of(&proof)),
            SessionRequest::End(proof) => SessionCommand::End(claim_of(&proof)),
            SessionRequest::EndGuarded(guard) => SessionCommand::EndGuarded(secret_hash(&guard)),
            SessionRequest::List(proof, after) => {
                let claim = claim_of(&proof);
                let page = |table: &View<'_>| {
                    table
                        .check_session(&claim)
                        .map(|()| table.session_leases(claim.id, after, SESSION_PAGE_MAX + 1))
                };
                let answered = self.read(&admitted, page).await?;
                let leases = self.unless_fault(&answered)?;
                let fencing_tokens =
                    leases.iter().take(SESSION_PAGE_MAX).map(|lease| lease.token.get()).collect();
                let more = leases.len() > SESSION_PAGE_MAX;
                return Ok(stamped(&answered, |revision| {
                    SessionBody::Tokens(SessionTokensBody { fencing_tokens, more, revision: Some(revision) })
                }));
            }
        };
        self.propose_about_session(command, &admitted, from).await
    }

    /// Ends a session for an operator, who needs the right `force` for all resources.
    pub(crate) async fn force_end(
        &self,
        id: SessionId,
        reason: Reason,
        mode: ForceMode,
        from: &CallSource,
    ) -> Result<Forcing<SessionBody>, Box<Refused>> {
        let admitted = self.admit(from, CallKind::ForceRelease, ResourceScope::everything()).await?;
        let waits = mode != ForceMode::Now && self.can_wait_for_holders();
        if mode != ForceMode::Now
            && !waits
            && self.read(&admitted, |view| view.is_session_open(id)).await?.value
        {
            return Err(self.cannot_wait("the session isn't ended"));
        }
        let handover = if waits { Handover::AfterHolder } else { Handover::Now };
        let command = SessionCommand::Force { id, reason: reason.clone(), handover };
        let moved = self.replica.local_view(|table| table.moved_leases_ended_by(&command)).value;
        let mut answered = self.propose(Command::Session(command), &admitted).await?;
        let is_first = matches!(answered.value, Reply::Session(SessionReply::Ended(_)));
        let mut holders = Vec::new();
        if is_first {
            tracing::warn!(session = %id, %reason, now = mode == ForceMode::Now, "a session was ended by force");
            let ending = Box::pin(self.end_moved_leases(moved, Some((reason.clone(), handover)), from));
            holders = ending.await.map_err(|problem| self.refuse(*problem))?;
        }
        if waits || !is_first {
            let own = self.forced_with_session(id).await;
            if !is_first && !own.is_empty() {
                answered.value = Reply::Session(SessionReply::Ended(Repeated::Yes));
            }
            holders.extend(own);
        }
        if !waits {
            // An earlier call has waited for these.
            for ForcedView { resource, token, .. } in std::mem::take(&mut holders) {
                let command = ForceRelease { resource, token, reason: reason.clone(), handover };
                self.propose(Command::ForceRelease(command), &admitted).await?;
            }
        }
        Ok(Forcing { answer: self.session_answer(&answered)?, holders, reason, mode })
    }

    /// The leases of a session that are forced, and whose holder may still work. The session itself is gone by then.
    async fn forced_with_session(&self, id: SessionId) -> Vec<ForcedView> {
        let turn = fair::turn(fair::LargeRequest::Read).await;
        let frozen = self.replica.local_view(LockTable::snapshot).value;
        let leases = turn.run(move || frozen.leases_in(id)).await;
        leases.iter().filter_map(|(resource, token)| self.closed_for(resource, *token)).collect()
    }

    /// One page of the sessions, or of those with a lease on `resource`.
    pub(crate) async fn sessions(
        &self,
        resource: Option<ResourceName>,
        after: Option<SessionId>,
        limit: usize,
        from: &CallSource,
    ) -> Outcome<SessionsBody> {
        let scope = resource.clone().map_or_else(ResourceScope::everything, ResourceScope::Resource);
        let admitted = self.admit(from, CallKind::List, scope).await?;
        let page = |table: &View<'_>| match &resource {
            Some(resource) => table.sessions_of(resource, after, limit + 1),
            None => table.sessions(after, limit + 1),
        };
        // Only the owner of a resource knows which cells to ask, and while the resource moves it has none.
        let hidden = |table: &View<'_>| match &resource {
            Some(name) => hidden_by_cell(name.as_str(), table.hidden_under(&format!("{name}/"))),
            None => unconfirmed(table),
        };
        let answered = self.read_unless(&admitted, hidden, page).await?;
        let sessions: Vec<_> = answered.value.iter().take(limit).map(listed).collect();
        let next =
            sessions.last().filter(|_| answered.value.len() > limit).map(|last| last.session_id.clone());
        Ok(stamped(&answered, |revision| SessionsBody { sessions, next, revision }))
    }

    /// A session, with one page of its leases.
    pub(crate) async fn session_status(
        &self,
        id: SessionId,
        after: Option<FencingToken>,
        limit: usize,
        from: &CallSource,
    ) -> Outcome<SessionStatusBody> {
        let admitted = self.admit(from, CallKind::List, ResourceScope::everything()).await?;
        let page = |table: &View<'_>| {
            Ok((table.session(id).ok_or(SessionFault::Unknown)?, table.session_leases(id, after, limit + 1)))
        };
        let answered = self.read(&admitted, page).await?;
        let (session, found) = self.unless_fault(&answered)?;
        let leases = found.iter().take(limit);
        let leases: Vec<_> = leases
            .map(|lease| SessionLeaseBody {
                resource: lease.resource.to_string(),
                fencing_token: lease.token.get(),
            })
            .collect();
        let next = leases.last().filter(|_| found.len() > limit).map(|last| last.fencing_token);
        Ok(stamped(&answered, |revision| SessionStatusBody {
            session: listed(session),
            leases,
            next,
            revision,
        }))
    }

    /// The cells whose sessions may keep the leases that a resource has here.
    pub(crate) fn granting_cells(&self, name: &ResourceName) -> CellSet {
        self.replica.local_view(|table| table.granting_cells(name)).value
    }

    /// Notifies `to` of each lease of a session that ends other than by a release.
    pub(crate) fn tell_ends_in(&self, id: SessionId, to: &LeaseEndSender) {
        self.replica.tell_ends_in(id, to);
    }

    /// The further fields of a grant in a session.
    pub(super) fn session_grant(&self, grant: GrantInSession) -> SessionGrant {
        SessionGrant { lost_count: self.lost_count(grant.losses), end_age_ms: grant.end_age_ms }
    }

    /// The number that changes whenever a session may have lost a lease. A new leader of a priority cluster may lack the last
    /// grants of the old one, so there each takeover changes it too.
    fn lost_count(&self, losses: Losses) -> u64 {
        let takeovers = match self.replication() {
            ReplicationMode::Quorum => 0,
            ReplicationMode::Priority => losses.takeovers & TAKEOVERS_MASK,
        };
        u64::from(takeovers) << u32::BITS | u64::from(losses.leases)
    }

    fn unless_fault<'a, T>(
        &self,
        answered: &'a LogAnswer<Result<T, SessionFault>>,
    ) -> Result<&'a T, Box<Refused>> {
        answered.value.as_ref().map_err(|fault| self.refused_at(refusal::session(*fault), answered))
    }

    async fn propose_about_session(
        &self,
        command: SessionCommand,
        admitted: &AdmittedCall,
        from: &CallSource,
    ) -> Outcome<SessionBody> {
        let before = |table: &LockTable| {
            let kept = if let SessionCommand::Keep(claim) = &command { Some(claim.id) } else { None };
            (table.moved_leases_ended_by(&command), kept.and_then(|id| table.session_end(id)))
        };
        let before = self.federation().map(|_| self.replica.local_view(before).value);
        let (moved, end) = before.unwrap_or_default();
        let mut answered = self.propose(Command::Session(command), admitted).await?;
        let in_other_cells = match &mut answered.value {
            Reply::Session(SessionReply::Kept(kept)) if self.federation().is_some() => {
                let left_ms = end.map_or(kept.remaining_ms, |end| end.ms_since(answered.cluster_time));
                Box::pin(self.keep_moved_leases(kept, Duration::from_millis(left_ms), from)).await
            }
            Reply::Session(SessionReply::Ended(_) | SessionReply::GuardEnded(_)) if !moved.is_empty() => {
                Box::pin(self.end_moved_leases(moved, None, from)).await.map(drop)
            }
            _ => Ok(()),
        };
        in_other_cells.map_err(|problem| self.refuse(*problem))?;
        self.session_answer(&answered)
    }

    fn session_answer(&self, answered: &LogAnswer<Reply>) -> Outcome<SessionBody> {
        let Reply::Session(reply) = answered.value else { return Err(self.astray(answered)) };
        let revision = Some(answered.revision.get());
        let body = match reply {
            SessionReply::Kept(kept) => Ok(SessionBody::Kept(KeptBody {
                session_id: kept.id.to_string(),
                remaining_ms: kept.remaining_ms,
                age_ms: kept.age_ms,
                lost_count: self.lost_count(kept.losses),
                repeated: kept.repeated == Repeated::Yes,
                revision,
            })),
            SessionReply::Ended(repeated) => Ok(SessionBody::Ended(SessionEndedBody {
                waits_for: Vec::new(),
                ended: true,
                already: repeated == Repeated::Yes,
                revision,
            })),
            SessionReply::GuardEnded(sessions) => {
                Ok(SessionBody::GuardEnded(GuardEndedBody { sessions, revision }))
            }
            SessionReply::Fault(fault) => Err(refusal::session(fault)),
            SessionReply::OutOfPolicy(out) => Err(refusal::session_ttl(out)),
            SessionReply::OverLimit(limit) => Err(refusal::over_limit(limit)),
        };
        let body = body.map_err(|problem| self.refused_at(problem, answered))?;
        Ok(stamped(answered, |_| body))
    }
}

/// A proof as the log has it: with the hash in place of the secret.
pub(super) fn claim_of(proof: &SessionProof) -> SessionClaim {
    SessionClaim { id: proof.id, secret: secret_hash(&proof.secret) }
}

fn listed(session: &NativeSessionView) -> ListedSessionBody {
    ListedSessionBody {
        session_id: session.id.to_string(),
        owner: session.owner.to_string(),
        caller: session.origin.caller.as_ref().map(ToString::to_string),
        address: session.origin.address.map(|address| address.to_string()),
        ttl_ms: session.ttl.as_ms(),
        remaining_ms: session.remaining_ms,
        age_ms: session.age_ms,
        lease_count: session.lease_count,
        waiter_count: session.waiter_count,
        guarded: session.guard.is_some(),
        guard_id: session.guard.as_ref().map(guard_id),
    }
}
