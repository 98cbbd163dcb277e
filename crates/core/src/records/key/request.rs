//! What clients ask of keys and sessions.

use super::{
    LARGE_TRANSACTION_PUTS_MAX, LARGE_TRANSACTION_SIZE_MAX, SMALL_TRANSACTION_SIZE_MAX,
    TRANSACTION_BYTES_MAX, TRANSACTION_SIZE_MAX, VALUE_BYTES_MAX, ValueTag,
};
use crate::records::feature_level::FeatureLevel;
use crate::records::key::tree::TreeRequest;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::RangeInclusive;
use kunci_types::{KeyValue, Owner, ResourceName, ResourceScope, SessionId, Ttl};

/// One request about keys or sessions. One that would change nothing is answered as a read, without a log entry.
///
/// A session belongs to the proven caller that began it. For other proven callers it doesn't exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyRequest {
    /// Compare, read and write keys in one step.
    Transact(Transaction),
    BeginSession {
        /// Its name.
        id: SessionId,
        /// How long it lasts after each keep-alive; clamped to the policy's bounds.
        ttl: Ttl,
    },
    /// Extend a session to its full TTL from now.
    KeepAlive(SessionId),
    /// End a session and its keys.
    EndSession(SessionId),
    /// Read a session, with the names of its keys.
    ReadSession(SessionId),
    /// List the caller's sessions.
    ListSessions,
    /// A request of a ZooKeeper client.
    Tree(TreeRequest),
    /// Read the cluster's time of day. That takes a log entry.
    TimeOfDay {
        /// A time that the members' wall clocks have reached, in µs since 1970.
        wall_us: u64,
    },
}

/// Compares, and the operations that follow from them. All operations take effect in their order, or none does.
///
/// One branch may not put a name and then put or delete it again. A delete and then a put replace a key by one with a new
/// fencing token, ahead of any waiters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// Shown as the holder of the keys that it creates.
    pub owner: Owner,
    /// What must hold for `then`.
    pub compares: Vec<Compare>,
    /// The operations when every compare holds.
    pub then: Vec<KeyOperation>,
    /// The operations when one doesn't.
    pub otherwise: Vec<KeyOperation>,
}

impl KeyRequest {
    /// The sessions that it names.
    pub(crate) fn sessions(&self) -> impl Iterator<Item = SessionId> {
        let own = match self {
            Self::BeginSession { id, .. }
            | Self::KeepAlive(id)
            | Self::EndSession(id)
            | Self::ReadSession(id)
            | Self::Tree(TreeRequest { session: id, .. }) => Some(*id),
            Self::Transact(_) | Self::ListSessions | Self::TimeOfDay { .. } => None,
        };
        own.into_iter().chain(self.puts().filter_map(|put| match put.life {
            KeyLife::Session(id) => Some(id),
            KeyLife::For(_) | KeyLife::Kept | KeyLife::Longest | KeyLife::Endless => None,
        }))
    }

    /// The puts of both branches of a transaction.
    pub fn puts(&self) -> impl Iterator<Item = &Put> {
        self.transaction().into_iter().flat_map(Transaction::operations).filter_map(|operation| {
            match operation {
                KeyOperation::Put(put) => Some(put),
                KeyOperation::Range(_) | KeyOperation::Delete(_) => None,
            }
        })
    }

    /// The first key that it puts, or the first znode that it writes.
    pub fn first_written(&self) -> Option<&ResourceName> {
        match self.of_tree() {
            Some(request) => request.writes().next().map(|(name, _)| name),
            None => self.puts().next().map(|put| &put.name),
        }
    }

    /// The request about the tree, if it is one.
    pub fn of_tree(&self) -> Option<&TreeRequest> {
        if let Self::Tree(request) = self { Some(request) } else { None }
    }

    /// The transaction, if it is one.
    pub fn transaction(&self) -> Option<&Transaction> {
        if let Self::Transact(transaction) = self { Some(transaction) } else { None }
    }
}

impl Transaction {
    /// How many compares and operations it has.
    pub fn size(&self) -> usize {
        self.compares.len() + self.then.len() + self.otherwise.len()
    }

    /// The bytes of all values that it compares or puts.
    pub fn value_bytes(&self) -> usize {
        self.values().map(|value| value.as_bytes().len()).sum()
    }

    /// Whether it is larger than a cluster at this feature level accepts.
    pub fn is_too_large(&self, level: FeatureLevel) -> bool {
        let puts = || self.operations().filter(|operation| matches!(operation, KeyOperation::Put(_))).count();
        let size_max = if level < FeatureLevel::LASTING_KEYS {
            SMALL_TRANSACTION_SIZE_MAX
        } else if level < FeatureLevel::LARGE_RELEASES || puts() > LARGE_TRANSACTION_PUTS_MAX {
            TRANSACTION_SIZE_MAX
        } else {
            LARGE_TRANSACTION_SIZE_MAX
        };
        self.size() > size_max || self.value_bytes() > TRANSACTION_BYTES_MAX
    }

    /// The feature level at which every member accepts it.
    pub(crate) fn feature_level(&self) -> FeatureLevel {
        if self.size() > TRANSACTION_SIZE_MAX {
            return FeatureLevel::LARGE_RELEASES;
        }
        let is_newest = |value: &KeyValue| {
            ValueTag::of(value).has(ValueTag::EXEMPT) || value.as_bytes().len() > VALUE_BYTES_MAX
        };
        if self.values().any(is_newest) {
            return FeatureLevel::TIME_OF_DAY;
        }
        let is_new = |value: &KeyValue| value.tag() != 0 || value.as_bytes().len() > KeyValue::BYTES_MAX;
        if self.size() > SMALL_TRANSACTION_SIZE_MAX || self.values().any(is_new) {
            return FeatureLevel::LASTING_KEYS;
        }
        FeatureLevel::FIRST
    }

    fn values(&self) -> impl Iterator<Item = &KeyValue> {
        let compared = self.compares.iter().filter_map(|compare| match &compare.with {
            Compared::Value(value) => Some(value),
            Compared::Created(_) | Compared::Changed(_) | Compared::Version(_) | Compared::Session(_) => None,
        });
        compared.chain(self.operations().filter_map(|operation| match operation {
            KeyOperation::Put(put) => Some(&put.value),
            KeyOperation::Range(_) | KeyOperation::Delete(_) => None,
        }))
    }

    /// The operations of both branches.
    pub fn operations(&self) -> impl Iterator<Item = &KeyOperation> {
        self.then.iter().chain(&self.otherwise)
    }

    /// All keys that it may compare, read or write.
    pub fn selections(&self) -> impl Iterator<Item = KeySelection> {
        let compared = self.compares.iter().map(|compare| KeySelection::One(compare.name.clone()));
        compared.chain(self.operations().map(|operation| match operation {
            KeyOperation::Range(KeyRange { keys, .. }) | KeyOperation::Delete(keys) => keys.clone(),
            KeyOperation::Put(put) => KeySelection::One(put.name.clone()),
        }))
    }
}

/// A condition of a transaction: compares one field of a key with a given value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Compare {
    /// The key. A lease of this name is compared as [`KeyView`](super::KeyView) shows it.
    pub name: ResourceName,
    /// The operator. The key's field is on its left, and the given value on its right.
    pub relation: Relation,
    /// The field to compare, and the given value.
    pub with: Compared,
}

/// How two numbers or values relate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// `==`
    Equal,
    /// `!=`
    NotEqual,
    /// `<`
    Less,
    /// `>`
    Greater,
}

/// A field of a key, with the value to compare it to. For an absent key each number is 0, and every comparison of the value is
/// false.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Compared {
    /// The revision of its creation.
    Created(u64),
    /// The revision of its last put.
    Changed(u64),
    /// The number of its puts.
    Version(u64),
    /// Its session; none is less than any.
    Session(Option<SessionId>),
    /// Its value, byte by byte, and then its form. Tags are ignored.
    Value(KeyValue),
}

/// One operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyOperation {
    /// Read keys.
    Range(KeyRange),
    /// Create a key, or change it.
    Put(Put),
    /// End keys.
    Delete(KeySelection),
}

impl KeyOperation {
    /// The keys that a range or a delete is about.
    pub(crate) fn selection(&self) -> Option<&KeySelection> {
        match self {
            Self::Range(KeyRange { keys, .. }) | Self::Delete(keys) => Some(keys),
            Self::Put(_) => None,
        }
    }
}

/// The keys that an operation or a watch is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeySelection {
    /// Whatever has this name: a key, or a lease, which can only be read.
    One(ResourceName),
    /// The keys of etcd clients whose names begin with this text: those with a session, and from feature level 4 those with
    /// neither an end nor a tag.
    OfEtcd(Arc<str>),
    /// The keys without a session whose names begin with this text. Leases under the prefix count against
    /// [`RANGE_NAMES_MAX`](super::RANGE_NAMES_MAX) too.
    WithoutSession(Arc<str>),
}

impl KeySelection {
    /// The resources that it may touch.
    pub fn scope(&self) -> ResourceScope {
        match self {
            Self::One(name) => ResourceScope::Resource(name.clone()),
            Self::OfEtcd(prefix) | Self::WithoutSession(prefix) => ResourceScope::Prefix(prefix.clone()),
        }
    }
}

/// A read of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRange {
    pub keys: KeySelection,
    /// Only those that were created at these revisions.
    pub created: RangeInclusive<u64>,
    pub order: KeyOrder,
    /// The maximum number of keys; all if not given.
    pub limit: Option<u64>,
}

impl KeyRange {
    /// All of these keys, in order of name.
    pub fn of(keys: KeySelection) -> Self {
        Self { keys, created: 0..=u64::MAX, order: KeyOrder::Name, limit: None }
    }
}

/// The order of the keys that a range reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyOrder {
    /// By name.
    Name,
    /// By name, the last first.
    NameDescending,
    /// By creation.
    OldestFirst,
    /// By creation, the last first.
    NewestFirst,
}

/// Create a key, or change its value and its life. A changed key keeps its fencing token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Put {
    /// The key.
    pub name: ResourceName,
    /// Its value from now on.
    pub value: KeyValue,
    /// How long it lives from now on.
    pub life: KeyLife,
}

/// How long a key lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyLife {
    /// For this long from the entry's instant; at least 1 ms, and at most the policy's longest lifetime.
    For(Ttl),
    /// As long as this session.
    Session(SessionId),
    /// The key keeps the end that it has. A new key lives as with [`KeyLife::Longest`].
    Kept,
    /// Without end where the policy allows that, and otherwise for the policy's longest lifetime. A value tagged as
    /// [state](super::ValueTag::STATE) may use half of the limit on keys without an end. Only stored logs and nodes of 0.4.0 have it.
    Longest,
    /// Without end; refused unless the policy allows that.
    Endless,
}
