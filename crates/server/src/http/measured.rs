//! The operation and outcome of a request, as the metrics name them.

use super::calls::PassedOn;
use super::terraform::{self, TerraformCall};
use crate::metrics::{ProtocolMeasures, RequestOperation, RequestOutcome};
use axum::extract::{MatchedPath, Request};
use axum::response::Response;
use http::{Method, StatusCode};
use kunci_api::Code;
use tokio::time::Instant;

/// A request that is being served. A forwarded request is counted at the member that forwarded it.
pub(super) struct Measured {
    op: Option<RequestOperation>,
    began: Instant,
}

impl Measured {
    pub(super) fn begin(request: &Request) -> Self {
        let path = request.extensions().get().map_or("", MatchedPath::as_str);
        let is_own = request.extensions().get::<PassedOn>().is_none();
        let op = op(request.method(), path).filter(|_| is_own);
        Self { op, began: kunci_process::now() }
    }

    /// Records the request's duration and outcome. `is_gone` says that the client no longer waits for the response.
    pub(super) fn end(self, measures: &ProtocolMeasures, response: &Response, is_gone: bool) {
        let Some(op) = self.op else { return };
        let outcome = match outcome(op, response) {
            RequestOutcome::Unknown if op == RequestOperation::Acquire && is_gone => RequestOutcome::Gone,
            outcome => outcome,
        };
        measures.requests.record(op, outcome, kunci_process::now().saturating_duration_since(self.began));
    }
}

fn op(method: &Method, path: &str) -> Option<RequestOperation> {
    match path {
        "/locks/{resource}/acquire" | "/acquire" => Some(RequestOperation::Acquire),
        "/locks/{resource}/renew" => Some(RequestOperation::Renew),
        "/leases/renew" => Some(RequestOperation::RenewMany),
        "/sessions/{sessionId}/keep" => Some(RequestOperation::Keep),
        "/locks/{resource}/release" => Some(RequestOperation::Release),
        "/locks/{resource}/cancel" => Some(RequestOperation::Cancel),
        "/locks/{resource}/transfer" => Some(RequestOperation::Transfer),
        "/locks/{resource}/force-release" => Some(RequestOperation::ForceRelease),
        "/locks/{resource}" if method == Method::DELETE => Some(RequestOperation::Release),
        terraform::ROUTE => TerraformCall::of(method).map(|call| match call {
            TerraformCall::Lock => RequestOperation::Acquire,
            TerraformCall::Unlock => RequestOperation::Release,
        }),
        // A stream of events isn't measured, because it lasts for as long as its reader wants.
        "/events" => None,
        _ => method.is_safe().then_some(RequestOperation::Read),
    }
}

fn outcome(op: RequestOperation, response: &Response) -> RequestOutcome {
    match response.status() {
        StatusCode::ACCEPTED if op == RequestOperation::Acquire => RequestOutcome::Queued,
        status if status.is_success() && op == RequestOperation::Acquire => RequestOutcome::Granted,
        status if status.is_success() => RequestOutcome::Done,
        _ => response
            .extensions()
            .get()
            .map_or(RequestOutcome::Rejected, |code: &Code| RequestOutcome::refused(*code)),
    }
}
