//! Lets leases and waiters move although their native sessions stay in one cell.
//!
//! A lease gets a TTL of its own, and its session keeps a [`MovedLease`]. A waiter joins the session that its retry names.

use crate::records::cell::{LEVEL_OF_LIVE_MOVES, MovedLease};
use crate::records::command::Acquire;
use crate::records::fingerprint::RetryFingerprint;
use crate::records::holding::{Holding, HoldingKind, Lease};
use crate::records::reply::Grant;
use crate::records::request::{LeaseTerms, Waiter};
use crate::records::request_key::RequestKey;
use crate::records::session::{GrantInSession, Losses, SessionClaim, SessionCommand};
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use alloc::vec::Vec;
use kunci_types::{FencingToken, ResourceName, SessionFault, SessionId};
use triomphe::Arc;

impl LockTable {
    pub(super) fn take_out_of_sessions(&mut self, effects: &mut Effects, name: &ResourceName) {
        self.catch_up_session_leases(effects, name);
        for holding in self.holdings_at(name).cloned().collect::<Vec<_>>() {
            let Some(id) = holding.session() else { continue };
            let lease = Lease { ttl: self.ttl_of_lease(&holding), ..holding.current() };
            let alone = holding.with(self.end_of_holding(&holding), HoldingKind::Lease(lease));
            self.enter_lease(&Holding { terms: without_session(&holding.terms), ..alone });
            self.store.put_moved_lease(id, moved(&holding, true));
        }
        for waiter in
            self.waiters_at(name).filter(|waiter| waiter.terms.session.is_some()).cloned().collect::<Vec<_>>()
        {
            self.put_waiter(Waiter { terms: without_session(&waiter.terms), ..waiter });
        }
    }

    /// Whether `acquire` repeats a request with these arguments that has left its session.
    pub(crate) fn repeats_moved(&self, arguments: RetryFingerprint, acquire: &Acquire) -> bool {
        self.feature_level() >= LEVEL_OF_LIVE_MOVES
            && arguments
                == RetryFingerprint::without_session(
                    &acquire.locks,
                    acquire.lock_delay,
                    acquire.metadata.as_ref(),
                )
    }

    /// A waiter that has left its session, with the session or the TTL of its retry.
    pub(crate) fn rebound(&self, waiter: &Waiter, acquire: &Acquire) -> Waiter {
        let terms = LeaseTerms {
            arguments: RetryFingerprint::of_acquire(acquire),
            session: acquire.session.map(|claim| claim.id),
            ttl: self.check_policy(acquire).unwrap_or(waiter.terms.ttl),
            ..(*waiter.terms).clone()
        };
        Waiter { terms: Arc::new(terms), ..waiter.clone() }
    }

    /// Repeats the grant of a lease that has left its session. The session of the retry keeps it from now on.
    pub(crate) fn grant_moved_again(&mut self, request: &RequestKey, claim: Option<SessionClaim>) -> Grant {
        let grant = self.grant_again(request);
        let Some((SessionClaim { id, .. }, holding)) = claim.zip(self.store.lease_of(request).cloned())
        else {
            return grant;
        };
        let ((session, native), lease) = (self.session_in_use(id), holding.current());
        let (ttl, end) = (session.countdown.ttl, session.countdown.end(&self.head));
        let in_session = GrantInSession {
            id,
            end_age_ms: lease.hold_until.ms_since(session.began_at),
            losses: self.losses(native),
        };
        let until = holding.until.max(end.min(lease.hold_until));
        self.put_holding(&holding.with(until, HoldingKind::Lease(Lease { ttl, ..lease })));
        if self.store.records().moved_leases.get(&(id, holding.token)).is_none() {
            self.store.put_moved_lease(id, moved(&holding, false));
        }
        Grant {
            remaining_ms: until.min(end).ms_since(self.now()),
            ttl_ms: ttl.as_ms(),
            session: Some(in_session),
            ..grant
        }
    }

    pub(super) fn forget_moved_leases(&mut self, id: SessionId, tokens: &[FencingToken]) {
        for token in tokens {
            if self.store.remove_moved_lease(id, *token) {
                self.count_lost_lease(id);
            }
        }
    }

    /// The moved leases of a session, and its losses at the same instant.
    ///
    /// # Errors
    /// When the session has ended.
    pub fn moved_leases(&self, id: SessionId) -> Result<(Vec<MovedLease>, Losses), SessionFault> {
        let (_, native) = self.native_session(id).ok_or(SessionFault::Unknown)?;
        if let Some(ending) = &native.ending {
            return Err(SessionFault::Ended(ending.name()));
        }
        Ok((self.store.records().moved_leases_of(id, None).cloned().collect(), self.losses(native)))
    }

    /// The moved leases that are to end if this command succeeds. Those that it leaves out end by their TTL.
    pub fn moved_leases_ended_by(&self, command: &SessionCommand) -> Vec<MovedLease> {
        let own = |id| self.store.records().moved_leases_of(id, None).filter(|lease| lease.is_own).cloned();
        match command {
            SessionCommand::End(SessionClaim { id, .. }) | SessionCommand::Force { id, .. } => {
                own(*id).collect()
            }
            // A guardian can only release them, which would skip a lock-delay.
            SessionCommand::EndGuarded(guard) => self
                .store
                .index()
                .sessions
                .with_guard(*guard)
                .flat_map(own)
                .filter(|lease| !lease.has_lock_delay)
                .collect(),
            SessionCommand::Begin(_) | SessionCommand::Keep(_) => Vec::new(),
        }
    }
}

fn without_session(terms: &LeaseTerms) -> Arc<LeaseTerms> {
    let arguments =
        RetryFingerprint::without_session(&terms.locks, terms.lock_delay, terms.metadata.as_ref());
    Arc::new(LeaseTerms { arguments, session: None, ..terms.clone() })
}

fn moved(Holding { terms, token, .. }: &Holding, is_own: bool) -> MovedLease {
    MovedLease {
        token: *token,
        resource: terms.locks.first().clone(),
        lease_id: terms.lease_id,
        has_lock_delay: terms.lock_delay.as_ms() > 0,
        is_own,
    }
}
