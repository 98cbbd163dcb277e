//! Metrics of jobs.

use crate::metrics::row::{Row, Section, label};

pub(super) const SECTION: Section = Section { title: "Jobs", rows: ROWS, below: BELOW };

const BELOW: &str = "
Take these from the leader, as in `kunci_jobs and on (job, instance) kunci_leads == 1`. A node that is cut off sees no starts, so it
takes every job for overdue in the end. With many jobs, a node counts them less often than it is scraped: at most every 2 s with
100,000 jobs. `kunci jobs` names the jobs.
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
