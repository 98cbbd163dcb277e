//! A leader drops the records of names that other cells own.

use crate::service::Service;
use kunci_api::wire::Problem;
use kunci_core::LockTable;
use kunci_core::cell::{Federation, MigrationCommand, Placements};
use kunci_process::{sleep, timeout};
use std::collections::BTreeSet;
use std::time::Duration;

/// The pause after a change or a failure.
const AGAIN_AFTER: Duration = Duration::from_secs(1);
/// How long a discard waits for the further moves of this cell.
const MOVES_WITHIN: Duration = Duration::from_secs(20);

impl Service {
    /// Looks at each placed namespace once, and again whenever it has moved. It never returns while the replica runs.
    pub(super) async fn discard_after_moves(&self) {
        let (mut changes, mut cleaned) = (self.federation_changes(), Placements::default());
        loop {
            let Some(view) = changes.borrow_and_update().clone() else { return };
            let changed = if view.is_confirmed() && self.discard_since(&cleaned, &view).await.is_ok() {
                cleaned.clone_from(&view.placements);
                changes.changed().await
            } else {
                timeout(AGAIN_AFTER, changes.changed()).await.unwrap_or(Ok(()))
            };
            if changed.is_err() {
                return;
            }
            // One walk serves all pieces of a range. Right after them, the requests that have waited need the processor.
            drop(
                timeout(
                    MOVES_WITHIN,
                    changes.wait_for(|view| view.as_ref().is_none_or(|view| view.moves.is_empty())),
                )
                .await,
            );
            sleep(AGAIN_AFTER).await;
        }
    }

    async fn discard_since(&self, cleaned: &Placements, view: &Federation) -> Result<(), Box<Problem>> {
        let mut namespaces =
            BTreeSet::from_iter(self.replica.local_view(LockTable::abandoned_namespaces).value);
        for (namespace, one) in view.placements.iter() {
            if one.cell != view.me && !cleaned.of(namespace).contains(&one) {
                namespaces.insert(namespace.to_owned());
            }
        }
        for namespace in &namespaces {
            self.discard_strays(namespace).await?;
            tokio::task::consume_budget().await;
        }
        Ok(())
    }

    pub(super) async fn discard_strays(&self, namespace: &str) -> Result<(), Box<Problem>> {
        let discard = |names| MigrationCommand::Discard(namespace.to_owned(), names);
        self.commit_pages(&|table, after| table.stray_names(namespace, after), &discard).await?;
        while self.replica.local_view(|table| table.has_stray_rest(namespace)).value {
            self.commit_migration(discard(Vec::new())).await?;
        }
        Ok(())
    }
}
