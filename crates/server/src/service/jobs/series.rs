//! The series of each job for Prometheus, so that an alert can name the job and reach its team.

use super::JobScan;
use crate::service::{CallKind, CallSource, Refused, Service};
use kunci_core::access::{AccessNeed, AccessVerdict};
use kunci_core::job::JobView;
use kunci_process::fair;
use kunci_types::{AccessRight, ResourceScope};
use std::fmt::Write as _;

/// Each metric's name and help text, and what follows a job's name in its line.
type Series = (&'static str, &'static str, fn(&JobView, &mut String) -> Option<()>);

const SERIES: [Series; 3] = [
    ("kunci_job_state", "1 for the state that the job is in.", |job, line| {
        writeln!(line, ",state=\"{}\"}} 1", job.state.as_str()).ok()
    }),
    ("kunci_job_last_success_timestamp_seconds", "When its last successful run has ended.", |job, line| {
        write_time(job.last_success.as_ref()?.ended_ms, line)
    }),
    ("kunci_job_next_due_timestamp_seconds", "When its next run is due.", |job, line| {
        write_time(job.due_ms?, line)
    }),
];

fn write_time(ms: u64, line: &mut String) -> Option<()> {
    writeln!(line, "}} {}.{:03}", ms / 1_000, ms % 1_000).ok()
}

impl Service {
    /// The jobs of this cell that begin with `prefix` and that the caller may read, in Prometheus' text format.
    ///
    /// # Errors
    /// When the client isn't authenticated, or this node can't confirm that it leads.
    pub(crate) async fn job_series(&self, prefix: &str, from: &CallSource) -> Result<String, Box<Refused>> {
        let admitted = self.admit(from, CallKind::ListJobSeries, ResourceScope::everything()).await?;
        let access = self.read(&admitted, |table| table.access().clone()).await?.value;
        let may_read = |scope| {
            let need = AccessNeed::Rule(AccessRight::Read, scope);
            !matches!(access.verdict(admitted.proven(), &from.credentials, &need), AccessVerdict::Refused(_))
        };
        let reads_all = may_read(ResourceScope::Prefix(prefix.into()));
        let mut texts = SERIES.map(|(name, help, _)| format!("# HELP {name} {help}\n# TYPE {name} gauge\n"));
        let mut scan =
            JobScan { prefix, after: None, time_of_day_ms: self.time_of_day_ms().await?, is_over: false };
        while !scan.is_over {
            let jobs = self.replica.local_view(|table| scan.next_slice(&table.view())).value;
            for job in
                jobs.iter().filter(|job| reads_all || may_read(ResourceScope::Resource(job.resource.clone())))
            {
                // A name has no line break, which is the third character that the format escapes.
                let label = job.resource.as_str().replace('\\', r"\\").replace('"', r#"\""#);
                for ((name, _, write_rest), text) in SERIES.iter().zip(&mut texts) {
                    let length = text.len();
                    text.extend([name, "{resource=\"", &label, "\""]);
                    if write_rest(job, text).is_none() {
                        text.truncate(length);
                    }
                }
            }
            fair::yield_if_due().await;
        }
        Ok(texts.concat())
    }
}
