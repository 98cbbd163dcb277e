//! Reads of keys and sessions, for views and for transactions alike.

use crate::broken::broken;
use crate::records::countdown::Countdown;
use crate::records::feature_level::FeatureLevel;
use crate::records::key::record::{KeyEnd, KeyRecord, is_of_other};
use crate::records::key::{
    Compare, Compared, KeyOrder, KeyRange, KeySelection, KeyView, OperationResult, Relation, SessionView,
    ViewOf,
};
use crate::records::occupants::Occupants;
use crate::records::past::PastTime;
use crate::records::session_record::SessionRecord;
use crate::rules::status::{HeldView, WITHOUT_END_MS};
use crate::state::view::View;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cmp::{Ordering, Reverse};
use kunci_types::{CallerName, FencingToken, KeyValue, LockMode, ResourceName, SessionId};

/// A name that a selection looks at, and what it selects there.
pub(crate) type Candidate<'a> = (&'a ResourceName, Option<SelectedKey<'a>>);

/// A selected key, or a lease that is shown as one.
pub(crate) struct SelectedKey<'a> {
    pub(crate) name: &'a ResourceName,
    pub(crate) token: FencingToken,
    /// `None` for a lease.
    pub(crate) record: Option<&'a KeyRecord>,
}

impl<'a> SelectedKey<'a> {
    fn of(key: &'a KeyRecord) -> Self {
        Self { name: &key.name, token: key.token, record: Some(key) }
    }

    fn among(name: &'a ResourceName, occupants: &'a Occupants) -> Option<Self> {
        Some(Self { name, token: occupants.token()?, record: occupants.key().map(|key| &**key) })
    }
}

impl<'a> View<'a> {
    /// The key or the lease that has this name.
    pub fn key(&self, name: &ResourceName) -> Option<KeyView> {
        match self.store.occupants(name)? {
            Occupants::Key(key) => Some(self.key_view(key)),
            Occupants::Leases(holdings) => {
                let lease = holdings.oldest_lease()?;
                Some(KeyView::of_holding(name, lease, self.end_of_holding(lease).ms_since(self.now())))
            }
        }
    }

    pub(crate) fn key_view(&self, key: &KeyRecord) -> KeyView {
        key.view(self.countdown_of(key).map(|countdown| self.remaining_ms(countdown)))
    }

    /// A key as shown to readers of locks.
    pub(crate) fn held_key(&self, key: &KeyRecord) -> HeldView {
        let countdown = self.countdown_of(key);
        HeldView {
            hold_remaining_ms: None,
            owner: key.owner.clone(),
            token: key.token,
            fence_epoch: key.token,
            mode: LockMode::Exclusive,
            remaining_ms: countdown.map_or(WITHOUT_END_MS, |countdown| self.remaining_ms(countdown)),
            held_ms: PastTime(key.created_at).age_ms(self.now()),
            ttl_ms: countdown.map_or(WITHOUT_END_MS, |countdown| countdown.ttl.as_ms()),
            metadata: None,
            of: ViewOf::Key,
        }
    }

    /// The key's own countdown, or its session's.
    pub(crate) fn countdown_of(&self, key: &KeyRecord) -> Option<Countdown> {
        match key.end {
            KeyEnd::Time(countdown) => Some(countdown),
            KeyEnd::Session(id) => Some(self.store.session(id)?.countdown),
            KeyEnd::Never => None,
        }
    }

    fn remaining_ms(&self, countdown: Countdown) -> u64 {
        countdown.end(&self.head).ms_since(self.now())
    }

    /// The etcd session with this id, unless it is another caller's.
    pub(crate) fn session_of(&self, id: SessionId, caller: Option<&CallerName>) -> Option<&'a SessionRecord> {
        self.table().store.etcd_session(id).filter(|session| !is_of_other(&session.origin, caller))
    }

    pub(crate) fn session_view(&self, session: &SessionRecord, keys: Vec<ResourceName>) -> SessionView {
        SessionView { ttl: session.countdown.ttl, remaining_ms: self.remaining_ms(session.countdown), keys }
    }

    /// Whether a compare holds.
    pub(crate) fn holds(&self, compare: &Compare) -> bool {
        compare.holds_for(self.key(&compare.name).as_ref())
    }

    /// The names that a selection has to look at, in their order.
    pub(crate) fn candidates(&self, keys: &'a KeySelection) -> impl Iterator<Item = Candidate<'a>> + use<'a> {
        let (store, head) = (&self.table().store, &self.table().head);
        let (mut one, mut many) = (None, None::<Box<dyn Iterator<Item = Candidate<'a>> + 'a>>);
        match keys {
            KeySelection::One(name) => {
                one = Some((name, store.occupants(name).and_then(|all| SelectedKey::among(name, all))));
            }
            KeySelection::OfEtcd(prefix) => {
                let needs_session = self.feature_level() < FeatureLevel::LASTING_KEYS;
                let keys =
                    store.etcd_keys(prefix).filter(move |key| !needs_session || key.session().is_some());
                many = Some(Box::new(
                    keys.map(|key| (&key.name, (!head.is_frozen(&key.name)).then(|| SelectedKey::of(key)))),
                ));
            }
            KeySelection::WithoutSession(prefix) => {
                let names = store.records().occupied_from(prefix);
                let names = names.take_while(|(name, _)| name.as_str().starts_with(&**prefix));
                many = Some(Box::new(names.map(|(name, occupants)| {
                    (
                        name,
                        occupants
                            .key()
                            .filter(|key| key.session().is_none() && !head.is_key_frozen(key))
                            .map(|key| SelectedKey::of(key)),
                    )
                })));
            }
        }
        one.into_iter().chain(many.into_iter().flatten())
    }

    /// How many names these selections look at, where a key counts once for each KiB of its value. Stops above `max`.
    pub(crate) fn count_names(
        &self,
        selections: impl Iterator<Item = &'a KeySelection>,
        max: usize,
    ) -> usize {
        let mut count = 0;
        for (_, selected) in selections.flat_map(|keys| self.candidates(keys)) {
            let key = selected.and_then(|key| key.record);
            count += key.map_or(1, |key| key.value.as_bytes().len().div_ceil(KeyValue::BYTES_MAX).max(1));
            if count > max {
                break;
            }
        }
        count
    }

    /// The selected keys, in order of name.
    pub(crate) fn selected(&self, keys: &'a KeySelection) -> impl Iterator<Item = SelectedKey<'a>> + use<'a> {
        self.candidates(keys).filter_map(|(_, selected)| selected)
    }

    /// Reads a range.
    pub(crate) fn range(&self, range: &'a KeyRange) -> OperationResult {
        if let (KeySelection::One(name), None) = (&range.keys, range.limit) {
            let keys = Vec::from_iter(self.key(name).filter(|key| range.created.contains(&key.token.get())));
            return OperationResult { count: keys.len() as u64, keys };
        }
        let mut found: Vec<_> =
            self.selected(&range.keys).filter(|key| range.created.contains(&key.token.get())).collect();
        let count = found.len() as u64;
        let limit = range.limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
        match range.order {
            KeyOrder::Name => {}
            KeyOrder::NameDescending => found.reverse(),
            KeyOrder::OldestFirst => keep_first(&mut found, limit, |key| key.token),
            KeyOrder::NewestFirst => keep_first(&mut found, limit, |key| Reverse(key.token)),
        }
        let view = |key: &SelectedKey<'_>| match key.record {
            Some(record) => self.key_view(record),
            None => self.key(key.name).unwrap_or_else(|| broken("I8: a selected lease isn't there")),
        };
        OperationResult { keys: found.iter().take(limit).map(view).collect(), count }
    }
}

/// Keeps and sorts the `limit` items of the lowest rank. A lock recipe asks for one of thousands.
fn keep_first<T, R: Ord>(items: &mut Vec<T>, limit: usize, rank: impl Fn(&T) -> R) {
    if limit < items.len() {
        items.select_nth_unstable_by_key(limit, &rank);
        items.truncate(limit);
    }
    items.sort_unstable_by_key(rank);
}

impl Compare {
    /// Whether it holds when its name has this key.
    pub fn holds_for(&self, key: Option<&KeyView>) -> bool {
        let number = |of: fn(&KeyView) -> u64| key.map_or(0, of);
        let order = match (&self.with, key) {
            (Compared::Created(given), _) => number(|key| key.token.get()).cmp(given),
            (Compared::Changed(given), _) => number(|key| key.changed.get()).cmp(given),
            (Compared::Version(given), _) => number(|key| key.version).cmp(given),
            (Compared::Session(given), _) => key.and_then(|key| key.session).cmp(given),
            (Compared::Value(given), Some(key)) => key.value.clone().with_tag(given.tag()).cmp(given),
            (Compared::Value(_), None) => return false,
        };
        match self.relation {
            Relation::Equal => order == Ordering::Equal,
            Relation::NotEqual => order != Ordering::Equal,
            Relation::Less => order == Ordering::Less,
            Relation::Greater => order == Ordering::Greater,
        }
    }
}
