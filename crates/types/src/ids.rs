//! Ids of clients, requests, leases and open calls.

use crate::access::CallerName;
use crate::name::{InvalidText, checked_text, shown_as_text};
use alloc::borrow::ToOwned;
use alloc::string::String;
use core::fmt;
use smol_str::SmolStr;

/// The client id that a caller chose (`worker-7`): for people to read, never proof. 1 to 128 bytes.
///
/// # Example
/// ```
/// use kunci_types::Owner;
///
/// assert_eq!(Owner::parse("worker-7")?.as_str(), "worker-7");
/// assert!(Owner::parse("").is_err());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Owner(SmolStr);

/// The id a caller chose so that a retried acquire applies once. 1 to 128 bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(SmolStr);

/// Why an operator ended a lease by force, or closed resources; kept with the event. 1 to 256 bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Reason(SmolStr);

/// The id of a closure, which is a maintenance block that stops new grants. An operator chooses it, and changes or
/// ends the closure by it. 1 to 128 bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClosureId(SmolStr);

checked_text!(Owner, "owner", 128);
checked_text!(RequestId, "request id", 128);
checked_text!(Reason, "reason", 256);
checked_text!(ClosureId, "closure id", 128);
shown_as_text!(Owner, RequestId, Reason, ClosureId);

impl Reason {
    /// Makes a reason of any text, for a request that must not fail because of it. Control characters become spaces, and a long text
    /// is cut off. `None` if nothing is left.
    pub fn clipped(text: &str) -> Option<Self> {
        let text = text.trim_start();
        let text = text[..text.floor_char_boundary(Self::BYTES_MAX)].replace(char::is_control, " ");
        Some(text.trim()).filter(|text| !text.is_empty()).map(Self::from_log)
    }
}

/// The caller that a request id belongs to: the authenticated caller, or else the owner named in the request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Caller {
    /// No authentication: the owner named in the request stands for the caller.
    Unproven(Owner),
    /// The name of the authenticated caller.
    Proven(CallerName),
}

impl Caller {
    /// The name of the owner or of the authenticated caller.
    pub fn name(&self) -> &str {
        match self {
            Self::Unproven(owner) => owner.as_str(),
            Self::Proven(caller) => caller.as_str(),
        }
    }

    /// The owner that stands for a caller without authentication.
    pub fn owner(&self) -> Option<&Owner> {
        match self {
            Self::Unproven(owner) => Some(owner),
            Self::Proven(_) => None,
        }
    }

    /// The name of the authenticated caller.
    pub fn proven(&self) -> Option<&CallerName> {
        match self {
            Self::Unproven(_) => None,
            Self::Proven(caller) => Some(caller),
        }
    }
}

/// The unguessable name of one lease and the only proof of ownership: 128 bits from the system's CSPRNG.
///
/// Never shown by status, lists, logs or metrics, so `Debug` doesn't show it either.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaseId([u8; 16]);

impl LeaseId {
    /// The id of no lease. A release with it only asks whether the policy allows its closing time.
    pub const NONE: Self = Self([0; 16]);

    /// Wraps 16 bytes, which must come from a CSPRNG or from an earlier lease id.
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    /// The 16 bytes.
    pub const fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }
}

impl fmt::Debug for LeaseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LeaseId(..)")
    }
}

/// Identifies one network call of a request, by 64 random bits. Each retry of the request is a new attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Attempt(u64);

impl Attempt {
    /// Wraps a number drawn by the node that opened the call.
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    /// The number.
    pub const fn get(self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_id_never_shows_in_debug_output() {
        let shown = alloc::format!("{:?}", LeaseId::from_bytes([0xab; 16]));
        assert!(!shown.contains("ab") && !shown.contains("171"), "{shown}");
    }

    #[test]
    fn owners_and_request_ids_have_128_bytes_at_most() {
        assert!(Owner::parse(&"o".repeat(128)).is_ok());
        assert!(RequestId::parse(&"r".repeat(129)).is_err());
    }
}
