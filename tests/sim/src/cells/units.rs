//! The smallest sets of names that move in a run: quarters of the load's namespaces.

use kunci_types::{ResourceName, slot_of};
use std::sync::LazyLock;

/// The namespaces of the load, and one that nobody uses, which moves at once.
pub(super) const NAMESPACES: [&str; 8] = ["held", "hot", "idle", "kept", "late", "long", "many", "own"];
pub(super) const QUARTER_SLOTS: u16 = 256;

/// A namespace, and the number of a quarter of its slots.
pub(super) type Quarter = (&'static str, u16);

/// Each quarter, with a name in it that the load doesn't use.
pub(super) static PROBES: LazyLock<Vec<(Quarter, ResourceName)>> = LazyLock::new(|| {
    let probe = |quarter: Quarter| {
        let mut names = (0..1_000).map(|number| format!("{}/probe-{number}", quarter.0));
        Some((quarter, ResourceName::from_log(&names.find(|name| quarter_of(name) == quarter)?)))
    };
    NAMESPACES
        .into_iter()
        .flat_map(|namespace| (0..4).map(move |number| (namespace, number)))
        .filter_map(probe)
        .collect()
});

/// The quarter of a name. No cell counts as the owner of a name outside of [`NAMESPACES`], so its use fails the run.
pub(super) fn quarter_of(name: &str) -> Quarter {
    let namespace = NAMESPACES.into_iter().find(|namespace| name.split('/').next() == Some(namespace));
    (namespace.unwrap_or_default(), slot_of(name) / QUARTER_SLOTS)
}
