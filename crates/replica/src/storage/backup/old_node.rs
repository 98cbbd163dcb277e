//! Reads what the earlier node in a restore's data directory knows beyond the backup.

use super::{Backup, OtherEvidence, SalvageError};
use crate::storage::data_directory::{RESTORED_FROM, directories_of_old_node};
use crate::token_clock;
use kunci_core::{LockTable, RestoreInputs, RestoredKind};
use kunci_process::files;
use kunci_types::{Revision, WallTime};
use std::collections::BTreeMap;
use std::path::Path;

/// The clusters whose state a cluster continues, each with the revision up to which it does. A restore records them in the file
/// [`RESTORED_FROM`], one on each line, since the new cluster has another id.
#[derive(Clone, Debug, Default)]
pub(super) struct Lineage(BTreeMap<String, u64>);

/// What the earlier node's files show.
#[derive(Default)]
pub(super) struct OldNode {
    /// A revision above every sign of a token. Tokens may have got ahead of the clock after the backup.
    pub(super) revision: Option<Revision>,
    /// Its state, if that has come after the backup's. The state of an unrelated cluster says nothing about rights or holders.
    pub(super) later: Option<Backup>,
    /// The lineage of that state.
    lineage: Lineage,
}

impl OldNode {
    /// `audited_revision` is the highest revision in the node's audit log.
    pub(super) fn read(data: &Path, audited_revision: u64, backup: &Backup) -> Self {
        let mut old = Self { revision: above(audited_revision), ..Self::default() };
        // The time is used only if the log has no entry with one, and then the node has granted nothing.
        let evidence =
            OtherEvidence { revision: 0, made_at_ms: token_clock::time().ok().map(WallTime::as_ms) };
        for directory in directories_of_old_node(data) {
            match Backup::salvage_any_part(&directory, evidence) {
                Ok(state) => {
                    old.revision = old.revision.max(state.check_restore().ok());
                    let lineage = Lineage::read(&directory).with(&state);
                    let is_newest = old
                        .later
                        .as_ref()
                        .is_none_or(|other| other.table.revision() < state.table.revision());
                    if lineage.includes(backup) && is_newest {
                        (old.later, old.lineage) = (Some(state), lineage);
                    }
                }
                Err(SalvageError::NoState { revision_seen, .. }) => {
                    old.revision = old.revision.max(above(revision_seen));
                }
                Err(SalvageError::Directory(_)) => {}
            }
        }
        old
    }

    /// The content of [`RESTORED_FROM`] for a cluster that is restored from `backup` in this node's place.
    pub(super) fn restored_from(&self, backup: &Backup) -> String {
        let lines = self.lineage.clone().with(backup).0.into_iter();
        lines.map(|(cluster, revision)| format!("{cluster} {revision}\n")).collect::<Vec<_>>().concat()
    }
}

impl Lineage {
    /// Only the first node of a restored cluster has the file.
    fn read(directory: &Path) -> Self {
        let bytes = files::current().read(&directory.join(RESTORED_FROM)).unwrap_or_default();
        let line = |line: &str| {
            let (cluster, revision) = line.split_once(' ')?;
            Some((cluster.to_owned(), revision.parse().ok()?))
        };
        Self(String::from_utf8_lossy(&bytes).lines().filter_map(line).collect())
    }

    fn with(mut self, state: &Backup) -> Self {
        let known = self.0.entry(state.header.cluster.clone()).or_default();
        *known = state.table.revision().get().max(*known);
        self
    }

    fn includes(&self, backup: &Backup) -> bool {
        self.0.get(&backup.header.cluster).is_some_and(|known| *known >= backup.table.revision().get())
    }
}

/// Where a restore continues that has seen this revision just now.
fn above(revision_seen: u64) -> Option<Revision> {
    let (now, kind, token_floor) = (token_clock::time().ok(), RestoredKind::Quorum, Some(Revision::ZERO));
    let inputs = RestoreInputs { kind, saved_at: now, now, revision_seen, token_floor };
    LockTable::new().revision_after_restore(inputs).ok()
}
