//! The forms that a setting's value can have.

use kunci_replica::PEERS_MAX;

/// The form of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueKind {
    /// A directory; the flag's value is called DIR.
    Directory,
    /// A file; the flag's value is called FILE.
    File,
    /// `IP:PORT`, to listen on.
    Address,
    /// `HOST:PORT`, as others reach it.
    Advertised,
    /// A name for people, of at most this many bytes.
    Name {
        /// The most bytes.
        bytes_max: usize,
    },
    /// On or off; the flag alone turns it on.
    Switch,
    /// Names or addresses of machines, with commas between them.
    Hosts,
    /// `HOST:PORT` of each node of a priority cluster, with commas between them.
    Peers,
    /// Names of protocols, with commas between them.
    Protocols,
    /// Patterns of Redis keys, with commas between them.
    KeyPatterns,
    /// Names without spaces, with commas between them.
    Names,
    /// One of these words.
    Word(&'static [&'static str]),
    /// A log level, or directives as `RUST_LOG` has them.
    Levels,
    /// A whole number from `least` to `most`.
    Number {
        /// The smallest.
        least: u64,
        /// The largest.
        most: u64,
    },
    /// A whole number from `least` to `most`, or [`ValueKind::OFF`].
    NumberOrOff {
        /// The smallest.
        least: u64,
        /// The largest.
        most: u64,
    },
}

impl ValueKind {
    /// The word in place of a number that turns something off.
    pub const OFF: &str = "off";

    /// A description of valid values.
    pub fn expected(self) -> String {
        match self {
            Self::Directory => "the path of a directory".to_owned(),
            Self::File => "the path of a file".to_owned(),
            Self::Address => "an IP address and a port, such as 127.0.0.1:7400 or [::1]:7400".to_owned(),
            Self::Advertised => {
                "the host and port by which others reach it, such as db1.example.org:7400 or \
                [2001:db8::1]:7400; never 0.0.0.0, [::] or port 0"
                    .to_owned()
            }
            Self::Name { bytes_max } => {
                format!("1 to {bytes_max} bytes without control characters, and no white space at either end")
            }
            Self::Hosts => {
                "names or addresses without a port, with commas between them, such as locks.example.org,10.0.0.5".to_owned()
            }
            Self::Peers => format!(
                "the hosts and ports of 2 to {PEERS_MAX} nodes, with commas between them, such as db1:7401,db2:7401; - in the \
                 place of a node that has left"
            ),
            Self::Protocols => "some of http, native, redis, etcd and zookeeper, with commas between them".to_owned(),
            Self::KeyPatterns => "patterns of at most 256 bytes, with commas between them, such as locks:*,jobs/*".to_owned(),
            Self::Names => "names without spaces, with commas between them".to_owned(),
            Self::Switch => "true or false".to_owned(),
            Self::Word(words) => words.join(" or "),
            Self::Levels => {
                "error, warn, info, debug, trace, or directives such as info,kunci_server=debug".to_owned()
            }
            Self::Number { least, most } => format!("a whole number from {least} to {most}"),
            Self::NumberOrOff { least, most } => {
                format!("{}, or {}", Self::Number { least, most }.expected(), Self::OFF)
            }
        }
    }
}
