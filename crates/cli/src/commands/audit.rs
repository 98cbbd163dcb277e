//! `kunci audit`: prints records from the audit log of a node on this machine, running or not. It changes no file.

mod follow;
mod held;
mod show;

use crate::duration;
use crate::exit::{Exit, Failure};
use crate::output::{Form, Output};
use clap::Args;
use clap::builder::PossibleValuesParser;
use kunci_server::audit::{Backward, Forward, SearchFilter, files_of, now_ms, time_ms};
use kunci_server::config::{GivenValue, Setting};
use kunci_types::SessionId;
use std::io;
use std::path::{Path, PathBuf};

/// `kunci audit`.
#[derive(Debug, Args)]
#[command(after_help = "\
Times are in UTC unless they say otherwise: 2026-11-30T03:12, 2026-11-30T03:12:00Z, 2026-11-30T04:12:00+01:00; or how long \
ago, such as 10m.

  kunci audit --held orders/42 --at 2026-11-30T03:12    who held it then
  kunci audit orders/42 --last 20                       what happened to it, the last 20 records
  kunci audit --prefix orders/ --kind denied --follow   who is denied what, as it happens

Of each node the log has the decisions of the whole cluster, and what this node refused by itself: docs/audit.md.")]
pub(crate) struct AuditArgs {
    /// Only records of this resource.
    resource: Option<String>,
    /// The data directory of the node.
    #[arg(long, env = "KUNCI_DATA", default_value = "./kunci-data", value_name = "DIR")]
    data: PathBuf,
    /// The directory of the audit log, if it isn't the data directory. Also: KUNCI_AUDIT_DIR, or its alias KUNCI_AUDIT_FOLDER
    #[arg(long = "dir", visible_alias = "folder", value_name = "DIR")]
    directory: Option<PathBuf>,
    /// Only records of resources whose name begins with this.
    #[arg(long, value_name = "PREFIX", allow_hyphen_values = true, conflicts_with = "resource")]
    prefix: Option<String>,
    /// Only records of this owner.
    #[arg(long, value_name = "OWNER", allow_hyphen_values = true)]
    owner: Option<String>,
    /// Only records of this kind, such as granted, released, expired, forced, transferred, closed, denied, session_ended;
    /// may be repeated.
    #[arg(long, value_name = "KIND", value_parser = PossibleValuesParser::new(kunci_api::audit_kinds()), hide_possible_values = true)]
    kind: Vec<String>,
    /// Only records of the lease with this fencing token.
    #[arg(long, value_name = "N")]
    token: Option<u64>,
    /// Only records of this session and its leases.
    #[arg(long, value_name = "ID", value_parser = super::sessions::session_id)]
    session: Option<SessionId>,
    /// Only records from this time on.
    #[arg(long, value_name = "TIME", value_parser = time)]
    from: Option<u64>,
    /// Only records before this time.
    #[arg(long, value_name = "TIME", value_parser = time)]
    to: Option<u64>,
    /// Only the last N records.
    #[arg(long, value_name = "N")]
    last: Option<usize>,
    /// Keep running, and print new records as they are written.
    #[arg(long, conflicts_with = "to")]
    follow: bool,
    /// Print who held this resource at the time of --at.
    #[arg(
        long, value_name = "RESOURCE", allow_hyphen_values = true,
        conflicts_with_all = ["resource", "prefix", "owner", "kind", "token", "session", "from", "to", "last", "follow"]
    )]
    held: Option<String>,
    /// The time for --held, which can't be in the future. Without it: now.
    #[arg(long, value_name = "TIME", value_parser = past_time, requires = "held")]
    at: Option<u64>,
    /// Print the records as JSON, one a line.
    #[arg(long)]
    json: bool,
}

impl AuditArgs {
    /// Whether `--json` was given.
    pub(crate) fn form(&self) -> Form {
        if self.json { Form::Json } else { Form::Human }
    }

    /// The directory of the audit log: from the flag, else from the environment, else the data directory.
    fn directory(&self) -> Result<PathBuf, Failure> {
        if let Some(directory) = &self.directory {
            return Ok(directory.clone());
        }
        let given = GivenValue::from_environment(Setting::AuditDirectory, |name| std::env::var_os(name));
        let given = given.map_err(|error| Failure::usage(error.to_string()))?;
        Ok(given.map_or_else(|| self.data.clone(), |given| given.text.into()))
    }

    fn sought(&self) -> SearchFilter {
        SearchFilter {
            resource: self.resource.clone(),
            prefix: self.prefix.clone(),
            owner: self.owner.clone(),
            kinds: self.kind.clone(),
            token: self.token,
            session: self.session,
            from_ms: self.from,
            to_ms: self.to,
        }
    }
}

/// Parses a point in time, or a duration before now, as ms since 1970.
fn time(text: &str) -> Result<u64, String> {
    if let Ok(ago) = duration::parse(text) {
        return Ok(now_ms().saturating_sub(duration::as_ms(ago)));
    }
    time_ms(text).ok_or_else(|| {
        format!("found `{text}`, expected a time such as 2026-11-30T03:12:00Z (UTC without a zone), or how long ago, such as 10m")
    })
}

/// A time that isn't in the future.
fn past_time(text: &str) -> Result<u64, String> {
    let (at, now) = (time(text)?, now_ms());
    if at > now {
        return Err(format!("found `{text}`, which is in the future; expected a time up to now"));
    }
    Ok(at)
}

/// Prints the records, or who held a resource.
pub(crate) fn run(args: &AuditArgs, output: &Output) -> Result<Exit, Failure> {
    let directory = &args.directory()?;
    let places = files_of(directory).map_err(|error| unreadable(directory, &error))?;
    if places.is_empty() {
        let text = format!(
            "there is no audit log in {}: name the data directory of a node with --data, or the directory of its audit log with \
             --dir",
            directory.display()
        );
        return Err(Failure::usage(text));
    }
    if let Some(resource) = &args.held {
        return held::run(&places, resource, args.at.unwrap_or_else(now_ms), output)
            .map_err(|error| unreadable(directory, &error))?;
    }
    let sought = args.sought();
    let failed = |error: io::Error| unreadable(directory, &error);
    // The file is opened before the older ones are read, so that no record is missed in between.
    let mut following =
        args.follow.then(|| follow::Following::begin(directory)).transpose().map_err(failed)?;
    let places = following.as_ref().map_or(places.clone(), |following| following.before(&places));
    match args.last {
        Some(last) => {
            let mut records = Vec::new();
            let mut lines = Backward::open(&places).map_err(failed)?;
            while records.len() < last
                && let Some(line) = lines.next().map_err(failed)?
            {
                records.extend(sought.read(line));
            }
            for record in records.iter().rev() {
                show::record(record, output)?;
            }
        }
        None => {
            for line in Forward::open(&places) {
                if let Some(record) = sought.read(&line.map_err(failed)?) {
                    show::record(&record, output)?;
                }
            }
        }
    }
    if let Some(following) = &mut following {
        following.run(|line| match sought.read(line) {
            Some(record) => show::record(&record, output),
            None => Ok(()),
        })?;
    }
    Ok(Exit::Done)
}

fn unreadable(directory: &Path, error: &io::Error) -> Failure {
    Failure::new(Exit::Refused, format!("read the audit log in {}: {error}", directory.display()))
}
