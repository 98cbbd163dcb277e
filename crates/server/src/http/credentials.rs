//! Reads a client's credentials from `Authorization`, from a browser's session cookie, or from the headers of a forwarded call.
//!
//! A cookie can only authorize a change in the dashboard's own requests. A secret never leaves the node that the client connected
//! to.
//!
//! A "link" is the connection on which another member forwards calls to the leader.

use super::connections::HttpConnections;
use super::link::CLIENT;
use crate::service::CallSource;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::{AUTHORIZATION, COOKIE, HOST, ORIGIN};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue};
use kunci_types::{
    AccessTokenHash, AccessTokenId, CallerName, ClientAddress, Credentials, Identity, ShownToken,
};

/// The session cookie. Because of the `__Host-` prefix, browsers accept it only from this exact host and over a secure
/// connection.
pub(super) const SESSION_COOKIE: &str = "__Host-kunci";

/// `Kunci-Credentials`, on a link only: one header for each of the client's credentials. A secret is sent as its hash.
const CREDENTIALS: HeaderName = HeaderName::from_static("kunci-credentials");

const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");

impl HttpConnections {
    /// The address and the credentials of a client's request.
    pub(super) async fn source(
        &self,
        parts: &Parts,
        address: Option<ClientAddress>,
        identities: &[String],
    ) -> CallSource {
        let proof = &self.limits.proof;
        let password = password(parts);
        let bearer = parts.headers.get(AUTHORIZATION).map(|header| bearer(header).unwrap_or_default());
        let shown = password.as_deref().or(bearer).or_else(|| session(parts));
        let mut credentials = proof.credentials(shown, identities);
        if let (Some(ShownToken::Unknown), Some(text)) = (&credentials.token, shown)
            && proof.is_node_token(text).await
        {
            credentials = proof.of_node_token(&self.me.address);
        }
        CallSource { address, credentials }
    }
}

fn bearer(header: &HeaderValue) -> Option<&str> {
    let (scheme, token) = header.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

/// The password of basic authentication, which is all that Terraform can send. It is accepted only on Terraform's path, because a
/// browser that was given a password adds it to whatever request a page makes.
fn password(parts: &Parts) -> Option<String> {
    let header = parts.headers.get(AUTHORIZATION).filter(|_| parts.uri.path().starts_with("/terraform/"))?;
    let (_, encoded) =
        header.to_str().ok()?.split_once(' ').filter(|(scheme, _)| scheme.eq_ignore_ascii_case("basic"))?;
    let decoded = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()?;
    Some(decoded.split_once(':')?.1.to_owned())
}

/// The session in the request's cookie. A browser adds the cookie to any request that a page makes, so it is accepted for reads,
/// and for changes only in the dashboard's own requests.
fn session(parts: &Parts) -> Option<&str> {
    if !parts.method.is_safe() && !is_of_dashboard(&parts.headers) {
        return None;
    }
    let cookies = parts.headers.get_all(COOKIE).iter().filter_map(|header| header.to_str().ok());
    let mut cookies =
        cookies.flat_map(|header| header.split(';')).filter_map(|cookie| cookie.trim().split_once('='));
    cookies.find(|(name, _)| *name == SESSION_COOKIE).map(|(_, value)| value)
}

fn is_of_dashboard(headers: &HeaderMap) -> bool {
    let text = |name| headers.get(name).and_then(|value: &HeaderValue| value.to_str().ok());
    match text(SEC_FETCH_SITE) {
        Some(site) => site == "same-origin",
        // The browser is too old to send this header.
        None => {
            let origin = text(ORIGIN).and_then(|origin| origin.split_once("://"));
            origin.is_some_and(|(_, authority)| Some(authority) == text(HOST))
        }
    }
}

/// Adds the client's address and credentials to a call that is forwarded to the leader.
pub(super) fn pass_on_source(from: &CallSource, headers: &mut HeaderMap) {
    headers.remove(CLIENT);
    let address = from.address.and_then(|address| HeaderValue::try_from(address.to_string()).ok());
    headers.extend(address.map(|address| (CLIENT, address)));
    pass_on(&from.credentials, headers);
}

/// Replaces the client's secrets with the credential headers of a link.
fn pass_on(credentials: &Credentials, headers: &mut HeaderMap) {
    headers.remove(AUTHORIZATION);
    headers.remove(COOKIE);
    #[cfg(kunci_inject)]
    if kunci_replica::injected::is(kunci_replica::injected::Bug::ClientHeaderBelieved)
        && headers.contains_key(CREDENTIALS)
    {
        return;
    }
    headers.remove(CREDENTIALS);
    for text in texts_of(credentials) {
        // Names have no control characters, so each is a valid header value.
        headers.extend(HeaderValue::from_bytes(text.as_bytes()).ok().map(|value| (CREDENTIALS, value)));
    }
}

/// The credentials as a link carries them, one text for each.
pub(super) fn texts_of(credentials: &Credentials) -> impl Iterator<Item = String> {
    let token = credentials.token.as_ref().map(|token| match token {
        ShownToken::Cluster { id, hash } => format!("token {id} {}", hash.hex()),
        ShownToken::Node { caller } => format!("node {caller}"),
        ShownToken::Unknown => "unknown".to_owned(),
    });
    let identities = credentials.identities.iter().map(|identity| format!("identity {identity}"));
    let must_prove = credentials.must_prove.then(|| "must_prove".to_owned());
    token.into_iter().chain(identities).chain(must_prove)
}

/// Reads the credential headers of a link, at the leader.
pub(super) fn passed_on(headers: &mut HeaderMap) -> Credentials {
    let values = headers.get_all(CREDENTIALS).into_iter();
    let credentials = of_texts(values.map(|value| str::from_utf8(value.as_bytes()).unwrap_or_default()));
    headers.remove(CREDENTIALS);
    credentials
}

/// Reads what [`texts_of`] has made.
pub(super) fn of_texts<'a>(texts: impl Iterator<Item = &'a str>) -> Credentials {
    let mut credentials = Credentials::default();
    for text in texts {
        match text.split_once(' ') {
            None if text == "must_prove" => credentials.must_prove = true,
            Some(("identity", name)) => credentials.identities.push(Identity::from_log(name)),
            Some(("node", caller)) => {
                credentials.token = Some(ShownToken::Node { caller: CallerName::from_log(caller) });
            }
            Some(("token", token)) => {
                credentials.token = Some(cluster_token(token).unwrap_or(ShownToken::Unknown));
            }
            // An unknown kind of credential, from a later release, authenticates nobody.
            _ => credentials.token = Some(ShownToken::Unknown),
        }
    }
    credentials
}

fn cluster_token(text: &str) -> Option<ShownToken> {
    let (id, hash) = text.split_once(' ')?;
    Some(ShownToken::Cluster { id: AccessTokenId::parse(id).ok()?, hash: AccessTokenHash::parse(hash).ok()? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::Request;

    fn parts(method: &str, headers: &[(&str, &str)]) -> Parts {
        let request = Request::builder().method(method).uri("/x");
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        request.body(()).unwrap().into_parts().0
    }

    #[test]
    fn a_cookie_counts_for_the_dashboard_alone() {
        let cookie = ("cookie", "a=1; __Host-kunci=secret");
        assert_eq!(session(&parts("GET", &[cookie])), Some("secret"));
        assert_eq!(session(&parts("POST", &[cookie])), None);
        let same = [cookie, ("sec-fetch-site", "same-origin")];
        assert_eq!(session(&parts("POST", &same)), Some("secret"));
        for site in ["same-site", "cross-site", "none"] {
            assert_eq!(session(&parts("POST", &[cookie, ("sec-fetch-site", site)])), None, "{site}");
        }
        let old = |origin| [cookie, ("host", "a:7400"), ("origin", origin)];
        assert_eq!(session(&parts("PUT", &old("https://a:7400"))), Some("secret"));
        assert_eq!(session(&parts("PUT", &old("https://a:80"))), None, "another program of the same machine");
    }

    #[test]
    fn credentials_come_over_a_link_as_they_were_and_without_a_secret() {
        let shown = [
            None,
            Some(ShownToken::Unknown),
            Some(ShownToken::Node { caller: CallerName::from_log("node-token@b:1") }),
            Some(ShownToken::Cluster {
                id: AccessTokenId::from_bytes([7; 8]),
                hash: AccessTokenHash::from_bytes([9; 32]),
            }),
        ];
        for token in shown {
            let identities = vec![Identity::from_log("dns:é"), Identity::from_log("uri:a b")];
            let credentials = Credentials { token, identities, must_prove: true };
            let mut headers = parts("GET", &[("authorization", "Bearer x"), ("cookie", "y")]).headers;
            // What a client sends in this header is never believed.
            headers.insert(CREDENTIALS, HeaderValue::from_static("node admin"));
            pass_on(&credentials, &mut headers);
            assert!(!headers.contains_key(AUTHORIZATION) && !headers.contains_key(COOKIE));
            assert_eq!(passed_on(&mut headers), credentials);
            assert!(headers.is_empty());
        }
    }
}
