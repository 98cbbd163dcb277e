//! Checks a claim to a session, and keeps the session's record current.
//!
//! Invariants:
//!
//! 1. A keep never shortens a session.
//! 2. A kept session lasts at least its TTL from now.
//! 3. From [`FeatureLevel::KEPT_GRACE`], a keep also leaves a session the failover grace that it has got.

use crate::broken::broken;
use crate::records::countdown::Countdown;
use crate::records::feature_level::FeatureLevel;
use crate::records::outcome::RequestEnd;
use crate::records::repeated::Repeated;
use crate::records::request_key::RequestKey;
use crate::records::session::{KeptSession, Losses, SessionClaim};
use crate::records::session_record::{NativeSession, SessionKind, SessionRecord};
use crate::state::table::LockTable;
use kunci_types::{SecretHash, SessionFault, SessionId, Ttl};

impl LockTable {
    /// The native session with this id, even while it is ending.
    pub(crate) fn native_session(&self, id: SessionId) -> Option<(&SessionRecord, &NativeSession)> {
        let session = self.store.session(id)?;
        Some((session, session.native()?))
    }

    /// The session of a current lease or of a waiter.
    pub(crate) fn session_in_use(&self, id: SessionId) -> (&SessionRecord, &NativeSession) {
        self.native_session(id).unwrap_or_else(|| broken("I10: a request has outlived its session"))
    }

    /// The session that `claim` proves, unless it has ended.
    pub(crate) fn claimed(&self, claim: &SessionClaim) -> Result<&SessionRecord, SessionFault> {
        let Some((session, native)) = self.native_session(claim.id) else {
            return Err(self.remembered_end(claim.secret).unwrap_or(SessionFault::Unknown));
        };
        if native.secret != claim.secret {
            return Err(SessionFault::WrongSecret);
        }
        native.ending.as_ref().map_or(Ok(session), |ending| Err(SessionFault::Ended(ending.name())))
    }

    /// How the session with this secret ended, during the retry window.
    pub(crate) fn remembered_end(&self, secret: SecretHash) -> Option<SessionFault> {
        match self.store.outcome(&RequestKey::of_session(secret))?.end {
            RequestEnd::Session(how) => Some(SessionFault::Ended(how)),
            RequestEnd::Lease { .. } | RequestEnd::TimedOut | RequestEnd::Cancelled | RequestEnd::JobDone => {
                None
            }
        }
    }

    /// Extends a session that hasn't ended to its TTL from now, or to a new TTL. It is never shortened.
    pub(crate) fn keep_session(&mut self, id: SessionId, ttl: Option<Ttl>) -> KeptSession {
        let (now, (session, native)) = (self.now(), self.session_in_use(id));
        let fresh = Countdown::start(now, ttl.unwrap_or(session.countdown.ttl));
        #[cfg(kunci_inject)]
        let fresh = crate::injected::records::kept_countdown(fresh);
        let countdown = session.countdown.kept(fresh, &self.head);
        assert!(countdown.until >= session.countdown.until, "a keep shortens a session");
        assert!(
            countdown.until >= now.plus_ms(countdown.ttl.as_ms()),
            "a keep gives a session less than its TTL"
        );
        assert!(
            self.feature_level() < FeatureLevel::KEPT_GRACE
                || countdown.until >= session.countdown.end(&self.head),
            "a keep takes the failover grace from a session"
        );
        let kept = KeptSession {
            id,
            remaining_ms: countdown.until.ms_since(now),
            age_ms: now.ms_since(session.began_at),
            losses: self.losses(native),
            repeated: Repeated::No,
        };
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::KeepExtendsNothing) {
            return kept;
        }
        self.store.set_session(id, Some(SessionRecord { countdown, ..session.clone() }));
        kept
    }

    pub(crate) fn losses(&self, native: &NativeSession) -> Losses {
        Losses { leases: native.lost, takeovers: self.head.term as u32 }
    }

    /// Counts a lease that ended without its holder, so that the answer to the next keep reveals it.
    pub(crate) fn count_lost_lease(&mut self, id: SessionId) {
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::LossNotCounted) {
            return;
        }
        let (session, native) = self.session_in_use(id);
        let kind = SessionKind::Native(NativeSession { lost: native.lost.wrapping_add(1), ..native.clone() });
        self.store.set_session(id, Some(SessionRecord { kind, ..session.clone() }));
    }
}
