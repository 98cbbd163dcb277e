//! Injected bugs in jobs.

use super::InjectedBug;
use super::cells::with_cells;
use crate::plan::Plan;
use kunci_core::injected::{Bug, inject};
use std::time::Duration;

pub(super) static ALL: &[InjectedBug] = &[
    InjectedBug {
        name: "job_keeps_phase",
        what: "a job's due time only moves by whole periods, also after a quiet half period",
        breaks: &["job_period_lost"],
        aim: with_jobs,
        begin: || inject(Bug::JobKeepsPhase),
    },
    InjectedBug {
        name: "job_ignores_terminal",
        what: "a start on a terminal counts as one on schedule",
        breaks: &["job_by_hand", "job_period_lost"],
        aim: with_jobs,
        begin: || inject(Bug::JobIgnoresTerminal),
    },
    InjectedBug {
        name: "job_skips_other_schedule",
        what: "a start with another schedule than its job's is skipped as any other",
        breaks: &["job_other_schedule"],
        aim: with_jobs,
        begin: || inject(Bug::JobSkipsOtherSchedule),
    },
    InjectedBug {
        name: "job_repeats_on_change",
        what: "a start with another calendar than its job's always runs",
        breaks: &["job_one_success"],
        aim: with_jobs,
        begin: || inject(Bug::JobRepeatsOnChange),
    },
    InjectedBug {
        name: "job_scheduled_at_grant",
        what: "a later attempt gets the time of its grant as its scheduled time",
        breaks: &["job_scheduled_time"],
        aim: with_jobs,
        begin: || inject(Bug::JobScheduledAtGrant),
    },
    InjectedBug {
        name: "job_retries_at_once",
        what: "the next attempt begins as soon as a run has failed",
        breaks: &["job_pause"],
        aim: with_jobs,
        begin: || inject(Bug::JobRetriesAtOnce),
    },
    InjectedBug {
        name: "job_standby_outlasts_outage",
        what: "standbys, pauses and closing times end only by cluster time",
        breaks: &["job_standbys_leave"],
        aim: with_jobs,
        begin: || inject(Bug::JobStandbyOutlastsOutage),
    },
    InjectedBug {
        name: "job_allows_no_skew",
        what: "a start that is a little early stands for the last scheduled time",
        breaks: &["job_period_lost", "job_done"],
        aim: with_jobs,
        begin: || inject(Bug::JobAllowsNoSkew),
    },
    InjectedBug {
        name: "job_trusts_slow_clock",
        what: "of two clocks that disagree, the one that is behind sets the time of day",
        breaks: &["job_scheduled_time"],
        aim: with_jobs,
        begin: || inject(Bug::JobTrustsSlowClock),
    },
    InjectedBug {
        name: "job_catches_up",
        what: "a job makes up for the periods of an outage",
        breaks: &["job_one_success"],
        aim: with_jobs_at_level_9,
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

/// At feature level 10 a period begins anew after an outage, so only level 9 has to count the periods that were missed.
fn with_jobs_at_level_9(plan: &mut Plan) {
    (plan.has_jobs, plan.has_old_data, plan.upgrades) = (true, true, true);
    plan.tokens_follow_clock = false;
    plan.storm = Duration::from_secs(60);
}

fn with_moving_jobs(plan: &mut Plan) {
    with_cells(plan, 0);
    plan.has_jobs = true;
}
