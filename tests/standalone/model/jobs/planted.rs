//! Shows that the tests of jobs find planted bugs. A bug is in every table of a process, so each gets a process of its own.

use kunci_core::injected::{Bug, inject};
use std::process::Command;

/// The variable that gives such a process the place of its bug in `BUGS`.
const PLANTED: &str = "KUNCI_MODEL_BUG";

/// Each bug, with a part of the name of the test that must find it, and a part of what that test must say.
const BUGS: [(Bug, &str, &str); 16] = [
    (Bug::JobLosesSkippedTime, "real_calendars", "in America/New_York: "),
    (Bug::JobRunsInBothHours, "real_calendars", "in America/New_York: "),
    (Bug::JobAllowsNoSkew, "real_calendars", "Some(Overdue), expected [Done, Due]"),
    (Bug::JobScheduledAtGrant, "real_calendars", "a scheduled time is wrong"),
    (Bug::JobRetriesAtOnce, "real_calendars", "a pause is short"),
    (Bug::JobStandbysStay, "real_calendars", "a time is repeated"),
    (Bug::JobNotTakenOver, "real_calendars", "a time is lost"),
    (Bug::JobDoneByCrash, "real_calendars", "the state is wrong"),
    (Bug::JobRunsBesideHangingRun, "real_calendars", "overlaps a run"),
    (Bug::JobRepeatsOnChange, "changes_its_schedule", "a day is lost or repeated"),
    (Bug::JobSkipsOtherSchedule, "changes_its_schedule", "a start is wrongly refused"),
    (Bug::JobKeepsPhase, "whose_times_move", "a tick is lost or repeated"),
    (Bug::JobIgnoresTerminal, "a_test_on_a_terminal", "a tick is lost or repeated"),
    (Bug::JobCatchesUp, "missed_runs", "a tick is lost or repeated"),
    (Bug::JobCountsInClusterTime, "a_crontab_runs", "a tick is lost or repeated"),
    (Bug::JobWaitsForClock, "clocks_that_jump", "a tick is lost or repeated"),
];

pub(super) fn plant() {
    if let Ok(place) = std::env::var(PLANTED) {
        inject(BUGS[place.parse::<usize>().unwrap()].0);
    }
}

#[test]
fn each_planted_bug_is_found() {
    for (place, (bug, test, finding)) in BUGS.into_iter().enumerate() {
        let mut program = Command::new(std::env::current_exe().unwrap());
        // Another seed may show another effect of the bug first.
        program.env("PROPTEST_RNG_SEED", "1").env("RUST_BACKTRACE", "0").env_remove("RUST_TEST_NOCAPTURE");
        let output = program.arg(test).env(PLANTED, place.to_string()).output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(!output.status.success() && said.contains(finding), "{bug:?} isn't found: {said}");
    }
}
