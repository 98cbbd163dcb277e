//! A scope: one resource, or all resources whose names have a prefix.

use crate::name::{InvalidText, ResourceName};
use alloc::sync::Arc;
use core::fmt;

/// The resources that an access rule, a call or a closure (a maintenance block) applies to.
#[derive(Clone, PartialEq, Eq)]
pub enum ResourceScope {
    /// All whose names begin with this text; with an empty one, everything.
    Prefix(Arc<str>),
    /// Exactly this name, and none below it.
    Resource(ResourceName),
}

impl ResourceScope {
    /// The empty prefix, which covers every name.
    pub fn everything() -> Self {
        Self::Prefix("".into())
    }

    /// All resources whose names begin with `text`.
    ///
    /// # Errors
    ///
    /// [`InvalidText::TooLong`] if it is longer than a resource name may be, and [`InvalidText::Control`] if it has
    /// a control character.
    pub fn prefix(text: &str) -> Result<Self, InvalidText> {
        if text.len() > ResourceName::BYTES_MAX {
            let (bytes, max) = (text.len(), ResourceName::BYTES_MAX);
            return Err(InvalidText::TooLong { what: "prefix", bytes, max });
        }
        match text.char_indices().find(|(_, c)| c.is_control()) {
            Some((at, _)) => Err(InvalidText::Control { what: "prefix", at }),
            None => Ok(Self::Prefix(text.into())),
        }
    }

    /// Whether everything in `other` is in this.
    ///
    /// # Example
    /// ```
    /// use kunci_types::ResourceScope;
    /// let orders = ResourceScope::prefix("orders/").unwrap();
    /// assert!(orders.covers(&ResourceScope::prefix("orders/7").unwrap()));
    /// assert!(!orders.covers(&ResourceScope::everything()));
    /// ```
    pub fn covers(&self, other: &Self) -> bool {
        match (self, other) {
            (_, Self::Resource(name)) => self.contains(name),
            (Self::Prefix(prefix), Self::Prefix(inner)) => inner.starts_with(&**prefix),
            (Self::Resource(_), Self::Prefix(_)) => false,
        }
    }

    /// Whether some resource is in both.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.covers(other) || other.covers(self)
    }

    /// Whether `resource` is in this.
    pub fn contains(&self, resource: &ResourceName) -> bool {
        match self {
            Self::Prefix(prefix) => resource.as_str().starts_with(&**prefix),
            Self::Resource(name) => name == resource,
        }
    }

    /// The prefix, or the resource's name. No name in the scope sorts before this text.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Prefix(prefix) => prefix,
            Self::Resource(name) => name.as_str(),
        }
    }
}

impl fmt::Display for ResourceScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Prefix(prefix) if prefix.is_empty() => f.write_str("everything"),
            Self::Prefix(prefix) => write!(f, "prefix {prefix}"),
            Self::Resource(name) => write!(f, "resource {name}"),
        }
    }
}

impl fmt::Debug for ResourceScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
