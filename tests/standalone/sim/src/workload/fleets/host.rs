//! One start of a job on a host: it stands by, runs the job on a grant, and reports the outcome, as a client library does.

use super::calls::{JobAnswer, JobCall};
use super::{Fleet, HOSTS};
use crate::http::CallFrom;
use crate::network::HostNetwork;
use crate::randomness::Seeded;
use crate::report::SentOver;
use crate::simulation::Simulation;
use crate::workload::access_token;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// The errors after which a call is repeated at another node.
const TEMPORARY: [&str; 6] =
    ["no_leader", "no_quorum", "not_ready", "other_cluster", "outcome_unknown", "storage_low"];
const AGAIN_AFTER: Duration = Duration::from_millis(50);
/// A standby hears nothing for long, so after this time it asks again, in case its node is cut off.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

/// What becomes of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RunFate {
    Succeeds,
    Fails,
    /// Its host dies, and so reports nothing.
    Crashes,
    /// It outlasts its period, and then succeeds or fails.
    Hangs,
}

/// What came of a start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum StartOutcome {
    /// It ran the job, and the cluster has acknowledged the success.
    Succeeded,
    /// It ran the job, and has reported no success.
    Failed,
    /// It ran the job, but its success wasn't acknowledged.
    Unrecorded,
    /// It got the error with this code, such as `done`.
    Refused(String),
    Unanswered,
}

/// A start, as its host saw it.
#[derive(Clone, Debug)]
pub(super) struct SeenStart {
    /// When it got its grant or its error.
    pub(super) answered: Instant,
    pub(super) outcome: StartOutcome,
    /// When its work ended, before it reported that. Without a run this is `answered`.
    pub(super) worked_until: Instant,
    /// The scheduled time of its run, in RFC 3339.
    pub(super) scheduled_at: Option<String>,
}

#[derive(Clone)]
pub(super) struct JobHost {
    pub(super) sim: Simulation,
    pub(super) name: String,
    network: HostNetwork,
    over: SentOver,
}

/// The process that a timer has started.
struct JobProcess {
    host: JobHost,
    fleet: Fleet,
    random: Seeded,
    /// The node that it asks next.
    address: Option<String>,
}

impl JobHost {
    /// The hosts whose names begin with `prefix`. Half of them speak HTTP.
    pub(super) fn all(sim: &Simulation, prefix: &str) -> Vec<Self> {
        let host = |number: u64| {
            let name = format!("{prefix}{number}");
            let over = if number.is_multiple_of(2) { SentOver::Http } else { SentOver::Native };
            Self { sim: sim.clone(), network: sim.network().attach_host(&name), name, over }
        };
        (1..=HOSTS).map(host).collect()
    }

    /// Starts a job for the `number`th time.
    pub(super) async fn start(self, fleet: Fleet, number: u64) -> SeenStart {
        let (sim, owner, job) = (self.sim.clone(), self.name.clone(), fleet.job.clone());
        let request = format!("{owner}-{job}-{number}").replace('/', "-");
        let random = sim.random(&request);
        let mut process = JobProcess { host: self, fleet, random, address: None };
        let answer = process.stand_by(JobCall::Start { owner: &owner, request: &request }).await;
        let answered = Instant::now();
        let mut seen = SeenStart {
            answered,
            outcome: StartOutcome::Unanswered,
            worked_until: answered,
            scheduled_at: None,
        };
        match answer {
            Some(JobAnswer::Granted { lease, scheduled_at }) => {
                let fate = process.work(&lease).await;
                (seen.worked_until, seen.scheduled_at) = (Instant::now(), scheduled_at);
                seen.outcome = process.report(&lease, fate).await;
            }
            Some(JobAnswer::Refused(code)) => seen.outcome = StartOutcome::Refused(code),
            _ => {}
        }
        sim.trace().tell(&owner, || format!("start {number} of {job}: {:?}", seen.outcome));
        seen
    }
}

impl JobProcess {
    /// Repeats a start until it is decided. It gives up once its patience is over and it can't be standing by.
    async fn stand_by(&mut self, start: JobCall<'_>) -> Option<JobAnswer> {
        let (began, patience) = (Instant::now(), self.fleet.patience);
        let period = Duration::from_millis(self.fleet.period_ms);
        while began.elapsed() < patience + 2 * period {
            match timeout(ANSWER_WITHIN, self.send(start)).await {
                Ok(Some(JobAnswer::Waiting)) => {}
                Ok(Some(JobAnswer::Elsewhere(_))) => sleep(AGAIN_AFTER / 10).await,
                Ok(Some(answer)) if is_overloaded(&answer) => sleep(AGAIN_AFTER).await,
                Ok(Some(answer)) => return Some(answer),
                Ok(None) if began.elapsed() > patience => break,
                Ok(None) => sleep(AGAIN_AFTER).await,
                Err(_) => {}
            }
        }
        None
    }

    /// Does the work of a run, and returns how it has ended.
    async fn work(&mut self, lease: &str) -> RunFate {
        let fate = self.random.pick(self.fleet.fates).copied().unwrap_or(RunFate::Succeeds);
        sleep(Duration::from_millis(self.random.between(20, 300))).await;
        match fate {
            RunFate::Hangs if self.hang(lease).await => RunFate::Succeeds,
            RunFate::Hangs => RunFate::Fails,
            RunFate::Succeeds | RunFate::Fails | RunFate::Crashes => fate,
        }
    }

    async fn report(&mut self, lease: &str, fate: RunFate) -> StartOutcome {
        if fate == RunFate::Crashes {
            return StartOutcome::Failed;
        }
        let is_done = fate == RunFate::Succeeds;
        match (is_done, self.is_accepted(JobCall::Release { lease, is_done }).await) {
            (true, true) => StartOutcome::Succeeded,
            (true, false) => StartOutcome::Unrecorded,
            (false, _) => StartOutcome::Failed,
        }
    }

    /// Keeps the lease for up to two periods. Returns whether the run then succeeds.
    async fn hang(&mut self, lease: &str) -> bool {
        let period_ms = self.fleet.period_ms;
        let end = Instant::now() + Duration::from_millis(self.random.between(period_ms, 2 * period_ms));
        while Instant::now() < end {
            if !self.is_accepted(JobCall::Renew { lease }).await {
                return false;
            }
            sleep(Duration::from_millis(self.fleet.ttl_ms / 3)).await;
        }
        self.random.below(2) == 0
    }

    /// Repeats a call until it is decided, or for a TTL.
    async fn is_accepted(&mut self, call: JobCall<'_>) -> bool {
        let end = Instant::now() + Duration::from_millis(self.fleet.ttl_ms);
        loop {
            match timeout_at(end, self.send(call)).await {
                Ok(None | Some(JobAnswer::Elsewhere(_))) => sleep(AGAIN_AFTER).await,
                Ok(Some(answer)) if is_overloaded(&answer) => sleep(AGAIN_AFTER).await,
                Ok(Some(answer)) => return answer == JobAnswer::Accepted,
                Err(_) => return false,
            }
        }
    }

    /// Sends a call once. Returns `None` after a temporary error, and then chooses another node.
    async fn send(&mut self, call: JobCall<'_>) -> Option<JobAnswer> {
        let JobHost { sim, name, network, over } = &self.host;
        let address = self.address.take().or_else(|| self.random.pick(&sim.addresses()).cloned())?;
        let token = access_token(sim);
        let from = CallFrom { host: network, token: token.as_deref() };
        let answer = call.send(*over, from, &address, &self.fleet).await.ok()?;
        sim.trace().tell(name, || format!("asks {address} about {}: {call:?}: {answer:?}", self.fleet.job));
        self.address = match &answer {
            JobAnswer::Refused(code) if TEMPORARY.contains(&code.as_str()) => return None,
            JobAnswer::Elsewhere(other) => Some(other.clone()),
            _ => Some(address),
        };
        Some(answer)
    }
}

/// A leader that says this is there, so a standby stays, however little is left of its patience with an outage.
fn is_overloaded(answer: &JobAnswer) -> bool {
    matches!(answer, JobAnswer::Refused(code) if code == "overloaded")
}
