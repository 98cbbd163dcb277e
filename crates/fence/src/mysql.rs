//! The fence in MySQL and MariaDB: one SQL file, its SQLSTATEs, and a parser for its rejections.
//!
//! This module opens no connection. Run `CALL kunci.admit(?, ?)` with the resource and the token as the first statement of
//! each transaction, and roll back if it fails. The SQLSTATEs `KF001` to `KF006` have the error numbers 30001 to 30006.
//! They are below 2^15, because PyMySQL reads the number as signed.

use crate::gate::Rejected;
use kunci_types::{FencingToken, ResourceName};

pub use crate::postgres::{MALFORMED_RESOURCE, MALFORMED_TOKEN, NO_TOKEN, OTHER_RESOURCE, REJECTED};

/// The script that installs the database `kunci`, with the procedures `kunci.admit` and `kunci.guard`. It needs a client that
/// knows `DELIMITER`. Running it again keeps all tokens and guards.
pub const SQL: &str = include_str!("mysql/fence.sql");

/// The version of [`SQL`], which it adds to the table `kunci.fence_version`.
pub const VERSION: u32 = 3;

/// SQLSTATE: `kunci.admit` was called outside a transaction, or [`SQL`] refuses a newer version or the server's binary log.
pub const MISUSED: &str = "KF006";

/// Reads a rejection from an error's SQLSTATE and message. `None` for any other error, such as `40001`, after which a
/// retry may succeed. The caller names the resource, because a message has no room for a long name.
///
/// # Example
/// ```
/// use kunci_fence::{ResourceName, mysql::rejected};
///
/// let billing = ResourceName::parse("billing").unwrap();
/// let message = "fencing token 33 is rejected: 34 was admitted before for 'billing'";
/// let late = rejected(&billing, "KF001", message).unwrap();
/// assert_eq!((late.found.get(), late.kept.get()), (33, 34));
/// assert_eq!(rejected(&billing, "40001", message), None);
/// ```
pub fn rejected(resource: &ResourceName, sqlstate: &str, message: &str) -> Option<Rejected> {
    if sqlstate != REJECTED {
        return None;
    }
    let token_after = |words: &str| {
        let (digits, _) = message.split_once(words)?.1.split_once(' ')?;
        FencingToken::presented(digits.parse().ok()?).ok()
    };
    Some(Rejected {
        resource: resource.clone(),
        found: token_after("fencing token ")?,
        kept: token_after(" is rejected: ")?,
    })
}
