//! ZooKeeper's error codes, and the reasons for which kunci refuses a request or closes a connection.
//!
//! The protocol has no room for a reason, so the node logs it. No reason contains a znode's data or an access token.

use super::ZooKeeperServer;
use crate::ProtocolClient;
use kunci_api::wire::{Applied, Code, Problem};
use kunci_core::key::RANGE_NAMES_MAX;
use kunci_core::key::tree::{ReadOf, TreeCall, ZnodeFault, ZnodeMode, ZnodeWrite, is_of_latch};

/// The kind of rejection for a watch above a limit.
pub(super) const TOO_MANY_WATCHES: &str = "watches";

/// The `err` of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeeperCode {
    Ok = 0,
    /// In a `multi`: an earlier operation has failed.
    RuntimeInconsistency = -2,
    Unimplemented = -6,
    OperationTimeout = -7,
    BadArguments = -8,
    ApiError = -100,
    NoNode = -101,
    NoAuth = -102,
    BadVersion = -103,
    NoChildrenForEphemerals = -108,
    NodeExists = -110,
    NotEmpty = -111,
    InvalidAcl = -114,
    AuthFailed = -115,
    SessionMoved = -118,
    NoWatcher = -121,
}

/// Why a request isn't carried out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Rejection {
    /// The error for the client. With `None` the connection is closed instead.
    pub(super) code: Option<KeeperCode>,
    /// Each kind is logged at most once in ten seconds.
    kind: &'static str,
    /// `None` for the ordinary end of a connection.
    reason: Option<String>,
}

pub(super) type Served<T = ()> = Result<T, Rejection>;

impl Rejection {
    /// The client has gone, or the node stops.
    pub(super) const QUIET_END: Self = Self { code: None, kind: "", reason: None };

    pub(super) fn new(code: KeeperCode, kind: &'static str, reason: impl Into<String>) -> Self {
        Self { code: Some(code), ..Self::closing(kind, reason) }
    }

    pub(super) fn closing(kind: &'static str, reason: impl Into<String>) -> Self {
        Self { code: None, kind, reason: Some(reason.into()) }
    }

    pub(super) fn with_code(self, code: Option<KeeperCode>) -> Self {
        Self { code, ..self }
    }

    pub(super) fn into_reason(self) -> String {
        self.reason.unwrap_or_default()
    }

    /// Whether kunci refuses, as opposed to an ordinary result such as `NoNode`.
    pub(super) const fn has_reason(&self) -> bool {
        self.reason.is_some()
    }

    /// With the code after which Curator's `LeaderLatch` asks again, if the refusal may pass. A latch gives up on every error but
    /// `NoNode`, without telling its program. After that one it creates its containers, where it retries only `OperationTimeout`.
    /// That code makes Curator's mutex throw a `NullPointerException`, so `has_latch` notes whether the connection needs it.
    pub(super) fn of_call(self, call: &TreeCall, has_latch: &mut bool) -> Self {
        let creates_latch = matches!(
            call.writes(),
            [(name, ZnodeWrite::Create(_, ZnodeMode::EphemeralSequential, _))] if is_of_latch(name.as_str())
        );
        *has_latch |= creates_latch;
        let may_pass = matches!(self.code, Some(KeeperCode::ApiError | KeeperCode::OperationTimeout));
        let code = match (call, call.writes()) {
            _ if creates_latch && (may_pass || self.is_forbidden()) => KeeperCode::NoNode,
            _ if !may_pass => return self,
            (TreeCall::Read(name, ReadOf::Data), _)
                if self.kind == TOO_MANY_WATCHES && is_of_latch(name.as_str()) =>
            {
                KeeperCode::NoNode
            }
            (_, [(_, ZnodeWrite::Create(_, ZnodeMode::Container, _))])
                if *has_latch && self.kind != Code::OtherCluster.as_str() =>
            {
                KeeperCode::OperationTimeout
            }
            _ => return self,
        };
        self.with_code(Some(code))
    }

    /// For refused data or ACLs: with the code that Curator reports to its program, even from a recipe in the background.
    pub(super) fn reported(self) -> Self {
        if matches!(self.kind, "data" | "acl") {
            self.with_code(Some(KeeperCode::OperationTimeout))
        } else {
            self
        }
    }

    /// Whether the caller is known, and lacks a right.
    pub(super) fn is_forbidden(&self) -> bool {
        self.kind == Code::Forbidden.as_str()
    }

    /// Whether the znode is in another cell, or on its way there.
    pub(super) fn is_of_move(&self) -> bool {
        [Code::OtherCluster.as_str(), Code::NotReady.as_str()].contains(&self.kind)
    }

    pub(super) fn ends_connection(&self) -> bool {
        matches!(self.code, None | Some(KeeperCode::AuthFailed | KeeperCode::SessionMoved))
    }

    /// As the response to `addAuth`. A client gives up after `AuthFailed`, so only wrong credentials get it.
    pub(super) fn of_credentials(self) -> Self {
        let is_wrong = self.code == Some(KeeperCode::NoAuth);
        self.with_code(is_wrong.then_some(KeeperCode::AuthFailed))
    }

    /// Curator suspends all its recipes when a connection is lost, so only what another node may do better closes it.
    pub(super) fn of(problem: &Problem) -> Self {
        let code = match problem.code {
            _ if problem.applied == Applied::Unknown || problem.is_late() => None,
            Code::NoLeader | Code::NoQuorum => None,
            Code::Overloaded | Code::RateLimited => Some(KeeperCode::OperationTimeout),
            Code::Unauthenticated | Code::Forbidden => Some(KeeperCode::NoAuth),
            _ => Some(KeeperCode::ApiError),
        };
        let about = problem.resource.as_ref().map(|name| format!("/{name}: ")).unwrap_or_default();
        Self { code, kind: problem.code.as_str(), reason: Some(about + &problem.detail) }
    }

    /// Faults that ZooKeeper has too need no reason.
    pub(super) fn of_fault(fault: ZnodeFault, name: &str) -> Self {
        let usual = |code| Self::QUIET_END.with_code(Some(code));
        let own = |code, kind, reason: &str| Self::new(code, kind, format!("/{name}: {reason}"));
        match fault {
            ZnodeFault::NoNode => usual(KeeperCode::NoNode),
            ZnodeFault::NodeExists => usual(KeeperCode::NodeExists),
            ZnodeFault::BadVersion => usual(KeeperCode::BadVersion),
            ZnodeFault::NotEmpty => usual(KeeperCode::NotEmpty),
            ZnodeFault::NoChildrenForEphemerals => usual(KeeperCode::NoChildrenForEphemerals),
            ZnodeFault::NoAuth => own(
                KeeperCode::NoAuth,
                "by acl",
                "its ACL or its parent's names none of the client's identities: call addAuth as its creator did",
            ),
            ZnodeFault::Reserved => own(
                KeeperCode::BadArguments,
                "reserved",
                "the root can't be deleted, and /zookeeper is read-only",
            ),
            ZnodeFault::SequenceUsedUp => own(
                KeeperCode::ApiError,
                "sequence",
                "its parent's sequence numbers are used up: they begin again once it has no child",
            ),
            ZnodeFault::TooManyChildren => own(
                KeeperCode::ApiError,
                "children",
                &format!("it has more than {RANGE_NAMES_MAX} children to list in a pipeline: list it alone"),
            ),
        }
    }
}

/// A connection's last invalid request. Curator's `PersistentNode` repeats one without end, and tells nobody.
#[derive(Default)]
pub(super) struct RepeatedRejection {
    last: Option<Rejection>,
    repeats: u8,
}

impl RepeatedRejection {
    /// A program that has learned of a refusal doesn't repeat it this often.
    const UNNOTICED_AFTER: u8 = 20;

    /// Counts a rejection, and returns the one to send.
    pub(super) fn record(&mut self, rejection: Rejection) -> Rejection {
        let is_repeat = self.last.replace(rejection.clone()).is_some_and(|last| last == rejection);
        self.repeats = if is_repeat { self.repeats.saturating_add(1) } else { 0 };
        if self.repeats < Self::UNNOTICED_AFTER { rejection } else { rejection.reported() }
    }
}

impl ZooKeeperServer {
    pub(super) fn log(&self, client: &ProtocolClient, rejection: &Rejection) {
        let Some(reason) = &rejection.reason else { return };
        let Some(times) = self.log.times(rejection.kind) else { return };
        let what = match rejection.code {
            Some(code) => format!("refused a ZooKeeper request with {code:?}"),
            None => "closed a ZooKeeper connection".to_owned(),
        };
        let client = client.address.map(tracing::field::display);
        tracing::warn!(client, times, "{what}: {reason}; see docs/zookeeper.md");
    }
}
