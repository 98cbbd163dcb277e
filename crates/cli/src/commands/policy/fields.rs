//! The table of the policy's fields in `kunci policy --help`.

use crate::output::table;
use kunci_api::wire::PolicyBody;
use kunci_types::ClusterPolicy;
use serde_json::Value;

/// Each field and its meaning, which must fit into one line of the help.
const FIELDS: [(&str, &str); 26] = [
    ("ttlMsMin", "shortest TTL of a lease"),
    ("ttlMsMax", "longest TTL of a lease"),
    ("ttlMsDefault", "TTL of a request that names none"),
    ("totalHoldMsMax", "how long after its grant a lease can last"),
    ("waitMsMax", "wait of a native request with no limit and no request id"),
    ("lockDelayMsMax", "longest lock-delay"),
    ("closeMsMax", "how long after the grant a released lock can stay closed"),
    ("retryWindowMs", "how long an ended request is remembered for retries"),
    ("waiterGraceMs", "how long a disconnected waiter or undelivered grant lasts"),
    ("failoverGraceMs", "least time for a lease after a failover, up to its TTL"),
    ("stateBytesMax", "size of all locks, waiters and remembered requests"),
    ("leasesMax", "leases and keys in the cluster"),
    ("leasesPerNamespaceMax", "leases and keys in one namespace"),
    ("leasesPerCallerMax", "leases and keys of one authenticated caller"),
    ("holdersPerResourceMax", "holders of one shared lock or semaphore"),
    ("waitersMax", "waiters in the cluster"),
    ("waitersPerNamespaceMax", "waiters in one namespace"),
    ("waitersPerCallerMax", "waiters of one authenticated caller"),
    ("waitersPerResourceMax", "waiters for one resource, or for one list of a pool"),
    ("requestsPerSecondPerCallerMax", "one caller's acquires and reads a second; 0 is no limit"),
    ("sessionsMax", "native, etcd and ZooKeeper sessions"),
    ("keyLifeMsMax", "longest TTL of a Redis key or an etcd lease"),
    ("keyHoldMsMax", "how long a key or its session can last; 0 is no limit"),
    ("keysWithoutEndMax", "keys without an expiry"),
    ("keysWithoutEnd", "whether any number of keys may have no expiry"),
    ("ownerTokenProof", "whether owner and token can stand for the lease id"),
];

/// Each field with its meaning, and its default in a new cluster.
pub(super) fn help_table() -> String {
    let policy = PolicyBody::from(&ClusterPolicy::of_new_cluster());
    let defaults = serde_json::to_value(policy).unwrap_or_default();
    let row = |(name, meaning): (&str, &str)| {
        vec![name.to_owned(), as_argument(name, &defaults[name]), meaning.to_owned()]
    };
    table(&["LIMIT", "DEFAULT", "MEANING"], &FIELDS.map(row))
}

pub(super) fn is_interval(name: &str) -> bool {
    name.contains("Ms")
}

pub(super) fn is_size(name: &str) -> bool {
    name.contains("Bytes")
}

/// A value as a user would type it, in the largest unit that divides it.
pub(super) fn as_argument(name: &str, value: &Value) -> String {
    value.as_u64().map_or_else(|| value.to_string(), |number| PolicyBody::value_text(name, number))
}
