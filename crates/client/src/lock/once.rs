//! Runs a job in one of the processes that start it. The server decides who runs, who stands by, and when the job is done.

use crate::error::{Error, ErrorKind};
use crate::lease::timing::as_ms;
use crate::lock::acquire::{self, LockSpec};
use crate::lock::held::HeldLock;
use crate::lock::host;
use crate::lock::options::LockRequest;
use kunci_api::wire::Code;
use kunci_process::ExitWarning;
use kunci_types::{JobFields, JobOptions, LockSet};
use std::time::Duration;

/// A job that runs in one of the processes that start it. [`LockRequest::cron`], [`LockRequest::every`] and [`LockRequest::once`]
/// make it.
///
/// ```
/// # include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/doc/node.inc"));
/// # fn main() { node::run(async |address| {
/// # let client = kunci_client::Client::connect([address]).await?;
/// let report = client.lock("nightly-report").cron("0 5 1 1 *");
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
    cron: Option<String>,
    tz: Option<String>,
    /// All but the calendar.
    fields: JobFields<'static>,
    fails_if_busy: bool,
}

/// A run of a job, from its grant until its outcome is reported.
pub(crate) struct JobRun {
    pub(crate) lock: HeldLock,
    /// Rust doesn't tell a library the exit code, so an exit inside the job can't count as a success.
    at_exit: ExitWarning,
}

impl LockRequest {
    /// Makes this the lock of a job that succeeds once for each time of a crontab's expression, such as `0 5 * * *`. Its zone is this
    /// process's, unless [`RunOnce::tz`] names one. [`HeldLock::scheduled_at`] tells a run which time it stands for.
    pub fn cron(self, expression: impl Into<String>) -> RunOnce {
        RunOnce { cron: Some(expression.into()), ..self.run_once(JobFields::default()) }
    }

    /// Makes this the lock of a job that succeeds once in each `period`, which is at least a second. It is for interval timers. If the
    /// starts follow a calendar, use [`cron`](Self::cron).
    pub fn every(self, period: Duration) -> RunOnce {
        self.run_once(JobFields { every_ms: Some(as_ms(period)), ..JobFields::default() })
    }

    /// Makes this the lock of a job that stays done until `at_least` after the grant of its successful run. For a job with a
    /// period, use [`every`](Self::every).
    pub fn once(self, at_least: Duration) -> RunOnce {
        self.run_once(JobFields { at_least_ms: Some(as_ms(at_least)), ..JobFields::default() })
    }

    fn run_once(self, fields: JobFields<'static>) -> RunOnce {
        RunOnce { request: self, cron: None, tz: None, fields, fails_if_busy: false }
    }
}

impl RunOnce {
    /// The time zone of [`LockRequest::cron`], such as `Europe/Berlin`.
    pub fn tz(self, zone: impl Into<String>) -> Self {
        Self { tz: Some(zone.into()), ..self }
    }

    /// How many runs each scheduled time or period may have: 1 to 1,000, and by default 3. With 1, the job isn't
    /// repeated in its period even after a crash.
    pub fn attempts(self, attempts: u32) -> Self {
        Self { fields: JobFields { attempts: Some(attempts.into()), ..self.fields }, ..self }
    }

    /// The pause after a failed run. By default it is 10 s after the first failure of a period and a minute after each further one, or a
    /// tenth of the period if that is less.
    pub fn retry_after(self, pause: Duration) -> Self {
        Self { fields: JobFields { retry_after_ms: Some(as_ms(pause)), ..self.fields }, ..self }
    }

    /// Runs the job even if it is done or has used its attempts, and leaves its schedule alone.
    pub fn again(self) -> Self {
        Self { fields: JobFields { is_again: true, ..self.fields }, ..self }
    }

    /// Doesn't stand by. While the job's lock is held, perhaps by a dead process, [`run`](Self::run) fails with an error that
    /// [is not free](Error::is_not_free), so that you can try again.
    pub fn fail_if_busy(self) -> Self {
        Self { fails_if_busy: true, ..self }
    }

    /// Runs `job` as [`LockRequest::with`] does, and returns its value, or `None` if the job is done already.
    ///
    /// While another process runs the job, this stands by, and takes over if that run fails or dies. It stands by until the period
    /// is over, or for the request's [`wait`](LockRequest::wait) if that is shorter.
    ///
    /// Return from `job` to end it. If the process exits inside it, the run has failed, and a warning on standard error says so.
    ///
    /// # Errors
    /// - The job's own. A standby then takes over, and the job's record names the error's type.
    /// - [`Invalid`](ErrorKind::Invalid), before the job, if the lock isn't exclusive, or the calendar, a time or the attempts aren't allowed.
    /// - [`OtherSchedule`](ErrorKind::OtherSchedule) if the job has just succeeded by another schedule.
    /// - [`StandbyOver`](ErrorKind::StandbyOver), [`AttemptsUsed`](ErrorKind::AttemptsUsed) or
    ///   [`ResourceClosed`](ErrorKind::ResourceClosed) if the job isn't done, and can't run here. [`Error::is_not_free`] is true for them.
    /// - [`Lost`](ErrorKind::Lost) if the lock was lost during the job.
    /// - [`Unrecorded`](ErrorKind::Unrecorded) if the job has succeeded, and the cluster couldn't be told before the lease ended.
    /// - Those of [`LockRequest::acquire`]. A cluster that can't be reached is an error, never a skip.
    pub async fn run<T, E: From<Error>>(
        &self,
        job: impl AsyncFnOnce(&HeldLock) -> Result<T, E>,
    ) -> Result<Option<T>, E> {
        let Some(JobRun { lock, at_exit }) = self.start().await? else { return Ok(None) };
        let (lock, result) = lock.run(job).await?;
        JobRun { lock, at_exit }.report(result).await.map(Some)
    }

    /// Stands by until it is this process's turn; `None` if the job is done.
    pub(crate) async fn start(&self) -> Result<Option<JobRun>, Error> {
        let spec =
            if self.fails_if_busy { self.request.spec_without_wait()? } else { self.request.spec()? };
        let spec = LockSpec { job: self.options(&spec.locks)?.map(Box::new), ..spec };
        let lock = match acquire::acquire(self.request.context(), &spec).await {
            Err(error) if error.code() == Some(Code::Done) => return Ok(None),
            Err(error) if *error.kind() == ErrorKind::TimedOut => return Err(error.standby_over()),
            acquired => acquired?,
        };
        let at_exit = ExitWarning::new(format!(
            "kunci: the process exits inside the job {}, so the job isn't recorded as done and may run again; \
             return from the job instead",
            lock.resource()
        ));
        Ok(Some(JobRun { lock, at_exit }))
    }

    fn options(&self, locks: &LockSet) -> Result<Option<JobOptions>, Error> {
        let own_zone = (self.cron.is_some() && self.tz.is_none()).then(host::time_zone).transpose()?;
        let (cron, tz) = (self.cron.as_deref(), self.tz.as_deref().or(own_zone.as_deref()));
        let has_terminal = self.fields.every_ms.is_some() && host::has_terminal();
        JobOptions::new(locks, JobFields { cron, tz, has_terminal, ..self.fields }).map_err(Error::invalid)
    }
}

impl JobRun {
    /// Releases the lock, which tells the server whether the job has succeeded.
    pub(crate) async fn report<T, E: From<Error>>(self, result: Result<T, E>) -> Result<T, E> {
        // A job that returns after a loss may have stopped early because of that loss.
        if result.is_ok() && self.lock.loss().is_none() {
            self.lock.release_as_done().await?;
            return result;
        }
        let released = match result {
            Ok(_) => self.lock.release().await,
            Err(_) => self.lock.release_as_failed(std::any::type_name::<E>()).await,
        };
        let value = result?;
        released?;
        Ok(value)
    }
}
