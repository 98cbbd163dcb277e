//! The table of settings: one row each, with name, default, form and help.

use super::Setting;
use crate::config::ValueKind;
use kunci_types::ReplicationMode;

impl Setting {
    #[expect(clippy::too_many_lines, reason = "a table: one row for each setting, and nothing is decided")]
    pub(super) fn row(self) -> (&'static str, Option<&'static str>, ValueKind, &'static str) {
        const FORMATS: ValueKind = ValueKind::Word(&["text", "json"]);
        const REPLICATION_MODES: ValueKind =
            ValueKind::Word(&[ReplicationMode::Quorum.as_str(), ReplicationMode::Priority.as_str()]);
        const MS: ValueKind = ValueKind::Number { least: 10, most: 600_000 };
        match self {
            Self::Data => (
                "data",
                Some("./kunci-data"),
                ValueKind::Directory,
                "The data directory. One process at a time may use it",
            ),
            Self::Listen => (
                "listen",
                Some("127.0.0.1:7400"),
                ValueKind::Address,
                "The address for clients of every protocol; port 0 picks a free port",
            ),
            Self::Peer => (
                "peer",
                Some("127.0.0.1:7401"),
                ValueKind::Address,
                "The address for the other members of the cluster; port 0 picks a free port",
            ),
            Self::Advertise => (
                "advertise",
                None,
                ValueKind::Advertised,
                "How clients reach this node, when that isn't the address of --listen: behind NAT or a name; \
                 for 0.0.0.0 and [::] it is this machine's host name unless you say otherwise",
            ),
            Self::AdvertisePeer => (
                "advertise_peer",
                None,
                ValueKind::Advertised,
                "How the other members reach this node, when that isn't the address of --peer",
            ),
            Self::Protocols => (
                "protocols",
                Some("http,native"),
                ValueKind::Protocols,
                "The protocols that clients may speak, with commas between them: http, native, and redis, etcd and zookeeper \
                 for their lock clients; without http, the HTTP paths for operating the cluster remain available",
            ),
            Self::TlsCert => (
                "tls_cert",
                None,
                ValueKind::File,
                "PEM file with the certificate that this node shows its clients; with it and --tls-key clients must use TLS",
            ),
            Self::TlsKey => ("tls_key", None, ValueKind::File, "PEM file with the key of that certificate"),
            Self::ClientCa => (
                "client_ca",
                None,
                ValueKind::File,
                "PEM file with the authority that signs clients' certificates; with it a client may show one",
            ),
            Self::ClientCertRequired => (
                "client_cert_required",
                Some("false"),
                ValueKind::Switch,
                "Refuse clients without a certificate signed by --client-ca",
            ),
            Self::Tls13Required => {
                ("tls13_required", Some("false"), ValueKind::Switch, "Refuse clients that offer only TLS 1.2")
            }
            Self::Replication => (
                "replication",
                Some(ReplicationMode::Quorum.as_str()),
                REPLICATION_MODES,
                "The replication mode: quorum, or priority, where the first running node of --peers serves alone and a lock may \
                 get two holders (docs/availability.md). A data directory keeps its mode",
            ),
            Self::Peers => (
                "peers",
                None,
                ValueKind::Peers,
                "With --replication priority: the peer addresses of all nodes, this one included; an earlier one leads first. A \
                 node's id is its position in the list, so write - for one that has left",
            ),
            Self::PreemptMs => (
                "preempt_ms",
                Some("10000"),
                ValueKind::NumberOrOff { least: 100, most: 86_400_000 },
                "With --replication priority: how long an earlier node of --peers is in sync before it gets the lead; \
                 off for never",
            ),
            Self::FlushMs => (
                "flush_ms",
                Some("50"),
                ValueKind::Number { least: 1, most: 10_000 },
                "With --replication priority: how long a change may wait before it is written to disk; no answer waits for that",
            ),
            Self::Zone => (
                "zone",
                None,
                ValueKind::Name { bytes_max: 128 },
                "The failure zone that this node is in, such as a data centre; `kunci cluster status` warns when \
                 two voters share one",
            ),
            Self::Priority => (
                "priority",
                Some("0"),
                ValueKind::Number { least: 0, most: 255 },
                "With --replication quorum: leadership moves to the healthy member with the largest priority",
            ),
            Self::ElectionTimeoutMs => (
                "election_timeout_ms",
                Some("200"),
                ValueKind::Number { least: 200, most: 2_000 },
                "With --replication quorum: at least 6 times the longest round trip between members, and the same on all. \
                 Heartbeats come 4 times as often, and a silent leader is replaced after 3 to 4 times as long",
            ),
            Self::PeerCa => (
                "peer_ca",
                None,
                ValueKind::File,
                "PEM file with the authority that signs the members' certificates; with --peer-cert and --peer-key \
                 members talk TLS, and each checks the other's certificate",
            ),
            Self::PeerCert => (
                "peer_cert",
                None,
                ValueKind::File,
                "PEM file with this member's certificate, and those between it and the authority; node 3's is made \
                 out to node-3.kunci",
            ),
            Self::PeerKey => ("peer_key", None, ValueKind::File, "PEM file with the key of that certificate"),
            Self::PeerSameIssuer => (
                "peer_same_issuer",
                Some("false"),
                ValueKind::Switch,
                "Accept only members whose certificate comes from the issuer of --peer-cert; set it when --peer-ca is \
                 a root that has other issuers too",
            ),
            Self::WaitForCluster => (
                "wait_for_cluster",
                Some("false"),
                ValueKind::Switch,
                "With an empty data directory, wait until `kunci cluster init` or `add` gives this node a cluster; without \
                 it, a node that only its own machine can reach forms one by itself",
            ),
            Self::ExpectData => (
                "expect_data",
                Some("false"),
                ValueKind::Switch,
                "Refuse to start with an empty data directory, as it is when its volume isn't mounted: set this once the node \
                 has started for the first time",
            ),
            Self::WithoutTls => (
                "without_tls",
                Some("false"),
                ValueKind::Switch,
                "Talk to other machines in plain text, too: every machine in between reads every access token and \
                 lease id, and may \
                 pass for a member",
            ),
            Self::WithoutAccess => (
                "without_access",
                Some("false"),
                ValueKind::Switch,
                "Let clients on other machines take and end every lock without proof, for as long as the cluster doesn't \
                 require any: `kunci access mode`",
            ),
            Self::NodeTokenFile => (
                "node_token_file",
                None,
                ValueKind::File,
                "A file with a secret of at least 32 bytes: a client that shows it to this node may form a cluster \
                 with it, and change \
                 access when every other access token is lost; without the file nobody can",
            ),
            Self::LogFormat => {
                ("log_format", Some("text"), FORMATS, "How log lines on standard error look: text or json")
            }
            Self::LogLevel => (
                "log_level",
                Some("info"),
                ValueKind::Levels,
                "error, warn, info, debug or trace, or directives such as info,kunci_server=debug",
            ),
            Self::TraceOneIn => (
                "trace_one_in",
                Some("0"),
                ValueKind::Number { least: 0, most: 1_000_000_000 },
                "One in this number of requests is traced in logs and spans even if its client doesn't ask for that: \
                 docs/tracing.md; 0 traces none",
            ),
            Self::SlowRequestMs => (
                "slow_request_ms",
                Some("250"),
                ValueKind::Number { least: 1, most: 3_600_000 },
                "A request that takes this long to be decided is logged with the time of each stage: docs/tracing.md",
            ),
            Self::Otlp => (
                "otlp",
                None,
                ValueKind::Advertised,
                "The address of a collector that receives the spans of traced requests by OTLP over HTTP, such as \
                 127.0.0.1:4318; only \
                 in a kunci that was built with the feature otlp",
            ),
            Self::Audit => (
                "audit",
                Some("true"),
                ValueKind::Switch,
                "Record who acquired, released or was denied which lock: docs/audit.md; --audit=false records nothing",
            ),
            Self::AuditDirectory => (
                "audit_dir",
                None,
                ValueKind::Directory,
                "The directory of the audit log; without it, the data directory",
            ),
            Self::AuditRenewals => (
                "audit_renewals",
                Some("false"),
                ValueKind::Switch,
                "Record every renewal too, which is most of what happens; those that are denied are always recorded",
            ),
            Self::AuditAsFollower => (
                "audit_as_follower",
                Some("true"),
                ValueKind::Switch,
                "Record also while another node leads; --audit-as-follower=false saves processor time and disk, but \
                 a lost leader then takes its records with it",
            ),
            Self::AuditFileBytesMax => (
                "audit_file_bytes_max",
                Some("67108864"),
                ValueKind::Number { least: 65_536, most: 1 << 40 },
                "The size in bytes at which the audit log's file is rotated",
            ),
            Self::AuditFileHoursMax => (
                "audit_file_hours_max",
                Some("24"),
                ValueKind::Number { least: 1, most: 100_000 },
                "Hours until the audit log's file is rotated, however small it is",
            ),
            Self::AuditTotalBytesMax => (
                "audit_total_bytes_max",
                Some("1073741824"),
                ValueKind::Number { least: 131_072, most: 1 << 50 },
                "Bytes of all files of the audit log together; the oldest files are removed first",
            ),
            Self::HttpHosts => (
                "http_hosts",
                None,
                ValueKind::Hosts,
                "Further host names of this node, such as a proxy's, with commas between them; on loopback it accepts \
                 only these, localhost and its own address, so that no web page can use it",
            ),
            Self::HttpConnectionsMax => (
                "http_connections_max",
                Some("10000"),
                ValueKind::Number { least: 1, most: 1_000_000 },
                "Concurrent HTTP connections, at most half of them from one address of another machine; further ones \
                 get an error and are closed",
            ),
            Self::HttpHeadBytesMax => (
                "http_head_bytes_max",
                Some("16384"),
                ValueKind::Number { least: 8_192, most: 1 << 20 },
                "Bytes of an HTTP request's line and headers",
            ),
            Self::HttpBodyBytesMax => (
                "http_body_bytes_max",
                Some("65536"),
                ValueKind::Number { least: 4_096, most: 1 << 20 },
                "Bytes of an HTTP request's body; a request that renews many leases may have 1 MiB",
            ),
            Self::HttpHeadMsMax => (
                "http_head_ms_max",
                Some("10000"),
                MS,
                "Milliseconds that a client has to send its first bytes, and to send an HTTP request's line and headers",
            ),
            Self::HttpBodyMsMax => (
                "http_body_ms_max",
                Some("10000"),
                MS,
                "Milliseconds that a client has to send an HTTP request's body",
            ),
            Self::HttpIdleMsMax => (
                "http_idle_ms_max",
                Some("90000"),
                MS,
                "Milliseconds from one HTTP request to the next on a connection before it is closed",
            ),
            Self::HttpWriteMsMax => (
                "http_write_ms_max",
                Some("10000"),
                MS,
                "Milliseconds that writing an HTTP response may stall before the connection is closed",
            ),
            Self::NativeConnectionsMax => (
                "native_connections_max",
                Some("20000"),
                ValueKind::Number { least: 1, most: 1_000_000 },
                "Concurrent native connections, at most half of them from one address of another machine; further \
                 ones get an error and are closed",
            ),
            Self::NativeIdleMsMax => (
                "native_idle_ms_max",
                Some("600000"),
                MS,
                "Milliseconds without a request under way before a native connection is closed",
            ),
            Self::NativeWriteMsMax => (
                "native_write_ms_max",
                Some("10000"),
                MS,
                "Milliseconds that writing native responses may stall before the connection is closed",
            ),
            Self::RedisConnectionsMax => (
                "redis_connections_max",
                Some("10000"),
                ValueKind::Number { least: 1, most: 1_000_000 },
                "Concurrent Redis connections, at most half of them from one address of another machine; further ones \
                 get an error and are closed",
            ),
            Self::RedisFlush => (
                "redis_flush",
                Some("false"),
                ValueKind::Switch,
                "Let the Redis protocol accept FLUSHDB and FLUSHALL, which test suites send: a flush ends the \
                 locks of other clients",
            ),
            Self::RedisRedlock => (
                "redis_redlock",
                None,
                ValueKind::KeyPatterns,
                "Redis keys, such as locks:*, for which this node answers as one of Redlock's servers, so that a client \
                 with the addresses of several nodes gets its majority; each holder needs a value of its own",
            ),
            Self::RedisMasterNames => (
                "redis_master_names",
                Some("mymaster,kunci"),
                ValueKind::Names,
                "Master names that this node lists as a Redis sentinel: redis-py needs its name here, other clients don't",
            ),
            Self::EtcdConnectionsMax => (
                "etcd_connections_max",
                Some("10000"),
                ValueKind::Number { least: 1, most: 1_000_000 },
                "Concurrent gRPC connections of etcd clients, at most half of them from one address of another \
                 machine; further ones get an error and are closed",
            ),
            Self::ZooKeeperConnectionsMax => (
                "zookeeper_connections_max",
                Some("10000"),
                ValueKind::Number { least: 1, most: 1_000_000 },
                "Concurrent ZooKeeper connections, at most half of them from one address of another machine; further \
                 ones are closed",
            ),
            Self::ZooKeeperLocalReads => (
                "zookeeper_local_reads",
                Some("false"),
                ValueKind::Switch,
                "Answer the reads of ZooKeeper clients from this node's state, as ZooKeeper does: that is faster, but a \
                 read without sync may miss another session's write; needs feature level 8",
            ),
            Self::QueuedCommandsMax => (
                "queued_commands_max",
                Some("65536"),
                ValueKind::Number { least: 256, most: 1_000_000 },
                "Commands that may wait for the log at the leader, renewals aside; more are refused as overloaded",
            ),
        }
    }
}
