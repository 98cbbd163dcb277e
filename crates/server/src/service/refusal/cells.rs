//! The errors of a cell. They use the codes of a lone cluster with a reason, so that every client can show them.

use crate::service::cells::addresses_of;
use kunci_api::wire::{Code, Problem, REASON_CROSS_CELL, REASON_MOVING, REASON_WRONG_CELL};
use kunci_core::cell::{CellNumber, CellRefusal, Federation, HistoryLoss, Misplaced};
use kunci_types::{Quoted, ResourceName};

/// When to ask again for a resource that is moving, in ms.
const MOVING_RETRY_MS: u64 = 100;

/// The error for a resource that this cell doesn't serve.
pub(in crate::service) fn misplaced(
    view: Option<&Federation>,
    name: &ResourceName,
    why: Misplaced,
) -> Problem {
    let cell = |number: CellNumber| view.map_or("unknown", |view| view.name_of(number));
    let has_no_address =
        |number| view.and_then(|view| view.cell(number)).is_some_and(|cell| addresses_of(cell).is_empty());
    match why {
        Misplaced::Elsewhere(owner) if has_no_address(owner) => {
            let detail = format!(
                "the resource is in cell {}, whose replacement hasn't joined yet: if that lasts, repeat \
                 `kunci cells join … --replace --without-backup`",
                cell(owner)
            );
            Problem::new(Code::NoQuorum, detail)
        }
        Misplaced::Elsewhere(owner) => wrong_cell(format!(
            "the resource is in cell {}: connect to that cell, or use a kunci library that routes between cells",
            cell(owner)
        )),
        Misplaced::Spread => wrong_cell(format!(
            "namespace {} is spread over several cells, so Redis, etcd and ZooKeeper clients can't use it: use another \
             namespace, or move all of it to one cell",
            Quoted(name.namespace_str())
        )),
        Misplaced::CrossCell(owner) => {
            let detail = format!(
                "resource {} is in cell {}, and other resources of the request aren't: take them one by one, in order of name",
                Quoted(name.as_str()),
                cell(owner)
            );
            Problem { resource: Some(name.to_string()), ..cross_cell(detail) }
        }
        Misplaced::Moving => moving(),
        Misplaced::Closed(HistoryLoss::AfterBackup) => {
            let detail = format!(
                "key {} is from a backup, and can't be changed while the restore keeps all resources closed: holders of the lost \
                 cluster may have what it shows as free; try again later, and see `kunci closures`",
                Quoted(name.as_str())
            );
            Problem::new(Code::UnsafeChange, detail)
        }
        // Clients of Redis and etcd take the code `closed` for a held lock, and would wait without showing the reason.
        Misplaced::Closed(cause) => {
            let detail = format!(
                "namespace {} is closed until an operator opens it: {}, so their locks, counters and znodes may be missing; see \
                 `kunci closures`, and docs/cells.md#closed-names",
                Quoted(name.namespace_str()),
                cause.as_str()
            );
            Problem::new(Code::UnsafeChange, detail)
        }
        Misplaced::Unconfirmed if view.is_some_and(|view| view.is_lost(view.me)) => {
            Problem::new(Code::NoQuorum, GIVEN_UP)
        }
        Misplaced::Unconfirmed => Problem::new(Code::NoQuorum, UNCONFIRMED),
    }
}

const UNCONFIRMED: &str = "this cell was restored from a backup or replaced, and serves nothing until all other cells have \
                           confirmed it: see `kunci cells`";

/// Why a cell serves nothing after it has heard of its own loss.
pub(in crate::service) const GIVEN_UP: &str =
    "this cell was given up as lost, and the root has its names: stop its nodes, and delete their data";

/// The error for a request that belongs to another cell.
pub(crate) fn wrong_cell(detail: String) -> Problem {
    Problem { reason: Some(REASON_WRONG_CELL.to_owned()), ..Problem::new(Code::OtherCluster, detail) }
}

/// The error for a request that only one cell could serve, and that is about several.
pub(crate) fn cross_cell(detail: impl Into<String>) -> Problem {
    Problem { reason: Some(REASON_CROSS_CELL.to_owned()), ..Problem::new(Code::OtherCluster, detail) }
}

/// The error for a request that is to be repeated after a move.
pub(crate) fn moving() -> Problem {
    let detail = "the resource is moving to another cell: ask again; `kunci cells` shows the progress";
    Problem {
        reason: Some(REASON_MOVING.to_owned()),
        retry_after_ms: Some(MOVING_RETRY_MS),
        ..Problem::new(Code::NotReady, detail)
    }
}

const HELD: &str = "is held: use `kunci cells move`, which moves a namespace in use";
const LASTING: &str = "is a key or znode without an end, for which a drain would wait for ever";

fn about(name: &ResourceName, code: Code, what: &str) -> Problem {
    let detail = format!("{} {what}", Quoted(name.as_str()));
    Problem { resource: Some(name.to_string()), ..Problem::new(code, detail) }
}

/// The error for a command about the federation.
pub(in crate::service) fn cell_unchanged(why: &CellRefusal) -> Problem {
    let (code, detail) = match why {
        CellRefusal::NoFederation => {
            (Code::NotEnabled, "this cluster belongs to no federation: `kunci cells join` adds a second cell")
        }
        CellRefusal::NotRoot => {
            return wrong_cell("only the root cell takes this call: name no other cell".to_owned());
        }
        CellRefusal::Unconfirmed => (Code::NotReady, UNCONFIRMED),
        CellRefusal::OtherCell => (
            Code::OtherCluster,
            "the cluster is a cell already, or is this cluster: expected another, new cluster",
        ),
        CellRefusal::NotItsBackup => (
            Code::OtherCluster,
            "the cluster can't replace that cell here: restore it from a backup that the cell has saved since it joined, and ask one of \
             the other cells; without such a backup, name a new, empty cluster and add --without-backup",
        ),
        CellRefusal::NotInvited => (
            Code::OtherCluster,
            "the invitation is for another cluster: add this one to the federation first",
        ),
        CellRefusal::NameTaken => (
            Code::AlreadyFormed,
            "another cluster is the cell with this name: choose another name, or use --replace for its restored backup",
        ),
        CellRefusal::UnknownCell => (Code::UnknownNode, "no cell has this name: `kunci cells` lists them"),
        CellRefusal::NotEmpty => (
            Code::UnsafeChange,
            "the cluster has locks, waiters or znodes, whose names other cells own: expected a new, empty cluster",
        ),
        CellRefusal::Held(name) => return about(name, Code::Held, HELD),
        CellRefusal::Lasting(name) => return about(name, Code::UnsafeChange, LASTING),
        CellRefusal::Moving => (
            Code::ChangeInProgress,
            "another move of these slots is under way: wait for its end, or abort it",
        ),
        CellRefusal::Importing => (
            Code::ChangeInProgress,
            "an import into the cluster hasn't finished: finish or abort it first; `kunci closures` shows its names",
        ),
        CellRefusal::Leaving => (Code::UnsafeChange, "the target is being removed: choose another cell"),
        CellRefusal::IsRoot => (
            Code::UnsafeChange,
            "the root can't be removed: expected another cell; docs/cells.md#a-lost-cell-without-a-backup says how a lost root is replaced",
        ),
        CellRefusal::Owns(namespace) => {
            let detail = format!(
                "the cell has just got slots of namespace {}: move them away, and ask again",
                Quoted(namespace)
            );
            return Problem::new(Code::ChangeInProgress, detail);
        }
        CellRefusal::Closed(namespace) => {
            let detail = format!(
                "namespace {} is closed, because its cell lacks its history, and can't move before it is opened: see `kunci closures`",
                Quoted(namespace)
            );
            return Problem::new(Code::UnsafeChange, detail);
        }
        CellRefusal::TooMany { what, max } => {
            let detail = format!("there would be more than {max} {what}, which is the limit");
            return Problem { max: Some(*max), ..Problem::new(Code::TooLarge, detail) };
        }
    };
    Problem::new(code, detail)
}
