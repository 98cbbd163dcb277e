//! Merges the keys of another leader into this table.
//!
//! Keys of one name compete by their tokens. So do the oldest keys of an etcd queue, which have had the turn at their sides. The
//! winner keeps the turn only if no key is older, so the waiters with smaller tokens lose too.

use super::TimeShift;
use super::holders::{REASON, Rival, Rivals};
use crate::records::event::{KeyChange, KeyStates, ResourceChange};
use crate::records::feature_level::FeatureLevel;
use crate::records::key::record::{KeyEnd, KeyRecord};
use crate::records::key::tree::ChangeAcls;
use crate::records::session_record::SessionRecord;
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use alloc::collections::BTreeMap;
use alloc::format;
use core::ops::Bound;
use kunci_types::{LockSet, Reason, SessionId};
use triomphe::Arc;

impl LockTable {
    /// Gives the turn to the oldest key of a queue at the other side, unless the oldest key here has a larger token.
    pub(super) fn merge_turn(&mut self, effects: &mut Effects, theirs: &KeyRecord, shift: TimeShift) {
        self.catch_up_resource(effects, &theirs.name);
        let Some(queue) = theirs.queue().filter(|_| self.merges_turns()) else { return };
        if self.merged_end(theirs, shift).is_none()
            || self.turn_of(queue).is_some_and(|own| own.token >= theirs.token)
        {
            return;
        }
        let loses = |own: &&Arc<KeyRecord>| {
            own.token < theirs.token || (own.token > theirs.token && own.name == theirs.name)
        };
        let rivals = self.queued(queue).filter(loses).map(|own| Rival::Key(own.clone()).listed()).collect();
        let freed = self.force_rivals(effects, rivals, theirs.session());
        self.merge_key(effects, theirs, shift);
        for locks in &freed {
            self.hand_off(effects, locks);
        }
    }

    /// Merges keys whose queues have been through [`Self::merge_turn`].
    pub(super) fn merge_keys(&mut self, effects: &mut Effects, all: &[KeyRecord], shift: TimeShift) {
        let mut turns = BTreeMap::new();
        for theirs in all {
            let queue = theirs.queue().filter(|_| self.merges_turns());
            match queue.and_then(|queue| turns.entry(queue).or_insert_with(|| self.turn_of(queue)).clone()) {
                // The holder has queued at both sides.
                Some(turn) if turn.name == theirs.name && turn.token != theirs.token => {}
                Some(turn) if turn.token > theirs.token => self.note_lost_place(effects, theirs, &turn),
                Some(_) | None => self.merge_key(effects, theirs, shift),
            }
        }
    }

    fn merge_key(&mut self, effects: &mut Effects, theirs: &KeyRecord, shift: TimeShift) {
        self.catch_up_resource(effects, &theirs.name);
        let Some(end) = self.merged_end(theirs, shift) else { return };
        let locks = LockSet::from(theirs.name.clone());
        let before = self.store.key(&theirs.name).filter(|own| own.token == theirs.token).cloned();
        if before.as_ref().is_some_and(|own| self.keeps_own_state(own, theirs, end)) {
            return;
        }
        let rivals = if before.is_some() { Rivals::new() } else { self.rivals(&locks, None) };
        if rivals.values().any(|rival| rival.shown() > theirs.token) {
            return self.stop_session_of(theirs, self.store.key(&theirs.name).and_then(|own| own.session()));
        }
        let freed = self.force_rivals(effects, rivals, theirs.session());
        // A watch resumes from the revision of a key's last change, so the key gets the revision of its event.
        let (changed, created_at) = (self.next_revision(), shift.time(theirs.created_at));
        self.enter_key(effects, before, Arc::new(KeyRecord { end, changed, created_at, ..theirs.clone() }));
        for locks in freed.iter().chain([&locks]) {
            self.hand_off(effects, locks);
        }
    }

    /// Whether a key that both sides have stays as it is here. `end` is that of `theirs`.
    fn keeps_own_state(&self, own: &KeyRecord, theirs: &KeyRecord, end: KeyEnd) -> bool {
        let is_renewed = own.value == theirs.value && own.changed != theirs.changed;
        match (own.end, end) {
            // Its holder may have renewed it at both sides, and revisions don't say where it did so last.
            (KeyEnd::Time(here), KeyEnd::Time(there)) if is_renewed && self.merges_turns() => {
                here.until >= there.until
            }
            _ => own.changed >= theirs.changed,
        }
    }

    /// The end of a key of the other side in this table; `None` if it has passed.
    fn merged_end(&self, theirs: &KeyRecord, shift: TimeShift) -> Option<KeyEnd> {
        match theirs.end {
            KeyEnd::Time(countdown) => shift.countdown(countdown).map(KeyEnd::Time),
            KeyEnd::Session(id) => self.store.etcd_session(id).map(|_| theirs.end),
            KeyEnd::Never => Some(KeyEnd::Never),
        }
    }

    /// Records the end of a key that isn't in its queue here, for the history and for watches.
    fn note_lost_place(&mut self, effects: &mut Effects, theirs: &KeyRecord, turn: &KeyRecord) {
        // Otherwise its client has queued again here, and a watch would take the event for the end of that key.
        if self.store.occupants(&theirs.name).is_none() {
            let change = ResourceChange::Forced {
                token: theirs.token,
                reason: Reason::from_log(REASON),
                closed_ms: None,
            };
            let states = KeyStates(KeyChange::Ended(Arc::new(theirs.clone())), ChangeAcls::default());
            self.add_key_event(effects, states, change, None);
            self.stop_session_of(theirs, turn.session());
        }
    }

    /// Refuses further keep-alives of the session of a key that has lost, because etcd clients learn of a loss in no other way.
    /// The session's other keys stay for the time that its client was promised.
    pub(super) fn stop_session_of(&mut self, loser: &KeyRecord, winner: Option<SessionId>) {
        let id = loser.session().filter(|id| Some(*id) != winner && self.merges_turns());
        if let Some(session) = id.and_then(|id| self.store.etcd_session(id)).cloned() {
            let countdown = session.countdown.as_last();
            self.store.set_session(session.id, Some(SessionRecord { countdown, ..session }));
        }
    }

    fn turn_of(&self, queue: &str) -> Option<Arc<KeyRecord>> {
        self.queued(queue).min_by_key(|key| key.token).cloned()
    }

    fn queued<'a>(&'a self, queue: &'a str) -> impl Iterator<Item = &'a Arc<KeyRecord>> {
        // `0` is the character after `/`.
        let (first, after) = (format!("{queue}/"), format!("{queue}0"));
        let under = (Bound::Included(first.as_str()), Bound::Excluded(after.as_str()));
        let keys = self.store.index().keys.of_etcd.range::<str, _>(under);
        keys.map(|(_, key)| key).filter(move |key| key.queue() == Some(queue))
    }

    fn merges_turns(&self) -> bool {
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::BothTurnsStay) {
            return false;
        }
        self.feature_level() >= FeatureLevel::MERGED_TURNS
    }
}
