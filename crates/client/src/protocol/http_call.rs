//! Describes one HTTP call, and encodes its path.

use crate::lease::timing::LATE_ANSWER_WITHIN;
use bytes::Bytes;
use http::Method;
use kunci_types::ResourceName;
use serde::Serialize;
use std::sync::Arc;
use std::time::Duration;

/// How long an answer may take without a wait in the queue, and how long any body may take.
pub(crate) const ANSWER_WITHIN: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
pub(crate) struct HttpCall {
    pub(crate) method: Method,
    /// Path and query, encoded.
    pub(crate) path: String,
    pub(crate) body: Option<Bytes>,
    pub(crate) answer_within: Duration,
    /// Whether the call stays open while the server is silent.
    pub(crate) outlasts_silence: bool,
    /// Whether a node of a priority cluster, which serves without a quorum, has to refuse the call.
    pub(crate) needs_quorum: bool,
    /// The name of the one cell that is to answer.
    pub(crate) cell: Option<Arc<str>>,
    /// Whether any given address may answer, although it leads to another cluster than the others.
    pub(crate) takes_any_cluster: bool,
}

impl HttpCall {
    pub(crate) fn get(path: impl Into<String>) -> Self {
        Self {
            method: Method::GET,
            path: path.into(),
            body: None,
            answer_within: ANSWER_WITHIN,
            outlasts_silence: false,
            needs_quorum: false,
            cell: None,
            takes_any_cluster: false,
        }
    }

    /// A change that is answered as soon as it is committed.
    pub(crate) fn post(path: impl Into<String>, body: &impl Serialize) -> Self {
        // Bodies are plain structs, so this never fails.
        let body = serde_json::to_vec(body).unwrap_or_default();
        Self { method: Method::POST, body: Some(body.into()), ..Self::get(path) }
    }

    /// As `post`, with the method `PUT`.
    pub(crate) fn put(path: impl Into<String>, body: &impl Serialize) -> Self {
        Self { method: Method::PUT, ..Self::post(path, body) }
    }

    pub(crate) fn delete(path: impl Into<String>) -> Self {
        Self { method: Method::DELETE, ..Self::get(path) }
    }

    /// The same call with another time limit for its answer.
    #[must_use]
    pub(crate) fn within(self, answer_within: Duration) -> Self {
        Self { answer_within, ..self }
    }

    /// The same call, kept open while the server is silent, so that a late answer still arrives. The caller needs its own
    /// timeout to try another server meanwhile.
    #[must_use]
    pub(crate) fn outlasting_silence(self) -> Self {
        Self { answer_within: LATE_ANSWER_WITHIN, outlasts_silence: true, ..self }
    }

    /// The same call, for one cell of a federation.
    #[must_use]
    pub(crate) fn in_cell(self, cell: Option<Arc<str>>) -> Self {
        Self { cell, ..self }
    }

    /// Whether it is about locks, so that every node of every cell gives the same answer.
    pub(crate) fn is_about_locks(&self) -> bool {
        self.path.starts_with("/locks") || self.path.starts_with("/jobs")
    }

    /// Whether it changes nothing.
    pub(crate) fn is_read(&self) -> bool {
        self.method == Method::GET
    }
}

/// `/locks/{resource}`.
pub(crate) fn lock_path(resource: &ResourceName) -> String {
    format!("/locks/{}", encode(resource.as_str()))
}

/// `path` with those of `parameters` that have a value.
pub(crate) fn with_query(path: &str, parameters: &[(&str, Option<String>)]) -> String {
    let there = parameters.iter().filter_map(|(name, value)| value.as_ref().map(|value| (name, value)));
    let pairs: Vec<String> = there.map(|(name, value)| format!("{name}={}", encode(value))).collect();
    if pairs.is_empty() { path.to_owned() } else { format!("{path}?{}", pairs.join("&")) }
}

/// Percent-encodes everything but the characters that never need it.
pub(crate) fn encode(text: &str) -> String {
    // Dots are encoded too, because a name of dots alone would be a relative path.
    const ENCODED: &percent_encoding::AsciiSet =
        &percent_encoding::NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'~');
    percent_encoding::utf8_percent_encode(text, ENCODED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_one_segment_of_a_path_whatever_is_in_it() {
        let path = |name: &str| lock_path(&ResourceName::parse(name).unwrap());
        assert_eq!(path("orders/42"), "/locks/orders%2F42");
        assert_eq!(path(".."), "/locks/%2E%2E");
        assert_eq!(path("é ?"), "/locks/%C3%A9%20%3F");
        let query = [("prefix", Some("a&b".to_owned())), ("after", None)];
        assert_eq!(with_query("/locks", &query), "/locks?prefix=a%26b");
    }
}
