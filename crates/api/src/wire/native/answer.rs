//! The responses of the native protocol.

use super::request::{Subject, Tag};
use crate::wire::grant::{CancelBody, GrantBody, ReleaseBody, RenewBody};
use crate::wire::problem::Problem;
use crate::wire::view::StatusBody;

/// A line that a server sends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The request that it answers; `None` if the operation and key of that line couldn't be read.
    pub subject: Option<Subject>,
    /// What it says.
    pub outcome: Outcome,
    /// The position in the cluster's log at which the request took effect.
    pub at: At,
    /// The tag of the request.
    pub tag: Option<Tag>,
}

/// A position in the cluster's log. It orders all responses by when their requests took effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct At {
    /// The index of the log entry.
    pub index: u64,
    /// The position within that entry.
    pub place: u32,
}

/// What a response says, with the letter that its line begins with. The bodies are the same types as for HTTP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// `A`: the resource is the caller's.
    Granted(GrantBody),
    /// `R`: the holder released the lease.
    Released(ReleaseBody),
    /// `N`: the lease was renewed.
    Renewed(RenewBody),
    /// `C`, to a cancel: no grant follows.
    Cancelled {
        /// The id with which to repeat the request.
        request_id: Option<String>,
        /// The answer.
        body: CancelBody,
    },
    /// `Q`: the status of the resource.
    Status(Box<StatusBody>),
    /// The request was refused: `T` if an acquire timed out, `C` if it was cancelled, `H` if the resource is held and the
    /// acquire didn't ask to wait, and `E` for any other error.
    Refused(Box<Problem>),
    /// `M`: another node is the leader. The request had no effect, and the client has to send it there.
    Moved {
        /// `host:port` where the leader serves the native protocol.
        leader: String,
        /// For an acquire or a transfer: the request id to send to the leader.
        request_id: Option<String>,
    },
    /// `W`: the answer to a hello.
    Welcome(Welcome),
    /// `P`: the answer to a ping.
    Pong,
    /// `L`: a notification that a lease of this connection has ended without a release.
    Ended(Ended),
}

/// A lease that ended without a release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ended {
    /// The resource; of several, the first in order of name.
    pub key: String,
    /// The fencing token of the lease.
    pub token: u64,
    /// How it ended, as a renewal would report it: `forced`, `expired`, `abandoned` or `transferred`.
    pub reason: String,
}

/// The response to a hello.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Welcome {
    /// The protocol version that is used from now on.
    pub version: u32,
    /// The cluster's id; none while the node belongs to no cluster.
    pub cluster: Option<String>,
    /// `host:port` where the leader serves the native protocol, if it is known.
    pub leader: Option<String>,
    /// The caller that the client's credentials prove, where the node knows it.
    pub caller: Option<String>,
    /// The replication mode; left out for a quorum.
    pub agreement: Option<String>,
}

impl Welcome {
    /// Whether the cluster serves without a quorum.
    pub fn is_best_effort(&self) -> bool {
        self.agreement.as_deref().is_some_and(crate::wire::is_best_effort)
    }
}

impl From<Problem> for Outcome {
    fn from(problem: Problem) -> Self {
        Self::Refused(Box::new(problem))
    }
}
