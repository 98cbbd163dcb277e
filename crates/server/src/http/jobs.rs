//! The endpoints that show jobs, and remove their records.

use super::answer::{Answer, ok};
use super::context::HandlerContext;
use super::input::Resource;
use crate::http_format::query::{page, parameters};
use crate::metrics;
use crate::service::{CallSource, JobsQuery};
use axum::extract::RawQuery;
use axum::response::IntoResponse as _;
use http::header::CONTENT_TYPE;
use kunci_api::wire::Invalid;
#[cfg(test)]
use kunci_api::wire::{JobRemovedBody, JobStatusBody, JobsBody};
use kunci_process::fair;

/// List the jobs in order of name, each with its state, its runs and its next due time.
#[cfg_attr(test, utoipa::path(
    get, path = "/jobs", tag = "jobs",
    params(
        ("prefix" = Option<String>, Query, description = "Only names that begin with this."),
        ("attention" = Option<bool>, Query, description = "With `true`, only the jobs that have failed, hang or are overdue."),
        ("after" = Option<String>, Query, description = "Only names after this one: the `next` of the page before."),
        ("limit" = Option<u64>, Query, description = "The largest number of results: 1 to 1,000, default 100."),
    ),
    responses((status = 200, description = "One page.", body = JobsBody))
))]
pub(super) async fn jobs(context: HandlerContext, from: CallSource, RawQuery(query): RawQuery) -> Answer {
    let query = jobs_query(query.as_deref()).map_err(|invalid| context.service.refuse(invalid))?;
    let _turn = fair::turn(fair::LargeRequest::Read).await;
    ok(context.service.jobs(query, &from).await)
}

/// The series of each job that the caller may read, for Prometheus. In a federation, they are those of the node's own cell.
#[cfg_attr(test, utoipa::path(
    get, path = "/metrics/jobs", tag = "jobs",
    params(("prefix" = Option<String>, Query, description = "Only names that begin with this.")),
    responses((status = 200, description = "Prometheus' text format, version 0.0.4.", body = String, content_type = "text/plain"))
))]
pub(super) async fn job_series(
    context: HandlerContext,
    from: CallSource,
    RawQuery(query): RawQuery,
) -> Answer {
    let [prefix] =
        parameters(query.as_deref(), ["prefix"]).map_err(|invalid| context.service.refuse(invalid))?;
    let _turn = fair::turn(fair::LargeRequest::Read).await;
    let text = context.service.job_series(&prefix.unwrap_or_default(), &from).await?;
    Ok(([(CONTENT_TYPE, metrics::CONTENT_TYPE)], text).into_response())
}

/// Read the record of one job, with its last ten runs.
#[cfg_attr(test, utoipa::path(
    get, path = "/jobs/{resource}", tag = "jobs",
    params(("resource" = String, Path, description = "The name of the job's resource, percent-encoded.")),
    responses(
        (status = 200, description = "Its record.", body = JobStatusBody),
        (status = 404, description = "It has no record: `not_found`."),
    )
))]
pub(super) async fn job(context: HandlerContext, Resource(resource): Resource, from: CallSource) -> Answer {
    ok(context.service.job(resource, &from).await)
}

/// Remove the record of a job. The job is then no longer done, and its next start is a first one.
#[cfg_attr(test, utoipa::path(
    delete, path = "/jobs/{resource}", tag = "jobs",
    params(("resource" = String, Path, description = "The name of the job's resource, percent-encoded.")),
    responses(
        (status = 200, description = "It has no record any more.", body = JobRemovedBody),
        (status = 409, description = "It has a run or a standby: `held`."),
    )
))]
pub(super) async fn remove_job(
    context: HandlerContext,
    Resource(resource): Resource,
    from: CallSource,
) -> Answer {
    ok(context.service.remove_job(resource, &from).await)
}

fn jobs_query(query: Option<&str>) -> Result<JobsQuery, Invalid> {
    let [prefix, attention, after, limit] = parameters(query, ["prefix", "attention", "after", "limit"])?;
    let needs_attention = attention.map_or(Ok(false), |text| {
        text.parse().map_err(|_| Invalid::Value {
            field: "attention".to_owned(),
            text: format!("`{text}` is neither `true` nor `false`"),
        })
    })?;
    Ok(JobsQuery {
        prefix: prefix.unwrap_or_default(),
        after,
        limit: page(limit.as_deref())?,
        needs_attention,
    })
}
