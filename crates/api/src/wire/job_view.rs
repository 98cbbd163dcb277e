//! The JSON responses that show jobs to operators. Their times are by the time of day that a majority of the nodes agrees on.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A job's record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ListedJobBody {
    /// The job's resource, which is its name.
    pub resource: String,
    /// `done`, `running`, `due`, `failed`, `hanging` or `overdue`.
    pub state: String,
    /// Whether the job has failed, hangs or is overdue.
    pub needs_attention: bool,
    /// The expression of its calendar.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub cron: Option<String>,
    /// With `cron`: the name of its time zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub tz: Option<String>,
    /// In place of `cron`: its period, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub every_ms: Option<u64>,
    /// In place of both: for how long after its grant a successful run keeps the job done, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub at_least_ms: Option<u64>,
    /// How many runs a period may have.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub attempts: Option<u64>,
    /// How many runs were granted in the period of the newest start.
    pub attempts_used: u64,
    /// After a failed run: the time until the next attempt may begin, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub retry_in_ms: Option<u64>,
    /// When the next run is due (RFC 3339, UTC). With `atLeastMs`, it is left out unless the last run has succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, format = DateTime)]
    pub due_at: Option<String>,
    /// The time until `dueAt`, in ms; negative once that has passed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub due_in_ms: Option<i64>,
    /// The run that holds the job's lock.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub current_run: Option<JobRunBody>,
    /// The last run that was released as done.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub last_success: Option<JobRunBody>,
    /// The last run that has ended in any other way.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub last_failure: Option<JobRunBody>,
    /// The reason of a closure that covers the job's resource. Until that ends, every start fails.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub closed_because: Option<String>,
    /// How many requests wait for the job's resource.
    pub standbys: u64,
    /// In a list of a federation: the name of its cell.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(ignore)]
    pub cell: Option<String>,
}

/// One run of a job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct JobRunBody {
    /// The owner of its lease.
    pub owner: String,
    /// The token of its lease.
    pub fencing_token: u64,
    /// With a calendar: the scheduled time that it stands for (RFC 3339, with the offset of its zone).
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, format = DateTime)]
    pub scheduled_at: Option<String>,
    /// When it was granted (RFC 3339, UTC).
    #[schema(format = DateTime)]
    pub began_at: String,
    /// How long it has lasted, in ms.
    pub duration_ms: u64,
    /// When it has ended (RFC 3339, UTC).
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, format = DateTime)]
    pub ended_at: Option<String>,
    /// How long ago it has ended, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub ended_ago_ms: Option<u64>,
    /// How its lease has ended: `released`, `expired` or `forced`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub end: Option<String>,
    /// `done` or `failed`, once it has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub outcome: Option<String>,
    /// Why it has failed, in words, such as `exit code 3`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub cause: Option<String>,
}

/// One job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct JobStatusBody {
    /// What a list shows of this job.
    #[serde(flatten)]
    pub job: ListedJobBody,
    /// The last ten runs that have ended, the newest first.
    #[serde(default)]
    #[schema(required)]
    pub runs: Vec<JobRunBody>,
    /// The cluster's revision at which this was read.
    pub revision: u64,
}

/// One page of jobs, in order of name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct JobsBody {
    /// One page of the list.
    pub jobs: Vec<ListedJobBody>,
    /// Pass this as `after` for the next page; left out on the last one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub next: Option<String>,
    /// The cluster's revision at which the reading began. No job is shown in an older state.
    pub revision: u64,
}

/// The job has no record any more.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct JobRemovedBody {
    /// `true`.
    pub removed: bool,
    /// `true` when there was no record to remove.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub already: bool,
    /// The cluster's revision after the request took effect.
    pub revision: u64,
}
