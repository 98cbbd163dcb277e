//! Carries a client's credentials over a link. A secret never leaves the node that the client connected to.

use crate::routing::link::CLIENT;
use crate::service::CallSource;
use http::header::{AUTHORIZATION, COOKIE};
use http::{HeaderMap, HeaderName, HeaderValue};
use kunci_types::{AccessTokenHash, AccessTokenId, CallerName, Credentials, Identity, ShownToken};

/// `Kunci-Credentials`, on a link only: one header for each of the client's credentials. A secret is sent as its hash.
const CREDENTIALS: HeaderName = HeaderName::from_static("kunci-credentials");

/// Adds the client's address and credentials to a call that is forwarded to the leader.
pub(super) fn pass_on_source(from: &CallSource, headers: &mut HeaderMap) {
    headers.remove(CLIENT);
    let address = from.address.and_then(|address| HeaderValue::try_from(address.to_string()).ok());
    headers.extend(address.map(|address| (CLIENT, address)));
    pass_on(&from.credentials, headers);
    super::forwarder_term::pass_on_ticket(from.forwarder, headers);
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

    #[test]
    fn forwarded_credentials_arrive_unchanged_and_without_the_secret_headers() {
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
            let mut headers = HeaderMap::from_iter(
                [AUTHORIZATION, COOKIE].map(|name| (name, HeaderValue::from_static("secret"))),
            );
            // What a client sends in this header is never believed.
            headers.insert(CREDENTIALS, HeaderValue::from_static("node admin"));
            pass_on(&credentials, &mut headers);
            assert!(!headers.contains_key(AUTHORIZATION) && !headers.contains_key(COOKIE));
            assert_eq!(passed_on(&mut headers), credentials);
            assert!(headers.is_empty());
        }
    }
}
