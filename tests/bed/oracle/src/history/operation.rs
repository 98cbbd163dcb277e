//! What a call asks for.

use serde::Serialize;
use serde_json::Value;

/// The mode that an acquire asks for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum AskedMode {
    /// The only lease on the resource.
    #[default]
    Exclusive,
    /// Beside other shared leases.
    Shared,
    /// Some of a number of permits.
    Permits {
        /// How many it takes.
        count: u64,
        /// How many there are.
        of: u64,
    },
}

impl AskedMode {
    /// Whether a lease of this mode may exist beside leases of all of these.
    pub fn fits(self, others: impl IntoIterator<Item = Self>) -> bool {
        let mut taken = 0;
        others.into_iter().all(|other| match (self, other) {
            (Self::Shared, Self::Shared) => true,
            (Self::Permits { count, of }, Self::Permits { count: more, of: other_of }) => {
                taken += more;
                of == other_of && taken + count <= of
            }
            _ => false,
        })
    }

    /// Whether an acquire in one of the two modes is refused with `other_mode` while a client holds or waits in the other.
    pub fn clashes_with(self, other: Self) -> bool {
        match (self, other) {
            (Self::Exclusive, _) | (_, Self::Exclusive) => false,
            (Self::Permits { of, .. }, Self::Permits { of: other_of, .. }) => of != other_of,
            _ => self != other,
        }
    }
}

/// The resources that a closure covers. A closure is an operator's block on new grants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum AskedScope {
    Resource(String),
    /// All resources whose names begin with this prefix.
    Prefix(String),
}

impl AskedScope {
    /// Whether the resource is one of them.
    pub fn covers(&self, resource: &str) -> bool {
        match self {
            Self::Resource(name) => resource == name,
            Self::Prefix(prefix) => resource.starts_with(prefix),
        }
    }
}

/// The operation of a call.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "op", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Operation {
    /// Acquire a resource, and in the same lease those in `also`. `wait_ms` of 0 tries once. `delay_ms` is the lock-delay.
    Acquire {
        resource: String,
        also: Vec<String>,
        mode: AskedMode,
        owner: String,
        request: String,
        ttl_ms: u64,
        wait_ms: u64,
        delay_ms: u64,
    },
    /// Renew a lease, by any of its resources.
    Renew { resource: String, lease: String },
    /// Release a lease. Its resources stay closed until `close_ms` after its grant.
    Release { resource: String, lease: String, close_ms: u64 },
    /// Transfer a lease to the owner `to`. The new lease counts as that owner's request with the id `request`.
    Transfer { resource: String, lease: String, to: String, request: String, ttl_ms: u64 },
    /// Cancel a waiting request.
    Cancel { resource: String, owner: String, request: String },
    /// Make a closure, for a time or until it is opened. All calls with one id have the same scope and time.
    Close { id: String, scope: AskedScope, for_ms: Option<u64> },
    /// End a closure.
    Open { id: String },
    /// Read the status of a resource.
    Status { resource: String },
    /// Read the queue of a resource.
    Queue { resource: String },
    /// List resources by prefix.
    List { prefix: String },
    /// Read the policy.
    Policy,
    /// Replace the policy of revision `replaces`.
    ChangePolicy { replaces: u64, policy: Value },
}

impl Operation {
    /// The resource that the operation names first; `None` for closures, a list and the policy.
    pub fn resource(&self) -> Option<&str> {
        match self {
            Self::Acquire { resource, .. }
            | Self::Renew { resource, .. }
            | Self::Release { resource, .. }
            | Self::Transfer { resource, .. }
            | Self::Cancel { resource, .. }
            | Self::Status { resource }
            | Self::Queue { resource } => Some(resource),
            Self::Close { .. }
            | Self::Open { .. }
            | Self::List { .. }
            | Self::Policy
            | Self::ChangePolicy { .. } => None,
        }
    }

    /// All resources that the operation names.
    pub fn resources(&self) -> impl Iterator<Item = &str> {
        let also = if let Self::Acquire { also, .. } = self { also.as_slice() } else { &[] };
        self.resource().into_iter().chain(also.iter().map(String::as_str))
    }

    /// The identity of its request: owner and request id.
    pub fn request(&self) -> Option<(&str, &str)> {
        match self {
            Self::Acquire { owner, request, .. }
            | Self::Cancel { owner, request, .. }
            | Self::Transfer { to: owner, request, .. } => Some((owner, request)),
            _ => None,
        }
    }

    /// The lease id that it shows as proof.
    pub fn lease(&self) -> Option<&str> {
        match self {
            Self::Renew { lease, .. } | Self::Release { lease, .. } | Self::Transfer { lease, .. } => {
                Some(lease)
            }
            _ => None,
        }
    }

    /// Whether the operation changes nothing.
    pub fn is_read(&self) -> bool {
        matches!(self, Self::Status { .. } | Self::Queue { .. } | Self::List { .. } | Self::Policy)
    }
}
