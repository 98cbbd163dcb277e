//! The requests of a client, and their conversion to native lines and HTTP calls.

use crate::error::Error;
use crate::protocol::http_call::{HttpCall, lock_path};
use kunci_api::wire::native::{self, ClientLine, LINE_BYTES_MAX, Line, POOL_LINE_BYTES_MAX, Tag, WaitFor};
use kunci_api::wire::{
    AcquireArguments, AcquireRequest, AcquireSeveralRequest, BeginSessionRequest, CancelRequest, Cancelled,
    EndGuardedRequest, LeaseTransferRequest, OwnSessionRequest, Proof, ReleaseArguments, ReleaseRequest,
    RenewRequest, Renewed, SessionProof, SessionRequest, SessionTokensRequest, TransferArguments,
};
use kunci_types::{
    CloseFor, JobOptions, LockDelay, LockSet, Metadata, Owner, Reason, RequestId, ResourceName, Ttl, Wait,
};
use std::time::Duration;

/// A server holds a waiting call open for 20 s.
const HELD_OPEN: Duration = Duration::from_secs(20);
/// How long the answer to an acquire may take after its wait in the queue is over.
const WAITED_ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// The closing time of a release that only says that a job is done.
pub(crate) const JOB_DONE: CloseFor = CloseFor::from_ms(0);

/// One request, for either protocol.
#[derive(Clone, Debug)]
pub(crate) enum Request {
    /// Take a resource, or queue for it. In a session, the acquire has no TTL of its own.
    Acquire(AcquireOne, Option<SessionProof>),
    /// Set a lease back to its full time.
    Renew(Renewed),
    Release {
        resource: ResourceName,
        /// The proof that the lease is the caller's.
        proof: Proof,
        /// How long after the grant the resource stays closed. Any time says that the run of a job has succeeded.
        close: Option<CloseFor>,
        /// Why the run of a job has failed.
        cause: Option<Reason>,
        /// The lease's session, if its holder releases it.
        session: Option<SessionProof>,
    },
    /// End a lease, and grant a new one to another owner. It has a request id, so that it can be repeated.
    Transfer(TransferArguments),
    /// Cancel a request, also one that hasn't reached the server yet.
    Cancel {
        resource: ResourceName,
        cancelled: Cancelled,
    },
    Status {
        resource: ResourceName,
    },
    /// Begin, keep, list or end a session.
    Session(SessionRequest),
    /// A call that only HTTP has.
    Call(HttpCall),
}

/// Acquires a resource, or queues for it. Because of its request id, it takes effect once, however often it is sent.
#[derive(Clone, Debug)]
pub struct AcquireOne {
    /// The resources and their mode.
    pub locks: LockSet,
    /// The name that other clients see as the holder.
    pub owner: Owner,
    /// With the owner, it identifies the request. Use it again only to repeat this acquire.
    pub request_id: RequestId,
    /// How long the lease lasts without renewal; `None` for the policy's default.
    pub ttl: Option<Ttl>,
    /// How long to wait when it isn't free.
    pub wait: WaitFor,
    /// How long the resource stays closed when the lease expires or is forced.
    pub lock_delay: LockDelay,
    /// A note that is shown with the lock.
    pub metadata: Option<Metadata>,
    /// What makes it the start of a job.
    pub job: Option<Box<JobOptions>>,
}

impl Request {
    /// Whether the request changes nothing, so that its outcome can't be unknown.
    pub(crate) fn is_read(&self) -> bool {
        match self {
            Self::Status { .. } | Self::Session(SessionRequest::List(..)) => true,
            Self::Call(call) => call.is_read(),
            _ => false,
        }
    }

    /// The resource whose cell decides it.
    pub(crate) fn resource(&self) -> Option<&ResourceName> {
        match self {
            Self::Acquire(acquire, _) => Some(acquire.locks.first()),
            Self::Renew(Renewed { resource, .. })
            | Self::Transfer(TransferArguments { resource, .. })
            | Self::Release { resource, .. }
            | Self::Cancel { resource, .. }
            | Self::Status { resource } => Some(resource),
            Self::Session(_) | Self::Call(_) => None,
        }
    }

    /// How long it may queue.
    pub(crate) fn wait(&self) -> WaitFor {
        if let Self::Acquire(acquire, _) = self { acquire.wait } else { WaitFor::Once }
    }

    pub(crate) fn begins_session(&self) -> bool {
        matches!(self, Self::Session(SessionRequest::Begin { .. }))
    }

    /// Whether it is bound to one cell, so that over HTTP no node forwards it to the owner of its resource.
    pub(crate) fn is_never_forwarded(&self) -> bool {
        matches!(self, Self::Acquire(_, Some(_)) | Self::Call(HttpCall { cell: Some(_), .. }))
    }

    /// Whether a priority cluster has to refuse it, unless the client accepts best effort.
    pub(crate) fn needs_quorum(&self) -> bool {
        matches!(self, Self::Acquire(..)) || self.begins_session()
    }

    /// Whether the native protocol can carry it. An acquire goes over HTTP if its line is too long with its metadata.
    pub(crate) fn fits_a_line(&self) -> bool {
        match self {
            Self::Acquire(acquire, _) => {
                acquire.metadata.is_none()
                    || self.line_bytes().is_some_and(|bytes| bytes <= acquire.line_bytes_max())
            }
            Self::Renew(renewed) => matches!(renewed.proof, Proof::LeaseId(_)),
            Self::Release { .. } | Self::Transfer(_) | Self::Cancel { .. } | Self::Status { .. } => true,
            Self::Session(_) => true,
            Self::Call(_) => false,
        }
    }

    fn line_bytes(&self) -> Option<usize> {
        let mut line = Vec::new();
        self.clone().into_line(u64::MAX)?.write(&mut line);
        Some(line.len())
    }

    /// Refuses names that are too long for one line: a node would close the connection, and so fail all other
    /// requests on it.
    pub(crate) fn check_line_length(&self) -> Result<(), Error> {
        let Self::Acquire(acquire, _) = self else { return Ok(()) };
        let bytes_max = acquire.line_bytes_max();
        match acquire.locks.is_several().then(|| self.line_bytes()).flatten() {
            Some(bytes) if bytes > bytes_max => Err(Error::invalid(format!(
                "the names make a request of {bytes} bytes: expected at most {bytes_max}; use fewer or shorter names"
            ))),
            Some(_) | None => Ok(()),
        }
    }

    /// The request as a native line; `None` if the native protocol can't carry it.
    pub(crate) fn into_line(self, tag: u64) -> Option<ClientLine> {
        let tag = Some(Tag::new(tag));
        let (session, metadata) = match &self {
            Self::Acquire(acquire, session) => (*session, acquire.metadata.clone()),
            Self::Release { session, .. } => (*session, None),
            _ => (None, None),
        };
        let request = match self {
            Self::Acquire(acquire, _) => native::Request::Acquire(native::Acquire {
                key: acquire.locks.first().clone(),
                locks: acquire.locks,
                ttl: acquire.ttl,
                wait: acquire.wait,
                request_id: Some(acquire.request_id),
                owner: Some(acquire.owner),
                lock_delay: acquire.lock_delay,
                job: acquire.job,
            }),
            Self::Renew(Renewed { resource: key, proof: Proof::LeaseId(lease_id), ttl }) => {
                native::Request::Renew { key, lease_id, ttl }
            }
            Self::Release { resource: key, proof, close, cause, .. } => {
                native::Request::Release { key, proof, close_for: close, cause }
            }
            Self::Transfer(transfer) => native::Request::Transfer(transfer),
            Self::Cancel { resource: key, cancelled: Cancelled { owner, request_id } } => {
                native::Request::Cancel { key, request_id, owner: Some(owner) }
            }
            Self::Status { resource: key } => native::Request::Status { key },
            Self::Session(request) => return Some(ClientLine::Session(request, tag)),
            Self::Renew(_) | Self::Call(_) => return None,
        };
        Some(ClientLine::Lock(Line { request, tag }, session, metadata))
    }

    /// The call over HTTP. A wait without a limit of its own waits for `longest_wait_ms` there.
    pub(crate) fn call(&self, longest_wait_ms: u64) -> HttpCall {
        let post = |resource: &ResourceName, verb: &str| format!("{}/{verb}", lock_path(resource));
        match self {
            Self::Acquire(acquire, session) => acquire.call(session.as_ref(), longest_wait_ms),
            Self::Renew(renewed) => {
                HttpCall::post(post(&renewed.resource, "renew"), &RenewRequest::from(renewed))
                    .outlasting_silence()
            }
            Self::Release { resource, proof, close, cause, session } => {
                let release =
                    ReleaseArguments { proof: proof.clone(), close_for: *close, cause: cause.clone() };
                HttpCall::post(
                    post(resource, "release"),
                    &ReleaseRequest::from(&release).in_session(session.as_ref()),
                )
            }
            Self::Transfer(transfer) => {
                HttpCall::post(post(&transfer.resource, "transfer"), &LeaseTransferRequest::from(transfer))
            }
            Self::Cancel { resource, cancelled } => {
                HttpCall::post(post(resource, "cancel"), &CancelRequest::from(cancelled))
            }
            Self::Status { resource } => HttpCall::get(lock_path(resource)),
            Self::Session(request) => session_call(request),
            Self::Call(call) => call.clone(),
        }
    }
}

impl AcquireOne {
    fn line_bytes_max(&self) -> usize {
        if self.locks.is_of_pool() { POOL_LINE_BYTES_MAX } else { LINE_BYTES_MAX }
    }

    fn call(&self, session: Option<&SessionProof>, longest_wait_ms: u64) -> HttpCall {
        let wait = match self.wait {
            WaitFor::Once => Wait::Try,
            WaitFor::UpToMs(ms) => Wait::UpToMs(ms),
            WaitFor::AsLongAsAllowed => Wait::UpToMs(longest_wait_ms),
        };
        let asked = AcquireArguments {
            locks: self.locks.clone(),
            owner: self.owner.clone(),
            request_id: Some(self.request_id.clone()),
            ttl: self.ttl,
            wait,
            lock_delay: self.lock_delay,
            metadata: self.metadata.clone(),
            job: self.job.clone(),
        };
        let waits = match wait {
            Wait::Try => Duration::ZERO,
            Wait::UpToMs(ms) => Duration::from_millis(ms).min(HELD_OPEN),
        };
        let call = if self.locks.is_several() || self.locks.is_of_pool() {
            HttpCall::post("/acquire", &AcquireSeveralRequest::from(&asked).in_session(session))
        } else {
            HttpCall::post(
                format!("{}/acquire", lock_path(self.locks.first())),
                &AcquireRequest::from(&asked).in_session(session),
            )
        };
        call.within(waits + WAITED_ANSWER_WITHIN)
    }
}

fn session_call(request: &SessionRequest) -> HttpCall {
    let path = |proof: &SessionProof, verb: &str| format!("/sessions/{}/{verb}", proof.id);
    match request {
        SessionRequest::Begin { secret, ttl, owner, guard } => {
            // This client always names its owner. Without one, the server refuses the call and names the field.
            let body =
                owner.as_ref().map(|owner| BeginSessionRequest::new(secret, owner, *ttl, guard.as_ref()));
            HttpCall::post("/sessions", &body)
        }
        SessionRequest::Keep(proof) => {
            HttpCall::post(path(proof, "keep"), &OwnSessionRequest::new(&proof.secret)).outlasting_silence()
        }
        SessionRequest::List(proof, after) => {
            HttpCall::post(path(proof, "leases"), &SessionTokensRequest::new(&proof.secret, *after))
        }
        SessionRequest::End(proof) => {
            HttpCall::post(path(proof, "end"), &OwnSessionRequest::new(&proof.secret))
        }
        SessionRequest::EndGuarded(guard) => HttpCall::post("/guards/end", &EndGuardedRequest::new(guard)),
    }
}
