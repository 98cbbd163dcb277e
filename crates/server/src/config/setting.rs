//! Lists the settings of a node, with their names, defaults and help.
//!
//! A name has three spellings: `log_format` in the file, `--log-format` as a flag, `KUNCI_LOG_FORMAT` in the environment.

mod rows;

use super::ValueKind;

/// One setting of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Setting {
    /// The data directory.
    Data,
    /// The address for clients.
    Listen,
    /// The address for the other members.
    Peer,
    /// How clients reach this node.
    Advertise,
    /// How the other members reach this one.
    AdvertisePeer,
    /// The protocols that clients may speak.
    Protocols,
    /// The certificate that clients are shown.
    TlsCert,
    /// The key of that certificate.
    TlsKey,
    /// The authorities of clients' certificates.
    ClientCa,
    /// Whether every client has to present a certificate.
    ClientCertRequired,
    /// Whether clients that offer only TLS 1.2 are refused.
    Tls13Required,
    /// The replication mode.
    Replication,
    /// The nodes of a priority cluster, in their order.
    Peers,
    /// In a priority cluster, how long a node that is earlier in the list must be in sync before it takes over as leader.
    PreemptMs,
    /// Time between two writes to disk in a priority cluster.
    FlushMs,
    /// The failure zone.
    Zone,
    /// How much this node is preferred as leader.
    Priority,
    /// The election timeout of a quorum.
    ElectionTimeoutMs,
    /// The authority that signs the members' certificates.
    PeerCa,
    /// This member's certificate.
    PeerCert,
    /// The key of that certificate.
    PeerKey,
    /// Whether members need a certificate from the issuer of this node's own.
    PeerSameIssuer,
    /// Whether a node with an empty data directory waits for a cluster instead of forming one.
    WaitForCluster,
    /// Whether the node refuses to start with an empty data directory.
    ExpectData,
    /// Whether fencing tokens begin at 1, and not at the clock.
    SmallTokens,
    /// Whether connections with other machines may be unencrypted.
    WithoutTls,
    /// Whether clients on other machines are served without authentication.
    WithoutAccess,
    /// The file with the node token.
    NodeTokenFile,
    /// How log lines look.
    LogFormat,
    /// Which log lines are written.
    LogLevel,
    /// The sampling rate for requests that bring no trace of their own.
    TraceOneIn,
    /// The time from which a request is logged as slow.
    SlowRequestMs,
    /// The OTLP collector that spans are sent to.
    Otlp,
    /// Whether an audit log is kept.
    Audit,
    /// The directory of the audit log.
    AuditDirectory,
    /// Whether the audit log records renewals.
    AuditRenewals,
    /// Whether a follower writes the log's entries to its audit log too.
    AuditAsFollower,
    /// The size at which an audit file is rotated.
    AuditFileBytesMax,
    /// The age at which an audit file is rotated.
    AuditFileHoursMax,
    /// The most bytes of all audit files together.
    AuditTotalBytesMax,
    /// Further host names under which this node accepts HTTP requests.
    HttpHosts,
    /// Concurrent HTTP connections.
    HttpConnectionsMax,
    /// Size of a request's line and headers.
    HttpHeadBytesMax,
    /// Size of a request's body.
    HttpBodyBytesMax,
    /// Time for a request's line and headers.
    HttpHeadMsMax,
    /// Time for a request's body.
    HttpBodyMsMax,
    /// Time between requests on a connection.
    HttpIdleMsMax,
    /// Time without progress in writing an answer.
    HttpWriteMsMax,
    /// Concurrent native connections.
    NativeConnectionsMax,
    /// How long a native connection may be idle.
    NativeIdleMsMax,
    /// Time without progress in writing native answers.
    NativeWriteMsMax,
    /// Concurrent Redis connections.
    RedisConnectionsMax,
    /// Whether Redis clients may delete all keys.
    RedisFlush,
    /// The Redis keys for which the node answers as one of Redlock's servers.
    RedisRedlock,
    /// The master names that the node lists as a Redis sentinel.
    RedisMasterNames,
    /// Concurrent gRPC connections of etcd clients.
    EtcdConnectionsMax,
    /// Concurrent ZooKeeper connections.
    ZooKeeperConnectionsMax,
    /// Whether the node answers ZooKeeper's reads from its own state.
    ZooKeeperLocalReads,
    /// The most commands that may wait to be put into a log entry.
    QueuedCommandsMax,
    ClientBytesMax,
}

impl Setting {
    /// Every setting, in the order in which they are shown.
    pub const ALL: [Self; 60] = [
        Self::Data,
        Self::Listen,
        Self::Peer,
        Self::Advertise,
        Self::AdvertisePeer,
        Self::Protocols,
        Self::TlsCert,
        Self::TlsKey,
        Self::ClientCa,
        Self::ClientCertRequired,
        Self::Tls13Required,
        Self::Replication,
        Self::Peers,
        Self::PreemptMs,
        Self::FlushMs,
        Self::Zone,
        Self::Priority,
        Self::ElectionTimeoutMs,
        Self::PeerCa,
        Self::PeerCert,
        Self::PeerKey,
        Self::PeerSameIssuer,
        Self::WaitForCluster,
        Self::ExpectData,
        Self::SmallTokens,
        Self::WithoutTls,
        Self::WithoutAccess,
        Self::NodeTokenFile,
        Self::LogFormat,
        Self::LogLevel,
        Self::TraceOneIn,
        Self::SlowRequestMs,
        Self::Otlp,
        Self::Audit,
        Self::AuditDirectory,
        Self::AuditRenewals,
        Self::AuditAsFollower,
        Self::AuditFileBytesMax,
        Self::AuditFileHoursMax,
        Self::AuditTotalBytesMax,
        Self::HttpHosts,
        Self::HttpConnectionsMax,
        Self::HttpHeadBytesMax,
        Self::HttpBodyBytesMax,
        Self::HttpHeadMsMax,
        Self::HttpBodyMsMax,
        Self::HttpIdleMsMax,
        Self::HttpWriteMsMax,
        Self::NativeConnectionsMax,
        Self::NativeIdleMsMax,
        Self::NativeWriteMsMax,
        Self::RedisConnectionsMax,
        Self::RedisFlush,
        Self::RedisRedlock,
        Self::RedisMasterNames,
        Self::EtcdConnectionsMax,
        Self::ZooKeeperConnectionsMax,
        Self::ZooKeeperLocalReads,
        Self::QueuedCommandsMax,
        Self::ClientBytesMax,
    ];

    /// Its name, as the file spells it.
    pub fn name(self) -> &'static str {
        self.row().0
    }

    /// Its name as a flag.
    pub fn flag(self) -> String {
        format!("--{}", self.name().replace('_', "-"))
    }

    /// Its name as an environment variable.
    pub fn variable(self) -> String {
        format!("KUNCI_{}", self.name().to_uppercase())
    }

    /// The default value; `None` if there is none.
    pub fn default(self) -> Option<&'static str> {
        self.row().1
    }

    /// What its values look like.
    pub fn kind(self) -> ValueKind {
        self.row().2
    }

    /// One sentence for `--help`.
    pub fn help(self) -> &'static str {
        self.row().3
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_has_one_name_in_three_spellings() {
        let setting = Setting::LogFormat;
        assert_eq!(setting.name(), "log_format");
        assert_eq!(setting.flag(), "--log-format");
        assert_eq!(setting.variable(), "KUNCI_LOG_FORMAT");
    }

    #[test]
    fn settings_are_listed_once_each_in_their_order() {
        assert!(Setting::ALL.is_sorted());
        assert!(Setting::ALL.windows(2).all(|pair| pair[0] != pair[1]));
    }
}
