//! The fence in PostgreSQL: one SQL file, its SQLSTATEs, and a parser for its rejections.
//!
//! This module opens no connection. Any PostgreSQL client can run the SQL.

use crate::gate::Rejected;
use kunci_types::{FencingToken, ResourceName};

/// The SQL that installs the schema `kunci`, with `kunci.admit` and the guard that checks writes to tables. Any client
/// can run it, also repeatedly: it is one transaction, and keeps all tokens and guards that exist.
pub const SQL: &str = include_str!("postgres/fence.sql");

/// The version of [`SQL`], which `kunci.fence_version()` answers once it is installed.
pub const VERSION: u32 = 5;

/// SQLSTATE: a newer token was admitted before. A retry with the same token can't succeed.
pub const REJECTED: &str = "KF001";

/// SQLSTATE: a guarded table was written, or `kunci.admit` called, without a token.
pub const NO_TOKEN: &str = "KF002";

/// SQLSTATE: what was given as a token is no whole number from 1 to 2^53 − 1.
pub const MALFORMED_TOKEN: &str = "KF003";

/// SQLSTATE: what was given as a resource's name can't be one.
pub const MALFORMED_RESOURCE: &str = "KF004";

/// SQLSTATE: the resource isn't the one that the table is bound to.
pub const OTHER_RESOURCE: &str = "KF005";

/// SQLSTATE: the fence can't be installed or changed like this.
pub const MISUSED: &str = "KF006";

/// Reads a rejection from an error of PostgreSQL, by its SQLSTATE and its `DETAIL`. `None` for any other error, such as
/// `40001`, after which a retry may succeed.
///
/// # Example
/// ```
/// use kunci_fence::postgres::rejected;
///
/// let detail = r#"{"resource" : "orders/42", "token" : 11, "current" : 12}"#;
/// let rejected = rejected("KF001", detail).unwrap();
/// assert_eq!((rejected.found.get(), rejected.kept.get()), (11, 12));
/// ```
pub fn rejected(sqlstate: &str, detail: &str) -> Option<Rejected> {
    if sqlstate != REJECTED {
        return None;
    }
    // Parses from the end, because a resource's name may contain the separators.
    let (facts, kept) = detail.strip_suffix('}')?.rsplit_once(", \"current\" : ")?;
    let (facts, found) = facts.rsplit_once(", \"token\" : ")?;
    let resource = unescaped(facts.strip_prefix("{\"resource\" : \"")?.strip_suffix('"')?);
    let token = |text: &str| FencingToken::presented(text.parse().ok()?).ok();
    Some(Rejected {
        resource: ResourceName::parse(&resource).ok()?,
        found: token(found)?,
        kept: token(kept)?,
    })
}

/// Removes JSON's escapes. A name has no control characters, so only `\"` and `\\` occur.
fn unescaped(text: &str) -> String {
    let mut characters = text.chars();
    let next = || match characters.next() {
        Some('\\') => characters.next(),
        other => other,
    };
    std::iter::from_fn(next).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejection_is_read_whatever_its_resource_is_called() {
        let detail =
            r#"{"resource" : "a\\b\", \"token\" : 1, \"current\" : 2}", "token" : 11, "current" : 12}"#;
        let read = rejected("KF001", detail).unwrap();
        let name = r#"a\b", "token" : 1, "current" : 2}"#;
        assert_eq!((read.resource.as_str(), read.found.get(), read.kept.get()), (name, 11, 12));
    }

    #[test]
    fn other_errors_are_no_rejections() {
        let detail = r#"{"resource" : "r", "token" : 11, "current" : 12}"#;
        assert_eq!(rejected("40001", detail), None);
        for detail in ["", "{}", r#"{"resource" : "r", "token" : x, "current" : 12}"#] {
            assert_eq!(rejected("KF001", detail), None, "{detail}");
        }
    }
}
