//! The command line.
//!
//! Owns: verbs, options, their help. Never: does anything.

use crate::commands::access::AccessArgs;
use crate::commands::acquire::AcquireArgs;
use crate::commands::audit::AuditArgs;
use crate::commands::backup::BackupArgs;
use crate::commands::bench::BenchArgs;
use crate::commands::cancel::CancelArgs;
use crate::commands::cert::CertArgs;
use crate::commands::close::CloseArgs;
use crate::commands::closures::ClosuresArgs;
use crate::commands::cluster::ClusterArgs;
use crate::commands::completions::CompletionsArgs;
use crate::commands::doctor::DoctorArgs;
use crate::commands::fence::FenceArgs;
use crate::commands::force_release::ForceReleaseArgs;
use crate::commands::history::HistoryArgs;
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
use crate::commands::status::StatusArgs;
use crate::commands::top::TopArgs;
use crate::commands::transfer::TransferLeaseArgs;
use crate::commands::watch::WatchArgs;
use crate::dev_cluster::DevClusterArgs;
use crate::elect::ElectArgs;
use crate::exec::ExecArgs;
use crate::exit::CODES;
use crate::output::Form;
use crate::server::{ConfigArgs, ServerArgs};
use crate::test_server::TestServerArgs;
use clap::{Parser, Subcommand};

/// Locks for jobs on many machines: one holder at a time, and a fencing token with each grant.
#[derive(Debug, Parser)]
#[command(name = "kunci", version, max_term_width = 100, arg_required_else_help = true)]
pub(crate) struct Cli {
    /// What to do.
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// One verb for each thing that a client does, and one that runs a node.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a command while holding a lock.
    Exec(ExecArgs),
    /// Take part in an election, and tell a program beside this one whether it leads.
    Elect(ElectArgs),
    /// Get a lock, waiting for it if need be.
    #[command(after_help = CODES)]
    Acquire(AcquireArgs),
    /// Give a lease its full time again.
    #[command(after_help = CODES)]
    Renew(RenewArgs),
    /// Give a lock back.
    #[command(after_help = CODES)]
    Release(ReleaseArgs),
    /// Pass a lock on to another owner, past the queue.
    Transfer(TransferLeaseArgs),
    /// Take a waiting request out of the queue.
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
    /// Show what happened to a resource.
    History(HistoryArgs),
    /// Follow what happens to locks.
    #[command(after_help = CODES)]
    Watch(WatchArgs),
    /// Look at the cluster and its locks, live.
    #[command(after_help = CODES)]
    Top(TopArgs),
    /// Look for what is unwise in a cluster and on its machines, and say what to do.
    Doctor(DoctorArgs),
    /// End another client's lease, as an operator.
    ///
    /// A holder that is connected is told at once: `kunci exec`, and programs on kunci's client, know it within a second. Any
    /// other holder learns it when it renews next, which may be a third of its lease's time later: 10 s with a lease of 30 s, 20
    /// minutes with one of an hour. The next in the queue has the lock meanwhile, so let what it protects compare fencing tokens.
    #[command(after_help = CODES)]
    ForceRelease(ForceReleaseArgs),
    /// Stop new grants of a resource or a prefix, as an operator.
    Close(CloseArgs),
    /// Let a closed resource or prefix be granted again.
    Open(OpenArgs),
    /// List what operators have closed.
    Closures(ClosuresArgs),
    /// Show the limits that apply to all clients, or change them.
    Policy(PolicyArgs),
    /// Run a node.
    Server(ServerArgs),
    /// Ask a node whether it serves requests about locks. Send it none while it doesn't.
    Ready(ProbeArgs),
    /// Ask a node whether its process works. Restart it when it doesn't.
    Live(ProbeArgs),
    /// Form a cluster, change its members, show its state.
    #[command(arg_required_else_help = true)]
    Cluster(ClusterArgs),
    /// Save the state of a cluster to a file, check such a file, or begin a new cluster from one.
    #[command(arg_required_else_help = true)]
    Backup(BackupArgs),
    /// Make the certificates by which the members know each other.
    #[command(arg_required_else_help = true)]
    Cert(CertArgs),
    /// Say who may do what: callers, roles and access tokens.
    #[command(arg_required_else_help = true)]
    Access(AccessArgs),
    /// Keep an access token for a cluster.
    Login(LoginArgs),
    /// Forget the access token that `kunci login` kept.
    Logout(LogoutArgs),
    /// Show who the cluster takes you for, and what you may do.
    Whoami(WhoAmIArgs),
    /// Run a whole cluster on this machine, for trying out.
    DevCluster(DevClusterArgs),
    /// Run a node for your program's tests: they can move its clock, end leases and drop answers.
    TestServer(TestServerArgs),
    /// Put load on a cluster and measure it.
    Bench(BenchArgs),
    /// Compare fencing tokens where writes land, so that late ones are turned away.
    #[command(arg_required_else_help = true)]
    Fence(FenceArgs),
    /// Check a node's settings, or show them and where each comes from.
    Config(ConfigArgs),
    /// Look at the log of a node that isn't running, and cut what a crash left unfinished at its end.
    Repair(RepairArgs),
    /// Read a node's audit log: who got, gave back and was denied which lock, and who held one at a time.
    Audit(AuditArgs),
    /// Write a completion script for a shell to standard output.
    Completions(CompletionsArgs),
    /// Write the manual pages into a folder.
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
            Self::Cluster(args) => args.ask().form(),
            Self::Ready(args) | Self::Live(args) => args.ask.form(),
            Self::Doctor(args) => args.ask.form(),
            Self::Backup(args) => args.form(),
            Self::Config(args) => args.form(),
            Self::Cert(args) => args.form(),
            Self::Access(args) => args.form(),
            Self::Whoami(args) => args.ask.form(),
            Self::Fence(args) => args.form(),
            Self::Audit(args) => args.form(),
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
    use clap::CommandFactory as _;
    use std::time::Duration;

    #[test]
    fn the_command_line_is_well_formed() {
        Cli::command().debug_assert();
    }

    /// C99: "try once" and "no limit" are separate options.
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
