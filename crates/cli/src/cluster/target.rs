//! Finds the cluster that a command talks to: from the flag, else from the environment, else the default.

mod best_effort;
mod security;

use crate::exit::Failure;
use kunci_client::unstable::wire::Calls;
use kunci_client::{Client, ClientBuilder, ENDPOINTS_DEFAULT, Endpoints};
use std::path::Path;
use std::time::Duration;

pub(crate) use best_effort::BestEffortArgs;
pub(crate) use security::{SecurityArgs, TOKEN, TOKEN_FILE, VARIABLES};

/// The variable that names the cluster where no option does.
pub(crate) const ENDPOINTS: &str = "KUNCI_ENDPOINTS";

/// Where a cluster was named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NamedBy {
    /// On the command line, or nowhere, so that the default applies.
    Hand,
    Environment,
}

/// The cluster that a command asks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    /// Its addresses.
    pub(crate) endpoints: Endpoints,
    /// Where they were named.
    pub(crate) named_by: NamedBy,
    /// The files for TLS.
    security: SecurityArgs,
    best_effort: BestEffortArgs,
}

impl Target {
    /// The cluster that the option names, else the environment's, else the default on this machine.
    pub(crate) fn find(option: Option<&str>, variable: Option<&str>) -> Result<Self, Failure> {
        // An empty variable counts as unset.
        let variable = variable.filter(|text| !text.trim().is_empty());
        let (text, named_by, argument) = match (option, variable) {
            (Some(text), _) => (text, NamedBy::Hand, "--endpoints"),
            (None, Some(text)) => (text, NamedBy::Environment, ENDPOINTS),
            (None, None) => (ENDPOINTS_DEFAULT, NamedBy::Hand, "--endpoints"),
        };
        let endpoints = Endpoints::parse(text);
        let endpoints = endpoints.map_err(|error| Failure::usage(format!("{argument}: {error}")))?;
        Ok(Self {
            endpoints,
            named_by,
            security: SecurityArgs::default(),
            best_effort: BestEffortArgs::default(),
        })
    }

    /// The same cluster, with the files for TLS that the options or the environment name.
    pub(crate) fn with(self, security: &SecurityArgs) -> Self {
        Self { security: security.or_environment(&self.endpoints), ..self }
    }

    /// The same cluster, for a command that takes locks.
    pub(crate) fn for_locks(self, best_effort: BestEffortArgs) -> Self {
        Self { best_effort, ..self }
    }

    /// The same cluster at other addresses, reached in the same way.
    pub(crate) fn at(&self, addresses: &str) -> Result<Self, Failure> {
        let address = |address: &str| match self.endpoints.scheme() {
            Some(scheme) if !address.contains("://") => format!("{scheme}://{address}"),
            _ => address.to_owned(),
        };
        let endpoints = Endpoints::new(addresses.split(',').filter(|text| !text.is_empty()).map(address));
        let endpoints = endpoints.map_err(|error| Failure::usage(error.to_string()))?;
        let security = match (self.endpoints.scheme(), endpoints.scheme()) {
            (Some("https"), Some("http")) => self.security.without_login(),
            _ => self.security.clone(),
        };
        Ok(Self { endpoints, security, ..*self })
    }

    /// The same cluster, asked with the access token in this file.
    pub(crate) fn with_access_token_file(self, file: &Path) -> Self {
        Self { security: self.security.with_access_token_file(file), ..self }
    }

    /// The file with the certificate authority of its nodes.
    pub(crate) fn ca(&self) -> Option<&Path> {
        self.security.ca()
    }

    /// A builder for a client of this cluster.
    pub(crate) fn builder(&self) -> Result<ClientBuilder, Failure> {
        Ok(self.security.builder()?.best_effort(self.best_effort.is_taken))
    }

    /// A client that repeats a call for up to `retry_timeout` while no node or no quorum answers. It connects at its first
    /// call.
    pub(crate) fn client(&self, retry_timeout: Duration) -> Result<Client, Failure> {
        self.client_from(self.builder()?, retry_timeout)
    }

    /// The same, from a [`Self::builder`] with further settings.
    pub(crate) fn client_from(
        &self,
        builder: ClientBuilder,
        retry_timeout: Duration,
    ) -> Result<Client, Failure> {
        let builder = builder.retry_timeout(retry_timeout).retry_unreachable(retry_timeout);
        builder.build(self.endpoints.addresses()).map_err(Failure::from)
    }

    /// The calls of such a client.
    pub(crate) fn calls(&self, retry_timeout: Duration) -> Result<Calls, Failure> {
        self.client(retry_timeout).map(|client| Calls::of(&client))
    }

    /// Fails if more than one address was named, for a command about one particular node. `why` begins the message.
    pub(crate) fn check_is_one_node(&self, why: &str) -> Result<(), Failure> {
        match self.endpoints.addresses() {
            [_, _, ..] => Err(Failure::usage(format!("{why}: name just that one with --endpoints"))),
            _ => Ok(()),
        }
    }

    /// Its addresses for HTTP.
    pub(crate) fn urls(&self) -> Vec<String> {
        let scheme = if self.security.asks_for_tls() { "https" } else { "http" };
        let url = |address: &String| match self.endpoints.are_urls() {
            true => address.clone(),
            false => format!("{scheme}://{address}"),
        };
        self.endpoints.addresses().iter().map(url).collect()
    }

    /// Its addresses, with commas between them.
    pub(crate) fn addresses(&self) -> String {
        self.endpoints.addresses().join(",")
    }

    /// The flags by which another `kunci` finds the same cluster, quoted for a shell.
    pub(crate) fn flags(&self) -> String {
        let flags = std::iter::once(("--endpoints", self.addresses())).chain(self.security.flags());
        let quoted = flags.map(|(flag, value)| {
            let is_plain =
                value.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.,:/".contains(letter));
            if is_plain {
                format!("{flag} {value}")
            } else {
                format!("{flag} '{}'", value.replace('\'', r"'\''"))
            }
        });
        quoted.collect::<Vec<_>>().join(" ")
    }

    /// Whether an access token was named, in whatever way.
    pub(crate) fn has_access_token(&self) -> bool {
        self.security.has_access_token()
    }

    /// The variable that names the file with the access token, if there is one.
    pub(crate) fn token_variable(&self) -> Option<(&'static str, String)> {
        self.security.token_variable()
    }

    /// The variables by which another `kunci` finds the same cluster.
    pub(crate) fn variables(&self) -> impl Iterator<Item = (&'static str, String)> {
        std::iter::once((ENDPOINTS, self.addresses())).chain(self.security.variables())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_option_beats_the_environment_and_that_the_default() {
        let found = |option, variable| Target::find(option, variable).unwrap().addresses();
        assert_eq!(found(Some("a:1"), Some("b:1")), "a:1");
        assert_eq!(found(None, Some("b:1,c:1")), "b:1,c:1");
        assert_eq!(found(None, Some(" ")), ENDPOINTS_DEFAULT);
        let error = Target::find(None, Some("nonsense")).unwrap_err().to_string();
        assert!(error.starts_with("KUNCI_ENDPOINTS: `nonsense`"), "{error}");
    }

    #[test]
    fn other_nodes_are_addressed_with_the_scheme_of_the_first_endpoint() {
        let at = |first: &str| Target::find(Some(first), None).unwrap().at("b:1,c:1").unwrap().addresses();
        assert_eq!(at("a:1"), "b:1,c:1");
        assert_eq!(at("https://a:1"), "https://b:1,https://c:1");
    }
}
