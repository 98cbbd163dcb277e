//! The ids of clusters and federations.

use alloc::format;
use alloc::string::String;
use core::fmt;
use core::str::FromStr;

/// 128 random bits that tell one cluster from every other, shown as 32 hex digits.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct ClusterId([u8; 16]);

impl From<u128> for ClusterId {
    fn from(number: u128) -> Self {
        Self(number.to_be_bytes())
    }
}

impl From<ClusterId> for u128 {
    fn from(id: ClusterId) -> Self {
        Self::from_be_bytes(id.0)
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

impl fmt::Debug for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for ClusterId {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_hex = text.len() == 32 && text.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
        match u128::from_str_radix(text, 16) {
            Ok(number) if is_hex => Ok(Self(number.to_be_bytes())),
            _ => Err(format!("cluster id {text:?} isn't 32 lower-case hex digits")),
        }
    }
}

/// Tells one federation from every other. It outlives the cluster that it is named after.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FederationId(pub(crate) ClusterId);

impl fmt::Display for FederationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
