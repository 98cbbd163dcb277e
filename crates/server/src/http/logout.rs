//! Makes a browser's logout work without a quorum.
//!
//! Ending a session is a write to the log. If that fails, the browser still loses its cookie, so it can't try again. This node
//! tries instead, for as long as it runs and knows the session.

use super::connections::HttpConnections;
use super::credentials::{LOGGED_OUT, LOGOUT_PATH, SESSION_COOKIE, is_of_dashboard, session};
use crate::http_format::request::PeerClosed;
use crate::routing::cells::across_cells;
use crate::service::CallSource;
use axum::body::Body;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use http::header::{CONTENT_LENGTH, SET_COOKIE};
use http::request::Parts;
use http::{HeaderValue, Method};
use kunci_core::access::CallerProof;
use kunci_types::AccessTokenId;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const AGAIN_AFTER: Duration = Duration::from_secs(1);

/// The logouts that this node still has to complete. Clones share their state.
#[derive(Clone)]
pub(super) struct Logouts {
    pub(super) shared: HttpConnections,
    /// Each is a session in the replicated state, which limits their number.
    pending: Arc<Mutex<BTreeSet<AccessTokenId>>>,
}

pub(super) fn is_logout(request: &Request) -> bool {
    request.uri().path() == LOGOUT_PATH && request.method() == Method::POST
}

/// Removes the cookie at a logout, and repeats a logout that the cluster couldn't record.
pub(super) async fn log_out(logouts: Logouts, request: Request, next: Next) -> Response {
    let (parts, body) = request.into_parts();
    let mut response =
        across_cells(&logouts.shared, Request::from_parts(parts.clone(), body), next.clone()).await;
    if is_of_dashboard(&parts.headers) || response.status().is_success() {
        // The page learns from its own cookie that a node has taken the logout over.
        for name in [LOGGED_OUT.0, SESSION_COOKIE] {
            if let Ok(removal) = HeaderValue::try_from(format!("{name}=; Path=/; Max-Age=0; Secure")) {
                response.headers_mut().append(SET_COOKIE, removal);
            }
        }
    }
    if session(&parts).is_some()
        && response.status().is_server_error()
        && let Some(id) = logouts.session_of(&parts)
        && logouts.pending().insert(id)
    {
        let stop = logouts.shared.stop.clone();
        kunci_process::spawn(async move {
            stop.run_until_cancelled(logouts.complete(parts, next)).await;
            logouts.pending().remove(&id);
        });
    }
    response
}

impl Logouts {
    pub(super) fn new(shared: HttpConnections) -> Self {
        Self { shared, pending: Arc::default() }
    }

    /// Repeats the request until this node's state no longer has its session, or the cluster refuses it.
    async fn complete(&self, mut parts: Parts, next: Next) {
        // The request now outlives its connection, and is right however late it comes.
        parts.extensions.insert(PeerClosed::default());
        if let Some(source) = parts.extensions.get_mut::<CallSource>() {
            source.delay = None;
        }
        // It is repeated without its body, and a link to the leader refuses a length that isn't true.
        parts.headers.remove(CONTENT_LENGTH);
        while self.session_of(&parts).is_some() {
            kunci_process::sleep(AGAIN_AFTER).await;
            let request = Request::from_parts(parts.clone(), Body::empty());
            let response = across_cells(&self.shared, request, next.clone()).await;
            if !response.status().is_server_error() {
                return;
            }
        }
    }

    /// The session that the request proves, by this node's state.
    fn session_of(&self, parts: &Parts) -> Option<AccessTokenId> {
        let source = parts.extensions.get::<CallSource>()?;
        let proven = self.shared.service.get()?.proven_here(&source.credentials)?;
        if let CallerProof::Session(id) = proven.by { Some(id) } else { None }
    }

    fn pending(&self) -> MutexGuard<'_, BTreeSet<AccessTokenId>> {
        // No operation can leave the set inconsistent.
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
