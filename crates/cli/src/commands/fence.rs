//! `kunci fence`: dispatches to one file for each kind of fence. The fences themselves are in `kunci_fence`.

mod cluster;
pub(crate) mod mysql;
pub(crate) mod postgres;
pub(crate) mod proxy;
pub(crate) mod redis;
mod script;

use crate::exit::{Exit, Failure};
use crate::output::{Form, Output};
use clap::{Args, Subcommand};

/// `kunci fence`.
#[derive(Debug, Args)]
pub(crate) struct FenceArgs {
    /// Where tokens are compared.
    #[command(subcommand)]
    pub(crate) command: FenceCommand,
}

/// The kinds of fence. A fence rejects a write whose fencing token is smaller than one that it has seen.
#[derive(Debug, Subcommand)]
pub(crate) enum FenceCommand {
    /// Guard tables of a PostgreSQL database.
    #[command(arg_required_else_help = true)]
    Postgres(postgres::PostgresArgs),
    /// Guard tables of a MySQL or MariaDB server.
    #[command(arg_required_else_help = true, visible_alias = "mariadb")]
    Mysql(mysql::MysqlArgs),
    /// Guard keys of a Redis server.
    #[command(arg_required_else_help = true)]
    Redis(redis::RedisArgs),
    /// Guard any HTTP service with a reverse proxy in front of it.
    Proxy(proxy::ProxyArgs),
}

impl FenceArgs {
    /// Whether `--json` was given.
    pub(crate) fn form(&self) -> Form {
        match &self.command {
            FenceCommand::Postgres(args) => args.form(),
            FenceCommand::Mysql(args) => args.form(),
            FenceCommand::Redis(args) => args.form(),
            FenceCommand::Proxy(_) => Form::Human,
        }
    }
}

/// Runs the command.
pub(crate) fn run(args: &FenceArgs, output: &Output) -> Result<Exit, Failure> {
    match &args.command {
        FenceCommand::Postgres(args) => postgres::run(args, output),
        FenceCommand::Mysql(args) => mysql::run(args, output),
        FenceCommand::Redis(args) => redis::run(args, output),
        FenceCommand::Proxy(args) => proxy::run(args, output),
    }
}
