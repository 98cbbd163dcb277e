//! Ends other clients' leases for an operator, and waits until their locks have passed on.

use super::key_data::{self, ForcedData};
use super::{AdmittedCall, CallKind, CallSource, Outcome, Refused, Service, Stamped, not_released, refusal};
use kunci_api::wire::{
    AccessChangeBody, Code, ForceMode, ForceReleaseBody, ForceReleaseRequest, Forced, ForcedLeaseBody,
    Problem, SessionBody,
};
use kunci_core::FeatureLevel;
use kunci_core::command::{Command, ForceRelease, Handover};
use kunci_core::reply::{ForceReleaseReply, Reply};
use kunci_core::view::ForcedView;
use kunci_process::{now, sleep};
use kunci_types::{FencingToken, Quoted, Reason, ResourceName};
use serde_json::json;
use std::collections::VecDeque;
use std::time::Duration;

/// The most holders that a response names.
pub(crate) const AWAITED_NAMED_MAX: usize = 100;
/// How often a call looks whether a lock has passed on. The end of a delay is no event.
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// How long the cell of a moved lock waits before it is asked again, in ms.
const RELAYED_WAIT_MS: u64 = 1_000;
/// While a lock is closed, the leader writes an entry every second. A node that has applied none for this long is cut off.
const STALLED_AFTER: Duration = Duration::from_secs(10);

/// A call that has forced leases or keys, whose locks may not have passed on yet.
#[derive(Debug)]
pub struct Forcing<T> {
    pub(super) answer: Stamped<T>,
    /// The holders for which locks may still be closed.
    pub(super) holders: Vec<ForcedView>,
    pub(super) reason: Reason,
    pub(super) mode: ForceMode,
}

/// The response of a call that forces leases.
pub(crate) trait WaitsFor {
    /// Says that the locks of these holders haven't passed on.
    fn wait_for(&mut self, holders: Vec<ForcedLeaseBody>);
}

impl WaitsFor for ForceReleaseBody {
    fn wait_for(&mut self, holders: Vec<ForcedLeaseBody>) {
        (self.released, self.waits_for) = (false, holders);
    }
}

impl WaitsFor for SessionBody {
    fn wait_for(&mut self, holders: Vec<ForcedLeaseBody>) {
        if let Self::Ended(body) = self {
            body.waits_for = holders;
        }
    }
}

impl WaitsFor for AccessChangeBody {
    fn wait_for(&mut self, holders: Vec<ForcedLeaseBody>) {
        self.waits_for = holders;
    }
}

impl Service {
    /// Force-releases a lease for an operator. Its lock may pass on later.
    ///
    /// # Errors
    /// When another lease or none is current, the key is data that must be kept, the cluster can't wait for the holder yet, or the
    /// node can't decide.
    pub async fn force_release(
        &self,
        resource: ResourceName,
        forced: Forced,
        (mode, data): (ForceMode, ForcedData),
        from: &CallSource,
    ) -> Result<Forcing<ForceReleaseBody>, Box<Refused>> {
        let Forced { token, reason } = forced;
        let mut admitted = self.admit_for(from, CallKind::ForceRelease, &resource).await?;
        // An etcd or ZooKeeper client holds the lock by a key with a longer name, and ending that key needs the right for that name.
        // A waiter's key isn't meant: some clients don't notice its deletion, and then take the lock together with the next waiter.
        let key = self.replica.local_view(|table| {
            let view = table.view();
            view.queued_key(&resource, token).filter(|key| !view.is_waiting_key(key))
        });
        let key = key.value;
        if let Some(key) = &key {
            admitted = self.admit_for(from, CallKind::ForceRelease, key).await?;
        }
        let resource = key.unwrap_or(resource);
        let kind =
            self.replica.local_view(|table| key_data::data_kind(&table.view(), &resource, token)).value;
        let handover = match (kind, data) {
            (Some(kind), ForcedData::Kept) => {
                return Err(self.refuse(not_released(key_data::data_is_kept(&resource, kind))));
            }
            // Data has no holder.
            (Some(_), ForcedData::Deleted) => Handover::Now,
            (None, _) => self.handover(&resource, token, mode, &admitted).await?,
        };
        let notice = self.replica.local_view(|table| table.force_notice(&resource, token, &reason)).value;
        let is_repeated = handover == Handover::AfterHolder && self.closed_for(&resource, token).is_some();
        let command = ForceRelease { resource: resource.clone(), token, reason: reason.clone(), handover };
        let answered = self.propose(Command::ForceRelease(command), &admitted).await?;
        match &answered.value {
            Reply::ForceRelease(ForceReleaseReply::Forced { owner }) => {
                if !is_repeated {
                    tracing::warn!(%resource, holder = %owner, %token, %reason, now = mode == ForceMode::Now, "a lease was ended by force");
                }
                notice.iter().for_each(|notice| self.send_notice(notice));
                let body = ForceReleaseBody {
                    released: true,
                    holder: owner.to_string(),
                    fencing_token: token.get(),
                    waits_for: Vec::new(),
                    revision: answered.revision.get(),
                };
                let holder = ForcedView { resource, owner: owner.clone(), token, remaining_ms: 0 };
                let holders = (handover == Handover::AfterHolder).then_some(holder).into_iter().collect();
                Ok(Forcing { answer: Stamped { body, position: answered.position }, holders, reason, mode })
            }
            Reply::ForceRelease(ForceReleaseReply::OtherToken { held_by }) => {
                Err(self.refused_at(not_released(refusal::other_lease(token, held_by)), &answered))
            }
            Reply::ForceRelease(ForceReleaseReply::NotHeld) => {
                let oldest =
                    self.replica.local_view(|table| table.view().token_of_etcd_lock(&resource)).value;
                let problem = oldest
                    .map_or_else(|| refusal::not_held(token), |oldest| refusal::other_key(token, oldest));
                Err(self.refused_at(not_released(problem), &answered))
            }
            _ => Err(self.astray(&answered)),
        }
    }

    /// The handover for a lease or a key. A cluster that can't wait for its holder yet ends only one without an end unasked.
    pub(super) async fn handover(
        &self,
        resource: &ResourceName,
        token: FencingToken,
        mode: ForceMode,
        admitted: &AdmittedCall,
    ) -> Result<Handover, Box<Refused>> {
        if mode == ForceMode::Now {
            return Ok(Handover::Now);
        }
        if self.can_wait_for_holders() {
            return Ok(Handover::AfterHolder);
        }
        if self.read_of(admitted, resource, |view| view.runs_out(resource, token)).await?.value {
            return Err(self.cannot_wait(&format!("{} isn't released", Quoted(resource.as_str()))));
        }
        Ok(Handover::Now)
    }

    pub(super) fn can_wait_for_holders(&self) -> bool {
        self.replica.local_view(|table| table.feature_level() >= FeatureLevel::HANDOVER).value
    }

    /// The error for a call that would have to wait for a holder below that feature level. `effect` says what was left undone.
    pub(super) fn cannot_wait(&self, effect: &str) -> Box<Refused> {
        let detail = format!(
            "{effect}, because below feature level {} the cluster can't wait for a holder, who would work beside the next one: finish \
             the upgrade with `kunci cluster raise-level`, or make sure that the holder is dead, and add --now on the command line, or \
             `now` to the request",
            FeatureLevel::HANDOVER
        );
        self.refuse(Problem { field: Some("now".to_owned()), ..Problem::new(Code::Invalid, detail) })
    }

    pub(super) fn closed_for(&self, resource: &ResourceName, token: FencingToken) -> Option<ForcedView> {
        self.replica.local_view(|table| table.view().closed_for(resource, token)).value
    }

    /// Waits until the locks have passed on, or for the time that the call allows. Returns the response, and whether they have.
    ///
    /// What this node has applied is committed, so the wait needs no leader, and outlasts a change of leaders.
    pub(crate) async fn until_passed_on<T: WaitsFor>(
        &self,
        forcing: Forcing<T>,
        from: &CallSource,
    ) -> Outcome<(T, bool)> {
        let Forcing { answer: Stamped { mut body, position }, holders, reason, mode } = forcing;
        let (began, mut holders) = (now(), VecDeque::from(holders));
        let mut progress = (self.position(), began);
        while let Some(first) = holders.front_mut() {
            let waited_ms =
                u64::try_from(now().saturating_duration_since(began).as_millis()).unwrap_or(u64::MAX);
            let left_ms = mode.wait_timeout_ms().map_or(u64::MAX, |ms| ms.saturating_sub(waited_ms));
            let Some(remaining_ms) = self.look_at(first, &reason, left_ms, from).await? else {
                holders.pop_front();
                continue;
            };
            first.remaining_ms = remaining_ms;
            if left_ms == 0 {
                body.wait_for(holders.iter().take(AWAITED_NAMED_MAX).map(super::view::forced).collect());
                break;
            }
            if self.position() != progress.0 {
                progress = (self.position(), now());
            } else if now() >= progress.1 + STALLED_AFTER
                && self.closed_for(&first.resource, first.token).is_some()
            {
                return Err(self.not_known_to_pass(first, "this node has lost touch with the cluster"));
            }
            sleep(LOOK_EVERY).await;
        }
        Ok(Stamped { body: (body, holders.is_empty()), position })
    }

    /// For how long the lock can still be closed for a holder; `None` once it has passed on. Another cell may take `wait_ms` to answer.
    async fn look_at(
        &self,
        holder: &ForcedView,
        reason: &Reason,
        wait_ms: u64,
        from: &CallSource,
    ) -> Result<Option<u64>, Box<Refused>> {
        let ForcedView { resource, token, .. } = holder;
        let here = self.replica.local_view(|table| {
            let view = table.view();
            view.misplaced(resource).is_none().then(|| view.closed_for(resource, *token))
        });
        if let Some(closed) = here.value {
            return Ok(closed.map(|closed| closed.remaining_ms));
        }
        let mode = ForceMode::AfterHolder { wait_timeout_ms: Some(wait_ms.min(RELAYED_WAIT_MS)) };
        match self.force_moved(resource, &Forced { token: *token, reason: reason.clone() }, mode, from).await
        {
            Ok(closed) => Ok(closed.map(|closed| closed.remaining_ms)),
            // The move is in its last phase.
            Err(problem) if problem.code == Code::NotReady => Ok(Some(holder.remaining_ms)),
            Err(problem) => Err(self.not_known_to_pass(holder, &problem.detail)),
        }
    }

    /// Forces a lease in whichever cell has it. Returns its holder, unless the lock has passed on.
    pub(super) async fn force_moved(
        &self,
        resource: &ResourceName,
        forced: &Forced,
        mode: ForceMode,
        from: &CallSource,
    ) -> Result<Option<ForcedLeaseBody>, Box<Problem>> {
        let request = json!(ForceReleaseRequest::from(forced).with_mode(mode));
        match self.relay::<ForceReleaseBody>(resource, "force-release", request, from).await {
            Ok(mut body) => Ok(body.waits_for.pop()),
            Err(problem) if problem.code == Code::NotHolder => Ok(None),
            Err(problem) => Err(problem),
        }
    }

    fn not_known_to_pass(&self, holder: &ForcedView, why: &str) -> Box<Refused> {
        let name = Quoted(holder.resource.as_str());
        let detail = format!(
            "the lease on {name} is forced, but it isn't known whether the lock has passed on ({why}): ask again"
        );
        self.refuse(Problem::new(Code::OutcomeUnknown, detail))
    }
}
