//! Errors in the settings. Each says where the value was given, what it is, and what was expected.

use super::{Origin, Setting};
use kunci_replica::Peers;
use kunci_types::ReplicationMode;
use std::fmt;
use std::io;
use std::path::PathBuf;

/// Settings that a node must not start with.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file can't be read.
    #[error("read settings from {}: {source}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The system's answer.
        source: io::Error,
    },

    /// The file isn't TOML.
    #[error("{}:{line}: {what}; expected TOML, one `name = value` a line", path.display())]
    NotToml {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        line: usize,
        /// What the parser says.
        what: String,
    },

    /// A key that is no setting.
    #[error("{}:{line}: unknown setting `{key}`; {}", path.display(), Suggestion(*nearest))]
    UnknownKey {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        line: usize,
        key: String,
        /// The setting that was probably meant.
        nearest: Option<&'static str>,
    },

    /// A value of the wrong kind or out of bounds.
    #[error("{}: found {found}, expected {expected}", SettingPlace(*setting, origin))]
    BadValue {
        setting: Setting,
        /// Where the value was given.
        origin: Origin,
        /// The value.
        found: String,
        /// A description of valid values.
        expected: String,
    },

    /// An address that other machines can reach.
    #[error("{}: {address} can be reached from other machines, and {}", SettingPlace(*setting, origin), Unguarded(*setting))]
    NotLoopback {
        setting: Setting,
        /// Where the address was given.
        origin: Origin,
        address: String,
    },

    /// A setting that means nothing without another one.
    #[error("{} is given without {}: give both, or neither", given.flag(), missing.flag())]
    Missing {
        /// The setting that was given.
        given: Setting,
        /// The setting that it needs.
        missing: Setting,
    },

    /// A setting of the replication mode that this node doesn't have.
    #[error(
        "{}: only a node with --replication {} takes this setting; leave it out, or change --replication",
        SettingPlace(*setting, origin),
        needs.as_str()
    )]
    OfOtherReplicationMode {
        setting: Setting,
        /// Where the setting was given.
        origin: Origin,
        /// The replication mode that it belongs to.
        needs: ReplicationMode,
    },

    /// A priority cluster without its nodes.
    #[error("--replication priority is given without --peers: expected {}", Setting::Peers.kind().expected())]
    WithoutPeers,

    /// A list of peers without this node.
    #[error(
        "{}: found {peers}, expected this node's peer address {own} among them, spelled alike; add it, or set \
         --advertise-peer to this node's entry",
        SettingPlace(Setting::Peers, origin)
    )]
    NotAmongPeers {
        /// Where the list was given.
        origin: Origin,
        /// The list.
        peers: Peers,
        /// The address by which the others reach this node.
        own: String,
    },

    /// Only some of the three files for TLS between members were given.
    #[error(
        "{} given without {}: TLS between members needs all three of --peer-ca, --peer-cert and --peer-key; give \
         what is missing, or none of them",
        AreFlags(given),
        flags(missing)
    )]
    HalfOfTls {
        /// The settings that were given.
        given: Vec<Setting>,
        missing: Vec<Setting>,
    },
}

fn flags(settings: &[Setting]) -> String {
    settings.iter().map(|setting| setting.flag()).collect::<Vec<_>>().join(" and ")
}

struct AreFlags<'a>(&'a [Setting]);

impl fmt::Display for AreFlags<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", flags(self.0), if self.0.len() == 1 { "is" } else { "are" })
    }
}

/// Why a node doesn't listen for other machines without further settings, and what to do.
struct Unguarded(Setting);

impl fmt::Display for Unguarded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.0 {
            Setting::Peer => {
                "without TLS anybody there may pass for a member; give --peer-ca, --peer-cert and --peer-key, use a \
                 loopback address such as 127.0.0.1, or say --without-tls if nobody else can reach it"
            }
            _ => {
                "without TLS anybody on the way reads access tokens and lease ids; give --tls-cert and --tls-key (`kunci cert` \
                 makes them), use a loopback address such as 127.0.0.1, or say --without-tls if nobody else can reach it"
            }
        })
    }
}

/// A setting in the place where it was given, such as `kunci.toml:3: listen`.
struct SettingPlace<'a>(Setting, &'a Origin);

impl fmt::Display for SettingPlace<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.1 {
            // A flag or a variable already contains the setting's name.
            Origin::Flag(_) | Origin::Environment(_) => write!(f, "{}", self.1),
            Origin::File { .. } | Origin::Default => write!(f, "{}: {}", self.1, self.0.name()),
        }
    }
}

struct Suggestion(Option<&'static str>);

impl fmt::Display for Suggestion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(name) => write!(f, "did you mean `{name}`?"),
            None => write!(f, "expected one of {}", Setting::ALL.map(Setting::name).join(", ")),
        }
    }
}
