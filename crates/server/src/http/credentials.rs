//! Reads a client's credentials from `Authorization`, or from a browser's session cookie.
//!
//! A cookie can only authorize a change in the dashboard's own requests.

use super::connections::HttpConnections;
use crate::service::CallSource;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::{AUTHORIZATION, COOKIE, HOST, ORIGIN};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue};
use kunci_types::{ClientAddress, ShownToken};

/// The session cookie. Because of the `__Host-` prefix, browsers accept it only from this exact host and over a secure
/// connection.
pub(super) const SESSION_COOKIE: &str = "__Host-kunci";

/// The dashboard sets this cookie at a logout. It can't remove the session cookie itself, and may not reach a node that would.
pub(super) const LOGGED_OUT: (&str, &str) = ("__Host-kunci-login", "out");

pub(super) const LOGOUT_PATH: &str = "/logout";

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
        CallSource { address, credentials, ..CallSource::default() }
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
/// and for changes only in the dashboard's own requests. After a logout in the browser, it serves only to end the session.
pub(super) fn session(parts: &Parts) -> Option<&str> {
    if !parts.method.is_safe() && !is_of_dashboard(&parts.headers) {
        return None;
    }
    if parts.uri.path() != LOGOUT_PATH && cookies(parts).any(|cookie| cookie == LOGGED_OUT) {
        return None;
    }
    cookies(parts).find(|(name, _)| *name == SESSION_COOKIE).map(|(_, value)| value)
}

fn cookies(parts: &Parts) -> impl Iterator<Item = (&str, &str)> {
    let headers = parts.headers.get_all(COOKIE).iter().filter_map(|header| header.to_str().ok());
    headers.flat_map(|header| header.split(';')).filter_map(|cookie| cookie.trim().split_once('='))
}

pub(super) fn is_of_dashboard(headers: &HeaderMap) -> bool {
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
    fn after_a_logout_in_the_browser_the_cookie_can_only_end_its_session() {
        let cookie = ("cookie", "__Host-kunci=secret; __Host-kunci-login=out");
        assert_eq!(session(&parts("GET", &[cookie])), None);
        let mut logout = parts("POST", &[cookie, ("sec-fetch-site", "same-origin")]);
        assert_eq!(session(&logout), None);
        logout.uri = http::Uri::from_static(LOGOUT_PATH);
        assert_eq!(session(&logout), Some("secret"));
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
}
