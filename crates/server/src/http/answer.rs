//! Builds HTTP responses from the outcomes of calls, and marks a grant as delivered when its bytes are taken for sending.

use super::context::HandlerContext;
use crate::http_format::request::PeerClosed;
use crate::http_format::response::{HttpRefusal, json};
use crate::service::{CallSource, Changed, Forcing, GrantedLease, Outcome, Service, Stamped, WaitsFor};
use axum::body::{Body, Bytes};
use axum::response::IntoResponse as _;
use axum::response::Response;
use http::StatusCode;
use http_body::{Body as HttpBody, Frame, SizeHint};
use kunci_api::wire::{Code, Problem};
use kunci_replica::UndeliveredGrant;
use serde::Serialize;
use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

/// The result of a handler.
pub(super) type Answer = Result<Response, HttpRefusal>;

/// A call's outcome as a response with this status when it went well.
pub(super) fn answer<T: Serialize>(status: StatusCode, outcome: Outcome<T>) -> Answer {
    let Stamped { body, position } = outcome?;
    Ok(json(status, position, &body).into_response())
}

/// A call's outcome as a response: 200 when it went well.
pub(super) fn ok<T: Serialize>(outcome: Outcome<T>) -> Answer {
    answer(StatusCode::OK, outcome)
}

/// The response to a call that has forced leases: 200 once their locks have passed on, and 202 if its own time is over first.
pub(super) async fn passed_on<T: Serialize + WaitsFor>(
    context: &HandlerContext,
    forcing: Forcing<T>,
    gone: &PeerClosed,
    from: &CallSource,
) -> Answer {
    let unknown = |why: &str| {
        let detail = format!(
            "the lease is forced, but {why} before the lock has passed on: ask again, also at another node"
        );
        Err(context.refuse(Problem::new(Code::OutcomeUnknown, detail)))
    };
    tokio::select! {
        biased;
        waited = context.service.until_passed_on(forcing, from) => {
            let Stamped { body: (body, has_passed), position } = waited?;
            answer(if has_passed { StatusCode::OK } else { StatusCode::ACCEPTED }, Ok(Stamped { body, position }))
        }
        () = gone.0.cancelled() => unknown("the client has gone away"),
        () = context.waits_end() => unknown("this node is stopping"),
    }
}

/// The response to an acquire, a release, a cancel or a transfer.
pub(super) fn changed(service: &Service, changed: Changed) -> Answer {
    match changed {
        Changed::Granted(lease) => Ok(grant(lease)),
        Changed::StillQueued(queued) => answer(StatusCode::ACCEPTED, Ok(queued)),
        Changed::Released(released) => ok(Ok(released)),
        Changed::Cancelled(_, cancelled) => ok(Ok(cancelled)),
        Changed::Refused(refused) => Err(refused.into()),
        // Only `acquire::serve` gets this, and waits instead.
        Changed::Queued(waiting) => Err(service.ended_early(&waiting.request_id).into()),
    }
}

/// The response for a grant. Once its bytes are taken for sending, the grant counts as delivered and is never taken back. If the
/// peer leaves before that, it is dropped with the response.
fn grant(lease: GrantedLease) -> Response {
    let (status, headers, bytes) = json(StatusCode::OK, lease.answer.position, &lease.body());
    (status, headers, Body::new(GrantDeliveryBody(Some((bytes, lease.delivery))))).into_response()
}

struct GrantDeliveryBody(Option<(Bytes, Option<UndeliveredGrant>)>);

impl HttpBody for GrantDeliveryBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        Poll::Ready(self.0.take().map(|(bytes, delivery)| {
            delivery.into_iter().for_each(UndeliveredGrant::delivered);
            Ok(Frame::data(bytes))
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.0.as_ref().map_or(0, |(bytes, _)| bytes.len() as u64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::delivery_fixture::DeliveryFixture;
    use http_body_util::BodyExt as _;
    use kunci_harness::virtual_time;

    /// A grant is never taken back once its response was taken for sending. Otherwise the cluster ends it after the waiter grace.
    #[virtual_time::test]
    async fn a_grant_counts_as_handed_out_from_the_moment_its_bytes_are_taken() {
        let node = DeliveryFixture::start().await;

        let taken = grant(node.acquire("taken").await);
        let bytes = taken.into_body().collect().await.unwrap().to_bytes();
        assert!(bytes.starts_with(br#"{"acquired":true"#));
        drop(grant(node.acquire("dropped").await));

        node.until_abandoned("dropped").await;
        assert!(node.is_held("taken").await);
        node.stop().await;
    }
}
