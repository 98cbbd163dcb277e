//! Records a cell's backups, and says when the last one is outdated.

use crate::service::Service;
use kunci_core::LockTable;
use kunci_core::cell::{CellCommand, Federation, SavedBackup};
use kunci_process::timeout;
use kunci_types::{Quoted, Revision};
use std::time::Duration;

/// The end of a backup waits this long for its note. Without the note, `doctor` only asks for a backup that isn't needed.
const NOTED_WITHIN: Duration = Duration::from_secs(2);
/// How many namespaces a message names.
const NAMED_MAX: usize = 5;

impl Service {
    /// Records that a backup of this revision was sent whole. `view` is the federation as it was then.
    pub(in crate::service) async fn note_backup(&self, revision: Revision, view: Option<&Federation>) {
        if let Some(view) = view {
            let note = CellCommand::NoteBackup(SavedBackup { revision, cells: view.all() });
            if !matches!(timeout(NOTED_WITHIN, self.commit_step(note)).await, Ok(Ok(()))) {
                tracing::warn!("a backup was sent, but the cell couldn't record that");
            }
        }
    }
}

/// What has happened since the last backup that a restore of it couldn't make up for.
pub(super) fn why_outdated(table: &LockTable) -> Option<String> {
    let (view, last) = (table.federation()?, table.last_backup()?);
    let moved = last.lacks(view);
    if moved.is_empty() {
        let removed = last.cells.without(view.all()).iter().next()?;
        return Some(format!("its last backup is older than the removal of cell {}", view.name_of(removed)));
    }
    let name = |namespace: &&str| Quoted(if namespace.is_empty() { "/" } else { namespace }).to_string();
    let named = moved.iter().take(NAMED_MAX).map(name).collect::<Vec<_>>().join(", ");
    let more = if moved.len() > NAMED_MAX {
        format!(" and {} more", moved.len() - NAMED_MAX)
    } else {
        String::new()
    };
    Some(format!(
        "its last backup is older than the move of {named}{more}, so a restore would keep those names closed"
    ))
}
