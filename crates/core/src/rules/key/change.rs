//! Creates, changes and ends keys and sessions. This is the only place where a key gets a new token.

use crate::broken::broken;
use crate::records::event::{EventKind, KeyChange, KeyStates, Requester, ResourceChange, Span, SpanOf};
use crate::records::key::record::{KeyEnd, KeyRecord};
use crate::records::key::{KeyRequest, KeySelection, KeyView, Put, RANGE_NAMES_MAX};
use crate::records::past::PastTime;
use crate::records::session_record::{SessionKind, SessionRecord};
use crate::records::znode::acl::ChangeAcls;
use crate::records::znode::{Znode, ZnodeChange};
use crate::rules::effects::Effects;
use crate::rules::status::WITHOUT_END_MS;
use crate::state::table::LockTable;
use alloc::vec::Vec;
use kunci_types::{LeaseEnd, LockMode, Origin, Owner, Reason, ResourceName, SessionId};
use triomphe::Arc;

/// How a key is to end.
#[derive(Clone, Copy)]
pub(crate) enum KeyEnding<'a> {
    /// It is deleted, or a client ends its session.
    Released,
    Expired,
    Forced(&'a Reason),
}

impl LockTable {
    /// Creates or changes a key.
    pub(crate) fn put_key(&mut self, effects: &mut Effects, put: &Put, end: KeyEnd, by: (&Owner, &Origin)) {
        let (changed, value) = (self.next_revision(), put.value.clone());
        let before = self.store.key(&put.name).cloned();
        let key = Arc::new(match &before {
            Some(before) => {
                KeyRecord { value, changed, version: before.version + 1, end, ..(**before).clone() }
            }
            None => KeyRecord {
                name: put.name.clone(),
                value,
                token: changed.token(),
                changed,
                version: 1,
                end,
                created_at: self.now(),
                owner: by.0.clone(),
                origin: by.1.clone(),
            },
        });
        self.enter_key(effects, before, key);
    }

    /// Adds a key to the store, replacing its earlier state.
    pub(crate) fn enter_key(
        &mut self,
        effects: &mut Effects,
        before: Option<Arc<KeyRecord>>,
        key: Arc<KeyRecord>,
    ) {
        let token = key.token;
        let ttl_ms = self.view().countdown_of(&key).map_or(WITHOUT_END_MS, |countdown| countdown.ttl.as_ms());
        let change = match before {
            Some(_) => ResourceChange::Changed { token, ttl_ms },
            None => ResourceChange::Granted { token, fence_epoch: token, ttl_ms },
        };
        self.store.set_key(&key.name, Some(&key));
        let acls = self.acls_of_key(&key);
        self.add_key_event(effects, KeyStates(KeyChange::Put { before, after: key }, acls), change, None);
    }

    /// Ends a key. The caller must then serve the waiters for its name.
    pub(crate) fn end_key(&mut self, effects: &mut Effects, name: &ResourceName, ending: KeyEnding<'_>) {
        let Some(key) = self.store.key(name).cloned() else { broken("I10: a key ends that isn't there") };
        self.store.set_key(name, None);
        self.end_removed_key(effects, key, ending);
    }

    /// As [`Self::end_key`], for the keys of a delete.
    pub(crate) fn delete_keys(&mut self, effects: &mut Effects, keys: &[KeyView]) {
        if let [key] = keys {
            return self.end_key(effects, &key.name, KeyEnding::Released);
        }
        effects.events.reserve(keys.len());
        for key in self.store.remove_keys(keys.iter().map(|key| &key.name)) {
            self.end_removed_key(effects, key, KeyEnding::Released);
        }
    }

    fn end_removed_key(&mut self, effects: &mut Effects, key: Arc<KeyRecord>, ending: KeyEnding<'_>) {
        let (name, token) = (&key.name, key.token);
        let (how, change) = match ending {
            KeyEnding::Released => {
                (LeaseEnd::Released, ResourceChange::Released { token, closed_ms: None, run: None })
            }
            KeyEnding::Expired => {
                (LeaseEnd::Expired, ResourceChange::Expired { token, is_at_hold_limit: false })
            }
            KeyEnding::Forced(reason) => {
                (LeaseEnd::Forced, ResourceChange::Forced { token, reason: reason.clone(), closed_ms: None })
            }
        };
        let held = Span { ms: PastTime(key.created_at).age_ms(self.now()), of: SpanOf::Lease(how) };
        let (acls, mut gate) = (self.acls_of_key(&key), None);
        if key.is_znode() {
            gate = self.store.records().znodes.get(name.as_str()).and_then(Znode::gate);
            self.store.delete_znode(name, (self.next_revision(), self.now()));
        }
        self.add_key_event(effects, KeyStates(KeyChange::Ended(key), acls), change, Some(held));
        if let Some(name) = gate {
            self.add_znode_event(effects, name, ZnodeChange::Deleted);
        }
    }

    fn acls_of_key(&self, key: &KeyRecord) -> ChangeAcls {
        if key.is_znode() { self.store.records().znodes.acls(&key.name) } else { ChangeAcls::default() }
    }

    pub(crate) fn add_key_event(
        &mut self,
        effects: &mut Effects,
        of: KeyStates,
        change: ResourceChange,
        span: Option<Span>,
    ) {
        let (resource, owner) = (of.0.key().name.clone(), of.0.key().owner.clone());
        let requester = Requester::Key(of);
        let kind =
            EventKind::Resource { resource, owner, mode: LockMode::Exclusive, change, span, requester };
        self.add_event(effects, kind);
    }

    /// Ends a session and its keys, in order of name. Returns how many keys it has ended and waiters it has answered.
    pub(crate) fn end_session(
        &mut self,
        effects: &mut Effects,
        id: SessionId,
        ending: KeyEnding<'_>,
    ) -> usize {
        #[cfg(kunci_inject)]
        if self.ends_half_a_session(effects, id, ending) {
            return 0;
        }
        let names: Vec<ResourceName> = self.store.keys_of(id).cloned().collect();
        names.iter().for_each(|name| self.end_key(effects, name, ending));
        let has_znodes = self.store.etcd_session(id).is_none();
        self.store.set_session(id, None);
        let hand_off = |name| {
            if has_znodes { self.hand_off_znode(effects, name) } else { self.hand_off(effects, &name.into()) }
        };
        let answers = names.iter().cloned().map(hand_off).sum::<usize>();
        names.len() + answers + self.hand_off_etcd_locks(effects, names.iter())
    }

    /// Ends a key whose time is over, unless the failover grace extends it. Returns how many waiters were answered as a result.
    pub(crate) fn key_is_due(&mut self, effects: &mut Effects, key: &KeyRecord) -> usize {
        let KeyEnd::Time(countdown) = key.end else { broken("I4: a key without a time is due") };
        if let Some(graced) = countdown.graced(&self.head).filter(|graced| graced.until > self.now()) {
            let graced = Arc::new(KeyRecord { end: KeyEnd::Time(graced), ..key.clone() });
            self.store.set_key(&key.name, Some(&graced));
            return 0;
        }
        if self.postpone_key(key, countdown) {
            return 0;
        }
        #[cfg(kunci_inject)]
        if self.keeps_due_key(key, countdown) {
            return 0;
        }
        effects.step();
        self.end_key(effects, &key.name, KeyEnding::Expired);
        self.hand_off(effects, &key.name.clone().into())
    }

    /// Ends a session whose time is over, unless the failover grace extends it. Returns the count of [`Self::end_session`].
    pub(crate) fn session_is_due(&mut self, effects: &mut Effects, id: SessionId) -> usize {
        let Some(session) = self.store.session(id) else { broken("I4: a session is due that isn't there") };
        if let Some(countdown) =
            session.countdown.graced(&self.head).filter(|graced| graced.until > self.now())
        {
            self.store.set_session(id, Some(SessionRecord { countdown, ..session.clone() }));
            return 0;
        }
        effects.step();
        match session.kind {
            SessionKind::Etcd | SessionKind::Tree(_) => self.end_session(effects, id, KeyEnding::Expired),
            SessionKind::Native(_) => self.native_session_is_due(effects, id),
        }
    }

    /// Ends the key with this name or its session, and the sessions of the oldest keys that queue for it, if the time is over.
    pub(crate) fn catch_up_key(&mut self, effects: &mut Effects, name: &ResourceName) {
        while let Some(id) = self.store.oldest_ephemeral_child(name).and_then(|key| key.session())
            && self.store.session(id).is_some_and(|session| session.countdown.until <= self.now())
        {
            self.session_is_due(effects, id);
        }
        while let Some(id) = self.etcd_holder(name).and_then(|oldest| oldest.key()?.session())
            && self.store.session(id).is_some_and(|session| session.countdown.until <= self.now())
        {
            self.session_is_due(effects, id);
        }
        let Some(key) = self.store.key(name).cloned() else { return };
        match key.end {
            KeyEnd::Time(countdown) if countdown.until <= self.now() => drop(self.key_is_due(effects, &key)),
            KeyEnd::Session(id) => self.catch_up_session(effects, id),
            KeyEnd::Time(_) | KeyEnd::Never => {}
        }
    }

    fn catch_up_session(&mut self, effects: &mut Effects, id: SessionId) {
        if self
            .store
            .session(id)
            .is_some_and(|session| session.native().is_none() && session.countdown.until <= self.now())
        {
            self.session_is_due(effects, id);
        }
    }

    /// Ends the overdue keys, leases and sessions that a request refers to.
    pub(crate) fn catch_up_keys(&mut self, effects: &mut Effects, request: &KeyRequest) {
        request.sessions().for_each(|id| self.catch_up_session(effects, id));
        if let Some(request) = request.of_tree() {
            self.catch_up_tree(effects, request);
        }
        let Some(transaction) = request.transaction().filter(|_| self.view().is_anything_due()) else {
            return;
        };
        let selections: Vec<KeySelection> = transaction.selections().collect();
        let view = self.view();
        let candidates = selections.iter().flat_map(|keys| view.candidates(keys));
        let names: Vec<_> = candidates.take(2 * RANGE_NAMES_MAX).map(|(name, _)| name.clone()).collect();
        names.iter().for_each(|name| self.catch_up_resource(effects, name));
        self.catch_up_etcd_locks(effects, request);
    }
}
