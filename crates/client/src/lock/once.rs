//! Runs a job in only one of the processes that start it.

use crate::context::ClientContext;
use crate::error::{Certainty, Error, ErrorKind, Retry};
use crate::lease::timing::as_ms;
use crate::lock::held::HeldLock;
use crate::lock::options::LockRequest;
use crate::protocol::request::Request;
use crate::protocol::response::Decision;
use crate::session::AskOwner as _;
use kunci_api::wire::{Code, Problem, Proof};
use kunci_types::{CloseFor, LeaseId, ResourceName};
use std::time::Duration;

/// A job that runs in one of the processes that start it. [`LockRequest::once`] makes it.
///
/// ```
/// # include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/doc/node.inc"));
/// # fn main() { node::run(async |address| {
/// # let client = kunci_client::Client::connect([address]).await?;
/// let report = client.lock("nightly-report").once(std::time::Duration::from_secs(600));
/// let send = async |_: &kunci_client::HeldLock| Ok::<_, kunci_client::Error>("sent");
///
/// assert_eq!(report.run(send).await?, Some("sent"));
/// assert_eq!(report.run(send).await?, None);
/// # Ok(()) }) }
/// ```
#[derive(Clone, Debug)]
#[must_use = "nothing is asked before `run`"]
pub struct RunOnce {
    request: LockRequest,
    at_least: Duration,
    fails_if_busy: bool,
}

impl LockRequest {
    /// Makes this the lock of a job that is skipped while the resource isn't free. After a success, the resource stays closed
    /// until `at_least` after the grant. Choose more than the starts on your machines differ, and at most half the job's
    /// period, because time in which the cluster has no leader doesn't count. That is for schedules that follow the clock. If
    /// each process has its own interval timer, choose the whole period, and call several times in each period.
    pub fn once(self, at_least: Duration) -> RunOnce {
        RunOnce { request: self, at_least, fails_if_busy: false }
    }
}

impl RunOnce {
    /// Skips the job only if it [is done](Error::is_done). While the resource is held, perhaps by a dead process, or closed for
    /// another reason, [`run`](Self::run) fails with an error that [is not free](Error::is_not_free), so that you can try again.
    pub fn fail_if_busy(self) -> Self {
        Self { fails_if_busy: true, ..self }
    }

    /// Runs `job` as [`LockRequest::with`] does, and returns its value, or `None` if it was skipped.
    ///
    /// # Errors
    /// - The job's own. The resource is then free at once.
    /// - [`Invalid`](ErrorKind::Invalid), before the job, if the lock isn't exclusive or `at_least` is beyond the policy.
    /// - [`Lost`](ErrorKind::Lost) if the lock was lost before its release. The job may then run again.
    /// - Those of [`LockRequest::try_acquire`]. A cluster that can't be reached is an error, never a skip.
    pub async fn run<T, E: From<Error>>(
        &self,
        job: impl AsyncFnOnce(&HeldLock) -> Result<T, E>,
    ) -> Result<Option<T>, E> {
        let Some(lock) = self.acquire().await? else { return Ok(None) };
        let (lock, result) = lock.run(job).await?;
        self.release(lock, result).await
    }

    /// The job's lock; `None` if the job is to be skipped.
    pub(crate) async fn acquire(&self) -> Result<Option<HeldLock>, Error> {
        let locks = self.request.spec_without_wait()?.locks;
        if !locks.mode().is_exclusive() {
            return Err(Error::invalid("a job that runs once has one holder: leave out shared and permits"));
        }
        check_at_least(self.request.context(), locks.first(), self.at_least).await?;
        match self.request.clone().try_acquire().await {
            Err(error) if error.is_done() || (error.is_not_free() && !self.fails_if_busy) => Ok(None),
            acquired => acquired.map(Some),
        }
    }

    /// Releases the lock after a job with this result.
    pub(crate) async fn release<T, E: From<Error>>(
        &self,
        lock: HeldLock,
        result: Result<T, E>,
    ) -> Result<Option<T>, E> {
        let released = if result.is_ok() && lock.loss().is_none() {
            lock.release_and_stay_closed(self.at_least).await
        } else {
            lock.release().await
        };
        let value = result?;
        match released {
            Err(error) if matches!(error.kind(), ErrorKind::Invalid | ErrorKind::Lost(_)) => {
                return Err(error.into());
            }
            Err(error) => {
                tracing::warn!(%error, "a finished job's lock isn't released, so the job may run again");
            }
            Ok(()) => {}
        }
        Ok(Some(value))
    }
}

/// Refuses a closing time beyond the policy. The release would find that out only after the job.
pub(crate) async fn check_at_least(
    context: &ClientContext,
    resource: &ResourceName,
    at_least: Duration,
) -> Result<(), Error> {
    if at_least.is_zero() {
        return Ok(());
    }
    let request = Request::Release {
        resource: resource.clone(),
        proof: Proof::LeaseId(LeaseId::NONE),
        close: Some(CloseFor::from_ms(as_ms(at_least))),
        session: None,
    };
    match context.runtime.inside(context.cells.ask_owner(&request)).await.map_err(Error::not_applied)? {
        Decision::Refused(problem) if problem.code == Code::NotHolder => Ok(()),
        Decision::Refused(problem) if problem.code == Code::OutOfPolicy => {
            Err(beyond_policy(at_least, *problem))
        }
        other => other.expect(|_| None).map_err(Error::not_applied),
    }
}

fn beyond_policy(at_least: Duration, problem: Problem) -> Error {
    let detail = format!(
        "at_least is {at_least:?}: {}; use less, or raise closeMsMax with `kunci policy`",
        problem.detail
    );
    Error::new(ErrorKind::Invalid, Certainty::NotApplied, Retry::Never, detail).with_problem(problem)
}
