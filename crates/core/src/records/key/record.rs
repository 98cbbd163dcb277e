//! The records of keys and sessions, and when they end.

use super::{KeyView, ValueTag, ViewOf};
use crate::records::countdown::Countdown;
use crate::records::holding::Holding;
use alloc::format;
use kunci_types::{
    CallerName, ClusterTime, FencingToken, KeyValue, Origin, Owner, ResourceName, Revision, SessionId,
    ValueForm,
};

/// A key, as it is since its last put.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyRecord {
    pub(crate) name: ResourceName,
    pub(crate) value: KeyValue,
    pub(crate) token: FencingToken,
    pub(crate) changed: Revision,
    pub(crate) version: u64,
    pub(crate) end: KeyEnd,
    pub(crate) created_at: ClusterTime,
    pub(crate) owner: Owner,
    /// Who created the key. It belongs to this caller, and counts against the limits of the caller and its network.
    pub(crate) origin: Origin,
}

/// What ends a key, unless it is deleted or forced before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyEnd {
    Time(Countdown),
    Session(SessionId),
    Never,
}

impl KeyEnd {
    /// Whether a key with this end and value is etcd's. The Redis protocol has no sessions, and tags each key that it leaves without
    /// an end.
    pub(crate) fn is_of_etcd(self, value: &KeyValue) -> bool {
        match self {
            Self::Session(_) => !ValueTag::of(value).has(ValueTag::ZNODE),
            Self::Never => value.tag() == 0,
            Self::Time(_) => false,
        }
    }

    /// Whether a key with this end and value can't move, because its holder wouldn't learn that it is no longer extended. That is
    /// so in a session, and for a hash with a TTL, which is a lock of Redisson.
    pub(crate) fn is_tied_to_cell(self, value: &KeyValue) -> bool {
        match self {
            Self::Session(_) => true,
            Self::Time(_) => {
                value.form() == ValueForm::Hash && !ValueTag::of(value).has(ValueTag::WITHOUT_TTL)
            }
            Self::Never => false,
        }
    }
}

impl KeyRecord {
    pub(crate) fn is_tied_to_cell(&self) -> bool {
        self.end.is_tied_to_cell(&self.value)
    }

    pub(crate) fn session(&self) -> Option<SessionId> {
        match self.end {
            KeyEnd::Session(id) => Some(id),
            KeyEnd::Time(_) | KeyEnd::Never => None,
        }
    }

    /// Whether etcd's prefixes select it.
    pub(crate) fn is_of_etcd(&self) -> bool {
        self.end.is_of_etcd(&self.value)
    }

    /// Whether it stands for an ephemeral znode. To clients of Redis and etcd it is then a lease.
    pub(crate) fn is_znode(&self) -> bool {
        ValueTag::of(&self.value).has(ValueTag::ZNODE)
    }

    /// Whether it carries the messages of a Redis channel. Each cell has its own such keys.
    pub(crate) fn is_channel(&self) -> bool {
        self.value.form().is_signal() && self.name.as_str().ends_with(super::CHANNEL_SUFFIX)
    }

    /// Whether every caller that may lock its name may change it.
    pub(crate) fn is_shared(&self) -> bool {
        self.value.form().is_signal() || ValueTag::of(&self.value).has(ValueTag::COUNTER)
    }

    pub(crate) fn view(&self, remaining_ms: Option<u64>) -> KeyView {
        if self.is_znode() {
            return KeyView { remaining_ms, ..KeyView::of_lease(&self.name, &self.owner, self.token) };
        }
        KeyView {
            name: self.name.clone(),
            value: self.value.clone(),
            token: self.token,
            changed: self.changed,
            version: self.version,
            session: self.session(),
            remaining_ms,
            of: ViewOf::Key,
        }
    }
}

impl KeyView {
    /// A lease of `owner`, as clients of keys see it.
    pub(crate) fn of_lease(name: &ResourceName, owner: &Owner, token: FencingToken) -> Self {
        Self {
            name: name.clone(),
            value: KeyValue::from_log(ValueForm::Plain, format!("kunci:{owner}").as_bytes()),
            token,
            changed: token.revision(),
            version: 1,
            session: None,
            remaining_ms: None,
            of: ViewOf::Lease,
        }
    }

    /// A lease as clients of keys see it, with the time that it has left.
    pub(crate) fn of_holding(name: &ResourceName, lease: &Holding, remaining_ms: u64) -> Self {
        Self { remaining_ms: Some(remaining_ms), ..Self::of_lease(name, &lease.terms.owner, lease.token) }
    }
}

/// Whether a key or session created by `origin` belongs to a caller other than `caller`. Always false without authentication.
pub(crate) fn is_of_other(origin: &Origin, caller: Option<&CallerName>) -> bool {
    origin.caller.as_ref().zip(caller).is_some_and(|(own, caller)| own != caller)
}
