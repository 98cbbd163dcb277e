//! Replies about the tree.

use super::{ConnectionNumber, ZnodeAcl};
use crate::records::znode::{ZnodeData, ZnodeStat};
use alloc::string::String;
use alloc::vec::Vec;
use kunci_types::{ResourceName, Revision, Ttl};

/// The answer to a [`TreeRequest`](super::TreeRequest) that wasn't refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TreeReply {
    /// The session has begun or was extended. It lasts a tenth longer than its timeout from now.
    Extended {
        /// The connection that it has.
        connection: ConnectionNumber,
        /// Its timeout, within the policy's bounds.
        timeout: Ttl,
    },
    /// The session has ended now.
    Closed,
    /// There is no such session with this password, or it can't be extended any more.
    Expired,
    /// The session has another connection.
    Moved,
    /// The outcomes of the first calls; at least one. The others had no effect and must be sent again, because the reply has
    /// grown large or the next call is refused.
    Ran(Vec<CallOutcome>),
}

/// What one call did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallOutcome {
    /// The cluster's revision after it.
    pub revision: Revision,
    pub result: CallResult,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallResult {
    Read(ZnodeStat, ZnodeRead),
    /// The name and the last stat of each write's znode.
    Written(Vec<(ResourceName, ZnodeStat)>),
    /// The operation with this index has failed, so the call changed nothing.
    Failed(usize, ZnodeFault),
}

/// What a read found beside the stat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ZnodeRead {
    /// Only the stat was asked for.
    Nothing,
    Data(ZnodeData),
    /// The names of the children, each followed by a slash. One text, since each waiter of a lock lists all others.
    Children(String),
    Acl(ZnodeAcl),
}

/// Why an operation failed. ZooKeeper has all but `SequenceUsedUp` and `TooManyChildren`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZnodeFault {
    /// The znode doesn't exist, or the parent of a new one doesn't.
    NoNode,
    /// The znode exists already.
    NodeExists,
    /// It has another version.
    BadVersion,
    /// It has children.
    NotEmpty,
    /// The parent is ephemeral.
    NoChildrenForEphemerals,
    /// The root can't be deleted, and nothing that [is reserved](super::is_reserved) can be written.
    Reserved,
    /// The parent's sequence numbers are used up until it has no child.
    SequenceUsedUp,
    /// It has more than [`RANGE_NAMES_MAX`](crate::records::key::RANGE_NAMES_MAX) children, so only a `ChildListing` has them.
    TooManyChildren,
    /// An ACL doesn't permit it.
    NoAuth,
}
