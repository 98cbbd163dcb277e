//! Where a command came from, for the audit log and for per-client limits. An address is no proof of identity.

use crate::access::CallerName;
use core::fmt;
use core::net::{IpAddr, SocketAddr};
use core::num::NonZeroU32;

/// The address of a client, as seen by the node that accepted its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientAddress {
    ip: IpAddr,
    port: u16,
}

impl ClientAddress {
    /// An address and a port. An IPv4 address in IPv6 form becomes an IPv4 address.
    pub const fn new(ip: IpAddr, port: u16) -> Self {
        Self { ip: ip.to_canonical(), port }
    }

    /// The client's host, without its port.
    pub const fn ip(self) -> IpAddr {
        self.ip
    }

    /// The port at the client's end of the connection.
    pub const fn port(self) -> u16 {
        self.port
    }
}

impl From<SocketAddr> for ClientAddress {
    fn from(address: SocketAddr) -> Self {
        Self::new(address.ip(), address.port())
    }
}

impl fmt::Display for ClientAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        SocketAddr::new(self.ip, self.port).fmt(f)
    }
}

/// The network that a client is in. A client can't choose it, so the limits for one client count by network.
///
/// For an IPv4 address it is the address. For an IPv6 address it is a hash of the first 64 bits, since a client can
/// choose the rest; two networks have the same hash once in four thousand million.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientNetwork(NonZeroU32);

impl ClientNetwork {
    /// The network of an address.
    pub fn of(address: ClientAddress) -> Self {
        let bits = match address.ip {
            IpAddr::V4(ip) => ip.to_bits(),
            IpAddr::V6(ip) => {
                let [a, b, c, d, e, f, g, h, ..] = ip.octets();
                let spread = u64::from_be_bytes([a, b, c, d, e, f, g, h]).wrapping_mul(0x9e37_79b9_7f4a_7c15);
                let [a, b, c, d, ..] = spread.to_be_bytes();
                u32::from_be_bytes([a, b, c, d])
            }
        };
        Self::from_bits(bits)
    }

    /// Its bits, as the replicated log stores them; never 0.
    pub const fn bits(self) -> u32 {
        self.0.get()
    }

    /// The network with these bits.
    pub fn from_bits(bits: u32) -> Self {
        Self(NonZeroU32::new(bits).unwrap_or(NonZeroU32::MIN))
    }
}

/// The origin of a command, as far as it is known.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Origin {
    /// The name of the authenticated caller.
    pub caller: Option<CallerName>,
    /// Where the request came from, if that is known.
    pub address: Option<ClientAddress>,
}

impl Origin {
    /// No caller and no address: the origin of this program's own commands.
    pub const UNKNOWN: Self = Self { caller: None, address: None };

    /// A client that hasn't proved who it is.
    pub fn at(address: Option<ClientAddress>) -> Self {
        Self { caller: None, address }
    }

    /// Whether nothing is known.
    pub fn is_unknown(&self) -> bool {
        self.caller.is_none() && self.address.is_none()
    }
}

/// The time of a leader's wall clock, in ms since 1970. It is only for display, since it may jump and may be wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WallTime(u64);

impl WallTime {
    /// Wraps milliseconds since 1970.
    pub const fn from_ms(ms: u64) -> Self {
        Self(ms)
    }

    /// Milliseconds since 1970.
    pub const fn as_ms(self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString as _;

    #[test]
    fn an_address_is_written_as_people_write_it_and_the_same_host_has_one_form() {
        let shown = |text: &str| ClientAddress::from(text.parse::<SocketAddr>().unwrap()).to_string();
        assert_eq!(shown("10.0.0.5:4000"), "10.0.0.5:4000");
        assert_eq!(shown("[::ffff:10.0.0.5]:4000"), "10.0.0.5:4000");
        assert_eq!(shown("[2001:db8::1]:4000"), "[2001:db8::1]:4000");
    }
}
