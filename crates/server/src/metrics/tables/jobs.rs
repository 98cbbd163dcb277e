//! Metrics of jobs.

use crate::metrics::row::{Row, Section, label};

pub(super) const SECTION: Section = Section { title: "Jobs", rows: ROWS, below: BELOW };

const BELOW: &str = "
Take these from the leader, as in `kunci_jobs and on (job, instance) kunci_leads == 1`. A node that is cut off sees no starts, so it
takes every job for overdue in the end. With many jobs, a node counts them less often than it is scraped: at most every 2 s with
100,000 jobs.

`GET /metrics/jobs` has series for each job, with its name as the label `resource`. The leader answers it, whichever node is asked, and
in a federation each cell shows its own jobs. It has only the jobs for which the caller has the right `read`, and `?prefix=` narrows them further.

- `kunci_job_state` is 1, with the job's [state](jobs.md#states) as the label `state`.
- `kunci_job_last_success_timestamp_seconds` is when its last successful run has ended. It is missing before the first one.
- `kunci_job_next_due_timestamp_seconds` is when its next run is due.
";

const ROWS: &[Row] = &[
    Row::gauge(
        "kunci_jobs",
        &[label("state", "`done`, `running`, `due`, `failed`, `hanging`, `overdue`")],
        "Jobs in each state. Those that are `failed`, `hanging` or `overdue` need attention.",
        |from, out| {
            let counts = from.member.iter().flat_map(|member| member.service.job_census().by_state());
            counts.for_each(|(state, count)| out.under(&[("state", state.as_str())], count));
        },
    ),
    Row::gauge(
        "kunci_job_standbys",
        &[],
        "Requests that wait for the resource of a job. `kunci_waiters` includes them.",
        |from, out| from.member.iter().for_each(|member| out.one(member.service.job_census().standbys())),
    ),
];
