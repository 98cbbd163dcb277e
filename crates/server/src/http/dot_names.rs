//! Accepts a resource's name in the query, as in `/locks/-/queue?resource=..`.
//!
//! Browsers and many HTTP libraries remove the path segments `.` and `..`, even if those are percent-encoded. So they can't name
//! these two resources in a path.

use http::Uri;

/// The URI with the name in its usual place, which is all that routes and other nodes know. `None` if the query has no name.
pub(super) fn with_name_in_path(uri: &Uri) -> Option<Uri> {
    let query = uri.query()?;
    let (start, rest) = ["/locks/", "/jobs/"]
        .into_iter()
        .find_map(|start| Some((start, uri.path().strip_prefix(start)?.strip_prefix('-')?)))
        .filter(|(_, rest)| rest.is_empty() || rest.starts_with('/'))?;
    let mut parameters: Vec<&str> = query.split('&').collect();
    let (place, name) =
        (0..).zip(&parameters).find_map(|(place, pair)| Some((place, pair.strip_prefix("resource=")?)))?;
    // A query may have these as they are, and a path may not.
    let name = name.replace('+', "%20").replace('/', "%2F").replace('?', "%3F");
    parameters.remove(place);
    let mark = if parameters.is_empty() { "" } else { "?" };
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(format!("{start}{name}{rest}{mark}{}", parameters.join("&")).parse().ok()?);
    Uri::from_parts(parts).ok().filter(|_| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moved(uri: &'static str) -> Option<String> {
        with_name_in_path(&Uri::from_static(uri)).map(|uri| uri.to_string())
    }

    #[test]
    fn the_name_becomes_one_segment_and_other_parameters_stay() {
        assert_eq!(moved("/locks/-?resource=.").unwrap(), "/locks/.");
        assert_eq!(moved("/jobs/-?resource=..").unwrap(), "/jobs/..");
        assert_eq!(moved("/locks/-/history?limit=2&resource=..").unwrap(), "/locks/../history?limit=2");
        assert_eq!(moved("/locks/-?resource=a/release?b+c").unwrap(), "/locks/a%2Frelease%3Fb%20c");
    }

    #[test]
    fn any_other_uri_stays_as_it_is() {
        for uri in ["/locks/-", "/locks/-/history?limit=2", "/locks/-a?resource=b", "/locks/-?resource="] {
            assert_eq!(moved(uri), None, "{uri}");
        }
    }
}
