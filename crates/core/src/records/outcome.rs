//! What is remembered of a request after its end: just enough to answer its retries.
//!
//! An outcome is only used to refuse a request, so hashes of its texts are enough. Outcomes never change, and are forgotten in
//! the order in which they were made, so they are kept in a queue.

mod queue;

use crate::records::fingerprint::RetryFingerprint;
use crate::records::job::JobRefusal;
use crate::records::past::PastTime;
use crate::records::repeated::Repeated;
use crate::records::reply::acquire::AcquireRefusal;
use crate::records::request::LeaseTerms;
use crate::records::request_key::{RequestDigest, RequestKey};
use crate::records::session_record::SessionRecord;
use core::num::NonZeroU32;
use kunci_types::{
    ClientNetwork, ClusterTime, FencingToken, LeaseEnd, LeaseId, ResourceName, SecretHash, SessionEnd,
    SessionFault,
};
use twox_hash::XxHash3_64;

pub(crate) use queue::OutcomeQueue;

/// A request that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OutcomeRecord {
    pub(crate) request: RequestDigest,
    /// The fingerprint of the request's arguments. `None` if the request was cancelled before its acquire arrived.
    pub(crate) arguments: Option<RetryFingerprint>,
    /// The fingerprint of the resource's name. `None` for a request for several resources, or for any of a pool.
    pub(crate) resource: Option<RetryFingerprint>,
    pub(crate) namespace: NamespaceBucket,
    pub(crate) source: Option<ClientNetwork>,
    pub(crate) at: ClusterTime,
    pub(crate) end: RequestEnd,
}

/// How a request ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestEnd {
    /// Granted, and the lease is over. `lease` is the [`hash_of_lease`].
    Lease {
        how: LeaseEnd,
        token: FencingToken,
        lease: u64,
    },
    TimedOut,
    Cancelled,
    /// It stood by until its job was done. Decided anew, its retry could begin the next period of a job whose run was long.
    JobDone,
    /// The request began a native session, which is over.
    Session(SessionEnd),
}

impl RequestEnd {
    /// The error that a retry of the request gets.
    pub(crate) fn refusal(self, repeated: Repeated) -> AcquireRefusal {
        match self {
            Self::Lease { how, token, .. } => AcquireRefusal::LeaseEnded { how, token },
            Self::TimedOut => AcquireRefusal::TimedOut(repeated),
            Self::Cancelled => AcquireRefusal::Cancelled(repeated),
            Self::JobDone => AcquireRefusal::Job(JobRefusal::Done { again_in_ms: 0 }),
            Self::Session(how) => AcquireRefusal::Session(SessionFault::Ended(how)),
        }
    }
}

/// A 16-bit hash of a namespace, by which outcomes are counted for the limits. A name without a slash is a namespace of its own,
/// so a counter for each namespace could take more memory than the outcomes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NamespaceBucket(pub(crate) u16);

impl NamespaceBucket {
    /// Where the outcomes of sessions count, which have no namespace.
    pub(crate) const OF_SESSIONS: Self = Self(0);

    pub(crate) fn of(resource: &ResourceName) -> Self {
        Self(XxHash3_64::oneshot(resource.namespace_str().as_bytes()) as u16)
    }
}

pub(crate) fn hash_of_lease(lease_id: LeaseId) -> u64 {
    XxHash3_64::oneshot(lease_id.as_bytes())
}

impl OutcomeRecord {
    pub(crate) fn of(terms: &LeaseTerms, at: ClusterTime, end: RequestEnd) -> Self {
        let first = terms.locks.first();
        Self {
            request: terms.request.digest(),
            arguments: Some(terms.arguments),
            resource: (!terms.locks.is_several() && !terms.locks.is_of_pool())
                .then(|| RetryFingerprint::of_resource(first)),
            namespace: NamespaceBucket::of(first),
            source: terms.source,
            at,
            end,
        }
    }

    /// The outcome of a request whose cancel has come before it.
    pub(crate) fn of_cancel(
        request: &RequestKey,
        resource: &ResourceName,
        source: Option<ClientNetwork>,
        at: ClusterTime,
    ) -> Self {
        Self {
            request: request.digest(),
            arguments: None,
            resource: Some(RetryFingerprint::of_resource(resource)),
            namespace: NamespaceBucket::of(resource),
            source,
            at,
            end: RequestEnd::Cancelled,
        }
    }

    /// The outcome of a native session, by which a later request with its secret learns how it ended.
    pub(crate) fn of_session(
        session: &SessionRecord,
        secret: SecretHash,
        at: ClusterTime,
        how: SessionEnd,
    ) -> Self {
        Self {
            request: RequestKey::of_session(secret).digest(),
            arguments: Some(RetryFingerprint(NonZeroU32::MIN)),
            resource: None,
            namespace: NamespaceBucket::OF_SESSIONS,
            source: session.origin.address.map(ClientNetwork::of),
            at,
            end: RequestEnd::Session(how),
        }
    }

    /// Orders the outcomes of one request or one lease. There are several only after a merge.
    pub(crate) fn recency(&self) -> impl Ord + use<> {
        let at = PastTime(self.at).order();
        match self.end {
            RequestEnd::Lease { how, token, .. } => (at, Some(token), how != LeaseEnd::Expired),
            RequestEnd::Session(how) => (at, None, how != SessionEnd::Expired),
            RequestEnd::TimedOut | RequestEnd::Cancelled | RequestEnd::JobDone => (at, None, false),
        }
    }

    /// Whether the request may have been for `resource`.
    pub(crate) fn is_for(&self, resource: &ResourceName) -> bool {
        self.resource.is_none_or(|own| own == RetryFingerprint::of_resource(resource))
    }
}
