//! `kunci top`: shows the cluster and its locks live on a terminal, or prints them once for a pipe.

mod args;
mod ask;
mod clean;
mod draw;
mod json;
mod keys;
mod live;
mod model;
mod numbers;
mod plain;
mod responses;
mod words;

pub(crate) use args::TopArgs;

use crate::cluster::target::{ENDPOINTS, Target};
use crate::exit::{CHECK, Exit, Failure};
use crate::output::{Form, Output};
use ask::{Clients, LockQuery};
use kunci_process::boot_now;
use model::{Model, TopUpdate};
use std::io::IsTerminal as _;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// The time between the two samples of `--once`, from which rates are computed.
const BETWEEN: Duration = Duration::from_secs(1);

/// Shows the cluster until the user quits.
pub(crate) async fn run(args: &TopArgs, output: &Output) -> Result<Exit, Failure> {
    let target = Target::find(args.endpoints.as_deref(), std::env::var(ENDPOINTS).ok().as_deref())?;
    let target = target.with(&args.security);
    let model = Model::new(&target.urls(), args.prefix.as_deref().unwrap_or_default(), args.every);
    let is_dumb = std::env::var_os("TERM").is_none_or(|term| term.is_empty() || term == "dumb");
    // Keys would then come from /dev/tty, which macOS can't poll.
    let lacks_keys = cfg!(target_os = "macos") && !std::io::stdin().is_terminal();
    if args.once || args.json || is_dumb || lacks_keys || !std::io::stdout().is_terminal() {
        return once(model, &target, output).await;
    }
    live::run(model, target, args.every).await
}

/// Takes two samples, a second apart, and prints one screen.
async fn once(mut model: Model, target: &Target, output: &Output) -> Result<Exit, Failure> {
    // The first answers name the other members.
    look(&mut model, target, &[]).await;
    look(&mut model, target, &[]).await;
    sleep(BETWEEN).await;
    // The other answers would grow old while a node hangs.
    let dead = model.dead();
    look(&mut model, target, &dead).await;
    let now = boot_now();
    let wanted = wanted(&model, None);
    let mut unread = None;
    for (asked_at, news) in ask::locks_once(&mut Clients::like(target), &wanted).await {
        if let TopUpdate::Locks { response: Err(why), .. }
        | TopUpdate::Hot(Err(why))
        | TopUpdate::Expiring(Err(why))
        | TopUpdate::Closures(Err(why)) = &news
        {
            unread.get_or_insert_with(|| why.clone());
        }
        model.take(asked_at, boot_now(), news);
    }
    match output.form() {
        Form::Human => output.line(&plain::text(&model, boot_now()))?,
        Form::Json => output.answer(&json::screen(&model, boot_now()), |_| String::new())?,
    }
    match (model.view(now), unread) {
        (Some(_), None) => Ok(Exit::Done),
        (Some(_), Some(why)) => {
            Err(Failure::new(Exit::Unavailable, format!("not all lists of locks could be read: {why}"))
                .without_body())
        }
        (None, _) => {
            let why = model.rows(now).into_iter().find_map(|row| match row.reach {
                model::Reach::No(_, why) => Some(why),
                _ => None,
            });
            let text = format!("no node answers; {}", why.as_deref().unwrap_or(CHECK));
            Err(Failure::new(Exit::Unavailable, text).without_body())
        }
    }
}

/// Asks every known node once, all at the same time, except those in `skipped`.
async fn look(model: &mut Model, target: &Target, skipped: &[String]) {
    let mut asking = JoinSet::new();
    for url in model.urls().into_iter().filter(|url| !skipped.contains(url)) {
        let mut clients = Clients::like(target);
        asking.spawn(async move { ask::node_once(&mut clients, &url).await });
    }
    while let Some(learned) = asking.join_next().await {
        if let Ok((asked_at, news)) = learned {
            model.take(asked_at, boot_now(), news);
        }
    }
}

/// What to ask about locks, and which nodes.
fn wanted(model: &Model, opened: Option<String>) -> LockQuery {
    let now = boot_now();
    let revision = model.view(now).map_or(0, |view| view.revision);
    LockQuery { prefix: model.prefix.clone(), opened, ways: model.ways(now), dead: model.dead(), revision }
}
