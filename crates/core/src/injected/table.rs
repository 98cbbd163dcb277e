//! The injected bugs that need the whole table, and the methods with which the simulator inspects or damages a table.

use super::{Bug, is};
use crate::records::cell::RootSettings;
use crate::records::command::Command;
use crate::records::countdown::{Countdown, Grace};
use crate::records::feature_level::FeatureLevel;
use crate::records::key::record::{KeyEnd, KeyRecord};
use crate::records::outcome::RequestEnd;
use crate::records::reply::{Grant, Repeated};
use crate::records::request::{LeaseTerms, RequestRecord, Waiter};
use crate::records::request_key::RequestKey;
use crate::records::session::SessionEnding;
use crate::records::session_record::SessionRecord;
use crate::records::znode::ZnodeStat;
use crate::rules::effects::Effects;
use crate::rules::key::change::KeyEnding;
use crate::state::store::RequestState;
use crate::state::table::LockTable;
use alloc::boxed::Box;
use alloc::vec::Vec;
use kunci_types::{ClusterTime, FencingToken, KeyValue, ResourceName, Revision, SessionId};
use triomphe::Arc;

impl RootSettings {
    /// Drops the changes of the access rules.
    pub fn forget_access(&mut self) {
        self.access.clear();
    }
}

impl LockTable {
    pub(crate) fn ignores_closures(&self, request: &RequestKey) -> bool {
        is(Bug::ClosedGrants) && self.store.waiter(request).is_some()
    }

    pub(crate) fn overlooks_holder(&self, request: &RequestKey, member: &ResourceName) -> bool {
        is(Bug::PoolTakesHeldMember)
            && self.store.waiter(request).is_none()
            && self.store.queue(member).is_none()
            && self.store.holdings(member).is_some()
    }

    /// With `PoolRetryTakesMore`, ends the lease of a pool's request without a trace when that request is repeated.
    pub(crate) fn forget_pool_lease(&mut self, request: &RequestKey) {
        let lease = self.store.lease_of(request).filter(|lease| lease.terms.locks.is_of_pool());
        if let Some(lease) = lease.filter(|_| is(Bug::PoolRetryTakesMore)).cloned() {
            self.store.set_holding(&lease.terms.locks, lease.token, None);
            self.store.set_request(request, RequestState::Forgotten);
        }
    }

    /// With `LeaseBesideKey`, silently removes the keys that would block an acquire.
    pub(crate) fn overlook_keys(&mut self, command: &Command) {
        let (true, Command::Acquire(acquire)) = (is(Bug::LeaseBesideKey), command) else { return };
        for name in acquire.locks.resources() {
            if self.store.key(name).is_some() {
                self.store.set_key(name, None);
            }
        }
    }

    /// With `KeyPastItsEnd`, restarts the countdown of an expired key once. Returns whether it did.
    pub(crate) fn keeps_due_key(&mut self, key: &KeyRecord, countdown: Countdown) -> bool {
        let stays = is(Bug::KeyPastItsEnd) && countdown.grace == Grace::Unused;
        if stays {
            let end =
                KeyEnd::Time(Countdown { grace: Grace::Used, ..Countdown::start(self.now(), countdown.ttl) });
            self.store.set_key(&key.name, Some(&Arc::new(KeyRecord { end, ..key.clone() })));
        }
        stays
    }

    /// With `SessionOutlivesKeys`, ends the keys of an expired session but keeps the session. Returns whether it did.
    pub(crate) fn ends_half_a_session(
        &mut self,
        effects: &mut Effects,
        id: SessionId,
        ending: KeyEnding<'_>,
    ) -> bool {
        let names: Vec<ResourceName> = self.store.keys_of(id).cloned().collect();
        let Some(session) = self.store.session(id).filter(|_| !names.is_empty()).cloned() else {
            return false;
        };
        if !(is(Bug::SessionOutlivesKeys) && matches!(ending, KeyEnding::Expired)) {
            return false;
        }
        names.iter().for_each(|name| self.end_key(effects, name, ending));
        let countdown = Countdown::start(self.now(), session.countdown.ttl);
        self.store.set_session(id, Some(SessionRecord { countdown, ..session }));
        true
    }

    /// The next session that a guardian's end hits. Without a bug that is `own`, which has its guard.
    pub(crate) fn hit_by_guardian(&self, own: SessionId) -> Option<SessionId> {
        let is_other = |id: &SessionId| {
            let session = self.native_session(*id).filter(|_| *id != own);
            session.is_some_and(|(_, native)| native.guard.is_some() && native.ending.is_none())
        };
        if is(Bug::GuardEndsOthers) {
            return self.store.index().sessions.ids_after(None).find(is_other).or(Some(own));
        }
        (!is(Bug::GuardEndsNothing)).then_some(own)
    }

    /// With `DisconnectEndsSession`, ends the session of a waiter that was detached.
    pub(crate) fn end_session_of_absent(&mut self, effects: &mut Effects, waiter: &Waiter) {
        if let Some(id) = waiter.terms.session.filter(|id| self.is_session_open(*id))
            && is(Bug::DisconnectEndsSession)
        {
            self.end_native_session(effects, id, SessionEnding::Expired);
        }
    }

    /// With `WaitersOutliveSession`, takes the waiters out of a session that ends, so that they aren't cancelled.
    pub(crate) fn spare_waiters(&mut self, id: SessionId) {
        let waiting = self.store.index().sessions.waiters_of(id).filter(|_| is(Bug::WaitersOutliveSession));
        let waiters: Vec<Waiter> =
            waiting.filter_map(|terms| self.store.waiter(&terms.request).cloned()).collect();
        for waiter in waiters {
            let terms = Arc::new(LeaseTerms { session: None, ..LeaseTerms::clone(&waiter.terms) });
            let record = RequestRecord::Waiting(Box::new(Waiter { terms: terms.clone(), ..waiter }));
            self.store.set_request(&terms.request, RequestState::Current(record));
        }
    }

    /// Forgets every request that isn't waiting and has no current lease.
    pub fn forget_outcomes(&mut self) {
        (0..self.store.records().outcomes.len()).for_each(|_| self.store.pop_outcome());
    }

    /// Drops every waiter without an answer.
    pub fn forget_waiters(&mut self) {
        let waiting: Vec<RequestKey> =
            self.store.index().waits.values().map(|terms| terms.request.clone()).collect();
        for request in waiting {
            self.store.set_request(&request, RequestState::Forgotten);
        }
    }

    /// Drops the keys whose names begin with `prefix`, without events. Ephemeral znodes stay.
    pub fn forget_keys(&mut self, prefix: &str) {
        let keys = self.store.records().all_keys().filter(|key| !key.is_znode());
        let names = keys.map(|key| key.name.clone()).filter(|name| name.as_str().starts_with(prefix));
        for name in names.collect::<Vec<_>>() {
            self.store.set_key(&name, None);
        }
    }

    /// Replaces the bytes of a key's value, without an event.
    pub fn overwrite_key(&mut self, name: &ResourceName, bytes: &[u8]) {
        let Some(key) = self.store.key(name).map(|key| KeyRecord::clone(key)) else { return };
        let value = KeyValue::from_log(key.value.form(), bytes).with_tag(key.value.tag());
        self.store.set_key(name, Some(&Arc::new(KeyRecord { value, ..key })));
    }

    /// Lets a session forget a moved lease without counting it as lost. Nobody renews the lease then.
    pub fn forget_moved_lease(&mut self, session: SessionId, token: FencingToken) {
        self.store.remove_moved_lease(session, token);
    }

    /// Makes a znode look as if its data had never been set.
    pub fn forget_data_changes(&mut self, name: &ResourceName) {
        let Some(mut znode) = self.store.records().znodes.get(name.as_str()).cloned() else { return };
        (znode.stat.changed, znode.stat.version) = (znode.stat.created, 0);
        self.store.restore_znode(znode);
    }

    /// A copy that belongs to no federation, and so answers for every name from its own records.
    pub fn without_federation(&self) -> Self {
        let mut table = self.clone();
        table.head.federation = None;
        table
    }

    /// A copy that decides by the rules of an earlier feature level.
    pub fn with_feature_level(&self, level: FeatureLevel) -> Self {
        let mut table = self.clone();
        table.head.feature_level = level.min(self.head.feature_level);
        table
    }

    /// Runs `work` while the table decides by the rules of an earlier feature level.
    pub fn at_feature_level<R>(&mut self, level: FeatureLevel, work: impl FnOnce(&mut Self) -> R) -> R {
        let own = self.head.feature_level;
        self.head.feature_level = own.min(level);
        let result = work(self);
        self.head.feature_level = own.max(self.head.feature_level);
        result
    }

    /// Sets the revision, and with it the next token, back by `by`, but not below a token that is remembered.
    pub fn set_revision_back(&mut self, by: u64) {
        let records = self.store.records();
        let ended = records.outcomes.iter().filter_map(|outcome| match outcome.end {
            RequestEnd::Lease { token, .. } => Some(token),
            RequestEnd::TimedOut | RequestEnd::Cancelled | RequestEnd::JobDone | RequestEnd::Session(_) => {
                None
            }
        });
        let largest = records.all_holdings().map(|holding| holding.token).chain(ended).max();
        let revision = self.head.revision.get().saturating_sub(by).max(largest.map_or(0, FencingToken::get));
        if let Some(revision) = Revision::new(revision) {
            self.head.revision = revision;
        }
    }

    /// The current leases of a resource, as reported to their holders, the oldest first.
    pub fn leases(&self, resource: &ResourceName) -> impl Iterator<Item = Grant> {
        let holdings =
            self.store.holdings(resource).into_iter().flat_map(crate::records::holding::Holdings::iter);
        holdings.filter(|holding| holding.lease().is_some()).map(|holding| Grant {
            remaining_ms: self.end_of_holding(holding).ms_since(self.now()),
            ..holding.grant(ClusterTime::START, Repeated::Yes)
        })
    }

    /// The stat of a znode, whether or not this cell serves it.
    pub fn stored_znode(&self, name: &ResourceName) -> Option<ZnodeStat> {
        self.store.records().znodes.get(name.as_str()).map(|znode| znode.stat)
    }

    /// How often a leader took over.
    pub fn take_overs(&self) -> u64 {
        self.head.term
    }

    /// Every resource that has a lease or a delay.
    pub fn held(&self) -> Vec<ResourceName> {
        self.store.records().leased().map(|(resource, _)| resource.clone()).collect()
    }
}
