//! Remembers how much of the committed log each member has had on its disk, to notice one that comes back with less.
//!
//! Such a member has started from an old copy of its data directory, or its disk loses writes. The consensus library just sends
//! it the entries again. Nothing here changes what is sent.

use crate::members::member_report::MemberReport;
use kunci_types::{LogIndex, NodeId};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// What is known of the members' disks. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoredEntries(Arc<Mutex<BTreeMap<NodeId, MemberDisk>>>);

#[derive(Debug, Default)]
struct MemberDisk {
    /// The last committed entry that it has had on its disk.
    stored: LogIndex,
    /// An entry that it has applied but may not have synced yet, and when that became known.
    applied: Option<(LogIndex, Instant)>,
    /// The value of `stored` at its last loss. The leader's search meets one loss several times.
    lost: LogIndex,
    is_loss_new: bool,
}

impl StoredEntries {
    /// Notes that a member has acknowledged this committed entry.
    pub(crate) fn note_acknowledged(&self, member: NodeId, index: LogIndex) {
        let mut disks = self.disks();
        let disk = disks.entry(member).or_default();
        disk.stored = disk.stored.max(index);
    }

    /// Notes a member's health report. A member applies an entry before it has synced it. So the entry counts only if a report that
    /// comes `settled_after` later shows that the disk still works.
    pub(crate) fn note_report(&self, member: NodeId, report: &MemberReport, settled_after: Duration) {
        let mut disks = self.disks();
        let disk = disks.entry(member).or_default();
        if report.disk_stuck {
            disk.applied = None;
            return;
        }
        // A smaller index shows a restart, which may have lost what wasn't synced.
        disk.applied.take_if(|(index, _)| *index > report.applied_index);
        if let Some((index, _)) = disk.applied.take_if(|(_, at)| kunci_process::since(*at) >= settled_after) {
            disk.stored = disk.stored.max(index);
        }
        disk.applied.get_or_insert((report.applied_index, kunci_process::now()));
    }

    /// The last committed entry that a member is known to have had on its disk.
    pub(super) fn of(&self, member: NodeId) -> LogIndex {
        self.disks().get(&member).map(|disk| disk.stored).unwrap_or_default()
    }

    /// Notes that a member lacks an entry. `stored` must have been read before the member was asked, or the answer may only be late.
    pub(super) fn note_lack(&self, member: NodeId, lacking: LogIndex, stored: LogIndex) {
        if let Some(disk) = self.disks().get_mut(&member)
            && lacking <= stored
            && disk.lost < stored
        {
            (disk.lost, disk.is_loss_new) = (disk.stored, true);
        }
    }

    /// The members whose loss is new, each with the last entry that it had stored. Forgets the nodes that are no members.
    pub(crate) fn take_losses(&self, is_member: impl Fn(NodeId) -> bool) -> Vec<(NodeId, LogIndex)> {
        let mut disks = self.disks();
        disks.retain(|member, _| is_member(*member));
        let loss = |(member, disk): (&NodeId, &mut MemberDisk)| {
            std::mem::take(&mut disk.is_loss_new).then_some((*member, disk.lost))
        };
        disks.iter_mut().filter_map(loss).collect()
    }

    fn disks(&self) -> MutexGuard<'_, BTreeMap<NodeId, MemberDisk>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEMBER: NodeId = NodeId::new(2);
    const SETTLED_AFTER: Duration = Duration::from_secs(2);

    #[test]
    fn only_the_lack_of_an_entry_that_was_stored_before_the_question_is_a_loss_and_it_counts_once() {
        let stored = StoredEntries::default();
        let losses = |lacking, known| {
            stored.note_lack(MEMBER, LogIndex::new(lacking), LogIndex::new(known));
            stored.take_losses(|_| true)
        };
        stored.note_acknowledged(MEMBER, LogIndex::new(9));

        assert_eq!(losses(10, 9), []);
        assert_eq!(losses(9, 8), []);
        assert_eq!(losses(9, 9), [(MEMBER, LogIndex::new(9))]);
        assert_eq!(losses(5, 9), []);
    }

    #[tokio::test(start_paused = true)]
    async fn an_applied_entry_counts_as_stored_only_if_the_disk_has_worked_since() {
        for (later, disk_stuck, wanted) in [(8, false, 7), (8, true, 0), (6, false, 0)] {
            let stored = StoredEntries::default();
            let report = |index, disk_stuck| {
                let applied_index = LogIndex::new(index);
                let report = MemberReport { applied_index, disk_stuck, ..MemberReport::default() };
                stored.note_report(MEMBER, &report, SETTLED_AFTER);
                stored.of(MEMBER).get()
            };
            assert_eq!([report(7, false), report(7, false)], [0, 0]);

            tokio::time::advance(SETTLED_AFTER).await;

            assert_eq!(report(later, disk_stuck), wanted);
        }
    }
}
