//! The arguments of `kunci dev-cluster`.

use crate::flags::replication;
use clap::Args;
use kunci_server::config::ValueKind;
use kunci_server::protocols::EnabledProtocols;
use kunci_types::ReplicationMode;
use std::path::PathBuf;

/// `kunci dev-cluster`.
#[derive(Debug, Args)]
#[command(after_help = crate::commands::dev_cluster::AFTER_HELP)]
pub(crate) struct DevClusterArgs {
    /// The replication mode: quorum or priority. With priority, one running node is enough, but a lock may get two
    /// holders.
    #[arg(
        long = "replication", default_value = "quorum",
        value_parser = replication, value_name = "WORD"
    )]
    pub(crate) replication: ReplicationMode,
    /// How many nodes: 1 to 9, and 2 to 8 with --replication priority.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9), value_name = "N")]
    pub(crate) nodes: u16,
    /// How many cells, from 1 to 64. Each cell is a cluster of --nodes nodes. Several cells form a federation, and are
    /// named root, cell-1, cell-2 and so on.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=64), value_name = "N")]
    pub(crate) cells: u16,
    /// The directory for the nodes' data. A later start with the same directory continues with that data.
    #[arg(long, default_value = "./kunci-dev", value_name = "DIR")]
    pub(crate) data: PathBuf,
    /// The first port. With 7400, the nodes serve clients at 7400, 7410, 7420 and so on, and each other at 7401, 7411,
    /// 7421.
    #[arg(long, default_value_t = 7400, value_parser = clap::value_parser!(u16).range(1..), value_name = "PORT")]
    pub(crate) base_port: u16,
    /// The protocols that clients may speak, with commas between them: http, native, redis, etcd, zookeeper.
    #[arg(long = "protocols", default_value_t, value_parser = protocols, value_name = "PROTOCOL,…")]
    pub(crate) protocols: EnabledProtocols,
    /// Let the Redis protocol accept FLUSHDB and FLUSHALL, which test suites send.
    #[arg(long)]
    pub(crate) redis_flush: bool,
    /// Patterns of Redis keys, such as locks:*, for which each node acts as a separate Redlock server.
    #[arg(long, value_name = "PATTERN,…")]
    pub(crate) redis_redlock: Option<String>,
    /// Master names that each node lists as a Redis sentinel, instead of mymaster and kunci.
    #[arg(long = "redis-master-names", value_name = "NAME,…")]
    pub(crate) redis_service_names: Option<String>,
}

fn protocols(text: &str) -> Result<EnabledProtocols, String> {
    EnabledProtocols::parse(text).ok_or_else(|| format!("expected {}", ValueKind::Protocols.expected()))
}
