//! A caller has at most as many leases as its limit allows, and is refused another one only when it has that many. A
//! transfer fills at most half of the limit.
//!
//! All requests of the limited caller have an owner of their own, so the committed events show the number of its leases at
//! each revision.

use super::{Evidence, Violation};
use crate::workload::{LEASES_MAX, LIMITED};
use kunci_core::event::ResourceChange;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    let counts = lease_counts(case);
    let is_known = |revision: u64| case.committed.is_whole(0, revision);
    let too_many = counts.iter().filter(|(revision, count)| **count > LEASES_MAX && is_known(**revision));
    let too_many = too_many.map(|(revision, count)| {
        format!("{LIMITED} has {count} leases at revision {revision}: expected at most {LEASES_MAX}")
    });
    let refused = case.gathered.access.over_limit.iter().filter_map(|revision| {
        let count = counts.range(..=revision).next_back().map_or(0, |(_, count)| *count);
        (count < LEASES_MAX && is_known(*revision)).then(|| {
            format!(
                "{LIMITED} is refused a lease at revision {revision}, when it has {count} of {LEASES_MAX}"
            )
        })
    });
    let transfers = case.committed.iter().filter(
        |(_, happened)| matches!(&happened.change, ResourceChange::Transferred { to, .. } if to.as_str() == LIMITED),
    );
    // A transfer's grant has the revision after the one that ends the old lease.
    let filled = transfers.filter_map(|(revision, _)| {
        let count = *counts.get(&(revision + 1)).filter(|_| is_known(revision + 1))?;
        (count > LEASES_MAX.div_ceil(2)).then(|| {
            format!("a transfer gives {LIMITED} {count} leases at revision {revision}: expected at most half of {LEASES_MAX}")
        })
    });
    too_many.chain(refused).chain(filled).map(|text| Violation::new(text, &[])).collect()
}

/// The number of the limited caller's leases, by the revision since which it has them.
fn lease_counts(case: &Evidence<'_>) -> BTreeMap<u64, u64> {
    let mut held = BTreeSet::new();
    let of_caller = case.committed.iter().filter(|(_, happened)| happened.owner == LIMITED);
    let counts = of_caller.map(|(revision, happened)| {
        match &happened.change {
            ResourceChange::Granted { .. } => drop(held.insert(revision)),
            ResourceChange::Released { token, .. }
            | ResourceChange::Transferred { token, .. }
            | ResourceChange::Expired { token, .. }
            | ResourceChange::Forced { token, .. }
            | ResourceChange::Abandoned { token } => drop(held.remove(&token.get())),
            ResourceChange::Changed { .. }
            | ResourceChange::Queued
            | ResourceChange::TimedOut
            | ResourceChange::Cancelled
            | ResourceChange::Dropped => {}
        }
        (revision, held.len() as u64)
    });
    counts.collect()
}
