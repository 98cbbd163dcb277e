//! The traits through which the Redis, etcd and ZooKeeper protocols use their node.
//!
//! A protocol is served by the node that its client reached, leader or not, and that node forwards each request to the leader.
//! The rules about keys are in `kunci_core::key`.

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use kunci_api::wire::{Code, Problem};
use kunci_core::key::{KeyEvent, KeyReply, KeyRequest, KeySelection, KeyView};
use kunci_process::ClientMemory;
use kunci_process::stall::InputWatch;
use kunci_types::{ClientAddress, Credentials, NodeId, RaftTerm, ResourceName, Revision};
use std::sync::Arc;
use std::time::Duration;

/// The node that serves a client of one of these protocols.
pub trait ProtocolNode: Send + Sync + 'static {
    /// The keys as one client may use them. `access_token` is the unchecked text that the client presented.
    fn keys_for(&self, client: &ProtocolClient, access_token: Option<&str>) -> Arc<dyn Keys>;

    /// Whether the cluster is a priority cluster, which may merge the states of two leaders.
    fn is_best_effort(&self) -> bool {
        false
    }

    /// Ends once this node has known no leader for longer than an election takes.
    fn leaderless(&self) -> BoxFuture<'_, ()>;
}

/// The peer of one connection.
#[derive(Clone, Debug, Default)]
pub struct ProtocolClient {
    pub address: Option<ClientAddress>,
    /// The names in its certificate.
    pub identities: Vec<String>,
    /// Whether each write to it becomes a TLS record.
    pub writes_tls_records: bool,
    /// Tells how long its requests were held up.
    pub input: Option<InputWatch>,
    /// Its access to the node's memory for clients.
    pub memory: ClientMemory,
}

/// A value, or the error that kunci's own protocols would give. Its `applied` says whether anything may have happened.
pub type ProtocolResult<T> = Result<T, Box<Problem>>;

/// The keys of the cluster, for one client. Each call is decided by the leader, under the rules of access in force.
pub trait Keys: Send + Sync {
    /// Carries out one request, linearizably. Waits for a moment when the cluster is electing a leader. A request whose
    /// future is dropped may take effect all the same.
    ///
    /// # Errors
    /// When it is refused, or its outcome isn't known. A write that is blocked is refused as `held`, `lock_delay`,
    /// `closed` or `waiters_ahead`, with its `resource`.
    fn ask(&self, request: KeyRequest) -> BoxFuture<'_, ProtocolResult<KeyAnswer>>;

    /// Answers the reads of a ZooKeeper session from this node's state, which may be stale but has the revision `at_least`. With
    /// `None` the leader has to be asked.
    fn read_here(&self, _request: &KeyRequest, _at_least: Revision) -> Option<KeyAnswer> {
        None
    }

    /// Exempts the following writes from being refused as [late](Problem::is_late), or ends that. It is for renewals, and for a client
    /// that waits on purpose, as in `BLPOP` or in a lock's queue.
    fn allow_late(&self, _is_late_allowed: bool) {}

    /// What a write of this client would be judged by now, apart from its keys. Clients with equal answers may share a request. With
    /// `None` the client shares none.
    fn writer_facts(&self) -> Option<WriterFacts<'_>> {
        None
    }

    /// Whether a closure covers a name, according to this node's state.
    fn is_closed(&self, _name: &ResourceName) -> bool {
        false
    }

    /// What this node knows of a name that the client may lock, without asking the leader. It may be stale, so it is only
    /// good as a guess for the compares of a transaction.
    fn guess(&self, name: &ResourceName) -> Option<KeyView>;

    /// Whether the client may read a name, according to this node's state. No denial is counted or recorded.
    fn may_read(&self, name: &ResourceName) -> bool;

    /// Watches the changes of keys after a revision, or from now on.
    ///
    /// # Errors
    /// When the client may not, or the events are no longer kept (`compacted`, with `oldest`). The stream ends with the same
    /// errors, and without one when the node stops.
    fn watch(&self, keys: KeySelection, after: Option<Revision>) -> BoxFuture<'_, ProtocolResult<KeyWatch>>;

    /// Waits until a move keeps this cell from serving the keys of a namespace, in a state of at least this revision, and returns
    /// their error. It never ends for a namespace that belongs to the root only by default.
    fn moved_away(&self, _namespace: &str, _at_least: Revision) -> BoxFuture<'static, Box<Problem>> {
        Box::pin(std::future::pending())
    }

    /// Visits the keys of etcd clients under a prefix in order of name, linearizably, and returns the revision of that state. It
    /// is slower than a range, but has no limit and delays no other request.
    ///
    /// # Errors
    /// As [`Self::ask`]; `too_large` from a node that serves only ranges.
    fn scan_etcd<'a>(
        &'a self,
        _prefix: &'a str,
        _visit: &'a mut (dyn FnMut(KeyView) + Send),
    ) -> BoxFuture<'a, ProtocolResult<Revision>> {
        Box::pin(async {
            Err(Box::new(Problem::new(Code::TooLarge, "the prefix has too many keys: use a longer one")))
        })
    }

    /// Checks that the client's credentials belong to a caller, unless access control is off.
    ///
    /// # Errors
    /// `unauthenticated` when they don't.
    fn authenticate(&self) -> BoxFuture<'_, ProtocolResult<()>>;

    /// Whether the client is authenticated, or needn't be, according to this node's state. No denial is counted or recorded.
    fn is_admitted(&self) -> bool {
        self.cluster().is_ok()
    }

    /// The part of [`Self::cluster`] that each response of etcd has, at a fraction of its cost. `None` unless the client
    /// [is admitted](Self::is_admitted).
    fn cluster_ids(&self) -> Option<ClusterIds> {
        self.cluster().ok().map(|facts| facts.ids)
    }

    /// The cluster as this node knows it.
    ///
    /// # Errors
    /// When access is required and the client isn't authenticated, or the node belongs to no cluster.
    fn cluster(&self) -> ProtocolResult<ClusterFacts>;
}

/// See [`Keys::writer_facts`].
#[derive(Debug, PartialEq, Eq)]
pub struct WriterFacts<'a> {
    /// What the client has presented.
    pub credentials: &'a Credentials,
    /// How long stalls have held its request up.
    pub delay: Duration,
}

/// The answer to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyAnswer {
    /// What happened.
    pub reply: KeyReply,
    /// The cluster's revision after it.
    pub revision: Revision,
}

/// A watch that has begun.
pub struct KeyWatch {
    /// The cluster's revision when it began.
    pub revision: Revision,
    /// The changes, in order of revision.
    pub events: BoxStream<'static, ProtocolResult<KeyEvent>>,
    /// Revisions up to which `events` has given every change. The node sends one after many events of unwatched keys.
    pub progress: BoxStream<'static, Revision>,
}

/// What identifies the source of a response.
#[derive(Clone, Copy, Debug)]
pub struct ClusterIds {
    /// 64 bits of the cluster's id; never 0.
    pub cluster_id: u64,
    /// This node.
    pub node_id: NodeId,
    /// The leader's term.
    pub term: RaftTerm,
}

/// Facts about the cluster that the protocols report.
#[derive(Clone, Debug)]
pub struct ClusterFacts {
    /// The cluster, this node and the term.
    pub ids: ClusterIds,
    /// The leader, if one is known.
    pub leader: Option<NodeId>,
    /// The revision of this node's state.
    pub revision: Revision,
    /// The size of this node's state, in bytes.
    pub state_bytes: u64,
    /// Each member with the URL at which clients reach it.
    pub members: Vec<(NodeId, String)>,
}
