//! Sends the requests of one benchmark client, and says whether a failed one may have taken effect.

use crate::recorder::FailureCode;
use kunci_client::ResourceName;
use kunci_client::unstable::AcquireOne;
use kunci_client::unstable::api::wire::native::WaitFor;
use kunci_client::unstable::api::wire::{CancelAnswer, Cancelled, GrantBody, Proof, Renewed, parse_lease_id};
use kunci_client::unstable::wire::{Calls, problem};
use kunci_client::{Certainty, Error, ErrorKind};
use kunci_process::BootClock;
use kunci_types::{LeaseId, LockDelay, LockMode, LockSet, Owner, RequestId, Ttl};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// What all clients of one bench share.
#[derive(Debug)]
pub(crate) struct BenchContext {
    pub(crate) clock: BootClock,
    /// The owner of the locks.
    pub(crate) owner: Owner,
    /// The prefix of every name, with the separator at its end.
    pub(crate) prefix: String,
    pub(crate) mode: LockMode,
    pub(crate) ttl: Duration,
    /// Cancelled to end the run early.
    pub(crate) stop: CancellationToken,
}

/// A lock that a client of the bench holds.
#[derive(Clone, Debug)]
pub(crate) struct Held {
    pub(crate) key: ResourceName,
    lease_id: LeaseId,
}

/// A failed request.
#[derive(Clone, Debug)]
pub(crate) struct Failed {
    pub(crate) code: FailureCode,
    pub(crate) known: FailureCertainty,
    /// The error text, for people.
    pub(crate) detail: String,
}

/// What is known about the effect of a failed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailureCertainty {
    /// A server received the request and refused it.
    Decided,
    /// The request took no effect, and no server decided it.
    NotApplied,
    /// The request may have taken effect, or still may.
    Nothing,
}

/// One client of a benchmark.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    calls: Calls,
    pub(crate) common: Arc<BenchContext>,
}

impl Caller {
    pub(crate) fn new(calls: Calls, common: Arc<BenchContext>) -> Self {
        Self { calls, common }
    }

    /// A resource name with this bench's prefix. In a federation, each name is hashed whole.
    pub(crate) fn key(&self, name: impl std::fmt::Display) -> Result<ResourceName, Failed> {
        let prefix = &self.common.prefix;
        let name = match prefix.ends_with('/') {
            true => format!("{prefix}{name}"),
            // Names that differ only in their last digit fall into the same half of the slots, so the number isn't last.
            false => format!("{prefix}{}-lock", name.to_string().replace('/', "-")),
        };
        ResourceName::parse(&name).map_err(|error| Failed::here(error.to_string()))
    }

    /// 128 fresh random bits.
    pub(crate) fn request_id(&self) -> Result<RequestId, Failed> {
        let text = hex::<16>().map_err(|error| Failed::here(error.to_string()))?;
        RequestId::parse(&text).map_err(|error| Failed::here(error.to_string()))
    }

    /// Acquires a resource under `request_id`. If this is dropped or the outcome is unknown, call
    /// [`Caller::take_back`].
    pub(crate) async fn acquire(
        &self,
        key: &ResourceName,
        request_id: &RequestId,
        wait: WaitFor,
    ) -> Result<Held, Failed> {
        let acquire = AcquireOne {
            locks: LockSet::one(key.clone(), self.common.mode),
            owner: self.common.owner.clone(),
            request_id: request_id.clone(),
            ttl: Some(Ttl::from_ms(u64::try_from(self.common.ttl.as_millis()).unwrap_or(u64::MAX))),
            wait,
            lock_delay: LockDelay::from_ms(0),
            metadata: None,
            job: None,
        };
        let grant = self.calls.acquire(acquire).await?;
        Ok(Held { key: key.clone(), lease_id: lease_id(&grant)? })
    }

    /// Acquires a free resource. If that fails, no request is left behind.
    pub(crate) async fn acquire_free(&self, key: &ResourceName) -> Result<Held, Failed> {
        let request_id = self.request_id()?;
        let acquired = self.acquire(key, &request_id, WaitFor::Once).await;
        if acquired.as_ref().is_err_and(Failed::may_have_happened) {
            // A grant that can't be released expires.
            let _ = self.take_back(key, &request_id).await;
        }
        acquired
    }

    /// Cancels a request whose outcome isn't known or not wanted any more, and releases what it was granted.
    pub(crate) async fn take_back(&self, key: &ResourceName, request_id: &RequestId) -> Result<(), Failed> {
        let cancelled = Cancelled { owner: self.common.owner.clone(), request_id: request_id.clone() };
        match self.calls.cancel(key.clone(), cancelled).await {
            Ok(CancelAnswer::Granted(grant)) => {
                self.release(&Held { key: key.clone(), lease_id: lease_id(&grant)? }).await
            }
            Ok(_) => Ok(()),
            // An error that a server decided means that the lease had already ended.
            Err(error) => Err(Failed::from(error)).or_else(|failed| match failed.known {
                FailureCertainty::Decided => Ok(()),
                _ => Err(failed),
            }),
        }
    }

    pub(crate) async fn renew(&self, held: &Held) -> Result<(), Failed> {
        let proof = Proof::LeaseId(held.lease_id);
        self.calls.renew(Renewed { resource: held.key.clone(), proof, ttl: None }).await?;
        Ok(())
    }

    pub(crate) async fn release(&self, held: &Held) -> Result<(), Failed> {
        self.calls.release(held.key.clone(), Proof::LeaseId(held.lease_id)).await?;
        Ok(())
    }

    /// Releases the lock, if there is one. Returns how many locks couldn't be released.
    pub(crate) async fn give_back(&self, held: Option<Held>) -> u64 {
        match held {
            Some(held) => u64::from(self.release(&held).await.is_err_and(|failed| failed.is_undecided())),
            None => 0,
        }
    }

    pub(crate) async fn status(&self, key: &ResourceName) -> Result<(), Failed> {
        self.calls.status(key.clone()).await?;
        Ok(())
    }
}

impl Failed {
    /// Whether the request may have taken effect.
    pub(crate) fn may_have_happened(&self) -> bool {
        self.known == FailureCertainty::Nothing
    }

    /// Whether no server decided the request, so that its lease may still be current and the request may be repeated.
    pub(crate) fn is_undecided(&self) -> bool {
        self.known != FailureCertainty::Decided
    }

    /// An error in the benchmark itself; nothing was sent.
    pub(crate) fn here(detail: String) -> Self {
        Self { code: "not_sent", known: FailureCertainty::NotApplied, detail }
    }
}

impl From<Error> for Failed {
    fn from(error: Error) -> Self {
        let code = match (problem(&error), error.kind()) {
            (Some(problem), _) => problem.code.as_str(),
            (None, ErrorKind::Unreachable) => "unreachable",
            (None, ErrorKind::Closed) => "closed",
            (None, _) => "other",
        };
        let is_undecided =
            matches!(error.kind(), ErrorKind::Unavailable(_) | ErrorKind::Unreachable | ErrorKind::Closed);
        let known = match error.certainty() {
            Certainty::Unknown => FailureCertainty::Nothing,
            Certainty::NotApplied if is_undecided => FailureCertainty::NotApplied,
            Certainty::NotApplied => FailureCertainty::Decided,
        };
        Self { code, known, detail: error.to_string() }
    }
}

fn lease_id(grant: &GrantBody) -> Result<LeaseId, Failed> {
    parse_lease_id(&grant.lease_id).map_err(|error| Failed::here(error.to_string()))
}

/// `BYTES` random bytes, in hexadecimal.
pub(crate) fn hex<const BYTES: usize>() -> std::io::Result<String> {
    let mut bytes = [0_u8; BYTES];
    kunci_process::fill_random(&mut bytes)?;
    let mut text = String::with_capacity(BYTES * 2);
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 0xf]);
    text.extend(digits.filter_map(|digit| char::from_digit(digit.into(), 16)));
    Ok(text)
}
