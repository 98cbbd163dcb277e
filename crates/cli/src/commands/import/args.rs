//! The arguments of `kunci import`.

use crate::duration::parse_positive;
use crate::exit::CODES;
use crate::flags::{AskArgs, RetryArgs};
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use kunci_api::import::OldSystem;
use std::path::PathBuf;
use std::time::Duration;

const ABOUT: &str = "\
First move all programs to an address that you can switch, such as HAProxy's. This command then
closes the names at kunci, has the address switched, waits until the old server is quiet, copies,
raises the tokens and opens the names. It only reads from the old server.

  kunci import redis --from redis://old:6379 --prefix locks: --dry-run
  kunci import redis --from redis://old:6379 --prefix locks: --switch ./to-kunci.sh

After an interruption, repeat it at once: until then the programs have no lock server. Once it has
finished, a repeat changes nothing. It needs the rights `cluster` and `force`. See docs/moving.md.";

const OLD: &str = "The old server";

/// `kunci import`.
#[derive(Debug, Args)]
#[command(after_help = format!("{ABOUT}\n\n{CODES}"))]
pub(crate) struct ImportArgs {
    /// The kind of the old server.
    #[arg(value_parser = system_parser())]
    pub(super) system: OldSystem,
    /// Import the keys that begin with this text, which is no pattern; from ZooKeeper, this path and all below it. May be
    /// repeated. Redisson's further keys of a lock are included.
    #[arg(long, value_name = "TEXT", required = true)]
    prefix: Vec<String>,
    /// Report what would be copied and refused, and change nothing. Exits with 1 if anything would be refused.
    #[arg(long)]
    pub(super) dry_run: bool,
    /// A shell command that points the programs' address at kunci, and closes their old connections. Each attempt runs it.
    /// Without it: you are asked to do that.
    #[arg(long, value_name = "COMMAND")]
    pub(super) switch: Option<String>,
    /// How long to watch Redis or etcd for renewals before the switch. A holder that renews less often could stay behind
    /// unnoticed. Default: half of the longest TTL, at most 30s.
    #[arg(long, value_parser = parse_positive, value_name = "DURATION")]
    pub(super) watch: Option<Duration>,
    /// How long the names must be unused at the old server after the switch. Default: 2s; for Redis 200ms, unless clients
    /// connect for each call.
    #[arg(long, value_parser = parse_positive, value_name = "DURATION")]
    pub(super) quiet_for: Option<Duration>,
    /// End an unfinished import: delete its copy, and open the names. Switch the address back first.
    #[arg(long, conflicts_with = "dry_run")]
    pub(super) abort: bool,
    /// Import names that were imported before, as after a rehearsal. No program may use them at kunci.
    #[arg(long)]
    pub(super) again: bool,
    /// Its own address, not the one that is switched: host:port, or a URL with redis://, rediss://, http:// or https://.
    #[arg(long, value_name = "ADDRESS", help_heading = OLD)]
    pub(super) from: String,
    /// The database of Redis. May be repeated. Default: that of the URL, or 0.
    #[arg(long, value_name = "NUMBER", help_heading = OLD)]
    pub(super) database: Vec<u8>,
    /// The user; for ZooKeeper, that of the scheme `digest`.
    #[arg(long, value_name = "NAME", help_heading = OLD)]
    pub(super) from_user: Option<String>,
    /// The file with the password.
    #[arg(long, value_name = "FILE", help_heading = OLD)]
    pub(super) from_password_file: Option<PathBuf>,
    /// Connect with TLS. rediss://, https://, --from-ca and --from-cert imply it.
    #[arg(long, help_heading = OLD)]
    pub(super) from_tls: bool,
    /// The authority of its certificate. Default: those that the system trusts.
    #[arg(long, value_name = "FILE", help_heading = OLD)]
    pub(super) from_ca: Option<PathBuf>,
    /// Your certificate, if it asks for one.
    #[arg(long, value_name = "FILE", requires = "from_key", help_heading = OLD)]
    pub(super) from_cert: Option<PathBuf>,
    /// The key of that certificate.
    #[arg(long, value_name = "FILE", requires = "from_cert", help_heading = OLD)]
    pub(super) from_key: Option<PathBuf>,
    #[command(flatten)]
    pub(super) retry: RetryArgs,
    #[command(flatten)]
    pub(crate) ask: AskArgs,
}

fn system_parser() -> impl TypedValueParser<Value = OldSystem> {
    PossibleValuesParser::new(["redis", "etcd", "zookeeper"])
        .try_map(|name| serde_json::from_value(name.into()))
}

impl ImportArgs {
    /// The prefixes as the old server knows them. A path has a slash at its beginning, and none at its end.
    pub(super) fn prefixes(&self) -> Vec<String> {
        let of_system = |text: &String| match self.system {
            OldSystem::ZooKeeper => format!("/{}", text.trim_matches('/')),
            OldSystem::Redis | OldSystem::Etcd => text.clone(),
        };
        self.prefix.iter().map(of_system).collect()
    }
}
