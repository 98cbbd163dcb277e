//! The table of HTTP routes, and the response for an unknown path.

use super::connections::HttpConnections;
use super::logout::{Logouts, is_logout, log_out};
use super::measured::measured_to_leader;
use super::{
    access, acquire, audit, backup, cells, closures, cluster, dashboard, events, health, import, init, jobs,
    leases, locks, metrics, openapi, policy, sessions, terraform,
};
use crate::http_format::headers::CLUSTER;
use crate::http_format::query::parameters;
use crate::http_format::response::HttpRefusal;
use crate::http_format::terraform::ROUTE as TERRAFORM_ROUTE;
use crate::routing::cells::across_cells;
use crate::routing::forward::{AnswerTime, LeaderRoute};
use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{MethodRouter, any, get, post, put};
use http::{Method, Uri};
use kunci_api::wire::{Code, Problem};

/// All that clients can reach.
pub(super) fn router(shared: HttpConnections) -> Router {
    api_routes(&shared)
        .merge(dashboard::routes())
        .fallback(no_such_path)
        .method_not_allowed_fallback(no_such_method)
        .layer(from_fn_with_state(Logouts::new(shared.clone()), around_every_route))
        .with_state(shared)
}

/// One layer for all of this, because each layer clones the layers below it for every request.
async fn around_every_route(State(logouts): State<Logouts>, request: Request, next: Next) -> Response {
    let (shared, headers) = (&logouts.shared, request.headers());
    let cluster = headers.get(CLUSTER).map(|named| named.to_str().unwrap_or("not text"));
    if let Err(refusal) = shared.check_mode(headers).and_then(|()| shared.check_cluster(cluster)) {
        return refusal.into_response();
    }
    if is_logout(&request) {
        return Box::pin(log_out(logouts, request, next)).await;
    }
    across_cells(shared, request, next).await
}

/// The node answers the routes about itself, and the leader answers all others.
fn api_routes(shared: &HttpConnections) -> Router<HttpConnections> {
    let way = |answer, bytes_max| {
        let route = LeaderRoute { routing: shared.routing.clone(), answer, bytes_max };
        from_fn_with_state((route, shared.measures.clone()), measured_to_leader)
    };
    let leader = way(AnswerTime::AtOnce, shared.limits.body_bytes_max);
    let waiting = way(AnswerTime::WhileClientWaits, shared.limits.body_bytes_max);
    let large = way(AnswerTime::AtOnce, shared.limits.renew_many_bytes_max);
    let asked = |route: MethodRouter<HttpConnections>| route.route_layer(leader.clone());
    own_routes()
        .route("/locks/{resource}", asked(get(locks::status).delete(locks::delete)))
        .route("/locks/{resource}/acquire", post(acquire::acquire).route_layer(waiting.clone()))
        .route("/locks/{resource}/renew", asked(post(locks::renew)))
        .route("/locks/{resource}/release", asked(post(locks::release)))
        .route("/locks/{resource}/cancel", asked(post(locks::cancel)))
        .route("/locks/{resource}/ended", post(locks::ended).route_layer(waiting.clone()))
        .route("/locks/{resource}/force-release", post(locks::force_release).route_layer(waiting.clone()))
        .route("/locks/{resource}/queue", asked(get(locks::queue)))
        .route("/locks/{resource}/transfer", asked(post(locks::transfer_lease)))
        .route("/locks/{resource}/open", asked(post(closures::open_resource)))
        .route("/acquire", post(acquire::acquire_several).route_layer(waiting.clone()))
        .route("/jobs/{resource}", asked(get(jobs::job).delete(jobs::remove_job)))
        .route("/closures", asked(get(closures::closures)))
        .route("/closures/{id}", asked(put(closures::put_closure).delete(closures::delete_closure)))
        .route("/leases/renew", post(leases::renew_many).route_layer(large.clone()))
        .route("/sessions", asked(post(sessions::begin_session)))
        .route("/sessions/{sessionId}/keep", asked(post(sessions::keep_session)))
        .route("/sessions/{sessionId}/leases", asked(post(sessions::session_tokens)))
        .route("/sessions/{sessionId}/end", asked(post(sessions::end_session)))
        .route("/sessions/{sessionId}/force-end", post(sessions::force_end).route_layer(waiting.clone()))
        .route("/guards/end", asked(post(sessions::end_guarded)))
        .route("/policy", asked(get(policy::policy).put(policy::change_policy)))
        .route("/access", asked(get(access::access)))
        .route("/access/apply", post(access::apply).route_layer(large.clone()))
        .route("/access/mode", asked(put(access::put_mode)))
        .route("/access/roles/{role}", asked(put(access::put_role).delete(access::delete_role)))
        .route("/access/tokens/{id}", asked(put(access::put_token).delete(access::delete_token)))
        .route("/whoami", asked(get(access::who_am_i)))
        .route("/login", asked(post(access::login)))
        .route("/logout", asked(post(access::logout)))
        .route("/cluster/add", asked(post(cluster::add)))
        .route("/cluster/replace", asked(post(cluster::replace)))
        .route("/cluster/remove", asked(post(cluster::remove)))
        .route("/cluster/transfer", asked(post(cluster::transfer)))
        .route("/cluster/raise-level", asked(post(cluster::raise_level)))
        .route("/cluster/token-floor", asked(post(import::token_floor)))
        .route("/cluster/import", post(import::import).route_layer(large.clone()))
        .route("/cluster/import/arrivals", asked(post(import::import_arrivals)))
        .merge(cell_routes(asked))
        .route("/cells/join", post(cells::join_federation).route_layer(large))
        .route("/backup", asked(get(backup::backup)))
        // The routes above take no query parameters. Those below check their own.
        .route_layer(from_fn_with_state(shared.clone(), without_parameters))
        .route("/locks", asked(get(locks::list)))
        .route("/locks/{resource}/history", asked(get(locks::history)))
        .route("/jobs", asked(get(jobs::jobs)))
        .route("/metrics/jobs", asked(get(jobs::job_series)))
        .route("/sessions", asked(get(sessions::sessions)))
        .route("/sessions/{sessionId}", asked(get(sessions::session_status)))
        .route("/hot", asked(get(locks::hot)))
        .route("/expiring", asked(get(locks::expiring)))
        .route("/access/callers/{caller}", asked(put(access::put_caller).delete(access::delete_caller)))
        .route("/access/check", asked(get(access::check)))
        .route("/events", get(events::events).route_layer(waiting))
        .route("/audit", get(audit::audit))
        .route("/audit/scan", get(audit::scan_audit))
        // axum has no routing for the methods LOCK and UNLOCK, and `route_layer` would skip them. So this uses `any` and `layer`.
        .route(TERRAFORM_ROUTE, any(terraform::terraform).layer(leader.clone()))
}

/// The routes of a federation that have small bodies. `asked` sends a route's calls to the leader.
fn cell_routes(
    asked: impl Fn(MethodRouter<HttpConnections>) -> MethodRouter<HttpConnections>,
) -> Router<HttpConnections> {
    Router::new()
        .route("/cells", asked(get(cells::cells)))
        .route("/cells/candidate", asked(get(cells::candidate)))
        .route("/cells/add", asked(post(cells::add_cell)))
        .route("/cells/move", asked(post(cells::begin_move)))
        .route("/cells/preview", asked(post(cells::preview_move)))
        .route("/cells/remove", asked(post(cells::remove_cell)))
        .route("/cells/abort", asked(post(cells::abort_moves)))
}

/// The routes without query parameters that every node answers by itself.
fn own_routes() -> Router<HttpConnections> {
    Router::new()
        .route("/fencing-rejections", post(leases::report_fencing_rejection))
        .route("/cluster", get(cluster::cluster))
        .route("/cluster/init", post(init::init))
        .route("/cells/addresses", get(cells::cell_addresses))
        .route("/livez", get(health::livez))
        .route("/readyz", get(health::readyz))
        .route("/metrics", get(metrics::metrics))
        .route("/openapi.json", get(openapi::openapi))
}

async fn without_parameters(State(shared): State<HttpConnections>, request: Request, next: Next) -> Response {
    match parameters(request.uri().query(), []) {
        Ok([]) => next.run(request).await,
        Err(invalid) => shared.refuse(invalid).into_response(),
    }
}

async fn no_such_path(State(shared): State<HttpConnections>, uri: Uri) -> HttpRefusal {
    let detail = format!("there is no path {}; a / inside a resource name is sent as %2F", uri.path());
    shared.refuse(Problem::new(Code::NotFound, detail))
}

async fn no_such_method(State(shared): State<HttpConnections>, method: Method, uri: Uri) -> HttpRefusal {
    let detail = format!("{} doesn't take {method}; the header Allow says what it takes", uri.path());
    shared.refuse(Problem::new(Code::MethodNotAllowed, detail))
}
