//! `kunci backup restore`.

use super::file::{self, BackupJson};
use super::salvage::audited_revision;
use crate::exit::{Exit, Failure};
use crate::flags::replication;
use crate::output::{Output, card};
use crate::text::duration::{as_ms, human, parse};
use clap::Args;
use jiff::Timestamp;
use kunci_api::wire::is_best_effort;
use kunci_server::backup::{Backup, RestoreOptions, RestoredCluster, RulesSource, directories_of_old_node};
use kunci_server::config::{ConfigError, Layers, Origin, Setting, Settings};
use kunci_server::node::{check_start_after_restore, make_files_private};
use kunci_types::{CloseFor, ClusterPolicy, NodeId, ReplicationMode, Revision};
use serde::Serialize;
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// What the nodes' old settings and certificates need.
const SETTINGS: &str = "Where expect_data is set, start the others this once with --expect-data=false.\n\
    With TLS, this node keeps its certificate and takes the id in it. Each other node gets the next id, and its certificate must \
    name that: `kunci cert add HOST --id ID` makes another.";
const UNFINISHED_IMPORT: &str = "the backup was saved during an import, whose names stay closed: if that import has finished since, \
    repeating it copies stale locks and counters from the old server, so restore a later backup, or see docs/moving.md";

/// `kunci backup restore`.
#[derive(Debug, Args)]
pub(super) struct RestoreArgs {
    /// The backup.
    file: PathBuf,
    /// The data directory of the new cluster's first node. It must be empty or missing, unless you give --move-old-data.
    #[arg(long, value_name = "DIR", required_unless_present = "config")]
    data: Option<PathBuf>,
    /// That node's settings file, which gives the data directory and the replication mode. The command fails if the node couldn't
    /// start with the files and addresses in it. As for the node, flags and environment variables override the file, and a relative
    /// path starts at the working directory. Run the command as the node's account.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Move the files of the lost cluster's node into a new directory inside the data directory. That node must be stopped.
    /// Fencing tokens then continue above all that its log, its snapshots and its audit log still show. If the node has a later
    /// state of the backup's cluster, the access rules come from that state.
    #[arg(long)]
    move_old_data: bool,
    /// The replication mode of the new cluster, whichever the old one had: quorum or priority. The default is the mode
    /// in the settings of --config, and otherwise quorum.
    #[arg(
        long = "replication", value_parser = replication, value_name = "WORD"
    )]
    replication: Option<ReplicationMode>,
    /// Make every fencing token larger than N too, at most 2^52. Tokens continue at the time in microseconds since 1970, so this is
    /// needed only if that clock is wrong, or if earlier tokens were ahead of it.
    #[arg(long, value_name = "N", value_parser = parse_floor)]
    token_floor: Option<Revision>,
    /// Grant no locks for only this long after the new cluster begins to serve. Give your clients' longest TTL plus their
    /// lock-delay, or 0s if no client holds a lock. The default is the longest time for which the policy lets any client hold a
    /// lock without a renewal, usually 24 hours. If a backup from a data directory shows that an old holder may work longer than
    /// you say, the cluster stays closed that long.
    #[arg(long, value_name = "DURATION", value_parser = parse_close_for)]
    close_for: Option<CloseFor>,
    /// For the backup of a cell: make a lone cluster, which grants every name. Use it only when the other cells are gone for
    /// good, with a --token-floor above their tokens.
    #[arg(long)]
    leave_federation: bool,
    /// Print the result as JSON.
    #[arg(long)]
    pub(super) json: bool,
}

/// The new cluster's first node.
struct FirstNode {
    data: PathBuf,
    replication: ReplicationMode,
    /// Its id, if its settings are known.
    id: Option<NodeId>,
}

impl RestoreArgs {
    fn first_node(&self, output: &Output) -> Result<FirstNode, Failure> {
        if let (Some(data), None) = (&self.data, &self.config) {
            let replication = self.replication.unwrap_or(ReplicationMode::Quorum);
            return Ok(FirstNode { data: data.clone(), replication, id: None });
        }
        let data = self.data.clone().map(|data| (Setting::Data, data.into_os_string()));
        let mode = self.replication.map(|mode| (Setting::Replication, mode.as_str().into()));
        let flags: BTreeMap<_, _> = data.into_iter().chain(mode).collect();
        let layers = Layers::read(flags, self.config.clone(), |name| std::env::var_os(name))
            .map_err(|error| Failure::usage(error.to_string()))?;
        let given = |wanted| {
            let found = layers.iter().find_map(|(setting, given)| given.filter(|_| setting == wanted));
            found.ok_or_else(|| {
                Failure::usage(format!("the settings have no value for {}", Setting::name(wanted)))
            })
        };
        let (data, mode) = (given(Setting::Data)?, given(Setting::Replication)?);
        if self.data.is_none() && (data.origin == Origin::Default || data.text.is_empty()) {
            let text = "the settings file names no data directory: set `data` in it, or give the node's directory with --data";
            return Err(Failure::usage(text));
        }
        if self.data.is_none() && data.text.as_encoded_bytes().starts_with(b"~") {
            let text = format!(
                "the data directory in {} begins with ~, which only a shell expands: write the full path",
                data.origin
            );
            return Err(Failure::usage(text));
        }
        let configured = replication(&mode.text.to_string_lossy())
            .map_err(|why| Failure::usage(format!("replication in {}: {why}", mode.origin)))?;
        let id = check_node_starts(&layers, output)?;
        Ok(FirstNode { data: PathBuf::from(&data.text), replication: configured, id })
    }
}

/// Returns the id that the node will take, if the settings are complete.
fn check_node_starts(layers: &Layers, output: &Output) -> Result<Option<NodeId>, Failure> {
    let refused = |exit, why| {
        Failure::new(exit, format!("nothing was restored, because the node wouldn't start: {why}"))
    };
    let settings = match Settings::check(layers) {
        Ok(settings) => settings,
        Err(why @ ConfigError::BadValue { .. }) => return Err(refused(Exit::Usage, why.to_string())),
        // The node may get what is missing as flags, which this command can't see.
        Err(why) => {
            output.message(&format!(
                "the node doesn't start with these settings alone, so their files weren't checked: {why}"
            ));
            return Ok(None);
        }
    };
    let (id, warnings) = check_start_after_restore(&settings).map_err(|why| refused(Exit::Refused, why))?;
    for warning in warnings {
        output.message(&warning);
    }
    Ok(Some(id))
}

/// Warns if the restored files belong to another account than their directory, as after a restore by root.
fn check_owner(data: &Path, output: &Output) {
    let owner = |path: &Path| path.metadata().map(|found| found.uid());
    if let (Ok(of_directory @ 1..), Ok(of_files)) = (owner(data), owner(&data.join("identity")))
        && of_directory != of_files
    {
        let data = data.display();
        output.message(&format!(
            "{data} belongs to user {of_directory}, who can't read the restored files: before the node starts as that user, run \
             `chown -R {of_directory} {data}`"
        ));
    }
}

/// The answer under `--json`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RestoredJson {
    data: String,
    cluster_id: String,
    #[serde(rename = "agreement")]
    replication: &'static str,
    revision: u64,
    close_ms: u64,
    /// Whether it stays closed beyond `close_ms`, until an operator opens it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    stays_closed: bool,
    /// Whether it has to join its federation again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_cell: bool,
    /// Where the files of the directory's earlier node are.
    #[serde(skip_serializing_if = "Option::is_none")]
    old_data: Option<String>,
    backup: BackupJson,
}

/// Checks the whole backup before it touches the directory.
pub(super) async fn run(args: &RestoreArgs, output: &Output) -> Result<Exit, Failure> {
    let FirstNode { data, replication, id } = args.first_node(output)?;
    let (backup, json) = file::read(&args.file, &args.file, output)?;
    make_files_private();
    let audited = directories_of_old_node(&data).iter().filter_map(|old| audited_revision(old)).max();
    let options = RestoreOptions {
        token_floor: args.token_floor,
        close_for: args.close_for,
        replication,
        leaves_federation: args.leave_federation,
        moves_old_data: args.move_old_data,
        audited_revision: audited.unwrap_or(0),
    };
    let restored = backup.restore(&data, options).await;
    let restored = restored.map_err(|error| Failure::new(Exit::Refused, error.to_string()))?;
    check_owner(&data, output);
    if args.data.is_none()
        && data.is_relative()
        && let Ok(full) = std::path::absolute(&data)
    {
        output.message(&format!(
            "the data is in {}: the node finds it only if it starts in this working directory",
            full.display()
        ));
    }
    report_limits(args, &backup, &restored, output);
    let body = RestoredJson {
        data: data.display().to_string(),
        cluster_id: restored.cluster_id.to_string(),
        replication: replication.as_str(),
        revision: restored.revision.get(),
        close_ms: restored.close_for.as_ms(),
        stays_closed: backup.stays_closed(),
        is_cell: restored.is_cell,
        old_data: Some(restored.old_data(&data))
            .filter(|old| old.exists())
            .map(|old| old.display().to_string()),
        backup: json,
    };
    output.answer(&body, |body| human_form(body, id.map_or(1, NodeId::get)))?;
    Ok(Exit::Done)
}

/// Says where the closure or the restored numbers may not protect what the operator expects.
fn report_limits(args: &RestoreArgs, backup: &Backup, restored: &RestoredCluster, output: &Output) {
    let contents = backup.contents();
    if args.close_for.is_some_and(|chosen| chosen.as_ms() < restored.close_for.as_ms()) {
        output.message(&format!(
            "closed for {}, which is longer than --close-for: the backup shows that an old holder may work for so long",
            human(restored.close_for.as_ms())
        ));
    }
    match restored.access_rules {
        RulesSource::OldNode => {
            output.message("the access rules had changed after the backup, so they are those of the old data directory");
        }
        RulesSource::Backup if contents.callers > 0 => output.message(
            "the access rules are those of the backup, since no data directory here knows later ones: repeat each removal of an \
             access token or a right that came after the backup",
        ),
        RulesSource::Backup | RulesSource::Both => {}
    }
    if contents.keys > 0 {
        output.message(
            "keys with a TTL aren't restored, even if they are counters; the numbers in hashes and sorted sets go on from the backup, \
             so those that were given out after it repeat",
        );
    }
    if backup.table.znode_count() > 0 {
        output.message("a znode that isn't ephemeral can be created at once, also if it is used as a lock");
    }
    if backup.table.unfinished_imports().next().is_some() {
        output.message(UNFINISHED_IMPORT);
    }
}

fn human_form(body: &RestoredJson, node_id: u64) -> String {
    let since = if body.is_cell { "join" } else { "start" };
    let closed = match (body.stays_closed, ends_at(body.close_ms)) {
        (true, _) => "without an end, as the cluster of the backup was".to_owned(),
        (false, at) => format!("for {} from its {since}, so at least until {at}", human(body.close_ms)),
    };
    let is_closed = body.close_ms > 0 || body.stays_closed;
    let open = if body.is_cell { "kunci open --all --cell NAME" } else { "kunci open --all" };
    let fields = [
        ("cluster", Some(body.cluster_id.clone())),
        ("tokens", Some(format!("above {}", body.revision))),
        ("closed", is_closed.then_some(closed)),
        (
            "sooner",
            is_closed.then(|| format!("once no old holder can still work, `{open}` ends the closure")),
        ),
        ("old data", body.old_data.clone()),
    ];
    let next = match is_best_effort(body.replication) {
        true => {
            "Start one node of --peers with this directory. Then start the others with empty directories: they join by \
             themselves\nIf a priority cluster was restored since this backup, check that `tokens` is above that cluster's; otherwise \
             restore again with --token-floor."
        }
        false => {
            "Start the node with this directory. If it had other members, give it and them --wait-for-cluster, start them with empty \
             directories, and add each: kunci cluster add"
        }
    };
    let rejoin = match body.is_cell {
        true => {
            "\nIf no cell has survived, and a cell was restored since this backup, check that `tokens` is above those of that \
             restore; otherwise restore again with --token-floor.\n\
             It is a cell, and grants nothing yet. Stop the lost cell's nodes for good, then run at another cell:\n  \
             kunci cells join NAME ADDRESS --replace"
        }
        false => "\nBefore you start it, stop the lost cluster's nodes for good: they could go on granting.",
    };
    format!(
        "{}\n{}\n{next}\n{SETTINGS}{rejoin}",
        body.backup.card("is restored"),
        card(&format!("{} is node {node_id} of a new cluster", body.data), &fields),
    )
}

/// The time that is `ms` from now, in UTC.
fn ends_at(ms: u64) -> String {
    let at =
        Timestamp::try_from(kunci_process::wall_now() + Duration::from_millis(ms)).unwrap_or(Timestamp::MAX);
    at.strftime("%Y-%m-%d %H:%M:%S UTC").to_string()
}

fn parse_floor(text: &str) -> Result<Revision, String> {
    let floor = text.parse().ok().and_then(Revision::new).filter(|floor| *floor <= Revision::FLOOR_MAX);
    floor.ok_or_else(|| format!("expected a number from 0 to {}", Revision::FLOOR_MAX))
}

fn parse_close_for(text: &str) -> Result<CloseFor, String> {
    let close_for = CloseFor::from_ms(as_ms(parse(text).map_err(|error| error.to_string())?));
    if close_for.as_ms() > 0 {
        ClusterPolicy::check_closure(close_for).map_err(|error| error.to_string())?;
    }
    Ok(close_for)
}
