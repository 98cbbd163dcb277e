//! The calls that show jobs and remove their records, and the metrics of jobs.
//!
//! A job's state depends on the time of day, so no index has it. A search by state reads all jobs, in slices between which log
//! entries are applied and other callers are served.

mod body;
mod census;
mod series;
mod start;

pub(super) use census::JobCensus;
pub(super) use start::Occurrences;

use super::hidden::hidden_by_cell;
use super::keys::not_done;
use super::read::stamped;
use super::{CallKind, CallSource, Outcome, Service};
use body::{ended_body, job_body};
use kunci_api::wire::{Code, JobRemovedBody, JobStatusBody, JobsBody, Problem};
use kunci_core::command::Command;
use kunci_core::job::{JobView, RemoveJobReply};
use kunci_core::reply::Reply;
use kunci_core::view::View;
use kunci_process::fair;
use kunci_types::{Quoted, ResourceName, ResourceScope};

/// How many jobs are read at a time.
const SLICE_LENGTH: usize = 256;

/// Which page of jobs to list.
pub(crate) struct JobsQuery {
    pub(crate) prefix: String,
    pub(crate) after: Option<String>,
    pub(crate) limit: usize,
    /// Whether to leave out the jobs that need no attention.
    pub(crate) needs_attention: bool,
}

/// Reads the jobs under a prefix in order of name, slice by slice.
struct JobScan<'a> {
    prefix: &'a str,
    after: Option<String>,
    time_of_day_ms: u64,
    is_over: bool,
}

impl JobScan<'_> {
    /// The next jobs that this cell serves.
    fn next_slice(&mut self, table: &View<'_>) -> Vec<JobView> {
        let mut jobs = table.jobs(self.prefix, self.after.as_deref(), SLICE_LENGTH, self.time_of_day_ms);
        self.is_over = jobs.len() < SLICE_LENGTH;
        self.after = jobs.last().map(|job| job.resource.to_string());
        jobs.retain(|job| table.misplaced(&job.resource).is_none());
        jobs
    }
}

impl Service {
    /// One page of jobs.
    ///
    /// # Errors
    /// When this node can't confirm that it leads, or some of the names are moving to another cell.
    pub(crate) async fn jobs(&self, query: JobsQuery, from: &CallSource) -> Outcome<JobsBody> {
        let JobsQuery { prefix, after, limit, needs_attention } = query;
        let admitted =
            self.admit(from, CallKind::List, ResourceScope::Prefix(prefix.as_str().into())).await?;
        // Every later state of this node has all that was acknowledged before this read.
        let confirmed = self.read(&admitted, |_| ()).await?;
        let time_of_day_ms = self.time_of_day_ms().await?;
        let (mut scan, mut found) =
            (JobScan { prefix: &prefix, after, time_of_day_ms, is_over: false }, Vec::new());
        // One more than asked for shows whether there is another page.
        while !scan.is_over && found.len() <= limit {
            let slice = self.replica.local_view(|table| {
                let table = table.view();
                hidden_by_cell(&prefix, table.hidden_under(&prefix))
                    .map_or_else(|| Ok(scan.next_slice(&table)), Err)
            });
            let jobs = slice.value.map_err(|why| self.refuse(not_done(self, &why)))?;
            let meant = jobs.iter().filter(|job| !needs_attention || job.state.needs_attention());
            found.extend(meant.take(limit + 1 - found.len()).map(|job| job_body(job, time_of_day_ms)));
            fair::yield_if_due().await;
        }
        let has_more = found.len() > limit;
        found.truncate(limit);
        let next = found.last().filter(|_| has_more).map(|job| job.resource.clone());
        Ok(stamped(&confirmed, |revision| JobsBody { jobs: found, next, revision }))
    }

    /// The record of one job.
    ///
    /// # Errors
    /// When the job has no record, or this node can't confirm that it leads.
    pub(crate) async fn job(&self, resource: ResourceName, from: &CallSource) -> Outcome<JobStatusBody> {
        let admitted = self.admit_for(from, CallKind::Status, &resource).await?;
        let time_of_day_ms = self.time_of_day_ms().await?;
        let answered =
            self.read_of(&admitted, &resource, |table| table.job(&resource, time_of_day_ms)).await?;
        let Some(job) = &answered.value else {
            let detail = format!(
                "the job {} has no record: it was never started, or its record was removed or forgotten",
                Quoted(resource.as_str())
            );
            return Err(self.refused_at(Problem::new(Code::NotFound, detail), &answered));
        };
        let runs = job
            .runs
            .iter()
            .flat_map(|runs| runs.iter())
            .map(|ended| ended_body(ended, time_of_day_ms))
            .collect();
        Ok(stamped(&answered, |revision| JobStatusBody {
            job: job_body(job, time_of_day_ms),
            runs,
            revision,
        }))
    }

    /// Removes a job's record, which also opens the job. A missing record is no error, so that the call can be repeated.
    ///
    /// # Errors
    /// When the job has a run or a standby, or the node can't commit the command.
    pub(crate) async fn remove_job(
        &self,
        resource: ResourceName,
        from: &CallSource,
    ) -> Outcome<JobRemovedBody> {
        let admitted = self.admit_for(from, CallKind::Open, &resource).await?;
        let answered = self.propose(Command::RemoveJob(resource.clone()), &admitted).await?;
        let Reply::RemoveJob(reply) = answered.value else { return Err(self.astray(&answered)) };
        if reply == RemoveJobReply::InUse {
            let detail = format!(
                "the job {} has a run or a standby, so its record stays: stop those, or wait for their end",
                Quoted(resource.as_str())
            );
            return Err(self.refused_at(Problem::new(Code::Held, detail), &answered));
        }
        let already = reply == RemoveJobReply::NoJob;
        Ok(stamped(&answered, |revision| JobRemovedBody { removed: true, already, revision }))
    }
}
