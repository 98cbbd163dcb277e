//! Batches the requests that arrived together: one command for the renewals, one hand-over for all other changes, and one read for
//! the statuses.
//!
//! A request never waits for a later one to fill its batch.

use super::calls::{Call, CallEnd, CallProgress};
use super::order::AnswerSlot;
use super::relayed::RelayedRenewals;
use crate::routing::redirect::refused;
use crate::service::{CallSource, Change, Refused, Service};
use kunci_api::wire::Renewed;
use kunci_api::wire::native::Outcome;
use kunci_replica::Position;
use kunci_types::ResourceName;

/// Requests of one connection, in the order in which they came.
#[derive(Default)]
pub(super) struct RequestBatch {
    pub(super) renewals: BatchedRequests<Renewed>,
    pub(super) changes: BatchedRequests<Change>,
    pub(super) statuses: BatchedRequests<ResourceName>,
    pub(super) relayed: RelayedRenewals,
}

/// Requests of one kind, each with its place in the order of responses.
pub(super) struct BatchedRequests<T> {
    slots: Vec<AnswerSlot>,
    requests: Vec<T>,
}

impl<T> Default for BatchedRequests<T> {
    fn default() -> Self {
        Self { slots: Vec::new(), requests: Vec::new() }
    }
}

impl<T> BatchedRequests<T> {
    /// Adds a request. The first one makes room for as many as `expected` says.
    pub(super) fn push(&mut self, slot: AnswerSlot, request: T, expected: impl FnOnce() -> usize) {
        if self.slots.is_empty() {
            let count = expected();
            self.slots.reserve_exact(count);
            self.requests.reserve_exact(count);
        }
        self.slots.push(slot);
        self.requests.push(request);
    }

    fn take(&mut self) -> Option<Self> {
        (!self.slots.is_empty()).then(|| std::mem::take(self))
    }
}

impl RequestBatch {
    pub(super) fn is_empty(&self) -> bool {
        self.renewals.slots.is_empty()
            && self.changes.slots.is_empty()
            && self.statuses.slots.is_empty()
            && self.relayed.is_empty()
    }

    /// Starts all requests. The renewals come first, so that no release overtakes one.
    pub(super) fn begin(&mut self, service: &Service, from: &CallSource) -> [Option<Call>; 3] {
        let context = || (service.clone(), from.clone());
        [
            self.renewals.take().map(|renewals| Box::pin(renew(context(), renewals)) as Call),
            self.changes.take().map(|changes| Box::pin(change(context(), changes)) as Call),
            self.statuses.take().map(|statuses| Box::pin(read(context(), statuses)) as Call),
        ]
    }
}

async fn change((service, from): (Service, CallSource), changes: BatchedRequests<Change>) -> CallProgress {
    let BatchedRequests { slots, requests } = changes;
    let mut progress = CallProgress::of_ended(Vec::with_capacity(slots.len()));
    for (slot, changed) in slots.into_iter().zip(service.change_all(requests, &from).await) {
        match changed {
            Ok(changed) => progress.add(&service, slot, changed),
            Err(change) => {
                progress.later.push(Box::pin(change_alone(service.clone(), from.clone(), slot, change)));
            }
        }
    }
    progress
}

/// Carries out a change that its batch has given back.
async fn change_alone(
    service: Service,
    from: CallSource,
    slot: AnswerSlot,
    change: Box<Change>,
) -> CallProgress {
    let changed = service.change(*change, &from).await;
    let mut progress = CallProgress::default();
    progress.add(&service, slot, changed);
    progress
}

async fn renew((service, from): (Service, CallSource), renewals: BatchedRequests<Renewed>) -> CallProgress {
    let called =
        service.renew_each(renewals.requests, &from).await.map(|answer| (answer.value, answer.position));
    each(&service, renewals.slots, called, |renewed| renewed.map_or_else(Outcome::Refused, Outcome::Renewed))
        .await
}

async fn read(
    (service, from): (Service, CallSource),
    statuses: BatchedRequests<ResourceName>,
) -> CallProgress {
    let called = service.statuses(statuses.requests, &from).await.map(|read| (read.body, read.position));
    let outcome = |status: Result<_, _>| status.map(Box::new).map_or_else(Outcome::Refused, Outcome::Status);
    each(&service, statuses.slots, called, outcome).await
}

async fn each<T>(
    service: &Service,
    slots: Vec<AnswerSlot>,
    called: Result<(Vec<T>, Position), Box<Refused>>,
    outcome: impl Fn(T) -> Outcome,
) -> CallProgress {
    let ended = match called {
        Ok((results, position)) => {
            debug_assert_eq!(results.len(), slots.len(), "L2: each request of a batch has one result");
            let ends = results.into_iter().map(|one| Some(CallEnd::Other(outcome(one), position)));
            slots.into_iter().zip(ends).collect()
        }
        Err(why) => {
            let (outcome, position) = refused(service, *why).await;
            slots.into_iter().map(|slot| (slot, Some(CallEnd::Other(outcome.clone(), position)))).collect()
        }
    };
    CallProgress::of_ended(ended)
}
