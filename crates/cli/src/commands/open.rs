//! `kunci open`: ends the closures (maintenance blocks) of exactly the named resource or prefix, not wider or narrower ones.

mod delayed;

use super::close::derived_id;
use super::closures::{AllClosures, OF_ONE_CELL, is_of_one_cell};
use crate::cluster::federation::check_confirmed;
use crate::cluster::trouble::explain_delay;
use crate::exit::{CODES, Exit, Failure};
use crate::flags::{AskArgs, ClosureScopeArgs, RetryArgs};
use crate::output::{Output, quoted};
use crate::text::kinds;
use clap::Args;
use delayed::{DelayedNames, held_in_backup};
use kunci_api::wire::{ClosureBody, access_scope};
use kunci_client::Error;
use kunci_client::unstable::wire::Calls;
use kunci_types::{ClosureId, ResourceScope};
use serde::Serialize;

const ABOUT: &str = "\
The command ends the closures of exactly this resource or prefix, and lists other closures that
still overlap it. For example, opening orders/42 doesn't end a closure of the prefix orders/. You
need the right `force`.

If a single resource has no closure, opening it lets its job run again, if that is done or has used
its attempts. So the end of maintenance repeats no job.
The command never ends a lock-delay, because the old holder may still write. It lists the
resources that are still done, or that a delay keeps closed.

A restore closes names too. If a resource also has a maintenance block, the first call ends only
that block, and a second call opens the resource. `open --all` ends both at once.

In a federation, only --cell ends what the restore or the loss of a cell has closed. So a deploy
script or a repeated call never opens names whose old holders may still work.

  kunci open orders/ --prefix   after `kunci close orders/ --prefix`
  kunci open --all              after a restore; also opens the locks held in the backup
  kunci open --all --cell eu    the same after the restore of the cell eu
  kunci open nightly-report     let the next start run a job that is done";

/// `kunci open`.
#[derive(Debug, Args)]
#[command(after_help = format!("{ABOUT}\n\n{CODES}"))]
pub(crate) struct OpenArgs {
    #[command(flatten)]
    scope: ClosureScopeArgs,
    /// End only the closure (maintenance block) with this id, and nothing else.
    #[arg(long, value_parser = ClosureId::parse)]
    id: Option<ClosureId>,
    /// In a federation: end what a restore or a loss has closed in this cell, and no maintenance block. First make sure that no
    /// old holder still works.
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    cell: Option<String>,
    #[command(flatten)]
    retry: RetryArgs,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// What the calls of one `kunci open` did together.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct OpenedJson {
    /// Always `true`, as in the server's answer to each call.
    opened: bool,
    /// Whether there was nothing to end.
    already: bool,
    /// Whether the resource is that of a job, which can now run again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    job: bool,
    /// What `--all` has ended.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ended: Vec<CellClosure>,
    /// The resources that were held in a restored backup, and that `--all` has opened.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    opened_resources: Vec<String>,
    /// The closures of restores and losses that were left, because the command may not have been meant for them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    left: Vec<CellClosure>,
    /// The closures that still cover the scope or a part of it.
    still_closed: Vec<ClosureBody>,
    #[serde(flatten)]
    delayed: DelayedNames,
    /// The cells of a federation that may still have the closures.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unconfirmed_cells: Vec<String>,
    /// Why something that this command should end may still be in force.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    not_done: Vec<String>,
}

/// A closure, with the name of its cell if only one has it.
#[derive(Serialize)]
struct CellClosure {
    #[serde(skip_serializing_if = "Option::is_none")]
    cell: Option<String>,
    #[serde(flatten)]
    closure: ClosureBody,
}

impl CellClosure {
    fn name(&self) -> String {
        let place = self.cell.as_ref().map(|cell| format!(" in cell {cell}")).unwrap_or_default();
        format!("the closure of every resource{place} ({})", quoted(&self.closure.reason))
    }

    fn line(&self) -> String {
        let place = self.cell.as_ref().map(|cell| format!("in cell {cell}, ")).unwrap_or_default();
        format!("{place}{}", kinds::closure(&self.closure))
    }
}

/// Ends the closures of the resource or prefix, and lists the other closures that still overlap it.
pub(crate) async fn run(args: &OpenArgs, output: &Output) -> Result<Exit, Failure> {
    let scope = args.scope.read()?;
    let (retry_timeout, calls) = (args.retry.retry_timeout, args.ask.calls(args.retry.retry_timeout)?);
    let opened = async {
        match &args.cell {
            Some(cell) => open_in_cell(&calls, cell, &scope, args.id.as_ref()).await,
            None => open(&calls, &scope, args.id.as_ref()).await.map(Some),
        }
    };
    let Some(body) = explain_delay(&calls, retry_timeout, output, opened).await? else {
        return Err(Failure::new(Exit::Refused, "this cluster belongs to no federation: leave --cell out"));
    };
    output.answer(&body, |body| human_form(&scope, body))?;
    check_confirmed(&body.unconfirmed_cells)?;
    if !body.not_done.is_empty() {
        let text = format!("{scope} may still be closed: {}; repeat the command", body.not_done.join("; "));
        return Err(Failure::new(Exit::Unknown, text).without_body());
    }
    let names_delay =
        !matches!(&scope, ResourceScope::Prefix(prefix) if !prefix.is_empty()) && args.id.is_none();
    if calls.is_in_federation()
        && body.already
        && (!body.left.is_empty() || (names_delay && body.delayed.has_restored()))
    {
        let text = format!(
            "nothing was opened: the restore or the loss of a cell keeps {scope} closed, and only --cell ends that"
        );
        return Err(Failure::new(Exit::Refused, text).without_body());
    }
    Ok(Exit::Done)
}

/// Ends what a restore or a loss has closed in one cell, and asks no other cell. `None` outside a federation.
async fn open_in_cell(
    calls: &Calls,
    cell: &str,
    scope: &ResourceScope,
    only: Option<&ClosureId>,
) -> Result<Option<OpenedJson>, Error> {
    let calls = &calls.in_cell(cell);
    let closures = calls.closures().await?.closures;
    if !calls.is_in_federation() {
        return Ok(None);
    }
    let mut body = OpenedJson { opened: true, already: true, ..OpenedJson::default() };
    let is_all = *scope == ResourceScope::everything() && only.is_none();
    for closure in closures {
        let Some(closed) = scope_of(&closure) else { continue };
        if is_of_one_cell(&closure) && closed == *scope && only.is_none_or(|id| id.as_str() == closure.id) {
            body.already &= calls.open(&closure.id).await?.body.already;
            body.ended.extend(is_all.then(|| CellClosure { cell: Some(cell.to_owned()), closure }));
        } else if closed.overlaps(scope) {
            body.still_closed.push(closure);
        }
    }
    if let (ResourceScope::Resource(resource), None) = (scope, only)
        && DelayedNames::find(calls, scope).await.has_restored()
    {
        body.already &= calls.open_resource(resource).await?.already;
    }
    body.delayed = DelayedNames::find(calls, scope).await;
    if is_all {
        body.open_restored(calls).await?;
    }
    Ok(Some(body))
}

impl OpenedJson {
    /// Opens the listed resources that were held in a restored backup.
    async fn open_restored(&mut self, calls: &Calls) -> Result<(), Error> {
        self.opened_resources = self.delayed.open_restored(calls).await?;
        self.already &= self.opened_resources.is_empty();
        let unlisted = |why| format!("what was held in a backup couldn't be listed ({why})");
        self.not_done.extend(self.delayed.not_listed.iter().map(unlisted));
        Ok(())
    }
}

async fn open(calls: &Calls, scope: &ResourceScope, only: Option<&ClosureId>) -> Result<OpenedJson, Error> {
    let all = AllClosures::read(calls).await?;
    let is_all = *scope == ResourceScope::everything() && only.is_none();
    // The closures that only one cell has are those of prefixes.
    let mut not_done = if matches!(scope, ResourceScope::Prefix(_)) { all.unread } else { Vec::new() };
    not_done.extend((is_all && all.is_of_one_cell).then(|| OF_ONE_CELL.to_owned()));
    let shared = all.shared.closures.into_iter().map(|closure| (None, closure));
    let closures: Vec<_> =
        shared.chain(all.own.into_iter().map(|(cell, closure)| (Some(cell), closure))).collect();
    // A caller may close a resource that it may not read. That closure isn't listed, so its expected id is ended too.
    let expected = only.map_or_else(|| derived_id(scope), ClosureId::to_string);
    let mut ids =
        Vec::from_iter(closures.iter().all(|(_, closure)| closure.id != expected).then_some(expected));
    // Whoever ends a maintenance block, such as a deploy script, may not know of a recovery. In a federation, a call is also repeated
    // long after its block has ended, when a lost cell is back. But on a lone cluster, scripts count on `open --all` to end both.
    let is_block =
        |closure: &ClosureBody| !is_of_one_cell(closure) && scope_of(closure).as_ref() == Some(scope);
    let spares_restores = calls.is_in_federation()
        || (only.is_none() && !is_all && closures.iter().any(|(_, closure)| is_block(closure)));
    let (mut still_closed, mut ended, mut left) = (Vec::new(), Vec::new(), Vec::new());
    for (cell, closure) in closures {
        let Some(closed) = scope_of(&closure) else { continue };
        let is_named = closed == *scope && only.is_none_or(|id| id.as_str() == closure.id);
        if is_named && spares_restores && is_of_one_cell(&closure) {
            left.push(CellClosure { cell, closure });
        } else if is_named {
            ids.push(closure.id.clone());
            ended.extend(is_all.then_some(CellClosure { cell, closure }));
        } else if closed.overlaps(scope) {
            still_closed.push(closure);
        }
    }
    let (mut already, mut job, mut unconfirmed_cells) = (true, false, Vec::new());
    for id in &ids {
        let opened = calls.open(id).await?;
        already &= opened.body.already;
        // A cell that confirms a change has the earlier ones too.
        unconfirmed_cells = opened.unconfirmed_cells;
    }
    // A call that has ended a closure was meant for that, and not for a job that is done.
    if let (ResourceScope::Resource(resource), None, true) = (scope, only, already)
        && !(spares_restores && DelayedNames::find(calls, scope).await.has_restored())
    {
        let opened = calls.open_resource(resource).await?;
        (already, job) = (opened.already, opened.job);
    }
    let delayed = DelayedNames::find(calls, scope).await;
    let mut body = OpenedJson {
        opened: true,
        already,
        job,
        ended,
        opened_resources: Vec::new(),
        left,
        still_closed,
        delayed,
        unconfirmed_cells,
        not_done,
    };
    if is_all && !spares_restores {
        body.open_restored(calls).await?;
    }
    Ok(body)
}

fn scope_of(closure: &ClosureBody) -> Option<ResourceScope> {
    access_scope(closure.prefix.as_deref(), closure.resource.as_deref()).ok()
}

fn human_form(scope: &ResourceScope, body: &OpenedJson) -> String {
    let job = if body.job { "; the job can run again" } else { "" };
    let done = format!("{scope}: {}{job}", if body.already { "nothing to open" } else { "opened" });
    let ended = body.ended.iter().map(CellClosure::name).chain(held_in_backup(&body.opened_resources));
    let done = ended.fold(done, |text, line| format!("{text}\n  ended {line}"));
    let left = body.left.iter().map(|one| {
        let cell = one.cell.as_deref().unwrap_or("NAME");
        format!(
            "{}: when no holder of the lost cluster can still be working, add `--cell {cell}` to end that",
            one.line()
        )
    });
    let rest = left.chain(body.still_closed.iter().map(kinds::closure)).chain(body.delayed.lines());
    rest.fold(done, |text, line| format!("{text}\n  but {line}"))
}
