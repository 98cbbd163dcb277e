//! Injected bugs in the moves and restores of cells.

use super::InjectedBug;
use crate::plan::{CellRecovery, CellsPlan, Plan, SessionTrial};
use kunci_core::LockTable;
use kunci_core::cell::{CellCommand, MigrationCommand};
use kunci_core::command::{Command, Entry};
use kunci_core::injected::{Bug, inject};
use kunci_core::reply::AppliedEntry;
use kunci_replica::injected::{Bug as ReplicaBug, Injected, inject_bug};
use std::rc::Rc;
use std::time::Duration;

pub(super) static ALL: &[InjectedBug] = &[
    InjectedBug {
        name: "move_without_raise",
        what: "the target of a move doesn't raise its revision",
        breaks: &["cell_tokens"],
        aim: |plan| with_cells(plan, 0),
        begin: || inject(Bug::MoveWithoutRaise),
    },
    InjectedBug {
        name: "unseal_on_timeout",
        what: "the source takes a sealed move back without the target's decision",
        breaks: &["cell_one_owner"],
        aim: |plan| with_cells(plan, 0),
        begin: || inject(Bug::UnsealOnTimeout),
    },
    InjectedBug {
        name: "seal_before_retry_window",
        what: "a drain is sealed while the source still remembers requests",
        breaks: &["cell_one_effect"],
        aim: |plan| with_federation(plan, CellsPlan { draining: &[0, 1, 2], ..SMALL }),
        begin: || inject(Bug::SealBeforeRetryWindow),
    },
    InjectedBug {
        name: "read_after_seal",
        what: "the source of a move answers reads after the seal",
        breaks: &["cell_reads"],
        aim: |plan| with_cells(plan, 0),
        begin: || inject(Bug::ReadAfterSeal),
    },
    InjectedBug {
        name: "restored_owner",
        what: "a restored cell serves what its backup owned",
        breaks: &["cell_one_owner"],
        aim: |plan| with_cells(plan, 2),
        begin: || inject(Bug::RestoredOwner),
    },
    InjectedBug {
        name: "closure_runs_before_join",
        what: "the closure of a restored cell runs out while the cell waits for its join",
        breaks: &["cell_restore_closed"],
        aim: |plan| with_cells(plan, 2),
        begin: || inject_bug(ReplicaBug::ClockRunsBeforeJoin),
    },
    InjectedBug {
        name: "moved_lease_ends_early",
        what: "a lease loses half of its remaining time in a move",
        breaks: &["cell_lease_time"],
        aim: |plan| with_cells(plan, 0),
        begin: || inject(Bug::MovedLeaseEndsEarly),
    },
    InjectedBug {
        name: "outcomes_stay",
        what: "a live move leaves the outcomes of ended requests behind",
        breaks: &["cell_one_effect"],
        aim: |plan| with_cells(plan, 0),
        begin: || inject(Bug::OutcomesStay),
    },
    InjectedBug {
        name: "import_twice",
        what: "the target of a move applies a repeated part after its takeover",
        breaks: &["cell_keeps_leases"],
        aim: |plan| with_cells(plan, 0),
        begin: || inject(Bug::ImportTwice),
    },
    InjectedBug {
        name: "keep_skips_moved_leases",
        what: "a keep is answered although the moved leases of its session weren't renewed",
        breaks: &["session_time"],
        aim: |plan| {
            with_cells(plan, 0);
            plan.sessions = Some(SessionTrial::HolderFaults);
        },
        begin: || inject(Bug::KeepSkipsMovedLeases),
    },
    InjectedBug {
        name: "returned_lease_forgotten",
        what: "a session forgets a moved lease that has come back, without keeping it again",
        breaks: &["session_time"],
        aim: |plan| {
            with_cells(plan, 0);
            plan.sessions = Some(SessionTrial::HolderFaults);
        },
        begin: || kunci_replica::injected::inject(Rc::new(ReturnedLeaseForgotten)),
    },
    InjectedBug {
        name: "removed_owner",
        what: "a cell is removed although it owns names",
        breaks: &["cell_serves"],
        aim: |plan| with_federation(plan, CellsPlan { shrinks: true, ..SMALL }),
        begin: || inject(Bug::RemovedOwner),
    },
];

/// These bugs are between cells, so each cell is one node with few faults.
pub(super) const SMALL: CellsPlan = CellsPlan {
    nodes: [1; 3],
    losses: 0,
    recovery: CellRecovery::Restore,
    moves_keys: true,
    shrinks: false,
    draining: &[],
};

pub(super) fn with_cells(plan: &mut Plan, losses: u32) {
    with_federation(plan, CellsPlan { losses, ..SMALL });
}

pub(super) fn with_federation(plan: &mut Plan, cells: CellsPlan) {
    *plan = Plan {
        bug: plan.bug,
        nodes: 1,
        fault_every: Duration::from_secs(10),
        requires_access: false,
        has_keys: false,
        has_znodes: false,
        has_jobs: false,
        has_pools: false,
        sessions: None,
        upgrades: false,
        cells: Some(cells),
        ..Plan::of_cells(plan.seed)
    };
}

struct ReturnedLeaseForgotten;

impl Injected for ReturnedLeaseForgotten {
    fn apply(&self, table: &mut LockTable, entry: &Entry) -> AppliedEntry {
        for command in &entry.commands {
            if let Command::Cell(command) = command
                && let CellCommand::Migrate(MigrationCommand::Rejoin(session, tokens)) = &**command
            {
                tokens.iter().for_each(|token| table.forget_moved_lease(*session, *token));
            }
        }
        table.apply(entry)
    }
}
