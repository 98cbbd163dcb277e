//! Parses the command line: lists the commands, each of which defines its own arguments.

pub(crate) mod overview;
pub(crate) mod variables;

use crate::commands::access::AccessArgs;
use crate::commands::acquire::AcquireArgs;
use crate::commands::apply::ApplyArgs;
use crate::commands::audit::AuditArgs;
use crate::commands::backup::BackupArgs;
use crate::commands::bench::BenchArgs;
use crate::commands::cancel::CancelArgs;
use crate::commands::cells::CellsArgs;
use crate::commands::cert::CertArgs;
use crate::commands::close::CloseArgs;
use crate::commands::closures::ClosuresArgs;
use crate::commands::cluster::ClusterArgs;
use crate::commands::completions::CompletionsArgs;
use crate::commands::dev_cluster::DevClusterArgs;
use crate::commands::doctor::DoctorArgs;
use crate::commands::export::ExportArgs;
use crate::commands::fence::FenceArgs;
use crate::commands::force_release::ForceReleaseArgs;
use crate::commands::history::HistoryArgs;
use crate::commands::import::ImportArgs;
use crate::commands::jobs::JobsArgs;
use crate::commands::login::{LoginArgs, LogoutArgs, WhoAmIArgs};
use crate::commands::ls::LsArgs;
use crate::commands::man::ManArgs;
use crate::commands::open::OpenArgs;
use crate::commands::policy::PolicyArgs;
use crate::commands::probe::ProbeArgs;
use crate::commands::queue::QueueArgs;
use crate::commands::release::ReleaseArgs;
use crate::commands::renew::RenewArgs;
use crate::commands::repair::RepairArgs;
use crate::commands::server::{ConfigArgs, ServerArgs};
use crate::commands::sessions::SessionsArgs;
use crate::commands::status::StatusArgs;
use crate::commands::test_server::TestServerArgs;
use crate::commands::token_floor::TokenFloorArgs;
use crate::commands::top::TopArgs;
use crate::commands::transfer::TransferLeaseArgs;
use crate::commands::watch::WatchArgs;
use crate::exit::CODES;
use crate::flags::with_plain_lease_ids;
use crate::output::Form;
use crate::wrappers::elect::ElectArgs;
use crate::wrappers::exec::ExecArgs;
use crate::wrappers::guardian::GuardArgs;
use clap::error::{ContextKind, ContextValue};
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use std::ffi::OsString;

/// What `--version` prints after the program's name. `-V` prints only the number.
const LONG_VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("BUILT_FROM_COMMIT"), ")");

/// Locks for jobs on many machines: one holder at a time, and a fencing token with each grant.
#[derive(Debug, Parser)]
#[command(name = "kunci", version, long_version = LONG_VERSION, max_term_width = 100, arg_required_else_help = true)]
pub(crate) struct Cli {
    /// What to do.
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Cli {
    /// Parses the arguments of a process. As usual with clap, a request for help is an error too.
    pub(crate) fn read(arguments: impl Iterator<Item = OsString>) -> Result<Self, clap::Error> {
        let mut root = overview::with_grouped_help(Self::command());
        let mut matches = root.try_get_matches_from_mut(with_plain_lease_ids(arguments)).map_err(with_tip)?;
        Self::from_arg_matches_mut(&mut matches).map_err(|error| error.format(&mut root))
    }
}

/// Names the right command for `lock` and `unlock`, which clap's search for similar spellings can't find.
fn with_tip(mut error: clap::Error) -> clap::Error {
    let Some(ContextValue::String(name)) = error.get(ContextKind::InvalidSubcommand) else { return error };
    let tip = match name.as_str() {
        "lock" => {
            "`kunci exec` runs a command under a lock, and `kunci acquire` takes a lock that you release yourself"
        }
        "unlock" => {
            "`kunci release` releases your lock, and `kunci force-release` ends another client's lease"
        }
        _ => return error,
    };
    error.remove(ContextKind::SuggestedSubcommand);
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    error
}

/// The commands. Each also needs a place in a group of `overview`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a command while holding a lock.
    Exec(ExecArgs),
    /// Run a program, and free its locks as soon as it has exited.
    Guard(GuardArgs),
    /// Run a leader election, and notify a program whether it leads.
    Elect(ElectArgs),
    /// Acquire a lock, and wait for it if necessary.
    ///
    /// The command prints the lease id and the fencing token, and exits. It doesn't renew the lease: pass the lease id
    /// to `kunci renew` and `kunci release`, or use `kunci exec`, which does both for you.
    ///
    /// Example: `kunci acquire orders/42 --ttl 5m --wait 30s`
    #[command(after_help = CODES)]
    Acquire(AcquireArgs),
    /// Renew a lease for its full TTL.
    ///
    /// The TTL counts from now. A lease that has ended can't be renewed, even if the resource is free.
    ///
    /// Example: `kunci renew orders/42 --lease-file order.lease`
    #[command(after_help = CODES)]
    Renew(RenewArgs),
    /// Release a lock.
    ///
    /// Example: `kunci release orders/42 --lease-file order.lease`
    #[command(after_help = CODES)]
    Release(ReleaseArgs),
    /// Transfer a lock to another owner, ahead of the queue.
    Transfer(TransferLeaseArgs),
    /// Remove a waiting request from the queue.
    ///
    /// If the request was already granted, the command prints the lease id, and you must release the lock.
    ///
    /// Example: `kunci cancel orders/42 --owner worker-7 --request-id 9f2c41d07be3`
    #[command(after_help = CODES)]
    Cancel(CancelArgs),
    /// Show who holds a resource.
    #[command(after_help = CODES)]
    Status(StatusArgs),
    /// List resources that are held or waited for.
    #[command(after_help = CODES)]
    Ls(LsArgs),
    /// Show who waits for a resource, in order.
    #[command(after_help = CODES)]
    Queue(QueueArgs),
    /// List jobs with their last success, last failure and next due time.
    Jobs(JobsArgs),
    /// List the sessions of clients, show the locks of one, or end one.
    Sessions(SessionsArgs),
    /// Show the past events of a resource.
    History(HistoryArgs),
    /// Print lock events as they happen.
    #[command(after_help = CODES)]
    Watch(WatchArgs),
    /// Show a live view of the cluster and its locks.
    #[command(after_help = CODES)]
    Top(TopArgs),
    /// Check a cluster and its machines for problems, and suggest fixes.
    Doctor(DoctorArgs),
    /// End another client's lease.
    ///
    /// The holder is told and gets no renewal. The lock passes on when the holder lets go or its lease runs out, and the
    /// command returns then. Interrupting the command doesn't stop that. A lock without an end, such as Terraform's,
    /// passes on at once.
    ///
    /// Example: `kunci force-release orders/42 --token 17 --reason 'worker-7 hangs'`
    #[command(after_help = CODES)]
    ForceRelease(ForceReleaseArgs),
    /// Block new grants of a resource or prefix, for maintenance.
    Close(CloseArgs),
    /// Allow grants of a closed resource or prefix again, or let a job run again.
    Open(OpenArgs),
    /// List the maintenance blocks (closures) made by `kunci close`.
    Closures(ClosuresArgs),
    /// Show the limits that apply to all clients, or change them.
    Policy(PolicyArgs),
    /// Take over the locks of a running Redis, etcd or ZooKeeper.
    Import(ImportArgs),
    /// Make all later fencing tokens larger than a number.
    TokenFloor(TokenFloorArgs),
    /// Run a node.
    Server(ServerArgs),
    /// Check that a node serves lock requests (readiness probe).
    ///
    /// Name exactly one node. Example: `kunci ready --endpoints db1:7400`
    Ready(ProbeArgs),
    /// Check that a node's process responds (liveness probe).
    ///
    /// Name exactly one node. Example: `kunci live --endpoints db1:7400`
    Live(ProbeArgs),
    /// Form a cluster, change its members, show its state.
    #[command(arg_required_else_help = true)]
    Cluster(ClusterArgs),
    /// Join clusters into a federation, and place namespaces in its cells.
    Cells(CellsArgs),
    /// Save a backup, verify it, or restore a cluster from it.
    #[command(arg_required_else_help = true)]
    Backup(BackupArgs),
    /// Create TLS certificates for nodes and clients.
    #[command(arg_required_else_help = true)]
    Cert(CertArgs),
    /// Manage callers, roles and access tokens.
    #[command(arg_required_else_help = true)]
    Access(AccessArgs),
    /// Store an access token for a cluster.
    Login(LoginArgs),
    /// Delete the access token that `kunci login` stored.
    ///
    /// This doesn't revoke the token; `kunci access token remove` does.
    Logout(LogoutArgs),
    /// Show your identity and your rights in the cluster.
    Whoami(WhoAmIArgs),
    /// Run a whole cluster on this machine, to try kunci.
    DevCluster(DevClusterArgs),
    /// Run a node for tests, which can move its clock, end leases and drop responses.
    TestServer(TestServerArgs),
    /// Put load on a cluster and measure it.
    Bench(BenchArgs),
    /// Make PostgreSQL, MySQL, Redis or an HTTP service refuse stale tokens.
    #[command(arg_required_else_help = true)]
    Fence(FenceArgs),
    /// Check a node's settings, or show them and where each comes from.
    Config(ConfigArgs),
    /// Check a stopped node's log, and cut off a record that a crash left unfinished.
    Repair(RepairArgs),
    /// Read the audit log: who acquired, released or was denied which lock.
    Audit(AuditArgs),
    /// Set roles, callers and the policy from a TOML file.
    Apply(ApplyArgs),
    /// Write roles, callers and the policy as a file for `kunci apply`.
    Export(ExportArgs),
    /// Write a completion script for a shell to standard output.
    ///
    /// Example, for ~/.bashrc: `source <(kunci completions bash)`
    Completions(CompletionsArgs),
    /// Write the manual pages into a directory.
    Man(ManArgs),
}

impl Command {
    /// Whether `--json` was given.
    pub(crate) fn form(&self) -> Form {
        match self {
            Self::Acquire(args) => args.ask.form(),
            Self::Renew(args) => args.ask.form(),
            Self::Release(args) => args.ask.form(),
            Self::Cancel(args) => args.ask.form(),
            Self::Status(args) => args.ask.form(),
            Self::Ls(args) => args.ask.form(),
            Self::Queue(args) => args.ask.form(),
            Self::History(args) => args.ask.form(),
            Self::Watch(args) => args.ask.form(),
            Self::ForceRelease(args) => args.ask.form(),
            Self::Transfer(args) => args.ask.form(),
            Self::Close(args) => args.ask.form(),
            Self::Open(args) => args.ask.form(),
            Self::Closures(args) => args.ask.form(),
            Self::Policy(args) => args.ask.form(),
            Self::Import(args) => args.ask.form(),
            Self::TokenFloor(args) => args.ask.form(),
            Self::Cluster(args) => args.ask().form(),
            Self::Cells(args) => args.ask().form(),
            Self::Ready(args) | Self::Live(args) => args.ask.form(),
            Self::Doctor(args) => args.ask.form(),
            Self::Backup(args) => args.form(),
            Self::Config(args) => args.form(),
            Self::Cert(args) => args.form(),
            Self::Access(args) => args.form(),
            Self::Whoami(args) => args.ask.form(),
            Self::Fence(args) => args.form(),
            Self::Audit(args) => args.form(),
            Self::Apply(args) => args.ask.form(),
            Self::Export(_) => Form::Human,
            Self::Jobs(args) => args.form(),
            Self::Sessions(args) => args.form(),
            Self::Repair(RepairArgs { json: true, .. })
            | Self::Top(TopArgs { json: true, .. })
            | Self::Bench(BenchArgs { json: true, .. }) => Form::Json,
            // `exec` and `elect` pass on the output of their commands, and `dev-cluster` that of its nodes.
            _ => Form::Human,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flags::WaitArguments;
    use std::time::Duration;

    #[test]
    fn the_command_line_is_well_formed() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let mut root = Cli::command();
        root.build();
        let mut commands: Vec<_> = root.get_subcommands().map(clap::Command::get_name).collect();
        let mut grouped: Vec<_> = overview::BY_TASK
            .iter()
            .flat_map(|(_, names)| names.iter().copied())
            .chain(overview::DAILY)
            .collect();
        commands.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, commands);
    }

    fn message(words: &str) -> String {
        Cli::read(words.split(' ').map(OsString::from)).unwrap_err().to_string()
    }

    #[test]
    fn the_help_fits_a_screen_and_shows_an_example_before_the_commands() {
        let help = message("kunci --help");
        let (before, groups) = help.split_once("\nCommands of daily use:\n  exec ").unwrap();
        assert!(before.contains("  kunci exec ") && groups.contains("--version"), "{help}");
        assert!(help.lines().count() <= 24 && help.lines().all(|line| line.chars().count() <= 100), "{help}");
    }

    #[test]
    fn lock_and_unlock_suggest_the_right_commands() {
        let (lock, unlock) = (message("kunci lock a"), message("kunci unlock a"));
        assert!(lock.contains("`kunci exec`") && lock.contains("`kunci acquire`"), "{lock}");
        assert!(unlock.contains("`kunci release`"), "{unlock}");
        assert!(message("kunci aquire a").contains("'acquire'"));
    }

    #[test]
    fn the_short_help_of_server_fits_a_screen_and_the_long_one_has_every_setting() {
        let (short, long) = (message("kunci server -h"), message("kunci server --help"));
        assert!(short.lines().count() <= 40, "{short}");
        assert!(short.lines().all(|line| line.chars().count() <= 100), "{short}");
        for setting in kunci_server::config::Setting::ALL {
            assert!(long.contains(&setting.flag()), "{setting:?}");
        }
    }

    #[test]
    fn the_help_of_exec_has_at_most_100_lines() {
        // The width is set, because that of a terminal would count otherwise.
        let error =
            Cli::command().term_width(100).try_get_matches_from(["kunci", "exec", "--help"]).unwrap_err();
        assert!(error.to_string().lines().count() <= 100, "{error}");
    }

    #[test]
    fn a_long_help_has_exit_codes_if_the_short_one_has() {
        let has_codes = |help: &clap::builder::StyledStr| help.to_string().contains("Exit codes");
        let root = Cli::command();
        let mut commands = vec![&root];
        while let Some(command) = commands.pop() {
            commands.extend(command.get_subcommands());
            if command.get_after_help().is_some_and(has_codes) {
                assert!(command.get_after_long_help().is_none_or(has_codes), "{command}");
            }
        }
    }

    #[test]
    fn the_help_of_config_has_its_own_exit_codes() {
        for help in ["kunci config check --help", "kunci config show --help"].map(message) {
            assert!(help.contains("1  check: a file") && !help.contains("stopped by TERM"), "{help}");
        }
    }

    /// Trying once and waiting without a limit are separate options; the second is the default.
    #[test]
    fn without_wait_and_try_an_acquire_waits_as_long_as_it_takes() {
        let wait =
            |words: &str| match Cli::try_parse_from(format!("kunci acquire r {words}").split_whitespace()) {
                Ok(Cli { command: Command::Acquire(args) }) => Some(args.waiting.wait()),
                _ => None,
            };
        assert_eq!(wait(""), Some(WaitArguments::NoLimit));
        assert_eq!(wait("--try"), Some(WaitArguments::Try));
        assert_eq!(wait("--wait 1m"), Some(WaitArguments::UpTo(Duration::from_secs(60))));
        assert_eq!(wait("--wait 1m --try"), None);
        assert_eq!(wait("--wait 0s"), None);
        assert_eq!(wait("--wait 30"), None);
    }
}
