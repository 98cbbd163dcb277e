//! The calls about jobs that operators make.

use crate::calls::{Calls, PageRequest};
use crate::error::Error;
use crate::protocol::http_call::{HttpCall, encode};
use kunci_api::wire::{JobRemovedBody, JobStatusBody, JobsBody};
use kunci_types::ResourceName;

impl Calls {
    /// One page of the jobs, in order of name.
    ///
    /// # Errors
    /// [`Invalid`](crate::ErrorKind::Invalid) if the limit isn't 1 to 1,000, and the [common
    /// errors](crate::Error#common-errors).
    pub async fn jobs(&self, page: &PageRequest) -> Result<JobsBody, Error> {
        self.get("/jobs", &page.query()).await
    }

    /// One page of the jobs that have failed, hang or are overdue.
    ///
    /// # Errors
    /// As [`Calls::jobs`].
    pub async fn jobs_needing_attention(&self, page: &PageRequest) -> Result<JobsBody, Error> {
        let [prefix, after, limit] = page.query();
        self.get("/jobs", &[prefix, after, limit, ("attention", Some("true".to_owned()))]).await
    }

    /// The record of one job.
    ///
    /// # Errors
    /// [`Refused`](crate::ErrorKind::Refused) with [`NotFound`](crate::Code::NotFound) if the job has no record, and the
    /// [common errors](crate::Error#common-errors).
    pub async fn job(&self, resource: &ResourceName) -> Result<JobStatusBody, Error> {
        self.get(&job_path(resource), &[]).await
    }

    /// Removes the record of a job, which is then no longer done.
    ///
    /// # Errors
    /// [`Held`](crate::ErrorKind::Held) if the job has a run or a standby, and the [common
    /// errors](crate::Error#common-errors).
    pub async fn remove_job(&self, resource: &ResourceName) -> Result<JobRemovedBody, Error> {
        self.call(HttpCall::delete(job_path(resource))).await
    }
}

fn job_path(resource: &ResourceName) -> String {
    format!("/jobs/{}", encode(resource.as_str()))
}
