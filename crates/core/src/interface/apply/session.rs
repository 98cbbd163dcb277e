//! The commands about native sessions: begin, keep, and the three ways to end one.

use crate::records::countdown::Countdown;
use crate::records::handover::Handover;
use crate::records::reply::Repeated;
use crate::records::session::{
    BeginSession, KeptSession, SessionCommand, SessionEnding, SessionReply, TTL_MS_DEFAULT,
};
use crate::records::session_record::{NativeSession, SessionKind, SessionRecord};
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use alloc::vec::Vec;
use kunci_types::{ClientAddress, Origin, SecretHash, SessionEnd, SessionFault, SessionId, Ttl};

impl LockTable {
    pub(super) fn session_command(
        &mut self,
        effects: &mut Effects,
        command: &SessionCommand,
        address: Option<ClientAddress>,
    ) -> SessionReply {
        let (id, ending) = match command {
            SessionCommand::Begin(begin) => return self.begin_session(effects, begin, address),
            SessionCommand::EndGuarded(guard) => return self.end_guarded(effects, *guard),
            SessionCommand::Keep(claim) => {
                return match self.check_session(claim) {
                    Ok(()) => SessionReply::Kept(self.keep_session(claim.id, None)),
                    Err(fault) => SessionReply::Fault(fault),
                };
            }
            SessionCommand::End(claim) => match self.check_session(claim) {
                Ok(()) => (claim.id, SessionEnding::Released),
                Err(SessionFault::Ended(SessionEnd::Released)) => return SessionReply::Ended(Repeated::Yes),
                Err(fault) => return SessionReply::Fault(fault),
            },
            SessionCommand::Force { id, reason, handover } => {
                let until = self.session_end(*id).filter(|_| *handover == Handover::AfterHolder);
                match self.native_session(*id).map(|(_, native)| &native.ending) {
                    Some(None) => (*id, SessionEnding::Forced(reason.clone(), until)),
                    Some(Some(ending)) => return SessionReply::Fault(SessionFault::Ended(ending.name())),
                    None => return SessionReply::Fault(SessionFault::Unknown),
                }
            }
        };
        self.end_native_session(effects, id, ending);
        SessionReply::Ended(Repeated::No)
    }

    fn begin_session(
        &mut self,
        effects: &mut Effects,
        begin: &BeginSession,
        address: Option<ClientAddress>,
    ) -> SessionReply {
        if let Some(id) = self.store.index().sessions.with_secret(begin.secret) {
            return SessionReply::Kept(KeptSession {
                repeated: Repeated::Yes,
                ..self.keep_session(id, None)
            });
        }
        if let Some(fault) = self.remembered_end(begin.secret) {
            return SessionReply::Fault(fault);
        }
        let (now, policy) = (self.now(), &self.head.policy);
        let ttl =
            begin.ttl.unwrap_or(Ttl::from_ms(TTL_MS_DEFAULT.max(policy.ttl_ms_min).min(policy.ttl_ms_max)));
        if let Err(out_of_policy) = policy.check_ttl(ttl) {
            return SessionReply::OutOfPolicy(out_of_policy);
        }
        let origin = Origin { caller: begin.caller.clone(), address };
        if let Err(limit) = self.check_room_for_native_session(&origin) {
            return SessionReply::OverLimit(limit);
        }
        let (id, BeginSession { secret, guard, owner, .. }) = (self.free_session_id(begin.id), begin.clone());
        let kind = SessionKind::Native(NativeSession { secret, guard, owner, lost: 0, ending: None });
        let countdown = Countdown::start(now, ttl);
        self.put_changed_session(effects, SessionRecord { id, countdown, began_at: now, origin, kind });
        SessionReply::Kept(self.keep_session(id, None))
    }

    /// The drawn id, or the next one that no session has.
    fn free_session_id(&self, drawn: SessionId) -> SessionId {
        let mut ids = (0..u64::MAX).filter_map(|step| SessionId::new(drawn.get().wrapping_add(step)));
        ids.find(|id| self.store.session(*id).is_none()).unwrap_or(drawn)
    }

    fn end_guarded(&mut self, effects: &mut Effects, guard: SecretHash) -> SessionReply {
        // All are marked before any queue is served, so that none of them is granted what another one leaves.
        let (mut ended, mut cancelled) = (Vec::new(), Vec::new());
        let next = |table: &Self| table.store.index().sessions.with_guard(guard).next();
        while let Some(id) = next(self) {
            #[cfg(kunci_inject)]
            let Some(id) = self.hit_by_guardian(id) else { break };
            cancelled.extend(self.mark_ended(effects, id, SessionEnding::Exited));
            ended.push(id);
        }
        for locks in &cancelled {
            self.hand_off(effects, locks);
        }
        ended.iter().for_each(|id| self.end_leases_within_budget(effects, *id));
        SessionReply::GuardEnded(ended.len() as u64)
    }
}
