//! Replies to changes of access.

use kunci_types::{AccessTokenId, CallerName, Identity, Revision, RoleName};

/// The answer to a change of access.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeAccessReply {
    /// In force from the entry on.
    Changed {
        /// The revision of the state of access.
        access_revision: Revision,
    },
    /// Nothing was changed.
    Refused(ChangeAccessRefusal),
}

/// Why a change of access isn't made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeAccessRefusal {
    /// The change names a revision that is no longer current.
    OtherRevision {
        /// The revision of the state in force.
        current: Revision,
    },
    /// No caller could change the access rules afterwards.
    LastAdmin,
    /// A caller is to have a role that doesn't exist.
    UnknownRole { role: RoleName },
    /// An access token is for a caller that doesn't exist.
    UnknownCaller { caller: CallerName },
    /// The role is built in, and can't be changed.
    BuiltInRole { role: RoleName },
    /// Some caller has the role that is to be removed.
    RoleInUse {
        role: RoleName,
        /// The first caller that has it.
        caller: CallerName,
    },
    /// The identity proves another caller.
    IdentityTaken {
        identity: Identity,
        /// Whom it proves.
        caller: CallerName,
    },
    /// The access token that was used to log in is no longer valid, so no browser session can begin.
    SessionWithoutToken,
    /// There is an access token with this number, and another secret.
    TokenIdTaken {
        /// The number.
        id: AccessTokenId,
    },
    /// There is no room for more.
    OverLimit {
        /// What there would be too many of.
        limit: AccessLimit,
        /// How many there may be.
        max: u64,
    },
}

/// What there can be too many of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessLimit {
    Callers,
    Roles,
    RulesOfRole,
    /// Roles or identities of one caller.
    PerCaller,
    Tokens,
    TokensOfCaller,
}
