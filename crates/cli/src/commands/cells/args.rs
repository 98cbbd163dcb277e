//! The arguments of `kunci cells`.

use crate::exit::CODES;
use crate::flags::{AskArgs, RetryArgs};
use crate::text::duration::parse_positive;
use clap::{Args, Subcommand};
use kunci_types::SlotRange;
use std::path::PathBuf;
use std::time::Duration;

const ABOUT: &str = "\
A federation divides resources among several quorum clusters, called cells. Each resource belongs
to one cell, but kunci's own clients can use the address of any cell. The first cell is the root,
which owns every namespace that you haven't placed elsewhere. See docs/cells.md.

  kunci cells                      the cells, what they own, and the moves under way
  kunci cells join eu eu1:7400     add the new, empty cluster at that address
  kunci cells assign billing eu    billing/… lives in the cell eu
  kunci cells spread orders        orders/… is divided among all cells
  kunci cells move billing root    move a namespace that is in use
  kunci cells remove eu            move all that eu has to the root, and remove it
  kunci cells remove eu --lost     go on without eu, which is lost and has no backup";

/// `kunci cells`.
#[derive(Debug, Args)]
#[command(after_help = format!("{ABOUT}\n\n{CODES}"), args_conflicts_with_subcommands = true)]
pub(crate) struct CellsArgs {
    #[command(subcommand)]
    pub(super) command: Option<CellsCommand>,
    #[command(flatten)]
    ask: AskArgs,
}

#[derive(Debug, Subcommand)]
pub(super) enum CellsCommand {
    /// Show the cells, what they own, and the moves under way. This is the default.
    #[command(after_help = CODES)]
    List(AskArgs),
    /// Add a new, empty cluster as a cell, and wait until it serves.
    ///
    /// Give --endpoints an address of the federation. At the first join, give it the existing cluster, which becomes
    /// the root. The root's policy and access rules replace those of the new cell. If the command is interrupted, run
    /// it again to continue.
    ///
    /// Example: `kunci cells join eu eu1:7400 --endpoints db1:7400`
    #[command(after_help = CODES)]
    Join(JoinCellArgs),
    /// Place a namespace in a cell. If one of its locks is held, use `kunci cells move` instead.
    #[command(after_help = CODES)]
    Assign {
        #[command(flatten)]
        common: NamespaceArgs,
        /// The name of the cell.
        cell: String,
    },
    /// Divide a namespace equally among cells, by a hash of each name.
    ///
    /// The hash puts each name into one of 1024 slots, and each cell gets a range of slots. Only the part before the
    /// second / is hashed, so orders/42 and orders/42/items stay together. Slots that change their cell move as in
    /// `kunci cells move`.
    ///
    /// Example: `kunci cells spread orders eu us`
    #[command(after_help = CODES)]
    Spread {
        #[command(flatten)]
        common: NamespaceArgs,
        /// The cells. The first cell gets the lowest slots. Default: all cells.
        #[arg(value_name = "CELL")]
        cells: Vec<String>,
        /// Change nothing, and print what would move and what can't be moved.
        #[arg(long)]
        dry_run: bool,
    },
    /// Move a namespace, or some of its slots, to another cell.
    ///
    /// The namespace's locks, waiters, keys and persistent znodes move too, and its requests pause briefly. The command
    /// first prints what can't be moved, such as ephemeral znodes. Ctrl-C doesn't stop the move; `kunci cells abort`
    /// does. The exit code is 1 if the move was aborted.
    ///
    /// Example: `kunci cells move orders eu --slots 0-511`
    #[command(after_help = CODES)]
    Move {
        #[command(flatten)]
        common: NamespaceArgs,
        /// The cell to move the namespace to.
        cell: String,
        /// The slots to move. A hash puts each name of the namespace into one of 1024 slots.
        #[arg(long, default_value = "0-1023", value_parser = slots, value_name = "FIRST-LAST")]
        slots: SlotRange,
        /// Change nothing, and print what would move and what can't be moved.
        #[arg(long)]
        dry_run: bool,
    },
    /// Abort the moves of a namespace, so that its old cell grants again.
    ///
    /// Once the old cell has given the names up (the move is sealed), an abort works only while the target cell
    /// answers. The exit code is 1 if the target has already taken over.
    #[command(after_help = CODES)]
    Abort(NamespaceArgs),
    /// Move all names of a cell to another cell, and remove the cell permanently.
    ///
    /// Libraries renew a lock through the cell that granted it, so the command also waits until those locks are
    /// released. Afterwards you can stop the cell's nodes. If the command is interrupted, run it again to continue.
    #[command(after_help = CODES)]
    Remove(RemoveCellArgs),
}

/// `kunci cells remove`.
#[derive(Debug, Args)]
pub(super) struct RemoveCellArgs {
    /// The name of the cell.
    pub(super) name: String,
    /// The cell that gets the removed cell's namespaces. Default: the root.
    #[arg(long, value_name = "CELL")]
    pub(super) to: Option<String>,
    /// Don't wait until the locks that the cell granted are released. Their holders may lose them when the cell's nodes
    /// stop.
    #[arg(long)]
    pub(super) ignore_holders: bool,
    /// Give up a cell that is permanently lost and has no backup. Stop its nodes first. The cell's locks, counters and
    /// znodes are lost. The root gets the cell's names, and keeps them closed until you run `kunci open`. This can't be
    /// undone.
    #[arg(long, conflicts_with_all = ["to", "ignore_holders"])]
    pub(super) lost: bool,
    /// With --lost: how long to wait until all other cells have agreed.
    #[arg(long, default_value = "30s", value_parser = parse_positive, value_name = "DURATION", requires = "lost")]
    pub(super) within: Duration,
    #[command(flatten)]
    pub(super) retry: RetryArgs,
    #[command(flatten)]
    pub(super) ask: AskArgs,
}

/// The arguments of every command about the moves of one namespace.
#[derive(Debug, Args)]
pub(super) struct NamespaceArgs {
    /// The namespace: the part of a resource name before its first /, such as orders. Write / for the names that begin
    /// with /.
    #[arg(value_parser = namespace)]
    pub(super) namespace: String,
    /// Don't wait until the change is complete; `kunci cells` shows the progress.
    #[arg(long)]
    pub(super) no_wait: bool,
    #[command(flatten)]
    pub(super) retry: RetryArgs,
    #[command(flatten)]
    pub(super) ask: AskArgs,
}

/// `kunci cells join`.
#[derive(Debug, Args)]
pub(super) struct JoinCellArgs {
    /// The name of the new cell: 1 to 32 lower-case letters, digits and dashes.
    pub(super) name: String,
    /// Where the new cluster serves clients: host:port,… of its nodes.
    pub(super) address: String,
    /// The name that the root gets at the first join. Default: root.
    #[arg(long, value_name = "NAME")]
    pub(super) root_name: Option<String>,
    /// Replace the lost cell NAME with the cluster at ADDRESS, which was restored from that cell's backup. Make sure
    /// that the old nodes never run again, because they would grant the same locks. If the root is lost, give
    /// --endpoints another cell.
    #[arg(long)]
    pub(super) replace: bool,
    /// With --replace: the lost cell has no backup, and the cluster is new and empty. The cell's locks, counters and znodes are lost,
    /// and all its names stay closed until `kunci open` opens them.
    #[arg(long, requires = "replace")]
    pub(super) without_backup: bool,
    /// With --replace: continue although the backup is outdated. There are two cases. (1) The lost cluster was itself
    /// restored from a later backup, so counters may repeat numbers. (2) The cells require authentication and the
    /// root's backup doesn't, so all cells will serve every client.
    #[arg(long, requires = "replace", conflicts_with = "without_backup")]
    pub(super) accept_outdated_backup: bool,
    /// The file with an access token for the new cluster, if your token for the federation isn't valid there.
    #[arg(long, value_name = "FILE")]
    pub(super) cell_access_token_file: Option<PathBuf>,
    /// How long to wait until the cell serves.
    #[arg(long, default_value = "1m", value_parser = parse_positive, value_name = "DURATION")]
    pub(super) within: Duration,
    #[command(flatten)]
    pub(super) retry: RetryArgs,
    #[command(flatten)]
    pub(super) ask: AskArgs,
}

impl CellsArgs {
    /// Which federation is asked, and the form of the answer.
    pub(crate) fn ask(&self) -> &AskArgs {
        match &self.command {
            None => &self.ask,
            Some(CellsCommand::List(ask)) => ask,
            Some(CellsCommand::Join(args)) => &args.ask,
            Some(CellsCommand::Remove(args)) => &args.ask,
            Some(
                CellsCommand::Assign { common, .. }
                | CellsCommand::Spread { common, .. }
                | CellsCommand::Move { common, .. }
                | CellsCommand::Abort(common),
            ) => &common.ask,
        }
    }
}

fn namespace(text: &str) -> Result<String, String> {
    match text.split_once('/') {
        // An unset shell variable must not move the names that begin with `/`.
        None if text.is_empty() => Err("expected a namespace, such as `orders`".to_owned()),
        Some(("", "")) => Ok(String::new()),
        Some(("", _)) => {
            Err("all names that begin with / are in one namespace: expected only `/`".to_owned())
        }
        Some((first, _)) => {
            Err(format!("expected only the part of a name before its first /, here `{first}`"))
        }
        None => Ok(text.to_owned()),
    }
}

fn slots(text: &str) -> Result<SlotRange, String> {
    SlotRange::parse(text).ok_or_else(|| format!("expected a range within {}, such as 0-511", SlotRange::ALL))
}
