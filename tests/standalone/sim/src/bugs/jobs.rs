//! Injected bugs in jobs.

use super::InjectedBug;
use super::cells::with_cells;
use crate::plan::Plan;
use kunci_core::injected::{Bug, inject};
use std::time::Duration;

pub(super) static ALL: &[InjectedBug] = &[
    InjectedBug {
        name: "job_period_from_last_start",
        what: "a job's period counts from its first start, also if that was late",
        breaks: &["job_period_lost"],
        aim: with_jobs,
        begin: || inject(Bug::JobPeriodFromLastStart),
    },
    InjectedBug {
        name: "job_catches_up",
        what: "a job makes up for the periods of an outage",
        breaks: &["job_one_success"],
        aim: with_jobs,
        begin: || inject(Bug::JobCatchesUp),
    },
    InjectedBug {
        name: "job_counts_in_cluster_time",
        what: "a job's period stands still while there is no leader",
        breaks: &["job_period_lost", "job_done"],
        aim: with_jobs,
        begin: || inject(Bug::JobCountsInClusterTime),
    },
    InjectedBug {
        name: "job_waits_for_clock",
        what: "a job stays done until a clock that was set back has caught up",
        breaks: &["job_period_lost"],
        aim: with_jobs,
        begin: || inject(Bug::JobWaitsForClock),
    },
    InjectedBug {
        name: "job_done_by_crash",
        what: "a run whose lease expires counts as a success",
        breaks: &["job_done"],
        aim: with_jobs,
        begin: || inject(Bug::JobDoneByCrash),
    },
    InjectedBug {
        name: "job_not_taken_over",
        what: "the standbys of a job are sent away when its first run fails",
        breaks: &["job_taken_over"],
        aim: with_jobs,
        begin: || inject(Bug::JobNotTakenOver),
    },
    InjectedBug {
        name: "job_attempts_not_counted",
        what: "the runs of a period aren't counted",
        breaks: &["job_attempts"],
        aim: with_jobs,
        begin: || inject(Bug::JobAttemptsNotCounted),
    },
    InjectedBug {
        name: "job_runs_beside_hanging_run",
        what: "the first start of a period runs although the last run hasn't ended",
        breaks: &["job_runs_apart"],
        aim: with_jobs,
        begin: || inject(Bug::JobRunsBesideHangingRun),
    },
    InjectedBug {
        name: "job_standbys_stay",
        what: "the standbys of a job stay when it is done",
        breaks: &["job_standbys_leave"],
        aim: with_jobs,
        begin: || inject(Bug::JobStandbysStay),
    },
    InjectedBug {
        name: "job_stays_in_move",
        what: "a move leaves the record of a job behind",
        breaks: &["job_record"],
        aim: with_moving_jobs,
        begin: || inject(Bug::JobStaysInMove),
    },
];

/// Adds the fleets, and makes faults rare: these bugs need only those of the trial.
fn with_jobs(plan: &mut Plan) {
    plan.has_jobs = true;
    plan.has_old_data = false;
    plan.fault_every = Duration::from_secs(3);
}

fn with_moving_jobs(plan: &mut Plan) {
    with_cells(plan, 0);
    plan.has_jobs = true;
}
