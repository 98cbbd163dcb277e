//! Finds what a restored cluster would set back in its federation, before it replaces a lost cell.

use crate::cluster::federation;
use crate::exit::{Exit, Failure};
use kunci_api::wire::{CellsBody, ClusterBody, ModeBody};
use kunci_client::unstable::wire::Calls;
use kunci_types::Revision;

/// One sentence for each thing that the cluster at `restored` would set back as the cell `name`. `known` asks the federation.
pub(super) async fn setbacks(name: &str, known: &Calls, restored: &Calls) -> Result<Vec<String>, Failure> {
    let cells = federation::read(known).await?.cells;
    let lost = cells.iter().find(|cell| cell.name == name);
    let other = cells.iter().find(|cell| cell.name != name && federation::is_serving(cell));
    let Some((lost, other)) = lost.zip(other) else { return Ok(Vec::new()) };
    let status: ClusterBody = restored.get("/cluster", &[]).await?;
    // An earlier run has replaced the cell already, or the join itself says what is wrong with this cluster.
    if status.cluster_id.as_ref() == Some(&lost.cluster_id) || !restored.is_in_federation() {
        return Ok(Vec::new());
    }
    let (other, mut found) = (known.in_cell(&other.name), Vec::new());
    let since = other.get::<CellsBody>("/cells", &[]).await?.since.get(name).copied().unwrap_or(0);
    if since > status.revision {
        found.push(format!(
            "the lost {name} took its place at revision {since}, and the restored cluster is only at {}, so its counters may repeat \
             numbers: restore the newest backup, or this one again with --token-floor {}",
            status.revision,
            since.saturating_add(Revision::MARGIN)
        ));
    }
    if lost.number == 0
        && other.who_am_i().await?.mode == ModeBody::Required
        && restored.who_am_i().await?.mode != ModeBody::Required
    {
        found.push(
            "the cells require access and the root's backup doesn't, so after the join all cells serve every client: then create \
             the missing callers and access tokens, and run `kunci access mode required`"
                .to_owned(),
        );
    }
    Ok(found)
}

pub(super) fn refuse(setbacks: &[String]) -> Result<(), Failure> {
    if setbacks.is_empty() {
        return Ok(());
    }
    let text = format!("{}; nothing was changed, and --accept-outdated-backup goes on", setbacks.join("; "));
    Err(Failure::new(Exit::Refused, text))
}
