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
                "The address at which clients reach this node, such as a DNS name or an address outside NAT. The \
                 default is --listen, with this machine's host name in place of 0.0.0.0 or [::]",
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
                "The protocols that clients may use, separated by commas: http, native, redis, etcd and zookeeper. \
                 Without http, only the HTTP paths for health, metrics, members, cells, policy, access and audit remain",
            ),
            Self::TlsCert => (
                "tls_cert",
                None,
                ValueKind::File,
                "PEM file with the certificate that this node shows to clients. If --tls-cert and --tls-key are set, \
                 clients must use TLS",
            ),
            Self::TlsKey => ("tls_key", None, ValueKind::File, "PEM file with the key of --tls-cert"),
            Self::ClientCa => (
                "client_ca",
                None,
                ValueKind::File,
                "PEM file with the certificate authority that signs client certificates. If it is set, clients may \
                 authenticate with a certificate",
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
                "The replication mode: quorum or priority. With priority, the first running node of --peers serves \
                 alone, and a lock may get two holders (see docs/availability.md). The mode of an existing data \
                 directory can't be changed",
            ),
            Self::Peers => (
                "peers",
                None,
                ValueKind::Peers,
                "With --replication priority: the peer addresses of all nodes, including this node, with the \
                 preferred leader first. A node's id is its position in the list, so write - in place of a node that \
                 has left",
            ),
            Self::PreemptMs => (
                "preempt_ms",
                Some("10000"),
                ValueKind::NumberOrOff { least: 100, most: 86_400_000 },
                "With --replication priority: how many milliseconds a node that comes before the leader in --peers \
                 must be in sync before it takes over. With off, it never takes over from a running leader",
            ),
            Self::FlushMs => (
                "flush_ms",
                Some("50"),
                ValueKind::Number { least: 1, most: 10_000 },
                "With --replication priority: how many milliseconds a change may wait before it is written to disk. \
                 Responses don't wait for the disk",
            ),
            Self::Zone => (
                "zone",
                None,
                ValueKind::Name { bytes_max: 128 },
                "The failure zone of this node, such as a data centre. `kunci cluster status` warns if two voters are \
                 in the same zone",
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
                "With --replication quorum: Raft's election timeout in milliseconds, from 200 to 2000. Set it to at \
                 least 6 times the longest round trip between members, and to the same value on all members. The \
                 leader sends 4 heartbeats per timeout. If the leader goes silent, a new leader serves within about 6 \
                 timeouts",
            ),
            Self::PeerCa => (
                "peer_ca",
                None,
                ValueKind::File,
                "PEM file with the certificate authority that signs the members' certificates. With --peer-cert and \
                 --peer-key, members use TLS and verify each other's certificates",
            ),
            Self::PeerCert => (
                "peer_cert",
                None,
                ValueKind::File,
                "PEM file with this member's certificate and any intermediate certificates. The certificate names the \
                 node's id: for example, node-3.kunci for node 3",
            ),
            Self::PeerKey => ("peer_key", None, ValueKind::File, "PEM file with the key of --peer-cert"),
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
                "If the data directory is empty, wait for `kunci cluster form`, `init` or `add`. Without this \
                 setting, a node that listens only on loopback forms a cluster by itself, which no other node can join",
            ),
            Self::ExpectData => (
                "expect_data",
                Some("false"),
                ValueKind::Switch,
                "Refuse to start if the data directory is empty, for example because its volume isn't mounted. Set \
                 this once the node has joined a cluster",
            ),
            Self::SmallTokens => (
                "small_tokens",
                Some("false"),
                ValueKind::Switch,
                "Begin fencing tokens at 1, and not at the clock. This is for tests: if the data is lost, tokens go back",
            ),
            Self::WithoutTls => (
                "without_tls",
                Some("false"),
                ValueKind::Switch,
                "Allow --listen and --peer on addresses other than loopback without TLS. Anybody on the network path \
                 can then read access tokens and lease ids, and impersonate a member",
            ),
            Self::WithoutAccess => (
                "without_access",
                Some("false"),
                ValueKind::Switch,
                "Serve clients on other machines without authentication, unless `kunci access mode` is set to \
                 required. Anybody who can reach the node can then take and end every lock",
            ),
            Self::NodeTokenFile => (
                "node_token_file",
                None,
                ValueKind::File,
                "A file with the node token, a secret of at least 32 bytes. A client that sends this token to this \
                 node may form a cluster, and may change access, for example after all other access tokens were lost. \
                 Without the file, the node accepts no node token",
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
                "Trace one in this many requests, in addition to the requests whose clients ask for tracing. 0 turns \
                 this sampling off. See docs/tracing.md",
            ),
            Self::SlowRequestMs => (
                "slow_request_ms",
                Some("250"),
                ValueKind::Number { least: 1, most: 3_600_000 },
                "Log a request that takes at least this many milliseconds to be decided, with the time of each stage. \
                 See docs/tracing.md",
            ),
            Self::Otlp => (
                "otlp",
                None,
                ValueKind::Advertised,
                "The address of a collector that receives the spans of traced requests by OTLP over HTTP, such as \
                 127.0.0.1:4318. Needs a kunci that was built with the Cargo feature otlp",
            ),
            Self::Audit => (
                "audit",
                Some("true"),
                ValueKind::Switch,
                "Keep an audit log of who acquired, released or was denied which lock. The log is on by default, and \
                 --audit=false turns it off. See docs/audit.md",
            ),
            Self::AuditDirectory => (
                "audit_dir",
                None,
                ValueKind::Directory,
                "The directory of the audit log. The default is the data directory",
            ),
            Self::AuditRenewals => (
                "audit_renewals",
                Some("false"),
                ValueKind::Switch,
                "Record successful renewals too, which can make the audit log much larger. Denied renewals are always \
                 recorded",
            ),
            Self::AuditAsFollower => (
                "audit_as_follower",
                Some("true"),
                ValueKind::Switch,
                "Write the audit log also while another node leads. This is on by default. --audit-as-follower=false \
                 saves processor time and disk space, but a leader's records are then lost with its disk",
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
                "The maximum size of all audit log files together, in bytes. The oldest files are removed first",
            ),
            Self::HttpHosts => (
                "http_hosts",
                None,
                ValueKind::Hosts,
                "Additional host names of this node, such as a proxy's, separated by commas. A node on loopback \
                 accepts HTTP requests only for these names, localhost and its own address, so that a foreign web \
                 page can't use the node",
            ),
            Self::HttpConnectionsMax => (
                "http_connections_max",
                Some("10000"),
                ValueKind::Number { least: 1, most: 1_000_000 },
                "The maximum number of HTTP connections. One remote address may use half of them. Further connections \
                 get an error and are closed",
            ),
            Self::HttpHeadBytesMax => (
                "http_head_bytes_max",
                Some("16384"),
                ValueKind::Number { least: 8_192, most: 1 << 20 },
                "The maximum size of an HTTP request's line and headers, in bytes",
            ),
            Self::HttpBodyBytesMax => (
                "http_body_bytes_max",
                Some("65536"),
                ValueKind::Number { least: 4_096, most: 1 << 20 },
                "The maximum size of an HTTP request's body, in bytes. A request that renews many leases may have 1 \
                 MiB",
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
                "Milliseconds that an HTTP connection may be idle between requests before it is closed",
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
                "The maximum number of native connections. One remote address may use half of them. Further \
                 connections get an error and are closed",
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
                "The maximum number of Redis connections. One remote address may use half of them. Further \
                 connections get an error and are closed",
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
                "Patterns of Redis keys, such as locks:*, for which this node acts as a separate Redlock server. A \
                 Redlock client with the addresses of several nodes then gets its majority. Each holder must use a \
                 unique value",
            ),
            Self::RedisMasterNames => (
                "redis_master_names",
                Some("mymaster,kunci"),
                ValueKind::Names,
                "The master names that this node lists as a Redis sentinel. If you use redis-py with Sentinel, add \
                 the name that it asks for. Other clients work with any name",
            ),
            Self::EtcdConnectionsMax => (
                "etcd_connections_max",
                Some("10000"),
                ValueKind::Number { least: 1, most: 1_000_000 },
                "The maximum number of gRPC connections of etcd clients. One remote address may use half of them. \
                 Further connections get an error and are closed",
            ),
            Self::ZooKeeperConnectionsMax => (
                "zookeeper_connections_max",
                Some("10000"),
                ValueKind::Number { least: 1, most: 1_000_000 },
                "The maximum number of ZooKeeper connections. One remote address may use half of them. Further \
                 connections are closed",
            ),
            Self::ZooKeeperLocalReads => (
                "zookeeper_local_reads",
                Some("false"),
                ValueKind::Switch,
                "Answer the reads of ZooKeeper clients from this node's own state, as ZooKeeper does. Reads are then \
                 faster, but a read without sync may miss another session's write",
            ),
            Self::QueuedCommandsMax => (
                "queued_commands_max",
                Some("65536"),
                ValueKind::Number { least: 256, most: 1_000_000 },
                "How many commands may wait at the leader to be written to the log, not counting renewals. Further \
                 commands are refused as overloaded",
            ),
            Self::ClientBytesMax => (
                "client_bytes_max",
                Some("671088640"),
                ValueKind::Number { least: 1 << 20, most: 1 << 40 },
                "The memory for the connections, waiters, watches and unfinished requests of all protocols together, \
                 in bytes. When it is used up, the node refuses more of them, but still serves renewals and releases",
            ),
        }
    }
}
