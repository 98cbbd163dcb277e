//! Leads on behalf of a service, for `kunci elect`.
//!
//! The order is `--on-gain`, step down, `--on-loss`, release. The lease is renewed until `--on-loss` has ended.

mod health;
mod hook;
mod leftovers;
mod service;
mod standing;

pub use health::{HealthCheck, HealthSettings};
pub use hook::{SHELL, Shell};
pub use leftovers::HookLeftovers;
pub use standing::{CandidateRole, KnownHolder, LeaderJson, Standing};

use crate::environment::Environment;
use crate::grace::{GraceSettings, HOLD_LIMIT};
use crate::messages::Messages;
use crate::release::{LockInUse, ReleaseKind, UnusedLock, WorkEnded, WorkMayRun};
use kunci_process::{Alarm, BootClock, boot_now};
use kunci_types::Quoted;
use service::{HookedService, Hooks, StopFailure};
use std::convert::Infallible;
use std::ffi::OsStr;
use std::sync::Arc;
use std::time::Duration;

/// What a candidate does while it leads.
pub struct Sidecar<'a> {
    /// The script that starts the leader's work.
    pub on_gain: Option<&'a OsStr>,
    /// The script that stops it. An empty one states that the work has stopped before the sidecar gets TERM.
    pub on_loss: Option<&'a OsStr>,
    /// How long `on_gain` may take.
    pub gain_timeout: Duration,
    /// What runs the scripts.
    pub shell: Shell,
    /// TTL and grace.
    pub settings: GraceSettings,
    /// What the candidate tells its HTTP clients.
    pub standing: &'a Standing,
    /// Whether the service is fit to lead.
    pub health: &'a HealthCheck,
    /// What `on_gain` has left running in earlier leaderships.
    pub leftovers: HookLeftovers,
    /// Where messages go.
    pub output: &'a dyn Messages,
}

/// A signal that asks a leader to step down.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum StepDownRequest {
    /// TERM, by which a supervisor stops the sidecar.
    Terminate,
    /// Another signal that ends the sidecar.
    Exit,
    /// A signal that suspends it.
    Suspend,
}

impl StepDownRequest {
    fn reason(self) -> String {
        if self == Self::Suspend { "asked to suspend" } else { "asked to stop" }.to_owned()
    }
}

/// `--on-loss` has failed, so the work may go on. The user was told.
pub struct NotStopped;

impl Sidecar<'_> {
    /// Runs `--on-loss` without a lock, for work that an earlier sidecar has left.
    pub async fn stop_earlier_work(&self, environment: &Environment) -> Result<(), NotStopped> {
        self.hooks(environment).stop_now().await.map(drop).map_err(
            |StopFailure { work: WorkMayRun(why), .. }| {
                self.output.write(&format!(
                    "{why}; the hook runs once before the first campaign, so it must also succeed when nothing runs"
                ));
                NotStopped
            },
        )
    }

    /// Leads until the lock is in danger, the service fails, or `asked` returns. Then stops the work, and
    /// releases the lock if that has succeeded.
    pub async fn lead(
        &self,
        lock: UnusedLock,
        environment: &Environment,
        asked: impl Future<Output = StepDownRequest>,
    ) -> Result<(), NotStopped> {
        let resource = Quoted(self.standing.resource().as_str());
        let mut alarm = BootClock::current().alarm();
        let mut asked = std::pin::pin!(asked);
        let mut service = match self.prepare(&lock, environment, &mut asked).await {
            Ok(service) => service,
            Err(why) => {
                self.output.write(&format!("not leading {resource}: {why}"));
                lock.give_back(self.output).await;
                return Ok(());
            }
        };
        let lock = Arc::new(lock.begin_work());
        service.start(&lock);
        self.standing.begin(&lock);
        self.output.write(&format!("leading {resource} under fencing token {}", lock.held().token()));
        let mut request = None;
        let why = tokio::select! {
            biased;
            why = self.standing.until_over(lock.held(), &mut alarm) => why + &lock.renewal_clause(),
            asked = &mut asked => request.insert(asked).reason(),
            why = self.health.until_unfit_to_lead() => why,
            Err(why) = self.watch(&mut service, &lock, environment) => why,
            never = self.warn_of_hold_limit(&lock) => match never {},
        };
        let is_at_limit = request.is_none() && lock.held().is_final();
        let kind = if is_at_limit { ReleaseKind::AtHoldLimit } else { ReleaseKind::Plain };
        self.standing.step_down();
        self.health.check_as_leader(None);
        self.output.write(&format!("no longer leading {resource}: {why}"));
        service.begin_to_stop().await;
        let mut result = Ok(());
        let work = match service.until_stopped().await {
            Some(Ok(proof)) => Ok(proof),
            Some(Err(StopFailure { work, has_exited })) => {
                // A hook such as `rm leading` fails if the work has never begun. The lease then expires, and the campaign goes on.
                if !(has_exited && service.has_gain_failed() && request.is_none()) {
                    result = Err(NotStopped);
                }
                Err(work)
            }
            None if request == Some(StepDownRequest::Terminate) && self.on_loss.is_some() => {
                Ok(WorkEnded::by_statement())
            }
            None => self.outlast_promises(&mut alarm, request.is_none().then_some(asked)).await,
        };
        let time =
            if work.is_ok() && self.on_loss.is_some() { self.settings.grace() } else { Duration::ZERO };
        let leftovers = self.leftovers.check(service.into_on_gain(), time, self.output).await;
        let work = work.and_then(|proof| leftovers.map(|()| proof));
        // `Standing` dropped its reference to the lock when it stepped down, so this is the last one.
        Arc::into_inner(lock).ok_or(NotStopped)?.settle(work, kind, self.output).await;
        result
    }

    fn hooks<'a>(&'a self, environment: &'a Environment) -> Hooks<'a> {
        let Self { on_gain, on_loss, shell, settings, output, .. } = *self;
        Hooks { on_gain, on_loss, shell, environment, settings, output }
    }

    async fn prepare<'a>(
        &'a self,
        lock: &UnusedLock,
        environment: &'a Environment,
        asked: impl Future<Output = StepDownRequest>,
    ) -> Result<HookedService<'a>, String> {
        let service = HookedService::prepare(self.hooks(environment)).await?;
        let why = tokio::select! {
            biased;
            request = asked => request.reason(),
            // After a pause of this process, the lease may be nearly over already.
            is_late = async { lock.held().remaining() <= self.settings.notice() } => match is_late {
                true => "the lease was nearly over when it was got".to_owned(),
                false => return Ok(service),
            },
        };
        service.cancel();
        Err(why)
    }

    async fn watch(
        &self,
        service: &mut HookedService<'_>,
        lock: &LockInUse,
        environment: &Environment,
    ) -> Result<Infallible, String> {
        service.until_started(lock, self.gain_timeout).await?;
        self.health.check_as_leader(Some(environment));
        loop {
            service.watch_once(lock).await?;
        }
    }

    async fn warn_of_hold_limit(&self, lock: &LockInUse) -> Infallible {
        if lock.held().until_final().await.is_ok() {
            let left = lock.held().remaining().saturating_sub(self.settings.notice());
            self.output.write(&format!(
                "the lock on {} is about to reach {HOLD_LIMIT}, so this leader steps down in {left:.1?}",
                lock.resources()
            ));
        }
        std::future::pending().await
    }

    /// A program that has asked whether it leads may work for the `remainingMs` of the answer. This waits for that time, but only
    /// until a signal asks the sidecar to stop. `asked` is `None` if one has done so already.
    async fn outlast_promises(
        &self,
        alarm: &mut Alarm,
        asked: Option<impl Future>,
    ) -> Result<WorkEnded, WorkMayRun> {
        // A forced lock stays closed until it is released, so a promise still holds.
        let until = self.standing.promised_until();
        let left = until.since(boot_now());
        if left.is_zero() {
            return Ok(WorkEnded::by_time(until, alarm).await);
        }
        if let Some(asked) = asked {
            self.output.write(&format!(
                "a client was told that it leads for another {left:.1?}, so the release waits that long; an --on-loss that \
                 stops the work makes it sooner"
            ));
            tokio::select! {
                proof = WorkEnded::by_time(until, alarm) => return Ok(proof),
                _ = asked => {}
            }
        }
        Err(WorkMayRun("a client was told that it leads, and no --on-loss stops its work".to_owned()))
    }
}
