//! The properties of ZooKeeper's locks, sessions, writes and reads. `znode_watches.rs` has those of its watches.

use super::{Evidence, Violation, seconds};
use crate::workload::{ZnodeHeard, ZnodeHold};
use kunci_core::event::ResourceChange;

/// A client that doesn't doubt is the only holder, and each holder has a larger token than the one before it.
pub(super) fn one_holder(case: &Evidence<'_>) -> Vec<Violation> {
    let mut holds: Vec<_> =
        case.gathered.keys.znodes.holds.iter().filter(|hold| !hold.sure_us.is_empty()).collect();
    holds.sort_by_key(|hold| hold.sure_us.start);
    let pairs = holds.iter().zip(holds.iter().skip(1));
    let wrong =
        pairs.filter(|(first, next)| next.sure_us.start < first.sure_us.end || next.token <= first.token);
    let words =
        |hold: &ZnodeHold| format!("{} with token {} during {:?} µs", hold.by, hold.token, hold.sure_us);
    wrong
        .map(|(first, next)| Violation::new(format!("{} follows {}", words(next), words(first)), &[]))
        .collect()
}

/// No ephemeral znode expires before its client would doubt its session.
pub(super) fn doubts_first(case: &Evidence<'_>) -> Vec<Violation> {
    let expiries =
        case.committed.iter().filter(|(_, event)| matches!(event.change, ResourceChange::Expired { .. }));
    let early = expiries.filter_map(|(revision, event)| {
        let session = u64::from_str_radix(event.resource.split_once("/_c_")?.1.get(..16)?, 16).ok()?;
        let until_us = *case.gathered.keys.znodes.sure_until_us.get(&session)?;
        (revision <= case.revision_before(until_us)?).then(|| {
            let (name, until) = (&event.resource, seconds(until_us));
            format!("{name} expires at revision {revision}, before its client doubts at {until:.3} s")
        })
    });
    early.map(|text| Violation::new(text, &[])).collect()
}

/// A write takes no effect after its session was resumed on another connection, or if it was refused.
pub(super) fn writes(case: &Evidence<'_>) -> Vec<Violation> {
    let record = &case.gathered.keys.znodes;
    let late = record.lost_creates.iter().filter_map(|(path, resumed_us)| {
        let (created, resumed) = (case.znodes.creation(path)?, case.revision_before(resumed_us + 1)?);
        (created > resumed).then(|| {
            format!("an old connection creates {path} at revision {created}, after a resume at {resumed}")
        })
    });
    let refused = record.refused_creates.iter().filter_map(|path| {
        Some(format!("{path} is refused, and created at revision {}", case.znodes.creation(path)?))
    });
    late.chain(refused).map(|text| Violation::new(text, &[])).collect()
}

/// A read shows the tree at the zxid of its response. Unless reads are local, that has all changes that were applied before
/// its request.
pub(super) fn reads(case: &Evidence<'_>) -> Vec<Violation> {
    let wrong = case.gathered.keys.znodes.heard.values().flatten().filter(|heard| {
        let ZnodeHeard::Response { asked_us, zxid, read: Some((path, shown)), .. } = heard else {
            return false;
        };
        (!case.plan.has_local_reads && case.revision_before(*asked_us) > Some(*zxid))
            || (case.committed.is_whole(0, *zxid) && !case.znodes.allows(path, *zxid, shown))
    });
    wrong.map(|heard| Violation::new(format!("{heard:?} is stale or wrong"), &[])).collect()
}

/// No read of a session shows an older tree than an earlier response did, on whichever connection. So it sees its own writes.
pub(super) fn order(case: &Evidence<'_>) -> Vec<Violation> {
    let backwards = case.gathered.keys.znodes.heard.values().filter_map(|all| {
        let mut seen = 0;
        all.iter().find_map(|heard| {
            let ZnodeHeard::Response { zxid, read, .. } = heard else { return None };
            seen = seen.max(*zxid);
            (read.is_some() && *zxid < seen)
                .then(|| format!("{heard:?} follows a response with the zxid {seen}"))
        })
    });
    backwards.map(|text| Violation::new(text, &[])).collect()
}

/// A lock that is held when it is closed passes to nobody until it is open.
pub(super) fn closures(case: &Evidence<'_>) -> Vec<Violation> {
    let znodes = &case.gathered.keys.znodes;
    let holds = || znodes.holds.iter().filter(|hold| !hold.sure_us.is_empty());
    let while_held =
        znodes.closed_us.iter().filter(|closed| holds().any(|hold| hold.sure_us.contains(&closed.start)));
    let wrong = while_held.filter_map(|closed| {
        let next =
            holds().find(|hold| closed.start < hold.sure_us.start && hold.sure_us.start < closed.end)?;
        let text = format!(
            "{} gets the lock at {} µs, which is closed during {closed:?} µs",
            next.by, next.sure_us.start
        );
        Some(Violation::new(text, &[]))
    });
    wrong.collect()
}
