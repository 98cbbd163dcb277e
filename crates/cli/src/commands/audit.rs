//! `kunci audit`: prints records from the audit logs of a cluster, or from the files of one node, running or not.

mod cluster;
mod follow;
mod held;
mod merge;
mod node_log;
mod show;

use crate::exit::{Exit, Failure};
use crate::flags::EndpointsArgs;
use crate::output::{Form, Output};
use crate::text::duration;
use clap::Args;
use clap::builder::{NonEmptyStringValueParser, PossibleValuesParser};
use kunci_server::audit::{
    Backward, Doubt, Forward, HeldAt, LineSieve, SearchFilter, files_of, now_ms, time_ms,
};
use kunci_server::config::{GivenValue, Setting};
use kunci_types::SessionId;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

const DATA_DEFAULT: &str = "./kunci-data";

/// The arguments of a search, which `--held` doesn't take. `--at` names them too, because clap doesn't ask for a required argument
/// that conflicts with a given one.
const SEARCH_ARGS: [&str; 12] = [
    "resource", "prefix", "owner", "caller", "address", "kind", "token", "session", "from", "to", "last",
    "follow",
];

/// `kunci audit`.
#[derive(Debug, Args)]
#[command(after_help = "\
Times are in UTC unless they say otherwise: 2026-11-30T03:12, 2026-11-30T03:12:00Z, 2026-11-30T04:12:00+01:00; or how long \
ago, such as 10m.

  kunci audit --held orders/42 --at 2026-11-30T03:12    who held it then
  kunci audit orders/42 --last 20                       what happened to it, the last 20 records
  kunci audit --prefix orders/ --kind denied --follow   who is denied what, as it happens

It asks every node of every cell, and needs the rights `audit` and `monitor`. If one can't be read, it prints what the others \
have, and exits with 69. With --data or --dir it reads one node's \
files instead. Without the flag --endpoints, it also does that if KUNCI_DATA or KUNCI_AUDIT_DIR is set, or if ./kunci-data has an \
audit log and KUNCI_ENDPOINTS isn't set.")]
pub(crate) struct AuditArgs {
    /// Only records of this resource.
    resource: Option<String>,
    /// Read the files in this data directory, even while its node is down. Environment: KUNCI_DATA
    #[arg(long, value_name = "DIR", conflicts_with = "endpoints")]
    data: Option<PathBuf>,
    /// The directory of the audit log, if it isn't the data directory. Environment: KUNCI_AUDIT_DIR
    #[arg(long = "dir", value_name = "DIR", conflicts_with = "endpoints")]
    directory: Option<PathBuf>,
    /// Only records of resources whose name begins with this.
    #[arg(long, value_name = "PREFIX", allow_hyphen_values = true, conflicts_with = "resource")]
    prefix: Option<String>,
    /// Only records of this owner.
    #[arg(long, value_name = "OWNER", allow_hyphen_values = true)]
    owner: Option<String>,
    /// Only records of this authenticated caller, which the text of a record names after "by".
    #[arg(long, value_name = "NAME", allow_hyphen_values = true, value_parser = NonEmptyStringValueParser::new())]
    caller: Option<String>,
    /// Only records of clients at this IP address, such as 10.0.0.5.
    #[arg(long, value_name = "IP", value_parser = ip_address)]
    address: Option<IpAddr>,
    /// Only records of this kind, such as granted, released, expired, forced, transferred, closed, denied, session_ended;
    /// may be repeated.
    #[arg(long, value_name = "KIND", value_parser = PossibleValuesParser::new(kunci_api::wire::audit_kinds()), hide_possible_values = true)]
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
    #[arg(long, value_name = "RESOURCE", allow_hyphen_values = true, conflicts_with_all = SEARCH_ARGS)]
    held: Option<String>,
    /// The time for --held, which can't be in the future. Default: now.
    #[arg(long, value_name = "TIME", value_parser = past_time, requires = "held", conflicts_with_all = SEARCH_ARGS)]
    at: Option<u64>,
    /// Print the records as JSON, one a line.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    cluster: EndpointsArgs,
}

impl AuditArgs {
    /// Whether `--json` was given.
    pub(crate) fn form(&self) -> Form {
        if self.json { Form::Json } else { Form::Human }
    }

    /// The directory of the files to read; `None` if the cluster is to be asked.
    fn directory(&self, output: &Output) -> Option<PathBuf> {
        if self.directory.is_some() || self.cluster.has_flag() {
            return self.directory.clone();
        }
        let variable = |setting| {
            GivenValue::from_environment(setting, |name| std::env::var_os(name))
                .map(|given| PathBuf::from(given.text))
        };
        let named = variable(Setting::AuditDirectory).or(self.data.clone()).or(variable(Setting::Data));
        let has_default = || {
            !EndpointsArgs::has_variable()
                && files_of(DATA_DEFAULT.as_ref()).is_ok_and(|files| !files.is_empty())
        };
        let directory = named.or_else(|| has_default().then(|| DATA_DEFAULT.into()));
        // One node's files may lack records, so a user who gave no flag has to learn that the cluster isn't asked.
        if let (Some(directory), None) = (&directory, &self.data) {
            output.message(&format!(
                "reading the files in {}; --endpoints asks a cluster",
                directory.display()
            ));
        }
        directory
    }

    fn sought(&self) -> SearchFilter {
        SearchFilter {
            resource: self.resource.clone().or_else(|| self.held.clone()),
            prefix: self.prefix.clone(),
            owner: self.owner.clone(),
            caller: self.caller.clone(),
            address: self.address,
            kinds: self.kind.clone(),
            token: self.token,
            session: self.session,
            from_ms: self.from,
            to_ms: self.to,
        }
    }
}

fn ip_address(text: &str) -> Result<IpAddr, String> {
    text.parse()
        .map_err(|_| "expected an IP address without a port, such as 10.0.0.5 or 2001:db8::1".to_owned())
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
pub(crate) async fn run(args: &AuditArgs, output: &Output) -> Result<Exit, Failure> {
    match args.directory(output) {
        Some(directory) => read_files(args, &directory, output),
        None => cluster::run(args, output).await,
    }
}

fn read_files(args: &AuditArgs, directory: &Path, output: &Output) -> Result<Exit, Failure> {
    let places = files_of(directory).map_err(|error| unreadable(directory, &error))?;
    if places.is_empty() {
        let text = format!(
            "there is no audit log in {}: name the data directory of a node with --data, or the directory of its audit log with \
             --dir",
            directory.display()
        );
        return Err(Failure::usage(text));
    }
    let failed = |error: io::Error| unreadable(directory, &error);
    if let Some(resource) = &args.held {
        let at_ms = args.at.unwrap_or_else(now_ms);
        let newest = held::newest_replicated(&places).map_err(failed)?;
        let mut found = HeldAt { newest, ..HeldAt::find(&places, resource, at_ms).map_err(failed)? };
        if found.newest.as_deref().and_then(time_ms).is_none_or(|newest| newest < at_ms) {
            found.doubts.push(Doubt::EndsEarlier);
        }
        return held::print(resource, &found, output).map(|()| Exit::Done);
    }
    let sought = args.sought();
    let sieve = LineSieve::of(&sought);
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
                if sieve.passes(line) {
                    records.extend(sought.read(line));
                }
                lines.skip_unsought(&sieve);
            }
            for record in records.iter().rev() {
                show::record(record, output)?;
            }
        }
        None => {
            for line in Forward::open(&places).through(sieve.clone()) {
                if let Some(record) = sought.read(&line.map_err(failed)?) {
                    show::record(&record, output)?;
                }
            }
        }
    }
    if let Some(following) = &mut following {
        following.run(|line| match sieve.passes(line).then(|| sought.read(line)).flatten() {
            Some(record) => show::record(&record, output),
            None => Ok(()),
        })?;
    }
    Ok(Exit::Done)
}

fn unreadable(directory: &Path, error: &io::Error) -> Failure {
    Failure::new(Exit::Refused, format!("read the audit log in {}: {error}", directory.display()))
}
