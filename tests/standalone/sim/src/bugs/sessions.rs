//! Injected bugs in native sessions, and in the announcement of the members.

use super::InjectedBug;
use crate::plan::{Plan, SessionTrial};
use kunci_core::injected::{Bug, inject};
use kunci_replica::injected::{self, inject_bug};
use std::time::Duration;

pub(super) static ALL: &[InjectedBug] = &[
    InjectedBug {
        name: "keep_extends_nothing",
        what: "a keep is answered, but doesn't extend its session",
        breaks: &["session_time"],
        aim: with_few_faults,
        begin: || inject(Bug::KeepExtendsNothing),
    },
    InjectedBug {
        name: "session_without_grace",
        what: "a new leader gives sessions no grace",
        breaks: &["session_time"],
        aim: with_faults,
        begin: || inject(Bug::SessionWithoutGrace),
    },
    InjectedBug {
        name: "disconnect_ends_session",
        what: "a session ends when the connection of one of its waiters closes",
        breaks: &["session_time"],
        aim: with_faults,
        begin: || inject(Bug::DisconnectEndsSession),
    },
    InjectedBug {
        name: "guard_ends_nothing",
        what: "a guardian's end finds no session",
        breaks: &["session_hand_over"],
        aim: with_few_faults,
        begin: || inject(Bug::GuardEndsNothing),
    },
    InjectedBug {
        name: "guard_ends_others",
        what: "a guardian's end hits the sessions of other guards too",
        breaks: &["session_ends"],
        aim: with_few_faults,
        begin: || inject(Bug::GuardEndsOthers),
    },
    InjectedBug {
        name: "loss_not_counted",
        what: "a session doesn't count the leases that others end, so a lost notification hides a loss",
        breaks: &["session_losses"],
        aim: with_few_faults,
        begin: || inject(Bug::LossNotCounted),
    },
    InjectedBug {
        name: "forced_passes_early",
        what: "a forced lock passes on before the deadline of a holder that hasn't let go",
        breaks: &["forced_hand_over", "one_believes"],
        aim: with_few_faults,
        begin: || inject(Bug::ForcedPassesEarly),
    },
    InjectedBug {
        name: "release_skipped",
        what: "some releases in a session are answered, but not carried out",
        breaks: &["session_leaks"],
        aim: with_few_faults,
        begin: || inject(Bug::ReleaseSkipped),
    },
    InjectedBug {
        name: "waiter_outlives_session",
        what: "a waiter stays when its session ends, and is granted",
        breaks: &["session_ends"],
        aim: with_faults,
        begin: || inject(Bug::WaitersOutliveSession),
    },
    InjectedBug {
        name: "members_announced_once",
        what: "a connection is told the members after its hello, but not when they change",
        breaks: &["members_known"],
        aim: |plan| {
            with_few_faults(plan);
            plan.sessions = Some(SessionTrial::MembersReplaced);
        },
        begin: || inject_bug(injected::Bug::MembersAnnouncedOnce),
    },
];

fn with_faults(plan: &mut Plan) {
    plan.sessions = Some(SessionTrial::HolderFaults);
}

/// These bugs show once the faults are over, so their time is short.
fn with_few_faults(plan: &mut Plan) {
    with_faults(plan);
    plan.storm = Duration::from_secs(2);
}
