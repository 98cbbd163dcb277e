//! The smallest sets of names that move in a run: quarters of the load's namespaces.

use kunci_core::cell::Shard;
use kunci_types::{ResourceName, slot_of};
use std::sync::LazyLock;

/// The namespaces of the HTTP and native clients, and one that nobody uses, which moves at once.
pub(super) const OF_LEASES: [&str; 9] =
    ["held", "hot", "idle", "jobs", "kept", "late", "long", "many", "own"];
/// The further namespaces of the Redis and etcd clients.
pub(super) const OF_KEYS: [&str; 4] = ["counters", "keys", "queue", "store"];
/// Those of the ZooKeeper clients.
pub(super) const OF_ZNODES: [&str; 2] = ["group", "mutex"];
/// Those of the callers whose rights change.
pub(super) const OF_CALLERS: [&str; 4] = ["orders", "reports", "shared", "stock"];
pub(super) const QUARTER_SLOTS: u16 = 256;

/// A namespace, and the number of a quarter of its slots.
pub(super) type Quarter = (&'static str, u16);

/// Each quarter, with a name in it that the load doesn't use.
pub(super) static PROBES: LazyLock<Vec<(Quarter, ResourceName)>> = LazyLock::new(|| {
    let probe = |quarter: Quarter| {
        let mut names = (0..1_000).map(|number| format!("{}/probe-{number}", quarter.0));
        Some((quarter, ResourceName::from_log(&names.find(|name| quarter_of(name) == quarter)?)))
    };
    namespaces()
        .flat_map(|namespace| (0..4).map(move |number| (namespace, number)))
        .filter_map(probe)
        .collect()
});

/// The quarter of a name. No cell counts as the owner of a name outside of these namespaces, so its use fails the run.
pub(super) fn quarter_of(name: &str) -> Quarter {
    let own = name.split('/').next();
    (namespaces().find(|namespace| own == Some(namespace)).unwrap_or_default(), slot_of(name) / QUARTER_SLOTS)
}

/// The quarter of a znode. All znodes of a namespace stay in the slot of the topmost.
pub(super) fn quarter_of_path(path: &str) -> Quarter {
    quarter_of(path.split('/').nth(1).unwrap_or_default())
}

/// The quarters of a shard.
pub(super) fn quarters_of(shard: &Shard) -> impl Iterator<Item = Quarter> {
    PROBES.iter().filter(|(_, name)| shard.contains(name)).map(|(quarter, _)| *quarter)
}

fn namespaces() -> impl Iterator<Item = &'static str> {
    OF_LEASES.into_iter().chain(OF_KEYS).chain(OF_ZNODES).chain(OF_CALLERS)
}
