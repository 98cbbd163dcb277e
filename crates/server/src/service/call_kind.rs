//! The table of the access right that each kind of call needs, for all protocols.

use crate::audit::Action;
use kunci_core::access::AccessNeed;
use kunci_types::{AccessRight, ResourceScope};

/// What a client can ask for, by whichever protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallKind {
    /// Acquire a lock, create a key, or begin a session.
    Acquire,
    /// Renew a lease, overwrite an existing key, or keep a session alive.
    Renew,
    /// Release a lease, delete keys, or end a session.
    Release,
    Cancel,
    /// Pass a lease on to another owner.
    Transfer,
    /// Wait until one's lease was ended by others.
    AwaitEnd,
    /// Report that a protected resource refused a stale fencing token.
    ReportRejection,
    /// Read or watch keys, or read sessions. A key's value is its holder's proof of ownership, so the right to read locks is not
    /// enough.
    ReadKeys,
    /// Read keys that one holds oneself, as a script does before it extends or deletes them.
    ReadOwnKeys,
    Status,
    Queue,
    History,
    List,
    /// List the resources with the longest queues.
    Hot,
    /// List the leases that end next.
    Expiring,
    Events,
    ForceRelease,
    Close,
    /// End a closure, open a resource that a release has kept closed, or remove a job's record.
    Open,
    ListClosures,
    /// Read the metrics of those jobs that the caller may read.
    ListJobSeries,
    SearchAudit,
    ReadPolicy,
    ChangePolicy,
    ReadAccess,
    ChangeAccess,
    /// Ask what a caller may do.
    CheckAccess,
    ReadCluster,
    ReadMetrics,
    ChangeMembers,
    TransferLead,
    /// Raise the feature level.
    RaiseLevel,
    /// Raise the fencing tokens, or import from another server, which sets tokens too.
    SetTokens,
    Backup,
    WhoAmI,
    /// Begin the session of a browser.
    Login,
    /// End the session of a browser.
    Logout,
}

enum Needed {
    AnyCaller,
    Right(AccessRight),
}

impl CallKind {
    /// The right that each kind of call needs.
    const fn needed(self) -> Needed {
        match self {
            Self::Acquire
            | Self::Renew
            | Self::Release
            | Self::Cancel
            | Self::Transfer
            | Self::AwaitEnd
            | Self::ReportRejection
            | Self::ReadKeys
            | Self::ReadOwnKeys => Needed::Right(AccessRight::Lock),
            Self::Status
            | Self::Queue
            | Self::History
            | Self::List
            | Self::Hot
            | Self::Expiring
            | Self::Events => Needed::Right(AccessRight::Read),
            Self::ForceRelease | Self::Close | Self::Open => Needed::Right(AccessRight::Force),
            Self::SearchAudit => Needed::Right(AccessRight::Audit),
            Self::ChangePolicy => Needed::Right(AccessRight::Policy),
            Self::ReadAccess | Self::ChangeAccess | Self::CheckAccess => Needed::Right(AccessRight::Access),
            Self::ReadCluster | Self::ReadMetrics => Needed::Right(AccessRight::Monitor),
            Self::ChangeMembers | Self::TransferLead | Self::RaiseLevel | Self::SetTokens => {
                Needed::Right(AccessRight::Cluster)
            }
            Self::Backup => Needed::Right(AccessRight::Backup),
            // Every caller may read the policy and its own rights. It sees only the jobs and the closures that touch what it may read.
            Self::ListClosures
            | Self::ListJobSeries
            | Self::ReadPolicy
            | Self::WhoAmI
            | Self::Login
            | Self::Logout => Needed::AnyCaller,
        }
    }

    /// The right that this kind of call needs when it is about `scope`.
    pub(super) fn need(self, scope: ResourceScope) -> AccessNeed {
        match self.needed() {
            Needed::AnyCaller => AccessNeed::AnyCaller,
            Needed::Right(right) => AccessNeed::Rule(right, scope),
        }
    }

    /// Whether this kind of call counts against the caller's rate limit. Calls that renew or end a lease never do, so that a
    /// caller's own flood of requests can't make it lose a lease.
    pub(super) const fn is_rate_limited(self) -> bool {
        match self {
            Self::Acquire
            | Self::ReportRejection
            | Self::ReadKeys
            | Self::Status
            | Self::Queue
            | Self::History
            | Self::List
            | Self::Hot
            | Self::Expiring
            | Self::Events
            | Self::ListClosures
            | Self::ListJobSeries
            | Self::SearchAudit
            | Self::Backup
            | Self::Login => true,
            Self::Renew
            | Self::Release
            | Self::Cancel
            | Self::Transfer
            | Self::AwaitEnd
            | Self::ReadOwnKeys
            | Self::ForceRelease
            | Self::Close
            | Self::Open
            | Self::ReadPolicy
            | Self::ChangePolicy
            | Self::ReadAccess
            | Self::ChangeAccess
            | Self::CheckAccess
            | Self::ReadCluster
            | Self::ReadMetrics
            | Self::ChangeMembers
            | Self::TransferLead
            | Self::RaiseLevel
            | Self::SetTokens
            | Self::WhoAmI
            | Self::Logout => false,
        }
    }

    /// How the audit log names it when it is denied.
    pub(super) const fn action(self) -> Action {
        match self {
            Self::Acquire => Action::Acquire,
            Self::Renew => Action::Renew,
            Self::Release => Action::Release,
            Self::Cancel => Action::Cancel,
            Self::ForceRelease => Action::ForceRelease,
            Self::Transfer => Action::Transfer,
            Self::Close => Action::Close,
            Self::Open => Action::Open,
            Self::ChangePolicy => Action::Policy,
            Self::ChangeMembers | Self::TransferLead | Self::RaiseLevel | Self::SetTokens => Action::Members,
            Self::ReadAccess | Self::ChangeAccess | Self::CheckAccess => Action::Access,
            Self::AwaitEnd
            | Self::ReportRejection
            | Self::ReadKeys
            | Self::Status
            | Self::Queue
            | Self::History
            | Self::List
            | Self::Hot
            | Self::Expiring
            | Self::Events
            | Self::ListClosures
            | Self::ListJobSeries
            | Self::SearchAudit
            | Self::ReadPolicy
            | Self::ReadCluster
            | Self::ReadMetrics
            | Self::Backup
            | Self::WhoAmI
            | Self::Login
            | Self::ReadOwnKeys
            | Self::Logout => Action::Read,
        }
    }
}
