//! The value of a key and the id of a session, for the Redis and etcd protocols. A key is a lock as those clients hold it.
//!
//! `Debug` never shows the bytes of a value.

use crate::name::InvalidText;
use alloc::sync::Arc;
use core::fmt;
use core::num::NonZeroU64;

/// What a client stored under a key: a few bytes of any kind. It is a secret, since clients prove by it that a key is
/// theirs to delete.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyValue {
    bytes: Arc<[u8]>,
    form: ValueForm,
    tag: u64,
}

/// How the bytes of a value are to be read. Only the Redis protocol makes other forms than [`ValueForm::Plain`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ValueForm {
    /// The bytes that the client sent.
    Plain,
    /// A Redis hash: fields with their values, such as a holder and its count.
    Hash,
    /// A Redis list, whose items wake waiting clients.
    List,
    /// The last message on a Redis publish/subscribe channel.
    Message,
}

impl ValueForm {
    /// All forms; `form as usize` is the index of each.
    pub const ALL: [Self; 4] = [Self::Plain, Self::Hash, Self::List, Self::Message];

    /// Whether a key of this form only wakes other clients. It is no lock, so it belongs to no caller.
    pub const fn is_signal(self) -> bool {
        matches!(self, Self::List | Self::Message)
    }
}

impl KeyValue {
    /// The most bytes of a value that every release accepts.
    pub const BYTES_MAX: usize = 1024;

    /// Checks and wraps a value.
    ///
    /// # Errors
    /// [`InvalidText::TooLong`] if it has more than [`KeyValue::BYTES_MAX`] bytes.
    pub fn new(form: ValueForm, bytes: &[u8]) -> Result<Self, InvalidText> {
        if bytes.len() > Self::BYTES_MAX {
            return Err(InvalidText::TooLong { what: "value", bytes: bytes.len(), max: Self::BYTES_MAX });
        }
        Ok(Self::from_log(form, bytes))
    }

    /// Wraps a value from the replicated log without checking it. It was checked before it entered the log.
    pub fn from_log(form: ValueForm, bytes: &[u8]) -> Self {
        Self { bytes: bytes.into(), form, tag: 0 }
    }

    /// The stored bytes, which [`Self::form`] says how to read.
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Says how the bytes are to be read.
    pub fn form(&self) -> ValueForm {
        self.form
    }

    /// A number that the server keeps with the value, and shows to no client; 0 unless one was set.
    pub fn tag(&self) -> u64 {
        self.tag
    }

    /// The same value with another [tag](Self::tag).
    #[must_use]
    pub fn with_tag(self, tag: u64) -> Self {
        Self { tag, ..self }
    }
}

impl fmt::Debug for KeyValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}({} bytes)", self.form, self.bytes.len())
    }
}

/// The name of a session, native or etcd's (which calls it a lease id): 64 bits, not all zero. It is no secret: etcd's lock recipe
/// puts it into the names of keys.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(NonZeroU64);

impl SessionId {
    /// The id with these bits; `None` for 0, which means "no session" on the wire.
    pub fn new(bits: u64) -> Option<Self> {
        NonZeroU64::new(bits).map(Self)
    }

    /// The id with these bits, and the highest one set.
    pub fn with_highest_bit(bits: u64) -> Self {
        Self(NonZeroU64::MIN.saturating_add((1 << 63) - 1) | bits)
    }

    /// Its bits.
    pub const fn get(self) -> u64 {
        self.0.get()
    }
}

/// In hexadecimal, as etcd's tools show it.
impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0)
    }
}

impl fmt::Debug for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
