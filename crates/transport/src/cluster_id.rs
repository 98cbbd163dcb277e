//! The id of a cluster.

use std::fmt;
use std::str::FromStr;

/// 128 random bits that tell one cluster from every other, shown as 32 hex digits.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct ClusterId([u8; 16]);

impl ClusterId {
    /// Draws a new one from the system's random numbers.
    pub fn random() -> std::io::Result<Self> {
        let mut bytes = [0; 16];
        kunci_process::fill_random(&mut bytes)?;
        Ok(Self(bytes))
    }
}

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
