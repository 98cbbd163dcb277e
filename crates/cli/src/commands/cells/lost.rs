//! `kunci cells remove --lost`: gives up a cell that is lost for good, and waits until the others have taken its names.

use super::args::RemoveCellArgs;
use super::report::FederationReport;
use super::show;
use crate::cluster::federation;
use crate::exit::{Exit, Failure};
use crate::output::Output;
use futures::future::join_all;
use kunci_api::wire::{CellBody, CellsBody, ClusterBody, RemoveCellRequest};
use kunci_client::unstable::wire::Calls;
use kunci_process::boot_now;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The pause between two questions.
const PAUSE: Duration = Duration::from_millis(100);
/// How long a node of the lost cell has to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// How many namespaces the warning names.
const NAMED_MAX: usize = 10;

pub(super) async fn run(args: &RemoveCellArgs, output: &Output) -> Result<(), Failure> {
    let (name, calls) = (&args.name, args.ask.calls(args.retry.retry_timeout)?);
    let all = federation::read(&calls).await?;
    let root = all.cells.first().ok_or_else(|| Failure::new(Exit::Refused, show::NO_FEDERATION))?;
    if root.name == *name {
        let text = "the root can't be removed: if it has no backup, form a new, empty cluster, and run `kunci cells join NAME ADDRESS \
                    --replace --without-backup` at another cell";
        return Err(Failure::new(Exit::Refused, text));
    }
    // A cell that was given up before isn't listed.
    if let Some(cell) = all.cells.iter().find(|cell| cell.name == *name) {
        check_is_silent(args, cell).await?;
        risks(name, &root.name, &all).iter().for_each(|line| output.message(line));
    }
    until_removed(args, &calls, &calls.in_cell(&root.name)).await?;
    output.message(&format!("{name} is removed: save new backups of the other cells"));
    output.answer(&FederationReport::of(federation::read(&calls).await?, &calls).await, show::report)
}

/// The root checks the peer addresses. A cell that is only cut off from the others may still serve its clients.
async fn check_is_silent(args: &RemoveCellArgs, cell: &CellBody) -> Result<(), Failure> {
    let target = args.ask.target()?;
    let answers = cell.addresses.iter().map(async |address| {
        let calls = target.at(address).and_then(|target| target.calls(Duration::ZERO)).ok()?;
        let status = timeout(ANSWER_WITHIN, calls.get::<ClusterBody>("/cluster", &[])).await.ok()?.ok()?;
        (status.cluster_id.as_ref() == Some(&cell.cluster_id)).then_some(address)
    });
    let Some(address) = join_all(answers).await.into_iter().flatten().next() else { return Ok(()) };
    let text = format!(
        "cell {} answers at {address}, and may still grant: stop all its nodes for good, then repeat the command; nothing was changed",
        cell.name
    );
    Err(Failure::new(Exit::Refused, text))
}

fn risks(name: &str, root: &str, all: &CellsBody) -> Vec<String> {
    let owned = all
        .placements
        .iter()
        .filter(|one| one.cell == name)
        .map(|one| show::unit(&one.namespace, &one.slots));
    let moving =
        all.moves.iter().filter(|one| one.to == name && ["sealed", "aborting"].contains(&one.phase.as_str()));
    let mut units: Vec<_> = owned.chain(moving.map(|one| show::unit(&one.namespace, &one.slots))).collect();
    if units.len() > NAMED_MAX {
        let more = units.split_off(NAMED_MAX).len();
        units.push(format!("{more} more"));
    }
    let names = if units.is_empty() {
        format!(
            "the cells that answer know of no names in {name}; any that it had go to {root}, and stay closed until you open them"
        )
    } else {
        format!(
            "the locks, counters and znodes that {name} has of {} are lost, and their holders may still be working: those names stay \
             closed until you open them",
            units.join(", ")
        )
    };
    vec![
        format!(
            "giving {name} up can't be undone, and no backup of it can be restored into this federation afterwards"
        ),
        names,
        format!(
            "if {root} was restored, its backup may lack cells that still run: without a join at one of those, it would serve their \
             names too"
        ),
        format!(
            "locks that {name} has granted and that have moved can't be renewed through it, so their holders may lose them"
        ),
        format!(
            "if a node of {name} ever runs again, it grants its old names until it reaches another cell, which takes as long as it is cut \
             off: delete the data of its nodes"
        ),
    ]
}

async fn until_removed(args: &RemoveCellArgs, calls: &Calls, at_root: &Calls) -> Result<(), Failure> {
    let request = RemoveCellRequest { name: args.name.clone(), ignore_holders: false, lost: true };
    let mut state = at_root.remove_cell(&request).await?.state;
    let give_up_at = boot_now().plus(args.within);
    let goes_on = format!("{} is given up, and the cells go on with that by themselves", args.name);
    while state != "removed" {
        if boot_now() >= give_up_at {
            let all = federation::read(calls).await.map_err(|failure| failure.and(&goes_on))?;
            let text = format!(
                "{goes_on}, but they aren't through after {:?}: {}",
                args.within,
                awaited(&args.name, &all)
            );
            return Err(Failure::new(Exit::Unknown, text));
        }
        sleep(PAUSE).await;
        let asked = at_root.remove_cell(&request).await;
        state = asked.map_err(|error| Failure::new(Exit::Unknown, format!("{error}; {goes_on}")))?.state;
    }
    Ok(())
}

/// What keeps the names of a lost cell from being inherited, and what to do about it.
fn awaited(name: &str, all: &CellsBody) -> String {
    let silent = all
        .cells
        .iter()
        .filter(|cell| !federation::is_serving(cell))
        .map(|cell| format!("{}; start or restore it, or give it up too", federation::state(cell)));
    let sealed = all.moves.iter().filter(|one| one.to == name).map(show::progress);
    let reason = silent.chain(sealed).next();
    reason.unwrap_or_else(|| "check that all other cells reach each other, and repeat the command".to_owned())
}
