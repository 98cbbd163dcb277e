//! The types of access control: callers, roles, rules, access tokens and identities.

use crate::name::{InvalidText, check, checked_text, shown_as_text, stored_text};
use crate::scope::ResourceScope;
use alloc::borrow::ToOwned;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::borrow::Borrow;
use core::fmt::{self, Write as _};
use smol_str::SmolStr;

/// The name of a caller, as authentication proves it (`jobs/report`). 1 to 128 bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallerName(SmolStr);

/// The name of a role: a set of rules that callers share. 1 to 128 bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RoleName(Arc<str>);

/// A name in a certificate, with its kind: `dns:report.jobs.corp`, `uri:spiffe://corp/report` or `email:ops@corp`. 5 to
/// 512 bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Identity(Arc<str>);

/// A note for people about a caller or an access token. 1 to 256 bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AccessNote(Arc<str>);

checked_text!(CallerName, "caller", 128);
checked_text!(RoleName, "role", 128);
checked_text!(AccessNote, "note", 256);
stored_text!(Identity, 512);
shown_as_text!(CallerName, RoleName, AccessNote, Identity);

impl Borrow<str> for CallerName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl Identity {
    /// The kinds of certificate names that can authenticate a caller. The common name can't: authorities sign any text there.
    const KINDS: [&str; 3] = ["dns:", "uri:", "email:"];

    /// Checks and wraps an identity.
    ///
    /// # Errors
    ///
    /// [`InvalidText::NotAnIdentity`] unless it is `dns:`, `uri:` or `email:` followed by a name. Another
    /// [`InvalidText`] if it is empty or too long, has a control character or white space at an end, or isn't in
    /// Unicode NFC.
    pub fn parse(text: &str) -> Result<Self, InvalidText> {
        check("identity", text, Self::BYTES_MAX)?;
        let is_named = Self::KINDS.iter().any(|kind| text.len() > kind.len() && text.starts_with(kind));
        if is_named { Ok(Self(text.into())) } else { Err(InvalidText::NotAnIdentity) }
    }
}

/// The id of an access token: 8 random bytes, shown as 16 hexadecimal digits. It is no secret.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AccessTokenId([u8; 8]);

impl AccessTokenId {
    /// Wraps 8 bytes.
    pub const fn from_bytes(bytes: [u8; 8]) -> Self {
        Self(bytes)
    }

    /// The 8 bytes.
    pub const fn as_bytes(&self) -> &[u8; 8] {
        &self.0
    }

    /// Reads 16 lower-case hexadecimal digits.
    ///
    /// # Errors
    ///
    /// [`InvalidText::NotHex`] for any other text.
    pub fn parse(text: &str) -> Result<Self, InvalidText> {
        hex(text).map(Self).ok_or(InvalidText::NotHex { what: "access token id", digits: 16 })
    }
}

impl fmt::Display for AccessTokenId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for AccessTokenId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The SHA-256 of an access token's text: all that a cluster keeps of it.
///
/// A fast hash is enough, since the token is drawn at random and not chosen. No output shows it.
#[derive(Clone, Copy)]
pub struct AccessTokenHash([u8; 32]);

impl AccessTokenHash {
    /// Wraps 32 bytes.
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// The 32 bytes.
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// Its 64 hexadecimal digits.
    pub fn hex(&self) -> String {
        self.0.iter().fold(String::with_capacity(64), |mut text, byte| {
            // Writing to a `String` can't fail.
            let _ = write!(text, "{byte:02x}");
            text
        })
    }

    /// Reads 64 lower-case hexadecimal digits.
    ///
    /// # Errors
    ///
    /// [`InvalidText::NotHex`] for any other text.
    pub fn parse(text: &str) -> Result<Self, InvalidText> {
        hex(text).map(Self).ok_or(InvalidText::NotHex { what: "sha256", digits: 64 })
    }
}

/// Compares all bytes even after a difference, so that the time taken reveals nothing.
impl PartialEq for AccessTokenHash {
    fn eq(&self, other: &Self) -> bool {
        self.0.iter().zip(&other.0).fold(0, |differing, (a, b)| differing | (a ^ b)) == 0
    }
}

impl Eq for AccessTokenHash {}

impl fmt::Debug for AccessTokenHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AccessTokenHash(..)")
    }
}

fn hex<const N: usize>(text: &str) -> Option<[u8; N]> {
    let is_hex = text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    if text.len() != 2 * N || !is_hex {
        return None;
    }
    let mut bytes = [0; N];
    for (at, byte) in bytes.iter_mut().enumerate() {
        *byte = u8::from_str_radix(text.get(2 * at..2 * at + 2)?, 16).ok()?;
    }
    Some(bytes)
}

/// Whether clients must authenticate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessMode {
    /// Nobody is refused.
    Open,
    /// Nobody is refused, and each call that [`AccessMode::Required`] would refuse is counted and recorded.
    Trial,
    /// A call needs a caller and a rule that allows it.
    Required,
}

macro_rules! rights {
    ($($(#[doc = $doc:literal])+ $name:ident = $text:literal, $about:ident;)*) => {
        /// What a rule allows.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(u8)]
        pub enum AccessRight {
            $($(#[doc = $doc])+ $name,)*
        }

        impl AccessRight {
            /// All of them.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// Its name, as the protocols spell it.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$name => $text,)* }
            }

            /// Whether the right applies to single resources. Any other right is for the whole cluster, and only a rule
            /// that covers all resources can give it.
            pub const fn is_about_resources(self) -> bool {
                match self { $(Self::$name => rights!(@ $about),)* }
            }
        }
    };
    (@ resources) => { true };
    (@ cluster) => { false };
}

rights! {
    /// Acquire, renew, release and cancel, and report a rejected fencing token.
    Lock = "lock", resources;
    /// Read status, lists, queues, history and events.
    Read = "read", resources;
    /// End leases by force.
    Force = "force", resources;
    /// Search the audit log.
    Audit = "audit", resources;
    /// Change the policy.
    Policy = "policy", cluster;
    /// Read and change callers, roles and access tokens.
    Access = "access", cluster;
    /// Change the cluster's members and its leader.
    Cluster = "cluster", cluster;
    /// Read metrics, and the state of the cluster.
    Monitor = "monitor", cluster;
    /// Save a backup, which has every lease id and the value of every key.
    Backup = "backup", cluster;
}

impl AccessRight {
    /// The right with this name; `None` if there is none.
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|right| right.as_str() == text)
    }

    const fn bit(self) -> u16 {
        1 << self as u8
    }
}

/// A set of rights.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct AccessRights(u16);

impl AccessRights {
    /// The set as bits, as the replicated log stores it.
    pub const fn bits(self) -> u16 {
        self.0
    }

    /// The set with these bits.
    pub const fn from_bits(bits: u16) -> Self {
        Self(bits)
    }

    /// Whether the right is in it.
    pub const fn contains(self, right: AccessRight) -> bool {
        self.0 & right.bit() != 0
    }

    /// The rights in it, in the order of [`AccessRight::ALL`].
    pub fn iter(self) -> impl Iterator<Item = AccessRight> {
        AccessRight::ALL.iter().copied().filter(move |right| self.contains(*right))
    }
}

impl FromIterator<AccessRight> for AccessRights {
    fn from_iter<T: IntoIterator<Item = AccessRight>>(rights: T) -> Self {
        Self(rights.into_iter().fold(0, |bits, right| bits | right.bit()))
    }
}

impl fmt::Debug for AccessRights {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

/// One rule of a role. Rules only allow, so their order doesn't matter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessRule {
    /// What it allows.
    pub rights: AccessRights,
    /// The name or prefix on which the rights are given.
    pub scope: ResourceScope,
}

impl AccessRule {
    /// Whether it allows all of `scope` for `right`.
    pub fn allows(&self, right: AccessRight, scope: &ResourceScope) -> bool {
        self.rights.contains(right) && self.scope.covers(scope)
    }
}

/// The credentials that a client presented. They prove nothing until they are checked against the cluster's state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Credentials {
    /// The access token.
    pub token: Option<ShownToken>,
    /// The names in the client's certificate. The TLS handshake has checked the certificate's authority and key.
    pub identities: Vec<Identity>,
    /// Whether the client must authenticate even while the access mode is `open`, because it came to a node that
    /// other machines can reach.
    pub must_prove: bool,
}

/// An access token that a client presented.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShownToken {
    /// A token in the form of the cluster's access tokens.
    Cluster {
        /// The public part of the token, by which the cluster finds its record.
        id: AccessTokenId,
        /// The hash of its text.
        hash: AccessTokenHash,
    },
    /// The node token: a secret in a file of the node that the client connected to. A user who can read that file
    /// controls the node anyway. The token allows managing access, and nothing else.
    Node {
        /// The caller that the audit log names.
        caller: CallerName,
    },
    /// A token in no known form.
    Unknown,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::name::ResourceName;
    use alloc::string::ToString as _;

    #[test]
    fn a_token_id_and_a_hash_are_lower_case_digits_and_come_back() {
        let id = AccessTokenId::parse("5f0c19a2b7d4e680").unwrap();
        assert_eq!(id.to_string(), "5f0c19a2b7d4e680");
        for bad in [
            "",
            "5f0c19a2b7d4e68",
            "5F0C19A2B7D4E680",
            "5f0c19a2b7d4e6801",
            "+f0c19a2b7d4e680",
            "é0c19a2b7d4e680",
        ] {
            assert!(AccessTokenId::parse(bad).is_err(), "{bad}");
        }
        assert!(AccessTokenHash::parse(&"ab".repeat(32)).unwrap() == AccessTokenHash::from_bytes([0xab; 32]));
        assert!(AccessTokenHash::from_bytes([0; 32]) != AccessTokenHash::from_bytes([0xab; 32]));
    }

    #[test]
    fn an_identity_has_a_kind_that_certificates_prove() {
        for good in ["dns:a", "uri:spiffe://corp/ns/jobs", "email:ops@example.org"] {
            assert_eq!(Identity::parse(good).unwrap().as_str(), good);
        }
        for bad in ["", "a", "cn:a", "dns:", "DNS:a", " dns:a"] {
            assert!(Identity::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_rule_for_a_prefix_covers_what_is_inside_and_nothing_beside() {
        let prefix = |text| ResourceScope::prefix(text).unwrap();
        let resource = |text| ResourceScope::Resource(ResourceName::parse(text).unwrap());
        assert!(prefix("orders/").covers(&resource("orders/7")));
        assert!(prefix("orders/").covers(&prefix("orders/")));
        assert!(prefix("").covers(&prefix("")) && prefix("").covers(&resource("a")));
        assert!(resource("orders").covers(&resource("orders")));
        for (scope, other) in [
            (prefix("orders/"), resource("orders")),
            (prefix("orders/"), prefix("orders")),
            (resource("orders"), prefix("orders")),
            (resource("orders"), resource("orders/7")),
        ] {
            assert!(!scope.covers(&other), "{scope} and {other}");
        }
    }

    #[test]
    fn rights_are_a_set_with_one_bit_each() {
        let all: AccessRights = AccessRight::ALL.iter().copied().collect();
        assert_eq!(all.bits(), 0x1ff);
        let some: AccessRights = [AccessRight::Read, AccessRight::Lock].into_iter().collect();
        assert_eq!(some.iter().collect::<Vec<_>>(), [AccessRight::Lock, AccessRight::Read]);
        assert!(AccessRight::ALL.iter().all(|right| AccessRight::parse(right.as_str()) == Some(*right)));
    }
}
