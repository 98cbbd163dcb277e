//! A ZooKeeper watch fires once: after the response that set it, for a later change, and before any response that shows that
//! change. It isn't lost when its session moves to another connection.
//!
//! As in ZooKeeper, a watch for a missing znode may miss one that comes and goes while the session moves.

use super::{Evidence, Violation};
use crate::workload::{ZnodeEventType, ZnodeHeard, ZnodeWatch};
use std::collections::BTreeMap;

/// Without faults, a client that only pings is notified within this time.
const NOTIFIED_WITHIN_US: u64 = 2_000_000;

/// The watches of one session.
#[derive(Default)]
struct ReplayedWatches<'a> {
    /// For each, the revision after which a change may fire it, and that after which one must.
    set: BTreeMap<(ZnodeWatch, &'a str), (u64, u64)>,
    /// Whether `setWatches` is under way.
    is_moving: bool,
}

pub(super) fn check(case: &Evidence<'_>) -> Vec<Violation> {
    if !case.committed.is_whole(0, case.committed.last) {
        return Vec::new();
    }
    let faults = case.gathered.keys.znodes.heard.iter().filter_map(|(session, all)| {
        let mut watches = ReplayedWatches::default();
        all.iter().find_map(|heard| {
            watches.hear(case, heard).map(|fault| format!("session {session:x} hears {heard:?} {fault}"))
        })
    });
    faults.map(|text| Violation::new(text, &[])).collect()
}

impl<'a> ReplayedWatches<'a> {
    /// Returns what is wrong with this frame.
    fn hear(&mut self, case: &Evidence<'_>, heard: &'a ZnodeHeard) -> Option<String> {
        match heard {
            ZnodeHeard::Connected => self.is_moving = !self.set.is_empty(),
            ZnodeHeard::WatchesMoved { at_us } => {
                self.is_moving = false;
                let moved = case.revision_before(at_us + 1).unwrap_or(u64::MAX);
                for ((_, path), (_, must)) in
                    self.set.iter_mut().filter(|((kind, _), _)| *kind == ZnodeWatch::Exists)
                {
                    let ends = case
                        .znodes
                        .between(path, *must, moved)
                        .filter(|(_, event)| *event == ZnodeEventType::Deleted);
                    *must = ends.last().map_or(*must, |(at, _)| at);
                }
            }
            ZnodeHeard::Notification(event, path) => return self.fire(case, *event, path),
            ZnodeHeard::Response { asked_us, zxid, sets, .. } => {
                if let Some((kind, path)) = sets {
                    self.set.entry((*kind, path)).or_insert((*zxid, *zxid));
                }
                let due_us = asked_us.saturating_sub(NOTIFIED_WITHIN_US);
                let is_well = case
                    .gathered
                    .well
                    .as_ref()
                    .is_some_and(|well| well.start < due_us && *asked_us < well.end);
                let due = case.revision_before(due_us).filter(|_| is_well && !self.is_moving);
                return self.unfired(case, due.unwrap_or(0).max(*zxid));
            }
        }
        None
    }

    fn fire(&mut self, case: &Evidence<'_>, event: ZnodeEventType, path: &'a str) -> Option<String> {
        let kinds = ZnodeWatch::ALL.into_iter().filter(|kind| event.fires(*kind));
        let Some((may, _)) = kinds.filter_map(|kind| self.set.remove(&(kind, path))).min() else {
            // `setWatches` reports a deletion once for each kind of watch.
            return (!self.is_moving || event != ZnodeEventType::Deleted)
                .then(|| "without a watch".to_owned());
        };
        // `setWatches` reports a znode that was deleted and created again as changed.
        let is_cause = |change| change == event || (self.is_moving && change == ZnodeEventType::Created);
        let has_cause = case.znodes.between(path, may, u64::MAX).any(|(_, change)| is_cause(change));
        (!has_cause).then(|| format!("without such a change after revision {may}"))
    }

    fn unfired(&self, case: &Evidence<'_>, due: u64) -> Option<String> {
        self.set.iter().find_map(|((kind, path), (_, must))| {
            let (at, event) = case.znodes.between(path, *must, due).find(|(_, event)| event.fires(*kind))?;
            Some(format!(
                "before the notification {event:?} of {path} at revision {at}, watched since {must}"
            ))
        })
    }
}
