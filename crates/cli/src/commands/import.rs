//! `kunci import`: guides the cut-over from a running Redis, etcd or ZooKeeper.
//!
//! The cluster knows how far an import has come, so the command keeps no state, and may be killed at any point.

mod address;
mod args;
mod etcd;
mod old_server;
mod redis;
mod report;
mod steps;
mod zookeeper;

pub(crate) use args::ImportArgs;

use super::token_floor::SAVE_BACKUP;
use crate::exit::{Exit, Failure};
use crate::output::Output;
use address::OldAddress;
use kunci_api::import::{ImportBody, ImportPhase, OldSystem};
use kunci_process::{now, since};
use old_server::{OldServer, confirm_quiet, refused, shown, wait_until_quiet};
use report::{ImportOutcome, ImportReport};
use std::io;
use std::process::Command;
use steps::ImportSteps;

const UNFINISHED: &str = "the names stay closed at kunci until you repeat this command, or switch the address back and add --abort";

pub(crate) fn run(args: &ImportArgs, output: &Output) -> Result<Exit, Failure> {
    // The old server is read with blocking calls. The worker keeps the other connections alive meanwhile.
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let runtime = runtime.map_err(|error| Failure::usage(format!("start the runtime: {error}")))?;
    let _entered = runtime.enter();
    let address = OldAddress::read(args)?;
    let steps = ImportSteps::new(args, &address.databases)?;
    let report = match args.abort {
        true if steps.abort()?.phase == ImportPhase::Finished => {
            return Err(refused(
                "the import has finished, and programs may hold its locks: it can't be aborted",
            ));
        }
        true => ImportReport::empty(ImportOutcome::Aborted),
        false => import(args, address, &steps, output)?,
    };
    output.answer(&report, ImportReport::text)?;
    Ok(if report.is_refused() { Exit::Refused } else { Exit::Done })
}

fn import(
    args: &ImportArgs,
    address: OldAddress,
    steps: &ImportSteps,
    output: &Output,
) -> Result<ImportReport, Failure> {
    let checked = steps.check()?;
    if checked.phase == ImportPhase::Finished {
        return Ok(ImportReport::empty(ImportOutcome::ImportedBefore));
    }
    let is_resumed = checked.phase != ImportPhase::Absent;
    if is_resumed {
        output.say("an earlier import of these names is unfinished, so they are closed");
    }
    // The earlier copy is deleted first, or it would count against the limits.
    let room = if is_resumed && !args.dry_run { steps.begin()?.room } else { checked.room };
    output.say(&format!("1/7 reading {address}"));
    let (prefixes, read_at) = (args.prefixes(), now());
    let mut old: Box<dyn OldServer> = match args.system {
        OldSystem::Redis => Box::new(redis::OldRedis::read(address, prefixes)?),
        OldSystem::Etcd => Box::new(etcd::OldEtcd::read(address, prefixes)?),
        OldSystem::ZooKeeper => Box::new(zookeeper::OldZooKeeper::read(address, prefixes)?),
    };
    let report = ImportReport::of(&old.contents(now()), &room);
    if args.dry_run || report.is_refused() {
        return Ok(report);
    }
    report.notes.iter().for_each(|note| output.say(note));
    output.say("2/7 watching who uses the names there");
    old.watch(args.watch, output)?;

    output.say("3/7 closing the names at kunci");
    let (begun, closed_at) = (steps.begin()?, now());
    if begun.phase == ImportPhase::Finished {
        return Ok(ImportReport::empty(ImportOutcome::ImportedBefore));
    }
    let paused_at = if is_resumed { read_at } else { closed_at };
    let report = switch(args, output)
        .and_then(|()| {
            output.say("5/7 checking that the old server is quiet");
            wait_until_quiet(&mut *old, args.quiet_for, output)
        })
        .and_then(|()| copy(&old.contents(paused_at), steps, &begun, output))
        .and_then(|report| confirm_quiet(&mut *old).map(|()| report))
        .map_err(|failure| failure.and(UNFINISHED))?;
    output.say(&format!("7/7 opening the names, after {}", shown(since(paused_at))));
    steps.finish(begun.run).map_err(|failure| failure.and("repeat this command, and don't switch back"))?;
    if report.token_floor > 0 {
        output.say(SAVE_BACKUP);
    }
    Ok(ImportReport { outcome: ImportOutcome::Imported, ..report })
}

fn switch(args: &ImportArgs, output: &Output) -> Result<(), Failure> {
    let Some(command) = &args.switch else {
        output.say("4/7 switch the programs' address to kunci, close their old connections, and press Enter");
        return match io::stdin().read_line(&mut String::new()) {
            Ok(1..) => Ok(()),
            _ => Err(refused("standard input has ended: once you have switched, use --switch true")),
        };
    };
    output.say("4/7 switching the programs' address");
    match Command::new("sh").args(["-c", command]).stdout(io::stderr()).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(refused(format!("the command of --switch has failed ({status})"))),
        Err(error) => Err(refused(format!("start the command of --switch: {error}"))),
    }
}

fn copy(
    contents: &old_server::OldContents,
    steps: &ImportSteps,
    begun: &ImportBody,
    output: &Output,
) -> Result<ImportReport, Failure> {
    let report = ImportReport::of(contents, &begun.room);
    if report.is_refused() {
        return Err(refused(format!("since the first read: {}", report.refused.join("; "))));
    }
    output.say("6/7 copying");
    steps.copy(contents, begun, output).map(|()| report)
}
