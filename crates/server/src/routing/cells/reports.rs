//! The exchange between cells: each leader keeps one request for a report open at every other cell.
//!
//! The paths exist only on links between nodes, so no client can reach them.

use crate::http_format::response::HttpRefusal;
use crate::routing::Routing;
use crate::routing::context::RoutingContext;
use crate::routing::forward::{AnswerTime, LeaderRoute, to_leader};
use axum::Router;
use axum::body::Bytes;
use axum::middleware::from_fn_with_state;
use axum::routing::post;
use futures::future::{join, join_all};
use http_body_util::{BodyExt as _, Full, Limited};
use kunci_core::cell::{CellNumber, CellReport, ClusterId, Federation, RootSettings};
use kunci_process::{sleep, timeout};
use kunci_replica::Lead;
use std::sync::Arc;
use std::time::Duration;

/// What all these paths begin with.
pub(super) const PATHS: &str = "/between-cells/";
/// The request has the version that is known, if any. The response is empty if that is still current.
const REPORT: &str = "/between-cells/report";
const SETTINGS: &str = "/between-cells/settings";

/// Half of what a log entry may have.
const ANSWER_BYTES_MAX: usize = 32 << 20;
/// Enough for that many bytes from another continent. A dead link is found much sooner.
const ANSWER_WITHIN: Duration = Duration::from_secs(60);
const AGAIN_AFTER: Duration = Duration::from_millis(250);

/// The routes that other cells use.
pub(in crate::routing) fn link_routes(routing: Routing) -> Router {
    let way =
        LeaderRoute { routing: routing.clone(), answer: AnswerTime::AtOnce, bytes_max: size_of::<u64>() };
    let routes = Router::new().route(REPORT, post(report)).route(SETTINGS, post(settings));
    routes.route_layer(from_fn_with_state(way, to_leader)).with_state(routing)
}

async fn report(context: RoutingContext, known: Bytes) -> Result<Vec<u8>, HttpRefusal> {
    let known = known.as_ref().try_into().ok().map(u64::from_be_bytes);
    Ok(context.service.report_after(known).await?.map(|report| report.encode()).unwrap_or_default())
}

async fn settings(context: RoutingContext) -> Result<Vec<u8>, HttpRefusal> {
    Ok(context.service.root_settings().await?.map(|settings| settings.encode()).unwrap_or_default())
}

/// Lets other cells in, and follows them whenever this node leads. Outside a federation it only waits.
pub(in crate::routing) async fn exchange_reports(routing: Routing) {
    routing.service.wait().await;
    let Some(context) = RoutingContext::of(&routing) else { return };
    let clusters = |view: &Option<Arc<Federation>>| -> Vec<ClusterId> {
        view.iter().flat_map(|view| &view.cells).map(|cell| cell.cluster).collect()
    };
    let mut views = context.service.federation_changes();
    loop {
        let view = views.borrow_and_update().clone();
        let known = clusters(&view);
        tokio::select! {
            biased;
            is_open = async { views.wait_for(|view| clusters(view) != known).await.is_ok() } => if !is_open { return },
            Some(()) = async { whenever_leading(&context, view.as_ref()?).await; Some(()) } => return,
        }
    }
}

async fn whenever_leading(context: &RoutingContext, view: &Federation) {
    context.service.admit_cells(view);
    let mut leads = context.service.lead_changes();
    while leads.wait_for(|lead| *lead == Lead::Here).await.is_ok() {
        let others = join_all(view.others().iter().map(|cell| follow(context, cell)));
        tokio::select! {
            biased;
            () = async { drop(leads.wait_for(|lead| *lead != Lead::Here).await) } => {}
            _ = join(others, context.service.lead_cell()) => return,
        }
    }
}

async fn follow(context: &RoutingContext, cell: CellNumber) {
    let name = context.service.federation().map(|view| view.name_of(cell).to_owned());
    let (mut last, mut failures) = (None, 0_u32);
    // A new cell or a new leader needs a moment, so the first failures aren't logged.
    let failures_logged = 8;
    loop {
        match next_report(context, cell, &mut last).await {
            Ok(()) if std::mem::take(&mut failures) >= failures_logged => {
                tracing::info!(cell = name, "a cell answers again");
            }
            Ok(()) => {}
            Err(why) => {
                failures = failures.saturating_add(1);
                if failures == failures_logged {
                    tracing::warn!(cell = name, why, "a cell doesn't answer");
                }
                sleep(AGAIN_AFTER).await;
            }
        }
    }
}

/// An unchanged report is looked at again, since its last commit may have failed, or this cell may have changed.
async fn next_report(
    context: &RoutingContext,
    cell: CellNumber,
    last: &mut Option<CellReport>,
) -> Result<(), String> {
    let known = last.iter().flat_map(|report| report.view.version.to_be_bytes()).collect();
    let bytes = ask(context, cell, REPORT, known).await?;
    let report = match last {
        Some(report) if bytes.is_empty() => report,
        _ => last.insert(CellReport::decode(&bytes).map_err(|error| error.to_string())?),
    };
    context.service.learn(report).await;
    if cell == CellNumber::ROOT
        && context.service.federation().is_some_and(|own| own.settings < report.view.settings)
    {
        let bytes = ask(context, cell, SETTINGS, Bytes::new()).await?;
        context.service.adopt(RootSettings::decode(&bytes).map_err(|error| error.to_string())?).await;
    }
    Ok(())
}

async fn ask(context: &RoutingContext, cell: CellNumber, path: &str, body: Bytes) -> Result<Bytes, String> {
    let view = context.service.federation();
    let cell = view.as_ref().and_then(|view| view.cell(cell)).ok_or("it isn't known")?;
    let call = http::Request::post(format!("http://cell{path}"))
        .body(Full::new(body))
        .map_err(|error| error.to_string())?;
    let answered = async {
        let (parts, body) =
            context.call_cell(cell, &call).await.map_err(|error| error.to_string())?.into_parts();
        let bytes = Limited::new(body, ANSWER_BYTES_MAX)
            .collect()
            .await
            .map_err(|error| error.to_string())?
            .to_bytes();
        if parts.status.is_success() { Ok(bytes) } else { Err(String::from_utf8_lossy(&bytes).into_owned()) }
    };
    timeout(ANSWER_WITHIN, answered).await.unwrap_or_else(|_| Err("no answer in time".to_owned()))
}
