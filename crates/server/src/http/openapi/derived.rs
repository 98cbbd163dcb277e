//! Derives the OpenAPI document from the handlers and the types of their bodies, and compares it with the committed one.

use super::{openapi_json, shapes};
use crate::http::{
    access, acquire, audit, backup, cells, closures, cluster, events, health, import, init, jobs, leases,
    locks, metrics, openapi, policy, sessions,
};
use utoipa::OpenApi;

#[derive(OpenApi)]
#[openapi(
    info(
        title = "kunci",
        description = "Locks with leases and fencing tokens. Every answer carries `revision` in its body (text formats excepted) and the headers `Kunci-Position` (log index and place in the entry), `Kunci-Cluster` and, when one is known, `Kunci-Leader` (`host:port`, the leader's address for clients). Any node takes any call and passes it on to the leader. Refusals are `application/problem+json` with a stable `code`."
    ),
    paths(
        acquire::acquire,
        acquire::acquire_several,
        locks::renew,
        locks::release,
        locks::delete,
        locks::transfer_lease,
        locks::cancel,
        locks::ended,
        locks::force_release,
        locks::status,
        locks::queue,
        locks::history,
        locks::list,
        locks::hot,
        locks::expiring,
        jobs::jobs,
        jobs::job,
        jobs::remove_job,
        jobs::job_series,
        closures::closures,
        closures::put_closure,
        closures::delete_closure,
        closures::open_resource,
        leases::renew_many,
        leases::report_fencing_rejection,
        sessions::begin_session,
        sessions::keep_session,
        sessions::session_tokens,
        sessions::end_session,
        sessions::end_guarded,
        sessions::force_end,
        sessions::sessions,
        sessions::session_status,
        events::events,
        policy::policy,
        policy::change_policy,
        access::access,
        access::apply,
        access::put_mode,
        access::put_caller,
        access::delete_caller,
        access::put_role,
        access::delete_role,
        access::put_token,
        access::delete_token,
        access::check,
        access::who_am_i,
        access::login,
        access::logout,
        audit::audit,
        audit::scan_audit,
        cluster::cluster,
        init::init,
        cluster::add,
        cluster::replace,
        cluster::remove,
        cluster::transfer,
        cluster::raise_level,
        import::token_floor,
        import::import,
        import::import_arrivals,
        cells::cells,
        cells::candidate,
        cells::add_cell,
        cells::join_federation,
        cells::begin_move,
        cells::abort_moves,
        cells::preview_move,
        cells::remove_cell,
        cells::cell_addresses,
        backup::backup,
        health::livez,
        health::readyz,
        metrics::metrics,
        openapi::openapi,
    ),
    components(schemas(kunci_api::wire::GrantBody, kunci_api::wire::Problem))
)]
struct Document;

/// `KUNCI_BLESS=1` writes the document anew.
#[test]
fn the_committed_openapi_document_is_what_the_handlers_say() {
    let mut document = serde_json::to_value(Document::openapi()).unwrap();
    shapes::complete(&mut document);
    let derived = format!("{document:#}\n");
    if std::env::var_os("KUNCI_BLESS").is_some() {
        return std::fs::write(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/openapi.json"), derived)
            .unwrap();
    }
    assert!(
        derived == openapi_json(),
        "docs/openapi.json differs from the code: write it with KUNCI_BLESS=1"
    );
}
