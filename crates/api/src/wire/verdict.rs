//! A node's verdict on whether its cluster grants locks, with the reasons and the warnings that every tool shows.

use crate::wire::code::Code;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Whether the cluster grants locks, as far as this node knows. No quorum was asked. In a federation it is about one cell.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct VerdictBody {
    /// Whether a free resource is granted to a caller that has the right, and is within its own limits.
    pub granting: bool,
    /// Why nothing is granted; empty while `granting` is true. The codes are `no_cluster`, `removed`, `no_quorum`, `no_leader`,
    /// `cell_unconfirmed`, `storage_low`, `closed` and `over_limit`.
    pub reasons: Vec<NoticeBody>,
    /// What else an operator should look at. The codes are `node_down`, `members`, `certificate_ending` and
    /// `access_token_ending`.
    pub warnings: Vec<NoticeBody>,
}

/// One reason or warning of a verdict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NoticeBody {
    /// A stable word for programs. A later release may add codes: show the message of a code that you don't know.
    pub code: String,
    /// A sentence for people, which may be reworded.
    pub message: String,
    /// The member that it is about, if it is about one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub node_id: Option<u64>,
    /// The time until a closure, a certificate or an access token ends, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub ends_in_ms: Option<u64>,
}

/// Why a cluster grants no lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VerdictReason {
    /// The node belongs to no cluster yet.
    NoCluster,
    /// The node was removed from its cluster.
    Removed,
    /// The node reaches no leader that has a quorum.
    NoQuorum,
    /// A leader is being elected, or leadership is being handed over.
    NoLeader,
    /// The cell was restored, replaced or given up, and its federation doesn't confirm it.
    CellUnconfirmed,
    /// The leader's disk is nearly full, or the disks of so many voters that the others are no quorum.
    StorageLow,
    /// An operator or a restore has closed every resource.
    Closed,
    /// A limit of the policy leaves no room for any client's lease.
    OverLimit,
}

impl VerdictReason {
    /// What to do when there is no quorum.
    pub const NO_QUORUM_ADVICE: &str = "start the members that are down, with their data, and check that all reach each other's \
        peer addresses; if half or more of the voters are lost for good, stop the others, run `kunci backup save FILE --data DIR` \
        on one of them, and `kunci backup restore` with that file, as docs/lost-quorum.md shows";
    /// What to do while a restored cluster is closed.
    pub const RESTORED_ADVICE: &str = "`kunci open --all` opens it sooner (for a cell, add `--cell NAME`), but run it only if you know that no holder of the old cluster still works";

    /// Every reason, in the order in which a verdict lists them.
    pub const ALL: &[Self] = &[
        Self::NoCluster,
        Self::Removed,
        Self::NoQuorum,
        Self::NoLeader,
        Self::CellUnconfirmed,
        Self::StorageLow,
        Self::Closed,
        Self::OverLimit,
    ];

    /// The code in a verdict, and the label of the metric.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NoCluster => "no_cluster",
            Self::Removed => "removed",
            Self::NoQuorum => "no_quorum",
            Self::NoLeader => "no_leader",
            Self::CellUnconfirmed => "cell_unconfirmed",
            Self::StorageLow => "storage_low",
            Self::Closed => "closed",
            Self::OverLimit => "over_limit",
        }
    }

    /// The error that an acquire gets for this reason.
    pub const fn error(self) -> Code {
        match self {
            Self::NoCluster | Self::Removed | Self::NoLeader => Code::NoLeader,
            Self::NoQuorum | Self::CellUnconfirmed => Code::NoQuorum,
            Self::StorageLow => Code::StorageLow,
            Self::Closed => Code::Closed,
            Self::OverLimit => Code::OverLimit,
        }
    }

    /// This reason with a message.
    pub fn notice(self, message: impl Into<String>) -> NoticeBody {
        NoticeBody::new(self.as_str(), message.into())
    }
}

/// The kinds of a verdict's warnings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VerdictWarning {
    /// A member is silent, or its disk doesn't answer.
    NodeDown,
    /// The number, the zones, the releases or the settings of the members are a risk, or the members are changing.
    Members,
    /// A certificate of the node that answers ends soon, or has ended.
    CertificateEnding,
    /// An access token ends soon.
    AccessTokenEnding,
}

impl VerdictWarning {
    /// Every kind.
    pub const ALL: &[Self] =
        &[Self::NodeDown, Self::Members, Self::CertificateEnding, Self::AccessTokenEnding];

    /// The code in a verdict.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NodeDown => "node_down",
            Self::Members => "members",
            Self::CertificateEnding => "certificate_ending",
            Self::AccessTokenEnding => "access_token_ending",
        }
    }

    /// This warning with a message.
    pub fn notice(self, message: impl Into<String>) -> NoticeBody {
        NoticeBody::new(self.as_str(), message.into())
    }
}

impl NoticeBody {
    fn new(code: &str, message: String) -> Self {
        Self { code: code.to_owned(), message, node_id: None, ends_in_ms: None }
    }

    /// The same notice about one member.
    #[must_use]
    pub fn of_node(self, node_id: u64) -> Self {
        Self { node_id: Some(node_id), ..self }
    }

    /// The same notice with the time until its subject ends.
    #[must_use]
    pub fn ending_in(self, ends_in_ms: Option<u64>) -> Self {
        Self { ends_in_ms, ..self }
    }

    /// The same notice with advice at the end of its message, for tools that show only the message.
    #[must_use]
    pub fn advising(self, advice: &str) -> Self {
        Self { message: format!("{}; {advice}", self.message), ..self }
    }

    /// The message without its advice, and that advice if it is one of this release.
    pub fn fact_and_advice(&self) -> (&str, Option<&'static str>) {
        let split = |advice| Some((self.message.strip_suffix(advice)?.strip_suffix("; ")?, Some(advice)));
        let all = [VerdictReason::NO_QUORUM_ADVICE, VerdictReason::RESTORED_ADVICE];
        all.into_iter().find_map(split).unwrap_or((&self.message, None))
    }

    /// The reason that its code names; `None` for a warning, and for a code of a later release.
    pub fn reason(&self) -> Option<VerdictReason> {
        VerdictReason::ALL.iter().copied().find(|reason| reason.as_str() == self.code)
    }

    /// The warning that its code names; `None` for a reason, and for a code of a later release.
    pub fn warning(&self) -> Option<VerdictWarning> {
        VerdictWarning::ALL.iter().copied().find(|warning| warning.as_str() == self.code)
    }
}

impl VerdictBody {
    /// The verdict that follows from these reasons.
    pub fn new(reasons: Vec<NoticeBody>, warnings: Vec<NoticeBody>) -> Self {
        Self { granting: reasons.is_empty(), reasons, warnings }
    }

    /// Whether this is one of its reasons.
    pub fn has(&self, reason: VerdictReason) -> bool {
        self.reasons.iter().any(|notice| notice.reason() == Some(reason))
    }

    /// Whether the node that gave it is a member that leads, or follows a leader.
    pub fn knows_leader(&self) -> bool {
        use VerdictReason::{NoCluster, NoLeader, NoQuorum, Removed};
        ![NoCluster, Removed, NoQuorum, NoLeader].into_iter().any(|reason| self.has(reason))
    }

    /// The verdict of a node that belongs to no cluster.
    pub fn without_cluster() -> Self {
        Self::new(vec![VerdictReason::NoCluster.notice("this node belongs to no cluster")], Vec::new())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_of_a_later_release_is_kept_with_its_message() {
        let later =
            r#"{"granting":false,"more":1,"warnings":[],"reasons":[{"code":"new","message":"m","more":1}]}"#;
        let verdict: VerdictBody = serde_json::from_str(later).unwrap();
        assert_eq!((verdict.granting, verdict.reasons[0].reason()), (false, None));
        assert_eq!(verdict.reasons, [NoticeBody::new("new", "m".to_owned())]);
    }
}
