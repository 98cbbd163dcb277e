//! Turns acquires, releases, cancels and transfers into commands, and submits those that arrived together as one batch.

use super::changed::{Changed, Submission};
use super::draw::{ATTEMPT_BYTES, ID_BYTES, RandomBlock};
use super::session::claim_of;
use super::{AdmittedCall, CallKind, CallSource, Refused, Service, core_proof, not_released, refusal};
use crate::trace;
use kunci_api::wire::{
    AcquireArguments, Cancelled, Invalid, ReleaseArguments, SessionProof, TransferArguments,
};
use kunci_core::FeatureLevel;
use kunci_core::command::{
    Acquire, Cancel, Command, LeaseLasts, Release, ReleaseReport, RequestIdFrom, Transfer,
};
use kunci_core::job::JobStart;
use kunci_core::reply::NotHolder;
use kunci_replica::Decision;
use kunci_types::{Caller, CloseFor, JobOptions, RequestId, ResourceName, ResourceScope, Ttl, Wait};
use std::slice;
use std::sync::Arc;

/// A request that begins or ends a lease or a wait.
#[derive(Debug)]
pub enum Change {
    /// Take a resource, or queue for it. An acquire without a request id gets the second field, if another node has generated an
    /// id for it, or else a new one.
    Acquire(AcquireArguments, Option<RequestId>, Option<SessionProof>),
    /// Take a resource for a holder that can't renew. The lease lasts until it is released, and the arguments have no TTL.
    AcquireUntilReleased(AcquireArguments),
    /// Release a lease for its holder.
    Release(ResourceName, ReleaseArguments, Option<SessionProof>),
    /// Take a request out of the queue, or make sure that it never enters it. When its grant came first, the answer is that grant.
    Cancel(ResourceName, Cancelled),
    /// End a lease, and answer with the grant of the next one.
    Transfer(TransferArguments),
}

/// What the time of day adds to a command.
enum Timing {
    None,
    Start(Arc<JobStart>),
    /// The time of a release, in ms since 1970.
    Report(u64),
}

impl Service {
    /// The acquire of a holder that can't renew. Without a TTL, its lease lasts until it is released, or below the feature level for
    /// that, as long as the policy allows.
    pub(crate) fn acquire_without_renewals(&self, asked: AcquireArguments) -> Change {
        let (level, ttl_ms_max) =
            self.replica.local_view(|table| (table.feature_level(), table.policy().ttl_ms_max)).value;
        match asked.ttl {
            None if level >= FeatureLevel::LASTING_LEASES => Change::AcquireUntilReleased(asked),
            ttl => Change::Acquire(
                AcquireArguments { ttl: ttl.or(Some(Ttl::from_ms(ttl_ms_max))), ..asked },
                None,
                None,
            ),
        }
    }

    /// The wait of a native request that names no limit. It has none if its client can come back with a request id.
    pub(crate) fn wait_without_limit(&self, request_id: Option<&RequestId>) -> Wait {
        let (level, wait_ms_max) =
            self.replica.local_view(|table| (table.feature_level(), table.policy().wait_ms_max)).value;
        let has_no_limit = request_id.is_some() && level >= FeatureLevel::LONG_WAITS;
        Wait::UpToMs(if has_no_limit { Wait::NO_LIMIT_MS } else { wait_ms_max })
    }

    /// Carries out one change.
    pub async fn change(&self, change: Change, from: &CallSource) -> Changed {
        let mut random = match RandomBlock::draw(change.random_bytes()) {
            Ok(random) => random,
            Err(error) => return Changed::Refused(self.without_randomness(&error)),
        };
        let (kind, scopes) = change.needs();
        let admitted = match self.admit_for_all(from, kind, scopes).await {
            Ok(admitted) => admitted,
            Err(refused) => return change.unadmitted(&mut random).refused(refused),
        };
        if let Some(close_for) = change.policy_check() {
            return Changed::Refused(self.check_close(close_for, &admitted).await);
        }
        let time_of_day_ms = self.time_of_day_for(slice::from_ref(&change)).await;
        let timing = match time_of_day_ms
            .and_then(|ms| self.timing_of(&change, ms).map_err(|invalid| self.refuse(invalid)))
        {
            Ok(timing) => timing,
            Err(refused) => return change.unadmitted(&mut random).refused(refused),
        };
        let (command, submission) = change.command(&admitted, &mut random, timing);
        let position = |decisions: &Vec<Decision>| match decisions.first()? {
            Decision::Granted(answer, _) => Some(answer.position.to_string()),
            Decision::Replied(answer) => Some(answer.position.to_string()),
            Decision::Queued(_) | Decision::StillQueued(_) | Decision::Undecided(_) => None,
        };
        let mut decisions =
            trace::commit(self.replica.submit(vec![command], admitted.origin()), position).await;
        self.answer_change(submission, decisions.pop(), &admitted)
    }

    /// Carries out changes that arrived together, in their order and in one log entry. Returns one result for each.
    ///
    /// A change that can't be admitted at once is given back, so that its refusal delays no other, and so is one that only
    /// reads. Pass it to [`Self::change`].
    pub async fn change_all(
        &self,
        changes: Vec<Change>,
        from: &CallSource,
    ) -> Vec<Result<Changed, Box<Change>>> {
        let random = RandomBlock::draw(changes.iter().map(Change::random_bytes).sum());
        let time_of_day_ms = self.time_of_day_for(&changes).await;
        let (Some(batch), Ok(mut random), Ok(time_of_day_ms)) =
            (self.admit_batch(from), random, time_of_day_ms)
        else {
            return changes.into_iter().map(|change| Err(Box::new(change))).collect();
        };
        let mut commands = Vec::with_capacity(changes.len());
        let submissions = changes.into_iter().map(|change| {
            if change.policy_check().is_some() {
                return Err(Box::new(change));
            }
            let (kind, scopes) = change.needs();
            if !self.admits_at_once(&batch, kind, scopes) {
                return Err(Box::new(change));
            }
            let Ok(timing) = self.timing_of(&change, time_of_day_ms) else { return Err(Box::new(change)) };
            let (command, submission) = change.command(&batch.admitted, &mut random, timing);
            commands.push(command);
            Ok(submission)
        });
        let submissions: Vec<_> = submissions.collect();
        let origin = batch.admitted.origin();
        let decisions =
            if commands.is_empty() { Vec::new() } else { self.replica.submit(commands, origin).await };
        let mut decisions = decisions.into_iter();
        let mut changed = |submission| self.answer_change(submission, decisions.next(), &batch.admitted);
        submissions.into_iter().map(|submission| submission.map(&mut changed)).collect()
    }

    /// The time of day, if one of these changes needs it. Other changes never wait for it.
    async fn time_of_day_for(&self, changes: &[Change]) -> Result<Option<u64>, Box<Refused>> {
        let is_needed = changes.iter().any(|change| change.job().is_some())
            || (changes.iter().any(Change::has_report) && self.has_schedules());
        if is_needed { self.time_of_day_ms().await.map(Some) } else { Ok(None) }
    }

    fn timing_of(&self, change: &Change, time_of_day_ms: Option<u64>) -> Result<Timing, Invalid> {
        Ok(match (change.job(), time_of_day_ms) {
            (Some(options), Some(ms)) => Timing::Start(Arc::new(self.job_start(options, ms)?)),
            (None, Some(ms)) if change.has_report() && self.has_schedules() => Timing::Report(ms),
            _ => Timing::None,
        })
    }

    /// Answers a release that only asks about its closing time. The usual answer isn't counted as a refusal.
    async fn check_close(&self, close_for: CloseFor, admitted: &AdmittedCall) -> Box<Refused> {
        let checked = match self.read(admitted, |table| table.policy().check_close(close_for)).await {
            Ok(checked) => checked,
            Err(undecided) => return undecided,
        };
        match checked.value {
            Ok(()) => Refused::new(not_released(refusal::not_holder(NotHolder::UnknownLease)), &checked),
            Err(out) => self.refused_at(not_released(refusal::out_of_policy(out)), &checked),
        }
    }
}

impl Change {
    fn policy_check(&self) -> Option<CloseFor> {
        let Self::Release(_, asked, _) = self else { return None };
        asked.policy_check()
    }

    fn job(&self) -> Option<&JobOptions> {
        let Self::Acquire(asked, ..) = self else { return None };
        asked.job.as_deref()
    }

    /// Whether it is a release that says more than that the lease is over.
    fn has_report(&self) -> bool {
        matches!(self, Self::Release(_, asked, _) if asked.close_for.is_some() || asked.cause.is_some())
    }

    /// The kind of call, and the scopes in which it needs its right.
    fn needs(&self) -> (CallKind, impl Iterator<Item = ResourceScope>) {
        let (kind, resources) = match self {
            Self::Acquire(asked, ..) | Self::AcquireUntilReleased(asked) => {
                (CallKind::Acquire, asked.locks.resources())
            }
            Self::Release(resource, ..) => (CallKind::Release, slice::from_ref(resource)),
            Self::Cancel(resource, _) => (CallKind::Cancel, slice::from_ref(resource)),
            Self::Transfer(asked) => (CallKind::Transfer, slice::from_ref(&asked.resource)),
        };
        (kind, resources.iter().cloned().map(ResourceScope::Resource))
    }

    /// How many random bytes [`Self::command`] takes at most.
    fn random_bytes(&self) -> usize {
        let of_request_id = |given: &Option<RequestId>| if given.is_some() { 0 } else { ID_BYTES };
        match self {
            Self::Acquire(asked, ..) | Self::AcquireUntilReleased(asked) => {
                ID_BYTES + ATTEMPT_BYTES + of_request_id(&asked.request_id)
            }
            Self::Transfer(asked) => ID_BYTES + of_request_id(&asked.request_id),
            Self::Release(..) | Self::Cancel(..) => 0,
        }
    }

    /// What the error of a change that isn't admitted needs.
    fn unadmitted(self, random: &mut RandomBlock) -> Submission {
        match self {
            Self::Acquire(asked, drawn, _) => Submission::Acquire(
                asked.locks,
                asked.request_id.or(drawn).unwrap_or_else(|| random.request_id()),
            ),
            Self::AcquireUntilReleased(asked) => Self::Acquire(asked, None, None).unadmitted(random),
            Self::Release(..) => Submission::Release,
            Self::Cancel(_, cancelled) => Submission::Cancel(cancelled.request_id),
            Self::Transfer(asked) => {
                Submission::Transfer(asked.resource, asked.request_id.unwrap_or_else(|| random.request_id()))
            }
        }
    }

    /// The command, and what its answer needs.
    fn command(
        self,
        admitted: &AdmittedCall,
        random: &mut RandomBlock,
        timing: Timing,
    ) -> (Command, Submission) {
        match self {
            Self::Acquire(
                AcquireArguments { locks, owner, request_id, ttl, wait, lock_delay, metadata, .. },
                drawn,
                session,
            ) => {
                let request_id_from =
                    if request_id.is_some() { RequestIdFrom::Client } else { RequestIdFrom::Server };
                let request_id = request_id.or(drawn).unwrap_or_else(|| random.request_id());
                let submission = Submission::Acquire(locks.clone(), request_id.clone());
                let (caller, lease_id, attempt) =
                    (admitted.caller(&owner), random.lease_id(), random.attempt());
                let acquire = Acquire {
                    locks,
                    caller,
                    owner,
                    request_id,
                    request_id_from,
                    ttl,
                    lasts: LeaseLasts::ForTtl,
                    job: if let Timing::Start(start) = timing { Some(start) } else { None },
                    wait,
                    lock_delay,
                    metadata,
                    lease_id,
                    attempt,
                    session: session.as_ref().map(claim_of),
                };
                (Command::Acquire(acquire), submission)
            }
            Self::AcquireUntilReleased(asked) => {
                let (mut command, submission) =
                    Self::Acquire(asked, None, None).command(admitted, random, timing);
                if let Command::Acquire(acquire) = &mut command {
                    acquire.lasts = LeaseLasts::UntilReleased;
                }
                (command, submission)
            }
            Self::Release(resource, ReleaseArguments { proof, close_for, cause }, session) => {
                let session = session.as_ref().map(claim_of);
                let report = match timing {
                    Timing::Report(time_of_day_ms) => Some(Box::new(ReleaseReport { time_of_day_ms, cause })),
                    Timing::None | Timing::Start(_) => None,
                };
                let release =
                    Release { resource, proof: core_proof(proof, admitted), close_for, session, report };
                (Command::Release(release), Submission::Release)
            }
            Self::Cancel(resource, Cancelled { owner, request_id }) => {
                let cancel =
                    Cancel { resource, caller: admitted.caller(&owner), request_id: request_id.clone() };
                (Command::Cancel(cancel), Submission::Cancel(request_id))
            }
            Self::Transfer(TransferArguments {
                resource,
                lease_id,
                to_owner,
                to_caller,
                ttl,
                request_id,
            }) => {
                let request_id = request_id.unwrap_or_else(|| random.request_id());
                let submission = Submission::Transfer(resource.clone(), request_id.clone());
                let to_caller = to_caller.map_or_else(|| admitted.caller(&to_owner), Caller::Proven);
                let new_lease_id = random.lease_id();
                let transfer =
                    Transfer { resource, lease_id, request_id, to_caller, to_owner, ttl, new_lease_id };
                (Command::Transfer(transfer), submission)
            }
        }
    }
}
