//! Reads of the locks: linearizable, unless stated otherwise.

use super::{
    AdmittedCall, CallKind, CallSource, Outcome, Refused, Service, Stamped, core_proof, refusal, wall_clock,
};
use kunci_api::{
    Code, EventBody, HistoryBody, ListBody, ListedBody, PolicyAnswer, PolicyBody, Problem, QueueBody,
    StatusBody, WaiterBody,
};
use kunci_core::command::Proof;
use kunci_core::event::{Event, EventKind, ResourceChange};
use kunci_core::view::{ListedResource, ResourceStatus, View, WaiterView};
use kunci_replica::{LeaseEndSender, LogAnswer, Watch};
use kunci_types::{AccessScope, LeaseId, ResourceName, Revision};
use std::time::Duration;
use tokio::sync::mpsc;

impl Service {
    /// Reads the locks for a call that the rules allow.
    pub(super) async fn read<T>(
        &self,
        _: &AdmittedCall,
        view: impl FnOnce(&View<'_>) -> T,
    ) -> Result<LogAnswer<T>, Box<Refused>> {
        self.replica.read(view).await.map_err(|refusal| self.undecided(refusal))
    }

    /// How a resource stands.
    ///
    /// # Errors
    /// When this node can't prove that it leads; so for every read here.
    pub async fn status(&self, resource: ResourceName, from: &CallSource) -> Outcome<StatusBody> {
        let admitted = self.admit_for(from, CallKind::Status, &resource).await?;
        self.status_of(resource, &admitted).await
    }

    async fn status_of(&self, resource: ResourceName, admitted: &AdmittedCall) -> Outcome<StatusBody> {
        let answered = self.read(admitted, |table| table.status(&resource)).await?;
        let status = listed(ListedResource { resource, status: answered.value.clone() });
        Ok(stamped(&answered, |revision| StatusBody { status, revision: Some(revision) }))
    }

    /// How several resources stand, all at one moment, in the order given; or why the caller may not know.
    ///
    /// # Errors
    /// See [`Self::status`].
    pub async fn statuses(
        &self,
        resources: Vec<ResourceName>,
        from: &CallSource,
    ) -> Outcome<Vec<Result<StatusBody, Box<Problem>>>> {
        let (admitted, refused) = self.admit_each(from, CallKind::Status, &resources).await?;
        let status = |table: &View<'_>| resources.iter().map(|name| table.status(name)).collect::<Vec<_>>();
        let answered = self.read(&admitted, status).await?;
        let (revision, position) = (answered.revision.get(), answered.position);
        let named = resources.into_iter().zip(answered.value).zip(refused);
        let body = named.map(|((resource, status), refused)| match refused {
            Some(problem) => {
                self.counters.count_refusal(problem.code);
                Err(Box::new(problem))
            }
            None => Ok(StatusBody {
                status: listed(ListedResource { resource, status }),
                revision: Some(revision),
            }),
        });
        Ok(Stamped { body: body.collect(), position })
    }

    /// Has `to` told should the lease end without its holder's wish. Of one that isn't current nothing is told.
    pub(crate) fn tell_end(&self, resource: &ResourceName, lease_id: LeaseId, to: &LeaseEndSender) {
        // A holder that registers too late learns of the end when it renews.
        let _ = self.replica.tell_end(resource, &Proof::LeaseId(lease_id), to);
    }

    /// Waits until the lease that `proof` is of has ended, for at most `hold`; how the resource stands when it hasn't.
    ///
    /// # Errors
    /// When the lease has ended, and how; as a renewal would be told.
    pub async fn until_ended(
        &self,
        resource: ResourceName,
        proof: kunci_api::Proof,
        hold: Duration,
        from: &CallSource,
    ) -> Outcome<StatusBody> {
        let admitted = self.admit_for(from, CallKind::AwaitEnd, &resource).await?;
        let proof = core_proof(proof, &admitted);
        // A node that doesn't lead may not know yet of the lease.
        self.read(&admitted, |_| ()).await?;
        let (to, mut told) = mpsc::unbounded_channel();
        if self.replica.tell_end(&resource, &proof, &to).is_ok() {
            drop(to);
            tokio::select! {
                biased;
                // Told, or let go of because it ended otherwise.
                _ = kunci_process::timeout(hold, told.recv()) => {}
                refused = self.no_longer_admitted(&admitted) => return Err(refused),
            }
        }
        let proven = self.read(&admitted, |table| table.proven(&resource, &proof)).await?;
        match &proven.value {
            // The holder may know how its own lock stands.
            Ok(_) => self.status_of(resource, &admitted).await,
            Err(why) => Err(self.refused_at(refusal::not_holder(*why), &proven)),
        }
    }

    /// Who waits for a resource.
    ///
    /// # Errors
    /// See [`Self::status`].
    pub async fn queue(&self, resource: ResourceName, from: &CallSource) -> Outcome<QueueBody> {
        let admitted = self.admit_for(from, CallKind::Queue, &resource).await?;
        let answered = self.read(&admitted, |table| table.queue(&resource)).await?;
        let waiters = answered.value.iter().map(waiter).collect();
        let resource = resource.to_string();
        Ok(stamped(&answered, |revision| QueueBody { resource, waiters, revision }))
    }

    /// What happened to a resource, as far back as this node keeps events.
    ///
    /// # Errors
    /// See [`Self::status`].
    pub async fn history(&self, resource: ResourceName, from: &CallSource) -> Outcome<HistoryBody> {
        self.last_events(resource, usize::MAX, from).await
    }

    /// The same, but only the last `limit` events.
    ///
    /// # Errors
    /// See [`Self::status`].
    pub async fn last_events(
        &self,
        resource: ResourceName,
        limit: usize,
        from: &CallSource,
    ) -> Outcome<HistoryBody> {
        let admitted = self.admit_for(from, CallKind::History, &resource).await?;
        let answered = self.read(&admitted, |table| table.now().as_ms()).await?;
        let cluster_time_ms = answered.value;
        // Read after the barrier: it may show more than the revision says, so that is cut off.
        let events = self.replica.history(&resource, limit).into_iter();
        let events = events.filter(|event| event.revision <= answered.revision);
        let events = events.map(|event| event_body(&event)).collect();
        let resource = resource.to_string();
        Ok(stamped(&answered, |revision| HistoryBody { resource, events, cluster_time_ms, revision }))
    }

    /// One page of the resources whose names begin with `prefix`, after the name `after`.
    ///
    /// # Errors
    /// See [`Self::status`].
    pub async fn list(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
        from: &CallSource,
    ) -> Outcome<ListBody> {
        let admitted = self.admit(from, CallKind::List, AccessScope::Prefix(prefix.into())).await?;
        // One more than asked for shows whether there is another page.
        let mut answered =
            self.read(&admitted, |table| table.list(prefix, after, limit.saturating_add(1))).await?;
        let has_more = answered.value.len() > limit;
        answered.value.truncate(limit);
        let last = answered.value.last().map(|listed| listed.resource.to_string());
        let locks = answered.value.drain(..).map(listed).collect();
        let next = last.filter(|_| has_more);
        Ok(stamped(&answered, |revision| ListBody { locks, next, revision }))
    }

    /// The resources with the longest queues.
    ///
    /// # Errors
    /// See [`Self::status`].
    pub async fn hot(&self, limit: usize, from: &CallSource) -> Outcome<ListBody> {
        let admitted = self.admit(from, CallKind::Hot, AccessScope::everything()).await?;
        let mut answered = self.read(&admitted, |table| table.hot(limit)).await?;
        let locks = answered.value.drain(..).map(listed).collect();
        Ok(stamped(&answered, |revision| ListBody { locks, next: None, revision }))
    }

    /// The resources whose leases or lock-delays end next.
    ///
    /// # Errors
    /// See [`Self::status`].
    pub async fn expiring(&self, limit: usize, from: &CallSource) -> Outcome<ListBody> {
        let admitted = self.admit(from, CallKind::Expiring, AccessScope::everything()).await?;
        let mut answered = self.read(&admitted, |table| table.expiring(limit)).await?;
        let locks = answered.value.drain(..).map(listed).collect();
        Ok(stamped(&answered, |revision| ListBody { locks, next: None, revision }))
    }

    /// The limits in force.
    ///
    /// # Errors
    /// See [`Self::status`].
    pub async fn policy(&self, from: &CallSource) -> Outcome<PolicyAnswer> {
        let admitted = self.admit(from, CallKind::ReadPolicy, AccessScope::everything()).await?;
        let answered =
            self.read(&admitted, |table| (PolicyBody::from(table.policy()), table.policy_revision())).await?;
        let (policy, policy_revision) = answered.value.clone();
        let policy_revision = policy_revision.get();
        Ok(stamped(&answered, |revision| PolicyAnswer { policy, policy_revision, revision }))
    }

    /// The longest wait that the policy allows, in ms, as this node knows it.
    pub fn wait_ms_max(&self) -> u64 {
        self.replica.local_view(|table| table.policy().wait_ms_max).value
    }

    /// Watches events after a revision, or from now on; and says after which one. Its reader may see only those of resources
    /// whose names begin with `prefix`, and only while it is admitted.
    ///
    /// # Errors
    /// When events after that revision are no longer kept, this cluster can't have given it out yet, or this node can't
    /// prove that it leads.
    pub(crate) async fn watch(
        &self,
        after: Option<Revision>,
        prefix: &str,
        from: &CallSource,
    ) -> Outcome<(Watch, Revision, AdmittedCall)> {
        let admitted = self.admit(from, CallKind::Events, AccessScope::Prefix(prefix.into())).await?;
        let answered = self.read(&admitted, |_| ()).await?;
        let after = after.unwrap_or(answered.revision);
        if after > answered.revision {
            let detail = format!(
                "revision {after} isn't of this cluster's history, which has come to revision {}: list the locks and \
                 watch from the list's revision",
                answered.revision
            );
            return Err(self.refused_at(Problem::new(Code::OtherHistory, detail), &answered));
        }
        match self.replica.watch(Some(after)) {
            Ok(watch) => Ok(Stamped { body: (watch, after, admitted), position: answered.position }),
            Err(compacted) => Err(self.refused_at(self.compacted(compacted), &answered)),
        }
    }

    /// The refusal for a watcher that fell behind what is kept.
    pub fn compacted(&self, compacted: kunci_replica::Compacted) -> Problem {
        Problem {
            oldest: Some(compacted.oldest.get()),
            revision: Some(self.replica.local_view(|_| ()).revision.get()),
            ..Problem::new(Code::Compacted, compacted.to_string())
        }
    }
}

fn stamped<T, B>(answered: &LogAnswer<T>, body: impl FnOnce(u64) -> B) -> Stamped<B> {
    Stamped { body: body(answered.revision.get()), position: answered.position }
}

fn listed(listed: ListedResource) -> ListedBody {
    let resource = listed.resource.to_string();
    match listed.status {
        ResourceStatus::Free { queue_length } => {
            ListedBody { resource, queue_length, ..ListedBody::default() }
        }
        ResourceStatus::Closed { remaining_ms, queue_length } => {
            ListedBody { resource, lock_delay_ms: Some(remaining_ms), queue_length, ..ListedBody::default() }
        }
        ResourceStatus::Held(held) => ListedBody {
            resource,
            held: true,
            holder: Some(held.owner.to_string()),
            fencing_token: Some(held.token.get()),
            remaining_ms: Some(held.remaining_ms),
            expires_at: Some(wall_clock::in_ms(held.remaining_ms)),
            held_ms: Some(held.held_ms),
            held_since: Some(wall_clock::ms_ago(held.held_ms)),
            ttl_ms: Some(held.ttl_ms),
            metadata: held.metadata.map(String::from),
            lock_delay_ms: None,
            queue_length: held.queue_length,
        },
    }
}

fn waiter(waiter: &WaiterView) -> WaiterBody {
    WaiterBody {
        owner: waiter.owner.to_string(),
        position: waiter.position,
        waited_ms: waiter.waited_ms,
        wait_remaining_ms: waiter.wait_remaining_ms,
        attached: waiter.attached,
    }
}

/// An event in the words of the wire.
pub fn event_body(event: &Event) -> EventBody {
    let body = EventBody {
        revision: event.revision.get(),
        cluster_time_ms: event.at.as_ms(),
        kind: event.kind.name().as_str().into(),
        ..EventBody::default()
    };
    match &event.kind {
        EventKind::PolicyChanged | EventKind::AccessChanged | EventKind::RevisionRaised => body,
        EventKind::Resource { resource, owner, change } => {
            let (resource, owner) = (Some(resource.to_string()), Some(owner.to_string()));
            change_body(change, event.revision, EventBody { resource, owner, ..body })
        }
    }
}

fn change_body(change: &ResourceChange, revision: Revision, body: EventBody) -> EventBody {
    match change {
        ResourceChange::Granted { ttl_ms } => {
            EventBody { fencing_token: Some(revision.get()), ttl_ms: Some(*ttl_ms), ..body }
        }
        ResourceChange::Released { token }
        | ResourceChange::Expired { token }
        | ResourceChange::Abandoned { token } => EventBody { fencing_token: Some(token.get()), ..body },
        ResourceChange::Forced { token, reason } => {
            EventBody { fencing_token: Some(token.get()), reason: Some(reason.to_string()), ..body }
        }
        ResourceChange::Queued
        | ResourceChange::TimedOut
        | ResourceChange::Cancelled
        | ResourceChange::Dropped => body,
    }
}
