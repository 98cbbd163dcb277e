//! Reads of the locks: linearizable, unless stated otherwise.

use super::cells::unreadable;
use super::hidden::{hidden_by_cell, unconfirmed};
use super::key_data::with_data_kind;
use super::keys::not_done;
use super::view::{caller_and_address, event_body, holder, listed, waiter};
use super::{AdmittedCall, CallKind, CallSource, Outcome, Refused, Service, Stamped, core_proof, refusal};
use crate::wall_clock;
use kunci_api::wire::{
    Code, EventBody, HOLDERS_SHOWN_MAX, HistoryBody, ListBody, ListedBody, PolicyAnswer, PolicyBody, Problem,
    QueueBody, StatusBody,
};
use kunci_core::access::AccessVerdict;
use kunci_core::command::Proof;
use kunci_core::event::Event;
use kunci_core::key::{KeyRefusal, ViewOf};
use kunci_core::view::{ListedResource, ResourceStatus, View};
use kunci_process::fair;
use kunci_replica::{LeaseEndSender, LogAnswer, Watch};
use kunci_types::{LeaseId, ResourceName, ResourceScope, Revision};
use std::time::Duration;
use tokio::sync::mpsc;

impl Service {
    /// Reads the locks for a call that the rules allow.
    pub(super) async fn read<T>(
        &self,
        admitted: &AdmittedCall,
        view: impl FnOnce(&View<'_>) -> T,
    ) -> Result<LogAnswer<T>, Box<Refused>> {
        self.replica.read_with(admitted.forwarder(), view).await.map_err(|refusal| self.undecided(refusal))
    }

    /// The status of a resource.
    ///
    /// # Errors
    /// When this node can't confirm that it leads. The same holds for every read in this file.
    pub async fn status(&self, resource: ResourceName, from: &CallSource) -> Outcome<StatusBody> {
        let admitted = self.admit_for(from, CallKind::Status, &resource).await?;
        let with_holders = |table: &View<'_>| {
            let may = |kind: CallKind, name: &ResourceName| {
                let need = kind.need(ResourceScope::Resource(name.clone()));
                let verdict = table.access().verdict(admitted.proven(), &from.credentials, &need);
                !matches!(verdict, AccessVerdict::Refused(_))
            };
            let status = shown_status(table, &resource);
            let may_be_many = status.holder.as_ref().is_some_and(|oldest| !oldest.mode.is_exclusive());
            let holders = if may_be_many { table.holders(&resource, HOLDERS_SHOWN_MAX) } else { Vec::new() };
            // Callers and addresses are for those who could find them in the audit log.
            let origins = if may(CallKind::SearchAudit, &resource) {
                table.holder_origins(&resource, HOLDERS_SHOWN_MAX)
            } else {
                Vec::new()
            };
            let mut others = table.held_with(&resource);
            let resource_count = (!others.is_empty()).then(|| others.len() as u64 + 1);
            others.retain(|name| may(CallKind::Status, name));
            (
                may_be_imported(table, &resource),
                status,
                holders,
                origins,
                resource_count,
                others,
                table.next_of_several(&resource),
            )
        };
        let answered = self.read_of(&admitted, &resource, with_holders).await?;
        if answered.value.0 {
            return Err(self.refused_at(not_done(self, &KeyRefusal::Importing), &answered));
        }
        let LogAnswer {
            value: (_, status, holders, origins, resource_count, others, next),
            revision,
            position,
            ..
        } = answered;
        let with_origin = |(number, held)| holder(held, origins.get(number));
        let (caller, address) = caller_and_address(origins.first());
        let body = StatusBody {
            status: listed(ListedResource { resource, status }),
            caller,
            address,
            resource_count,
            other_resources: others.iter().map(ToString::to_string).collect(),
            next_waiter: next.as_ref().map(waiter).map(Box::new),
            holders: holders.into_iter().enumerate().map(with_origin).collect(),
            revision: Some(revision.get()),
        };
        Ok(Stamped { body, position })
    }

    /// The status of several resources at one moment, in the order given and without the lists of holders. A resource that the
    /// caller may not read gets an error instead.
    ///
    /// # Errors
    /// See [`Self::status`].
    pub async fn statuses(
        &self,
        resources: Vec<ResourceName>,
        from: &CallSource,
    ) -> Outcome<Vec<Result<StatusBody, Box<Problem>>>> {
        let (admitted, refused) = self.admit_each(from, CallKind::Status, &resources).await?;
        let status = |table: &View<'_>| {
            let one = |name| {
                let status = shown_status(table, name);
                (may_be_imported(table, name), status, unreadable(table, name))
            };
            resources.iter().map(one).collect::<Vec<_>>()
        };
        let answered = self.read(&admitted, status).await?;
        let (revision, position) = (answered.revision.get(), answered.position);
        let named = resources.into_iter().zip(answered.value).zip(refused);
        let body = named.map(|((resource, (is_awaited, status, why)), refused)| {
            let importing = || is_awaited.then(|| not_done(self, &KeyRefusal::Importing));
            match refused.or_else(|| Some(self.misplaced(&resource, why?))).or_else(importing) {
                Some(problem) => {
                    self.counters.count_refusal(problem.code);
                    Err(Box::new(problem))
                }
                None => Ok(StatusBody {
                    status: listed(ListedResource { resource, status }),
                    revision: Some(revision),
                    ..StatusBody::default()
                }),
            }
        });
        Ok(Stamped { body: body.collect(), position })
    }

    /// Notifies `to` if the lease ends other than by its holder's request. Nothing is sent for a lease that isn't current.
    pub(crate) fn tell_end(&self, resource: &ResourceName, lease_id: LeaseId, to: &LeaseEndSender) {
        // A holder that registers too late learns of the end when it renews.
        let _ = self.replica.tell_end(resource, &Proof::LeaseId(lease_id), to);
    }

    /// Waits at most `hold` for the end of the lease that `proof` names. Returns the resource's status if it hasn't ended.
    ///
    /// # Errors
    /// When the lease has ended: the same error that a renewal would get.
    pub async fn until_ended(
        &self,
        resource: ResourceName,
        proof: kunci_api::wire::Proof,
        hold: Duration,
        from: &CallSource,
    ) -> Outcome<StatusBody> {
        let admitted = self.admit_for(from, CallKind::AwaitEnd, &resource).await?;
        let proof = core_proof(proof, &admitted);
        // A node that doesn't lead may not know yet of the lease.
        self.read(&admitted, |_| ()).await?;
        let (to, mut notified) = mpsc::unbounded_channel();
        if self.replica.tell_end(&resource, &proof, &to).is_ok() {
            drop(to);
            tokio::select! {
                biased;
                // Wakes on the notification, or when the sender is dropped because the lease ended otherwise.
                _ = kunci_process::timeout(hold, notified.recv()) => {}
                refused = self.no_longer_admitted(&admitted) => return Err(refused),
            }
        }
        let proven =
            |table: &View<'_>| table.proven(&resource, &proof).map(|own| (own, table.status(&resource)));
        let answered = self.read_of(&admitted, &resource, proven).await?;
        let (own, mut status) =
            answered.value.clone().map_err(|why| self.refused_at(refusal::not_holder(why), &answered))?;
        // A holder may lack the right to read, so it isn't shown a closure or another holder's metadata.
        status.closure = None;
        if let Some(other) = status.holder.as_mut().filter(|oldest| oldest.token != own) {
            other.metadata = None;
        }
        let status = listed(ListedResource { resource, status });
        Ok(stamped(&answered, |revision| StatusBody {
            status,
            revision: Some(revision),
            ..StatusBody::default()
        }))
    }

    /// Who waits for a resource.
    ///
    /// # Errors
    /// See [`Self::status`].
    pub async fn queue(&self, resource: ResourceName, from: &CallSource) -> Outcome<QueueBody> {
        let admitted = self.admit_for(from, CallKind::Queue, &resource).await?;
        let answered = self.read_of(&admitted, &resource, |table| table.queue_with_keys(&resource)).await?;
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

    /// The last `limit` events of a resource.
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
        let answered = self.read_of(&admitted, &resource, |table| table.now().as_ms()).await?;
        let cluster_time_ms = answered.value;
        // Events read after the read barrier may be newer than the revision, so those are cut off.
        let mut events = Vec::new();
        for event in self.replica.history(&resource, limit).await {
            events.extend((event.revision <= answered.revision).then(|| self.dated_event(&event)));
            fair::yield_if_due().await;
        }
        let resource = resource.to_string();
        Ok(stamped(&answered, |revision| HistoryBody { resource, events, cluster_time_ms, revision }))
    }

    /// A kept event as an API body, with its time of day.
    pub(crate) fn dated_event(&self, event: &Event) -> EventBody {
        let wall_time = self.replica.wall_time_of(event.revision);
        EventBody { wall_time: wall_time.map(|time| wall_clock::at_ms(time.as_ms())), ..event_body(event) }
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
        let admitted = self.admit(from, CallKind::List, ResourceScope::Prefix(prefix.into())).await?;
        let hidden = |table: &View<'_>| {
            let is_importing = table.is_importing(&ResourceScope::Prefix(prefix.into()));
            hidden_by_cell(prefix, table.hidden_under(prefix))
                .or(is_importing.then_some(KeyRefusal::Importing))
        };
        // One more than asked for shows whether there is another page.
        let page = |table: &View<'_>| {
            let page = table.list(prefix, after, limit.saturating_add(1)).into_iter();
            page.map(|one| (is_waiting_key(table, &one), with_data_kind(table, one))).collect::<Vec<_>>()
        };
        let mut answered = self.read_unless(&admitted, hidden, page).await?;
        let has_more = answered.value.len() > limit;
        answered.value.truncate(limit);
        let last = answered.value.last().map(|(_, listed)| listed.resource.to_string());
        let row = |(is_waiting, one): (bool, ListedResource)| {
            let body = listed(one);
            ListedBody { held: body.held && !is_waiting, ..body }
        };
        let locks = answered.value.drain(..).map(row).collect();
        let next = last.filter(|_| has_more);
        Ok(stamped(&answered, |revision| ListBody { locks, next, revision, cursor: None }))
    }

    /// The resources with the longest queues.
    ///
    /// # Errors
    /// See [`Self::status`].
    pub async fn hot(&self, limit: usize, from: &CallSource) -> Outcome<ListBody> {
        let admitted = self.admit(from, CallKind::Hot, ResourceScope::everything()).await?;
        let _turn = fair::turn(fair::LargeRequest::Read).await;
        let mut answered = self.read_under(&admitted, "", |table| table.hot(limit)).await?;
        let locks = answered.value.drain(..).map(listed).collect();
        Ok(stamped(&answered, |revision| ListBody { locks, next: None, revision, cursor: None }))
    }

    /// The resources whose leases or lock-delays end next.
    ///
    /// # Errors
    /// See [`Self::status`].
    pub async fn expiring(&self, limit: usize, from: &CallSource) -> Outcome<ListBody> {
        let admitted = self.admit(from, CallKind::Expiring, ResourceScope::everything()).await?;
        let mut answered = self.read_under(&admitted, "", |table| table.expiring(limit)).await?;
        let locks = answered.value.drain(..).map(listed).collect();
        Ok(stamped(&answered, |revision| ListBody { locks, next: None, revision, cursor: None }))
    }

    /// The limits in force.
    ///
    /// # Errors
    /// See [`Self::status`].
    pub async fn policy(&self, from: &CallSource) -> Outcome<PolicyAnswer> {
        let admitted = self.admit(from, CallKind::ReadPolicy, ResourceScope::everything()).await?;
        let answered =
            self.read(&admitted, |table| (PolicyBody::from(table.policy()), table.policy_revision())).await?;
        let (policy, policy_revision) = answered.value.clone();
        let policy_revision = policy_revision.get();
        Ok(stamped(&answered, |revision| PolicyAnswer { policy, policy_revision, revision }))
    }

    /// Watches events after a revision, or from now on. The reader may see
    /// only events of resources whose names begin with `prefix`, and only while it has the right to.
    ///
    /// # Errors
    /// When events after that revision are no longer kept, this cluster can't have given it out yet, or this node can't
    /// prove that it leads.
    pub(crate) async fn watch(
        &self,
        after: Option<Revision>,
        prefix: &str,
        from: &CallSource,
    ) -> Outcome<(Watch, AdmittedCall)> {
        let admitted = self.admit(from, CallKind::Events, ResourceScope::Prefix(prefix.into())).await?;
        let answered = self.read_unless(&admitted, unconfirmed, |_| ()).await?;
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
            Ok(watch) => Ok(Stamped { body: (watch, admitted), position: answered.position }),
            Err(compacted) => Err(self.refused_at(self.compacted(compacted), &answered)),
        }
    }

    /// The error for a watcher whose next event is no longer kept.
    pub fn compacted(&self, compacted: kunci_replica::Compacted) -> Problem {
        Problem {
            oldest: Some(compacted.oldest.get()),
            revision: Some(self.replica.local_view(|_| ()).revision.get()),
            ..Problem::new(Code::Compacted, compacted.to_string())
        }
    }
}

fn shown_status(table: &View<'_>, name: &ResourceName) -> ResourceStatus {
    with_data_kind(table, ListedResource { resource: name.clone(), status: table.status_with_keys(name) })
        .status
}

/// Whether a resource may look free only because an import hasn't copied its key yet.
fn may_be_imported(table: &View<'_>, name: &ResourceName) -> bool {
    table.is_importing(&ResourceScope::Resource(name.clone())) && table.status(name).holder.is_none()
}

pub(super) fn stamped<T, B>(answered: &LogAnswer<T>, body: impl FnOnce(u64) -> B) -> Stamped<B> {
    Stamped { body: body(answered.revision.get()), position: answered.position }
}

/// Whether a row of a list is the key of an etcd or ZooKeeper client that waits for its lock.
fn is_waiting_key(table: &View<'_>, row: &ListedResource) -> bool {
    row.status.holder.as_ref().is_some_and(|held| held.of == ViewOf::Key)
        && table.is_waiting_key(&row.resource)
}
