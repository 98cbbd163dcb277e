//! Batches requests that arrived together: one read for many statuses, one command for many renewals.
//!
//! A request never waits for a later one to fill its batch.

use super::calls::{BatchKind, CallEnd};
use super::order::AnswerSlot;
use super::route::refused;
use crate::service::{CallSource, Outcome as Called, Service, Stamped};
use futures::future::BoxFuture;
use kunci_api::native::Outcome;
use kunci_api::{RenewBody, RenewManyBody, RenewResult, Renewed};
use kunci_types::ResourceName;

/// The largest batch. The lock table can't change while a batch reads it.
const AT_ONCE_MAX: usize = 256;

/// The future result of each request in a batch.
pub(super) type Ends = BoxFuture<'static, Vec<(AnswerSlot, CallEnd)>>;

/// Requests of one kind, in the order in which they came.
pub(super) struct RequestBatch {
    service: Service,
    places: Vec<AnswerSlot>,
    what: BatchedRequests,
    /// The client that sent the requests, all on one connection.
    from: CallSource,
}

enum BatchedRequests {
    Statuses(Vec<ResourceName>),
    Renewals(Vec<Renewed>),
}

impl RequestBatch {
    /// A batch with its first request.
    pub(super) fn new(service: Service, from: CallSource, place: AnswerSlot, first: BatchKind) -> Self {
        let what = match first {
            BatchKind::Status(key) => BatchedRequests::Statuses(vec![key]),
            BatchKind::Renew(renewed) => BatchedRequests::Renewals(vec![renewed]),
        };
        Self { service, places: vec![place], what, from }
    }

    /// Adds a request, or returns it when it can't join this batch.
    pub(super) fn add(&mut self, place: AnswerSlot, next: BatchKind) -> Result<(), (AnswerSlot, BatchKind)> {
        if self.places.len() >= AT_ONCE_MAX {
            return Err((place, next));
        }
        match (&mut self.what, next) {
            (BatchedRequests::Statuses(keys), BatchKind::Status(key)) => keys.push(key),
            (BatchedRequests::Renewals(renewals), BatchKind::Renew(renewed)) => renewals.push(renewed),
            (_, next) => return Err((place, next)),
        }
        self.places.push(place);
        Ok(())
    }

    /// Starts all requests of the batch.
    pub(super) fn begin(self) -> Ends {
        let Self { service, places, what, from } = self;
        match what {
            BatchedRequests::Statuses(keys) => Box::pin(async move {
                let called = service.statuses(keys, &from).await;
                each(&service, places, called, |status| match status {
                    Ok(status) => Outcome::Status(Box::new(status)),
                    Err(problem) => Outcome::Refused(problem),
                })
                .await
            }),
            BatchedRequests::Renewals(renewals) => Box::pin(async move {
                let called = service.renew_many(renewals, &from).await;
                let called = called.map(|Stamped { body, position }| {
                    let RenewManyBody { results, .. } = body;
                    Stamped { body: results, position }
                });
                each(&service, places, called, renewed).await
            }),
        }
    }
}

async fn each<T>(
    service: &Service,
    places: Vec<AnswerSlot>,
    called: Called<Vec<T>>,
    outcome: impl Fn(T) -> Outcome,
) -> Vec<(AnswerSlot, CallEnd)> {
    match called {
        Ok(Stamped { body, position }) => {
            debug_assert_eq!(body.len(), places.len(), "L2: each request of a batch has one result");
            let ends = body.into_iter().map(|one| CallEnd::at((outcome(one), position)));
            places.into_iter().zip(ends).collect()
        }
        Err(why) => {
            let refused = refused(service, *why).await;
            let end = |place| (place, CallEnd::at(refused.clone()));
            places.into_iter().map(end).collect()
        }
    }
}

fn renewed(result: RenewResult) -> Outcome {
    match result.problem {
        Some(problem) => problem.into(),
        None => Outcome::Renewed(RenewBody {
            renewed: true,
            new_expires_at: None,
            remaining_ms: result.remaining_ms.unwrap_or_default(),
            queue_length: result.queue_length.unwrap_or_default(),
            is_final: result.is_final,
            revision: None,
        }),
    }
}
