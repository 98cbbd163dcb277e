//! Parses the addresses of a cluster. Their form decides which protocol the client uses.

use http::uri::PathAndQuery;
use kunci_types::host_of;

/// The default address: a node on this machine.
pub const ENDPOINTS_DEFAULT: &str = "127.0.0.1:7400";

/// The addresses of one cluster, checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoints {
    addresses: Vec<String>,
    /// `http` or `https` if the addresses are URLs; then every request goes over HTTP.
    scheme: Option<&'static str>,
}

/// Addresses that can't be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidEndpoints(String);

const EXPECTED: &str = "expected host:port,… such as 127.0.0.1:7400, or http://host:port to use HTTP alone";
const SCHEMES: [&str; 2] = ["http", "https"];

impl Endpoints {
    /// Checks addresses: each `host:port`, or each `http://host:port/prefix`, or the same with `https`. An IPv6 address
    /// stands in brackets.
    ///
    /// # Errors
    /// [`InvalidEndpoints`] if the list is empty, an address is malformed, or the addresses don't all have the same
    /// form.
    pub fn new(addresses: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Self, InvalidEndpoints> {
        // A list that a script made often ends in a comma.
        let there = addresses.into_iter().map(|address| address.as_ref().trim().to_owned());
        let there: Vec<String> = there.filter(|address| !address.is_empty()).collect();
        let mut schemes = there.iter().filter_map(|address| address.split_once("://"));
        let scheme = schemes.find_map(|(found, _)| SCHEMES.into_iter().find(|scheme| *scheme == found));
        if there.is_empty() {
            return Err(InvalidEndpoints(format!("found no address; {EXPECTED}")));
        }
        let addresses = there.iter().map(|address| check(address, scheme)).collect::<Result<_, _>>()?;
        Ok(Self { addresses, scheme })
    }

    /// Reads a list with a comma between two addresses.
    ///
    /// # Errors
    /// As [`Endpoints::new`].
    pub fn parse(text: &str) -> Result<Self, InvalidEndpoints> {
        Self::new(text.split(','))
    }

    /// Each address as it was given, without a `/` at its end.
    pub fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Whether all requests go over HTTP.
    pub fn are_urls(&self) -> bool {
        self.scheme.is_some()
    }

    /// `http` or `https` where everything goes over HTTP.
    pub fn scheme(&self) -> Option<&'static str> {
        self.scheme
    }

    /// The addresses as URLs, for calls that only HTTP has. `is_tls` chooses the scheme where an address has none.
    pub(crate) fn urls(&self, is_tls: bool) -> Vec<String> {
        let url = |address: &String| match (self.scheme, is_tls) {
            (Some(_), _) => address.clone(),
            (None, true) => format!("https://{address}"),
            (None, false) => format!("http://{address}"),
        };
        self.addresses.iter().map(url).collect()
    }
}

/// Whether this is a well-formed `host:port`.
pub(crate) fn is_host_and_port(address: &str) -> bool {
    check(address, None).is_ok()
}

fn check(address: &str, scheme: Option<&str>) -> Result<String, InvalidEndpoints> {
    let bad = |why: &str| Err(InvalidEndpoints(format!("`{address}` {why}; {EXPECTED}")));
    let (authority, path) = match (address.split_once("://"), scheme) {
        (Some((found, rest)), Some(scheme)) if found == scheme => {
            rest.split_once('/').map_or((rest, ""), |(authority, path)| (authority, path))
        }
        (Some((found, _)), _) if !SCHEMES.contains(&found) => return bad("is no address"),
        (None, None) => (address, ""),
        (_, scheme) => {
            let scheme = scheme.unwrap_or_default();
            return bad(&format!(
                "stands beside an address that begins with {scheme}://: use one form for all"
            ));
        }
    };
    let port = authority.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
    let is_path = format!("/{path}").parse::<PathAndQuery>().is_ok_and(|path| path.query().is_none());
    match host_of(authority).is_some() && port.is_none_or(|port| port > 0) && is_path {
        true if scheme.is_some() => Ok(address.trim_end_matches('/').to_owned()),
        true if port.is_some() => Ok(address.to_owned()),
        _ => bad("is no address"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_names_or_numbers_with_a_port_and_urls_may_have_a_path() {
        let both = Endpoints::parse("db-1.example.org:7400, [fd00::7]:7400,").unwrap();
        assert_eq!(both.addresses(), ["db-1.example.org:7400", "[fd00::7]:7400"]);
        assert_eq!(both.urls(false), ["http://db-1.example.org:7400", "http://[fd00::7]:7400"]);
        assert_eq!(both.urls(true), ["https://db-1.example.org:7400", "https://[fd00::7]:7400"]);
        let behind_a_proxy = Endpoints::parse("http://locks.example.org/kunci/").unwrap();
        assert!(behind_a_proxy.are_urls());
        assert_eq!(behind_a_proxy.urls(false), ["http://locks.example.org/kunci"]);
        assert_eq!(Endpoints::parse("https://a:1").unwrap().scheme(), Some("https"));
    }

    #[test]
    fn what_is_no_address_is_refused_with_what_was_expected() {
        for (text, says) in [
            (",", "found no address"),
            ("a", "`a` is no address; expected host:port"),
            ("a:99999", "`a:99999` is no address"),
            (":7400", "is no address"),
            ("fd00::7:7400", "is no address"),
            ("a:1/path", "is no address"),
            ("me@a:1", "is no address"),
            ("https://a:1,http://b:1", "use one form for all"),
            ("ftp://a:1", "is no address"),
            ("a:1,http://b:1", "use one form for all"),
        ] {
            let error = Endpoints::parse(text).unwrap_err().to_string();
            assert!(error.contains(says) && error.contains("127.0.0.1:7400"), "{text}: {error}");
        }
    }
}
