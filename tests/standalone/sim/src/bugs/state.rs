//! Bugs in the state: in the lock table, and in snapshots.

use super::{InjectedBug, as_drawn};
use crate::plan::Plan;
use kunci_core::LockTable;
use kunci_core::command::Entry;
use kunci_core::injected::{self, Bug};
use kunci_core::reply::AppliedEntry;
use kunci_replica::injected::{Injected, inject};
use std::rc::Rc;
use std::time::Duration;

/// How far the revision, and with it the next token, falls back in the bug `token_falls_back_after_restore`.
const BACK: u64 = 40;

pub(super) static ALL: &[InjectedBug] = &[
    InjectedBug {
        name: "wake_up_lost",
        what: "a resource that becomes free isn't handed on, now and then",
        // The table's own invariants find it first, and stop the node.
        breaks: &["lost_wake_up", "s6_order", "no_panic", "node_lives"],
        aim: as_drawn,
        begin: || injected::inject(Bug::WakeUpLost),
    },
    InjectedBug {
        name: "wake_up_lost_unseen",
        what: "the same, and the table's own invariants don't see it",
        breaks: &["lost_wake_up"],
        aim: as_drawn,
        begin: || injected::inject(Bug::WakeUpLostUnseen),
    },
    InjectedBug {
        name: "waiters_stay",
        what: "a waiter whose client is gone keeps its place until its wait is over",
        breaks: &["l3_waiters_leave"],
        aim: |plan| plan.storm = Duration::from_secs(60),
        begin: || injected::inject(Bug::WaitersStay),
    },
    InjectedBug {
        name: "last_waiter_first",
        what: "the waiter that came last is served first",
        breaks: &["s6_order"],
        aim: as_drawn,
        begin: || injected::inject(Bug::LastFirst),
    },
    InjectedBug {
        name: "wait_ends_at_policy_max",
        what: "a wait times out at the policy's `waitMsMax`, so its client goes to the back of the queue",
        breaks: &["s6_long_waits"],
        aim: |plan| plan.storm = Duration::from_secs(1),
        begin: || injected::inject(Bug::WaitEndsAtPolicyMax),
    },
    InjectedBug {
        name: "grace_without_bound",
        what: "a new leader gives every lease an hour",
        breaks: &["s8_reads", "l1_hand_over", "every_answer", "l3_waiters_leave"],
        aim: as_drawn,
        begin: || injected::inject(Bug::GraceWithoutBound),
    },
    InjectedBug {
        name: "generation_dropped_early",
        what: "a part of the index of ended requests is dropped when the first of its requests is forgotten",
        breaks: &["retry_window", "s5_one_effect"],
        aim: |plan| (plan.constants.retry_window_ms, plan.storm) = (10_000, Duration::from_secs(60)),
        begin: || injected::inject(Bug::GenerationDroppedEarly),
    },
    InjectedBug {
        name: "outcomes_forgotten",
        what: "a request is forgotten as soon as its lease has ended",
        breaks: &["s5_one_effect"],
        aim: as_drawn,
        begin: || inject(Rc::new(OutcomesForgotten)),
    },
    InjectedBug {
        name: "outcomes_not_in_snapshot",
        what: "a snapshot doesn't hold the requests that have ended",
        breaks: &["s1_one_state", "s1_one_history", "s5_one_effect"],
        aim: many_snapshots,
        begin: || inject(Rc::new(Restored(LockTable::forget_outcomes))),
    },
    InjectedBug {
        name: "waiters_not_in_snapshot",
        what: "a snapshot doesn't hold the waiters",
        breaks: &["s1_one_state", "s1_one_history", "s6_order"],
        aim: many_snapshots,
        begin: || inject(Rc::new(Restored(LockTable::forget_waiters))),
    },
    InjectedBug {
        name: "token_falls_back_after_restore",
        what: "a node that restored a snapshot counts tokens from an older place",
        breaks: &["s1_one_state", "s1_one_history", "s2_tokens"],
        aim: many_snapshots,
        begin: || inject(Rc::new(Restored(|table| table.set_revision_back(BACK)))),
    },
];

/// Makes snapshots and faults frequent and keeps no old entries, so that a node that was down must install a snapshot.
fn many_snapshots(plan: &mut Plan) {
    plan.snapshot_every_bytes = 1 << 10;
    plan.entries_kept = 0;
    plan.fault_every = Duration::from_secs(1);
}

struct OutcomesForgotten;

impl Injected for OutcomesForgotten {
    fn apply(&self, table: &mut LockTable, entry: &Entry) -> AppliedEntry {
        let applied = table.apply(entry);
        table.forget_outcomes();
        applied
    }
}

struct Restored(fn(&mut LockTable));

impl Injected for Restored {
    fn restored(&self, mut table: LockTable) -> LockTable {
        (self.0)(&mut table);
        table
    }
}
