//! The steps with which `kunci import` copies from a Redis, etcd or ZooKeeper server.

use crate::wire::number::if_there;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use std::fmt;
use utoipa::ToSchema;

/// The most prefixes of one import.
pub const PREFIXES_MAX: usize = 16;
/// The `reason` of an error that an import causes for other requests.
pub const REASON_IMPORT: &str = "import";

/// One step of the import that `system` and `prefixes` identify. Each step may be repeated.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportRequest {
    /// The kind of the old server.
    pub system: OldSystem,
    /// Prefixes of keys, or paths of znodes. For database 1 of Redis they begin with `db1/`.
    #[schema(min_items = 1, max_items = 16)]
    pub prefixes: Vec<String>,
    /// What to do.
    pub step: ImportStep,
    /// For `check` and `begin`: ignore that these names were imported before.
    #[serde(default)]
    pub again: bool,
    /// For `copy` and `finish`: the number that `begin` has returned.
    #[serde(default)]
    pub run: u64,
    /// For `copy`.
    #[serde(default)]
    #[schema(max_items = 256)]
    pub items: Vec<ImportItem>,
}

/// The kind of server that programs move from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum OldSystem {
    /// Redis or Valkey.
    Redis,
    /// etcd's v3 API.
    Etcd,
    /// Apache ZooKeeper.
    ZooKeeper,
}

/// What a request does to an import.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum ImportStep {
    /// Change nothing, and refuse what `begin` would refuse.
    Check,
    /// Close the names, delete an unfinished copy, and begin a new run.
    Begin,
    /// Add items.
    Copy,
    /// Open the names with the copy.
    Finish,
    /// Delete the copy, and open the names.
    Abort,
}

/// A record, as the old server has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum ImportItem {
    /// A key of Redis.
    Redis(RedisItem),
    /// A key of etcd.
    Etcd(EtcdItem),
    /// A lease of etcd that has no key.
    Lease(LeaseItem),
    /// A persistent znode, after its parent.
    Znode(ZnodeItem),
}

/// A key of Redis.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct RedisItem {
    /// The number of its database.
    pub database: u8,
    /// Its name in that database.
    pub key: Base64Bytes,
    /// The answer to `TYPE`.
    pub value_type: String,
    /// The answer to `GET`, `HGETALL`, `LRANGE`, `SMEMBERS` or `ZRANGE … WITHSCORES`.
    pub parts: Vec<Base64Bytes>,
    /// How long it lasts, unless it has no end.
    pub remaining_ms: Option<u64>,
}

/// A key of etcd.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct EtcdItem {
    /// Its name.
    pub key: Base64Bytes,
    /// Its value.
    pub value: Base64Bytes,
    /// The revision of its creation.
    pub create_revision: u64,
    /// The revision of its last put. The cluster's revision must have reached it.
    pub mod_revision: u64,
    /// The number of its puts.
    pub puts: u64,
    /// Its lease, if it has one.
    pub attached_to: Option<LeaseItem>,
}

/// A lease of etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct LeaseItem {
    /// Its id, which needs all 64 bits.
    pub number: i64,
    /// The TTL with which it was granted.
    pub ttl_ms: u64,
}

/// A persistent znode.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ZnodeItem {
    /// Its whole path.
    pub path: String,
    /// The body of ZooKeeper's response to `getData`.
    pub data: Base64Bytes,
    /// The body of its response to `getACL`.
    pub acl: Base64Bytes,
}

/// Any bytes, in base64 with padding.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(try_from = "String", into = "String")]
#[schema(value_type = String)]
pub struct Base64Bytes(pub Vec<u8>);

impl TryFrom<String> for Base64Bytes {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        STANDARD.decode(text).map(Self).map_err(|_| "expected base64 with padding")
    }
}

impl From<Base64Bytes> for String {
    fn from(bytes: Base64Bytes) -> Self {
        STANDARD.encode(bytes.0)
    }
}

/// A value may be its holder's proof, so it isn't shown.
impl fmt::Debug for Base64Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// An import after a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ImportBody {
    /// How far it has come.
    pub phase: ImportPhase,
    /// The number of the current run, or 0.
    pub run: u64,
    /// What the policy leaves for it.
    pub room: ImportRoomBody,
    /// The cluster's revision.
    pub revision: u64,
}

/// How far an import has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum ImportPhase {
    /// It hasn't begun, or was aborted.
    Absent,
    /// A part of the last copy is left: repeat `begin` or `abort`.
    Deleting,
    /// The names are closed, and take items.
    Running,
    /// The names are served. No step changes them any more.
    Finished,
}

/// What the policy leaves for an import.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ImportRoomBody {
    /// The longest TTL of a key or lease.
    pub ttl_ms: u64,
    /// How many more keys.
    pub keys: u64,
    /// How many more keys without an end.
    pub endless_keys: u64,
    /// How many more leases of etcd.
    pub sessions: u64,
    /// How many more bytes of the state.
    pub bytes: u64,
}

/// Asks every node which clients of an import's names have come to it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ArrivalsRequest {
    /// The kind of the old server.
    pub system: OldSystem,
    /// The prefixes of the import.
    #[schema(min_items = 1, max_items = 16)]
    pub prefixes: Vec<String>,
    /// Replaces the memo that each node has for this import.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "if_there")]
    #[schema(nullable = false)]
    pub memo: Option<ImportMemo>,
}

/// What one attempt to import leaves for the next. Nodes keep it in memory only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ImportMemo {
    /// The switch may have cut off holders of ZooKeeper locks. For one session timeout, the nodes then don't tell a client that its
    /// session is unknown, so that it can still resume the session at the old server.
    pub keeps_sessions: bool,
    /// The prefixes whose clients used the old server, and weren't accepted at kunci after the switch.
    #[schema(max_items = 16)]
    pub awaited_prefixes: Vec<String>,
    /// The old server's `host:port`. It is empty if no attempt has left a memo.
    #[serde(default)]
    pub old_server: String,
    /// How long the old server must be quiet, according to the watch.
    #[serde(default)]
    pub quiet_for_ms: u64,
    /// The holders that were seen at the old server. A node keeps the first 1,024.
    #[serde(default)]
    pub holders: Vec<OldHolder>,
    /// A prefix of another import from the same kind of server, which had finished when this one began.
    #[serde(default)]
    pub earlier_prefix: Option<String>,
}

/// A client or a lease that has used an imported name at the old server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct OldHolder {
    /// The address of a Redis client, or the id of an etcd lease. It is empty for ZooKeeper. `lock` marks a lock that `--abort` checks.
    pub id: String,
    /// One of the names that it has used.
    pub name: String,
    /// The time between two keep-alives of a lease, or 0 if that isn't known.
    pub period_ms: u64,
}

/// Another import from the same kind of server, which has finished.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct EarlierImport {
    /// One of its prefixes.
    pub prefix: String,
    /// Its old server's `host:port`, or empty if the node doesn't remember that.
    pub old_server: String,
}

/// What the nodes have seen of the clients of an import's names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ArrivalsBody {
    /// The nodes that have answered.
    pub nodes: Vec<NodeArrivals>,
    /// The ids of the others. They are down, or run a release without this call.
    pub silent_nodes: Vec<u64>,
    /// Whether clients need credentials.
    pub requires_access: bool,
}

/// What one node has seen since its start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeArrivals {
    /// The node's id.
    pub node_id: u64,
    /// Whether the old server's protocol is switched on.
    pub serves_protocol: bool,
    /// Whether its clients must use TLS.
    pub tls: bool,
    /// The time since a TLS connection last ended without a request, as the health check of a proxy does.
    pub tls_check_ms_ago: Option<u64>,
    /// For each prefix, the last request that passed the access check and then waited for the import.
    pub accepted: Vec<AcceptedClient>,
    /// The last clients that it turned away.
    pub refused: Vec<RefusedClient>,
    /// The addresses of up to 16 open connections that have asked for the names, or were opened during an import and have asked for
    /// no others.
    pub connected: Vec<String>,
    /// The longest time between two accepted requests of the last minute.
    pub longest_pause_ms: u64,
    /// The last memo that it was given.
    pub memo: ImportMemo,
    /// The finished imports of other names that it knows of.
    pub earlier_imports: Vec<EarlierImport>,
    /// The system and the prefixes of an unfinished import, for people.
    pub unfinished_import: Option<String>,
}

/// A request that only the unfinished import kept from being served.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AcceptedClient {
    /// The prefix that it was about.
    pub prefix: String,
    /// The address of its client.
    pub client: String,
    /// The time since it came, or was last seen waiting.
    pub ms_ago: u64,
}

/// A client that a node turned away.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RefusedClient {
    /// Its address.
    pub client: String,
    /// The reason, for people.
    pub why: String,
    /// The time since then.
    pub ms_ago: u64,
}
