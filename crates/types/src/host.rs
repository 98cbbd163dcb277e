//! Parses host names, and recognizes those that always mean this machine. No name is looked up.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The longest name that DNS has.
const NAME_BYTES_MAX: usize = 253;

/// The host of `host` or `host:port`: a name, an IPv4 address, or an IPv6 address in brackets. None for anything else.
///
/// ```
/// use kunci_types::host_of;
///
/// assert_eq!(host_of("db1.example.org:7400"), Some("db1.example.org"));
/// assert_eq!(host_of("[::1]"), Some("[::1]"));
/// assert_eq!(host_of("a b"), None);
/// ```
pub fn host_of(text: &str) -> Option<&str> {
    let end = text.find(']').map_or(0, |end| end + 1);
    let (host, port) = match text.get(end..)?.find(':') {
        Some(colon) => (text.get(..end + colon)?, text.get(end + colon + 1..)),
        None => (text, None),
    };
    // HTTP allows a colon without a port.
    let is_port =
        port.is_none_or(|port| port.is_empty() || port.parse::<u16>().is_ok() && !port.starts_with('+'));
    let is_host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(ipv6) => ipv6.parse::<Ipv6Addr>().is_ok(),
        None => {
            let is_of_a_name = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
            (1..=NAME_BYTES_MAX).contains(&host.len()) && host.bytes().all(is_of_a_name)
        }
    };
    (is_port && is_host).then_some(host)
}

/// Whether `host` always means the local machine: `localhost`, its subdomains, and the loopback addresses. No other name
/// counts, because its owner can point it at 127.0.0.1, and a web page of that name would then reach services that listen
/// on loopback only (DNS rebinding).
pub fn is_this_machine(host: &str) -> bool {
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    if let Some(ipv6) = bare {
        return ipv6.parse().is_ok_and(|ip: Ipv6Addr| IpAddr::V6(ip).to_canonical().is_loopback());
    }
    let name = host.strip_suffix('.').unwrap_or(host);
    let last = name.rsplit('.').next().unwrap_or_default();
    last.eq_ignore_ascii_case("localhost") || name.parse().is_ok_and(|ip: Ipv4Addr| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_a_name_or_an_address_before_its_port() {
        for (text, host) in [
            ("a", "a"),
            ("a:", "a"),
            ("a:80", "a"),
            ("127.0.0.1:7400", "127.0.0.1"),
            ("[::1]:7400", "[::1]"),
            ("[::1]", "[::1]"),
        ] {
            assert_eq!(host_of(text), Some(host), "{text}");
        }
        for bad in [
            "", ":80", "a:b", "a:80:90", "a:65536", "a:+1", "::1", "[::1", "[a]", "[::1]x", "a,b", "a b",
            "u@a", "a/b",
        ] {
            assert_eq!(host_of(bad), None, "{bad}");
        }
    }

    #[test]
    fn only_names_that_no_name_server_decides_mean_this_machine() {
        for host in [
            "localhost",
            "LocalHost.",
            "a.localhost",
            "127.0.0.1",
            "127.9.9.9",
            "[::1]",
            "[::ffff:127.0.0.1]",
        ] {
            assert!(is_this_machine(host), "{host}");
        }
        for host in [
            "evil.example",
            "localhost.evil.example",
            "127.0.0.1.evil.example",
            "notlocalhost",
            "10.0.0.1",
            "0.0.0.0",
            "[::]",
            "",
        ] {
            assert!(!is_this_machine(host), "{host}");
        }
    }
}
