//! The options of `kunci cluster`.

use crate::exit::CODES;
use crate::flags::{AskArgs, RetryArgs};
use crate::text::duration::{parse, parse_positive};
use clap::{ArgGroup, Args, Subcommand};
use kunci_types::NodeId;
use std::path::PathBuf;
use std::time::Duration;

/// What `kunci cluster --help` says after its commands.
const STORY: &str = "\
A cluster of three, each node started as `kunci server --wait-for-cluster …` on its own machine:
  kunci cluster form --endpoints a:7400,b:7400,c:7400 --admin-token-file admin.token
To add a node later, start it in the same way:
  kunci cluster add d:7401 --endpoints a:7400
A new node is a learner, which only copies the log, until it has caught up. Then it becomes a
voter. Only one membership change runs at a time.
Nodes with --replication priority need no `add`, because --peers names the members.
`kunci dev-cluster` does all this on one machine.";

/// `kunci cluster`.
#[derive(Debug, Args)]
#[command(after_help = STORY)]
pub(crate) struct ClusterArgs {
    /// What to do.
    #[command(subcommand)]
    pub(crate) command: ClusterCommand,
}

/// What can be done with a cluster.
#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Show the members, the leader, and every member's errors and alerts. Works without a quorum.
    #[command(after_help = CODES)]
    Status(ClusterStatusArgs),
    /// Form one cluster from all nodes at --endpoints. A repeated run does only what is missing.
    ///
    /// The command changes nothing until every node has answered. If no node belongs to a cluster, the first node forms
    /// one. The other nodes are added in order. A node that has lost its data replaces the member that it was before.
    /// No other member is removed. The nodes of a priority cluster join by themselves, and the command only waits for
    /// them.
    ///
    /// In Kubernetes, the command writes the cluster's id into the config map that `KUNCI_FORMED_CONFIG_MAP` names.
    /// When the chart passes that id back in `KUNCI_FORMED_CLUSTER`, the command forms no new cluster.
    ///
    /// Example: `kunci cluster form --endpoints a:7400,b:7400,c:7400 --admin-token-file admin.token`
    #[command(after_help = CODES)]
    Form(FormArgs),
    /// Bring back members that have lost their data, under new ids.
    ///
    /// If a node with an empty data directory answers at a voter's addresses, the command replaces the voter with that
    /// node. It replaces one voter at a time, and only while the other voters are a quorum; otherwise see
    /// docs/lost-quorum.md. With TLS between members, the node keeps its certificate. You can run this command every
    /// few minutes.
    #[command(after_help = CODES)]
    Repair(ClusterRepairArgs),
    /// Form a new cluster whose only member is the node at --endpoints.
    ///
    /// The node must not belong to a cluster yet.
    #[command(after_help = CODES)]
    Init(InitArgs),
    /// Add a new node to the cluster.
    ///
    /// Start the new node with an empty data directory and --wait-for-cluster first.
    ///
    /// Example: `kunci cluster add db4:7401 --endpoints db1:7400`
    #[command(after_help = CODES)]
    Add(AddArgs),
    /// Add the new node at --endpoints to the cluster of MEMBER.
    ///
    /// The result is the same as with `kunci cluster add`, but you needn't know the new node's peer address.
    ///
    /// Example, for the new node db4: `kunci cluster join db1:7400 --endpoints db4:7400`
    #[command(after_help = CODES)]
    Join(JoinArgs),
    /// Remove a member from the cluster.
    #[command(after_help = CODES)]
    Remove(RemoveArgs),
    /// Replace a member with a new node, in one step once the new node has caught up.
    ///
    /// Example: `kunci cluster replace 3 db4:7401 --endpoints db1:7400`
    #[command(after_help = CODES)]
    Replace(ReplaceArgs),
    /// Transfer leadership to another member.
    #[command(after_help = CODES)]
    Transfer(TransferArgs),
    /// Finish an upgrade by enabling the new release's features. Afterwards no node can be downgraded.
    ///
    /// Until you raise the feature level, the cluster uses only features that the previous release has too. Every
    /// member must answer, and must run a release that supports the new level. See docs/upgrades.md.
    #[command(after_help = CODES)]
    RaiseLevel(RaiseLevelArgs),
}

impl ClusterArgs {
    /// The options that every command has.
    pub(crate) fn ask(&self) -> &AskArgs {
        match &self.command {
            ClusterCommand::Status(args) => &args.ask,
            ClusterCommand::Form(args) => &args.ask,
            ClusterCommand::Repair(args) => &args.ask,
            ClusterCommand::Init(args) => &args.ask,
            ClusterCommand::Add(args) => &args.ask,
            ClusterCommand::Join(args) => &args.ask,
            ClusterCommand::Remove(args) => &args.ask,
            ClusterCommand::Replace(args) => &args.ask,
            ClusterCommand::Transfer(args) => &args.ask,
            ClusterCommand::RaiseLevel(args) => &args.ask,
        }
    }
}

/// `kunci cluster status`.
#[derive(Debug, Args)]
pub(crate) struct ClusterStatusArgs {
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// `kunci cluster form`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("access").required(true))]
pub(crate) struct FormArgs {
    /// The file with the access token of the caller `admin`. A new cluster uses the token in this file. If there is no
    /// token yet, the command creates one and writes it to the file.
    #[arg(long, value_name = "FILE", group = "access")]
    pub(crate) admin_token_file: Option<PathBuf>,
    /// If a new cluster is formed, require no authentication: anybody who can reach its nodes may use it.
    #[arg(long, group = "access")]
    open: bool,
    /// Make every fencing token of a new cluster larger than N. N is at most 2^52. Tokens begin at the clock, so this is
    /// needed only if that is wrong, or if the tokens of a lost cluster were ahead of it.
    #[arg(long, value_name = "N")]
    pub(crate) token_floor: Option<u64>,
    #[command(flatten)]
    pub(crate) times: MemberTimesArgs,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// `kunci cluster repair`.
#[derive(Debug, Args)]
pub(crate) struct ClusterRepairArgs {
    /// How long to wait before a member is replaced, in case its volume comes back. A replaced member can't rejoin with
    /// its old data.
    #[arg(long, default_value = "5m", value_parser = parse, value_name = "DURATION")]
    pub(crate) after: Duration,
    #[command(flatten)]
    pub(crate) times: MemberTimesArgs,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// `kunci cluster init`.
#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// Make every fencing token of the new cluster larger than N. N is at most 2^52. Tokens begin at the clock, so this is
    /// needed only if that is wrong, or if the tokens of a lost cluster were ahead of it.
    #[arg(long, value_name = "N")]
    pub(crate) token_floor: Option<u64>,
    /// Write the first access token to this file instead of printing it. Only the file's owner can read it. If the file
    /// already has a token, the cluster uses that token.
    #[arg(long, value_name = "FILE", conflicts_with = "open")]
    pub(crate) admin_token_file: Option<PathBuf>,
    /// Require no authentication: anybody who can reach the nodes may use the cluster.
    #[arg(long)]
    pub(crate) open: bool,
    #[command(flatten)]
    pub(crate) retry: RetryArgs,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// The time limits of a command that adds members.
#[derive(Debug, Args)]
pub(crate) struct MemberTimesArgs {
    /// How long to wait at most until a new node has caught up and is a full member.
    #[arg(long, default_value = "5m", value_parser = parse_positive, value_name = "DURATION")]
    pub(crate) within: Duration,
    #[command(flatten)]
    pub(crate) retry: RetryArgs,
}

/// Waiting for a new member to become a voter.
#[derive(Debug, Args)]
pub(crate) struct VoterWaitArgs {
    /// Don't wait until the new node is a voter; it becomes one by itself.
    #[arg(long)]
    pub(crate) no_wait: bool,
    #[command(flatten)]
    pub(crate) times: MemberTimesArgs,
}

/// `kunci cluster add`.
#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// Where the members reach the new node: its --peer address, such as db4:7401.
    #[arg(value_name = "PEER")]
    pub(crate) peer: String,
    #[command(flatten)]
    pub(crate) joining: VoterWaitArgs,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// `kunci cluster join`.
#[derive(Debug, Args)]
pub(crate) struct JoinArgs {
    /// The address of any member of the cluster, such as db1:7400; --endpoints is the new node.
    #[arg(value_name = "MEMBER")]
    pub(crate) member: String,
    #[command(flatten)]
    pub(crate) joining: VoterWaitArgs,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// `kunci cluster remove`.
#[derive(Debug, Args)]
pub(crate) struct RemoveArgs {
    /// The member's id, as `kunci cluster status` shows it.
    #[arg(value_name = "ID")]
    pub(crate) node_id: NodeId,
    /// Remove the member even if too few of the remaining voters are known to be up for a quorum. If those voters
    /// really are down, the cluster stops serving.
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) retry: RetryArgs,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// `kunci cluster replace`.
#[derive(Debug, Args)]
pub(crate) struct ReplaceArgs {
    /// The id of the member to replace, as `kunci cluster status` shows it.
    #[arg(value_name = "ID")]
    pub(crate) node_id: NodeId,
    /// Where the members reach the new node: its --peer address, such as db4:7401.
    #[arg(value_name = "PEER")]
    pub(crate) peer: String,
    #[command(flatten)]
    pub(crate) joining: VoterWaitArgs,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// `kunci cluster transfer`.
#[derive(Debug, Args)]
pub(crate) struct TransferArgs {
    /// The id of the next leader. Default: the healthy member with the highest priority.
    #[arg(value_name = "ID")]
    pub(crate) to: Option<NodeId>,
    #[command(flatten)]
    pub(crate) retry: RetryArgs,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

/// `kunci cluster raise-level`.
#[derive(Debug, Args)]
pub(crate) struct RaiseLevelArgs {
    /// The feature level. Default: the highest level that any member supports.
    #[arg(value_name = "LEVEL", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) level: Option<u32>,
    /// Raise the level. Without this flag, the command only prints what it would do.
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) retry: RetryArgs,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}
