//! Generates one flag for each entry in the table of settings, so that none can be forgotten.

use super::AFTER_HELP;
use clap::{Arg, ArgMatches, Args, Command, Error, FromArgMatches, value_parser};
use kunci_server::config::{FILE_VARIABLE, Setting, ValueKind};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

const FILE: &str = "config";

const AFTER_SHORT_HELP: &str = "\
These are the common settings. --help lists all of them, with their environment variables.
`kunci cert cluster` writes the settings and certificates of a secured cluster.";

/// The flags of a node that were given.
#[derive(Debug, Default)]
pub(crate) struct ServerArgs {
    /// The values, unchecked.
    pub(crate) given: BTreeMap<Setting, OsString>,
    /// The settings file.
    pub(crate) file: Option<PathBuf>,
}

impl Args for ServerArgs {
    fn augment_args(command: Command) -> Command {
        let file = Arg::new(FILE)
            .long(FILE)
            .value_name("FILE")
            .value_parser(value_parser!(PathBuf))
            .help(format!("A TOML file with settings [env: {FILE_VARIABLE}]"));
        command
            .arg(file)
            .args(Setting::ALL.map(flag))
            .after_help(AFTER_SHORT_HELP)
            .after_long_help(AFTER_HELP)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for ServerArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let mut args = Self::default();
        args.update_from_arg_matches(matches)?;
        Ok(args)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        for setting in Setting::ALL {
            if let Some(value) = matches.get_one::<OsString>(setting.name()) {
                self.given.insert(setting, value.clone());
            }
        }
        self.file = matches.get_one(FILE).cloned().or(self.file.take());
        Ok(())
    }
}

fn flag(setting: Setting) -> Arg {
    let long = setting.flag().trim_start_matches('-').to_owned();
    let arg = Arg::new(setting.name()).long(long).value_parser(value_parser!(OsString));
    let variable = setting.variable();
    let default = setting.default().map(|default| format!(" [default: {default}]")).unwrap_or_default();
    let arg = arg.value_name(value_name(setting.kind()));
    let (arg, default) = match setting.kind() {
        ValueKind::Switch => (arg.num_args(0..=1).require_equals(true).default_missing_value("true"), ""),
        _ => (arg, default.as_str()),
    };
    let full = format!("{} [env: {variable}]{default}", setting.help());
    match summary(setting) {
        Some(summary) => arg.help(format!("{summary}{default}")).long_help(full),
        None => arg.help(full).hide_short_help(true),
    }
}

/// The line of a common setting in `-h`. The other settings appear only in `--help`.
fn summary(setting: Setting) -> Option<&'static str> {
    Some(match setting {
        Setting::Data => "The data directory",
        Setting::Listen => "The address for clients",
        Setting::Peer => "The address for the other nodes",
        Setting::Advertise => "How clients reach this node, if not at --listen",
        Setting::AdvertisePeer => "How the other nodes reach this one, if not at --peer",
        Setting::Protocols => "Any of http, native, redis, etcd and zookeeper",
        Setting::TlsCert => "The certificate for TLS with clients",
        Setting::TlsKey => "The key of --tls-cert",
        Setting::PeerCa => "The certificate authority for TLS between nodes",
        Setting::PeerCert => "The certificate for TLS between nodes",
        Setting::PeerKey => "The key of --peer-cert",
        Setting::WaitForCluster => "With no data, wait for `kunci cluster form`",
        Setting::ExpectData => "Refuse to start with an empty data directory",
        Setting::NodeTokenFile => "A file with the secret that allows forming a cluster",
        Setting::LogFormat => "text or json",
        Setting::LogLevel => "error, warn, info, debug or trace",
        _ => return None,
    })
}

fn value_name(kind: ValueKind) -> &'static str {
    match kind {
        ValueKind::Directory => "DIR",
        ValueKind::File => "FILE",
        ValueKind::Address => "IP:PORT",
        ValueKind::Advertised => "HOST:PORT",
        ValueKind::Name { .. } => "NAME",
        ValueKind::Hosts => "HOST,…",
        ValueKind::KeyPatterns => "PATTERN,…",
        ValueKind::Names => "NAME,…",
        ValueKind::Peers => "HOST:PORT,…",
        ValueKind::Protocols => "PROTOCOL,…",
        ValueKind::Switch => "BOOL",
        ValueKind::Word(_) => "WORD",
        ValueKind::Levels => "LEVEL",
        ValueKind::Number { .. } | ValueKind::NumberOrOff { .. } => "N",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn given(words: &str) -> BTreeMap<Setting, OsString> {
        let command = ServerArgs::augment_args(Command::new("server"));
        let matches = command.try_get_matches_from(words.split(' ')).unwrap();
        ServerArgs::from_arg_matches(&matches).unwrap().given
    }

    #[test]
    fn every_setting_has_its_flag() {
        for setting in Setting::ALL {
            let value = given(&format!("server {}=x", setting.flag()));
            assert_eq!(value, BTreeMap::from([(setting, OsString::from("x"))]));
        }
    }

    #[test]
    fn a_boolean_flag_alone_means_true_and_does_not_consume_the_next_argument() {
        assert_eq!(given("server --without-tls --data d")[&Setting::WithoutTls], "true");
        assert_eq!(given("server --without-tls=false")[&Setting::WithoutTls], "false");
    }

    #[test]
    fn a_flag_that_is_not_given_says_nothing() {
        assert!(given("server").is_empty());
    }
}
