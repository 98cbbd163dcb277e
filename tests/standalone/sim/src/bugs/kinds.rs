//! Injected bugs in the kinds of locks.
//!
//! The lock table's own assertions are off while one is injected, so one of the simulator's checks has to find the bug.

use super::InjectedBug;
use crate::plan::Plan;
use kunci_core::injected::{Bug, inject};
use std::time::Duration;

pub(super) static ALL: &[InjectedBug] = &[
    InjectedBug {
        name: "reader_barges",
        what: "a reader joins other readers although a writer waits",
        breaks: &["s6_order"],
        aim: all_mixed,
        begin: || inject(Bug::ReaderBarges),
    },
    InjectedBug {
        name: "permit_leaks",
        what: "the permits of an ended lease stay taken while others hold",
        breaks: &["lost_wake_up"],
        aim: all_mixed,
        begin: || inject(Bug::PermitLeaks),
    },
    InjectedBug {
        name: "second_head_sleeps",
        what: "a hand-off grants one waiter, though the next one fits too",
        breaks: &["lost_wake_up"],
        aim: all_mixed,
        begin: || inject(Bug::SecondHeadSleeps),
    },
    InjectedBug {
        name: "epoch_is_own_token",
        what: "a lease that joins others has its own token as its fence epoch, and not the run's",
        breaks: &["fence_epoch"],
        aim: all_mixed,
        begin: || inject(Bug::EpochIsToken),
    },
    InjectedBug {
        name: "several_granted_in_part",
        what: "a lease of several resources holds only the first",
        breaks: &["s1_one_holder"],
        aim: all_mixed,
        begin: || inject(Bug::SeveralInPart),
    },
    InjectedBug {
        name: "transfer_keeps_old_id",
        what: "the id of a transferred lease proves the new one",
        breaks: &["s2_tokens", "s3_proof"],
        aim: all_mixed,
        begin: || inject(Bug::TransferKeepsId),
    },
    InjectedBug {
        name: "closed_resource_grants",
        what: "a hand-off doesn't look at closures",
        breaks: &["closures"],
        aim: all_mixed,
        begin: || inject(Bug::ClosedGrants),
    },
    InjectedBug {
        name: "shared_delay_for_ever",
        what: "the lock-delay of a shared lease never ends",
        breaks: &["lost_wake_up"],
        aim: all_mixed,
        begin: || inject(Bug::SharedDelayForEver),
    },
];

/// Makes all jobs of the HTTP clients contend for resources with all kinds of locks, and faults rare: these bugs need none.
fn all_mixed(plan: &mut Plan) {
    plan.mixed_percent = 100;
    plan.fault_every = Duration::from_secs(3);
}
