//! `kunci audit --held`: who held a resource at a time.

use super::show;
use crate::exit::Failure;
use crate::output::Output;
use crate::text::names;
use kunci_api::wire::AuditRecord;
use kunci_server::audit::{AuditFile, Backward, Doubt, HeldAt};
use kunci_types::Quoted;
use serde::Serialize;
use std::io;

/// The answer under `--json`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct HeldJson<'a> {
    certain: bool,
    doubts: Vec<DoubtJson<'a>>,
    end: Option<&'a AuditRecord>,
    grant: Option<&'a AuditRecord>,
    held: bool,
    newest_record: Option<&'a str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    others: Vec<OtherLeaseJson<'a>>,
    resource: &'a str,
}

/// Another lease that held the resource at the same time as the oldest one.
#[derive(Serialize)]
struct OtherLeaseJson<'a> {
    end: Option<&'a AuditRecord>,
    grant: &'a AuditRecord,
}

/// One reason to doubt the answer.
#[derive(Serialize)]
struct DoubtJson<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    gap: Option<&'a AuditRecord>,
    why: &'static str,
}

/// Prints who held `resource`, the data of the lease, and the reasons to doubt the answer.
pub(super) fn print(resource: &str, found: &HeldAt, output: &Output) -> Result<(), Failure> {
    if let Some(note) = names::note_on_path(resource).filter(|_| found.grant.is_none()) {
        output.message(&note);
    }
    let body = HeldJson {
        certain: found.doubts.is_empty(),
        doubts: found.doubts.iter().map(doubt).collect(),
        end: found.end.as_ref(),
        grant: found.grant.as_ref(),
        held: found.grant.is_some(),
        newest_record: found.newest.as_deref(),
        others: found
            .others
            .iter()
            .map(|lease| OtherLeaseJson { end: lease.end.as_ref(), grant: &lease.grant })
            .collect(),
        resource,
    };
    // Converting to a JSON value sorts all fields by name, also those of the audit records.
    output.answer(&serde_json::json!(body), |_| text(resource, found))
}

/// The time up to which files have the cluster's records. A node that is cut off still records what it refuses, which doesn't count.
pub(super) fn newest_replicated(files: &[AuditFile]) -> io::Result<Option<String>> {
    let mut lines = Backward::open(files)?;
    while let Some(line) = lines.next()? {
        if let Ok(AuditRecord { at: Some(_), wall_time, .. }) = serde_json::from_slice(line) {
            return Ok(Some(wall_time));
        }
    }
    Ok(None)
}

/// Chooses among the answers of each cell's nodes. A node may lack records, and a resource may have moved between cells.
pub(super) fn best(cells: impl Iterator<Item = Vec<HeldAt>>) -> HeldAt {
    let rank =
        |found: &HeldAt| (found.revision, found.doubts.is_empty(), found.end.is_some(), found.newest.clone());
    let mut answers: Vec<_> = cells.filter_map(|nodes| nodes.into_iter().max_by_key(rank)).collect();
    answers.sort_by_key(rank);
    let mut best = answers.pop().unwrap_or_default();
    // What was free in one cell may have been held in another.
    for doubt in answers.into_iter().flat_map(|found| found.doubts) {
        if best.grant.is_none() && !best.doubts.contains(&doubt) {
            best.doubts.push(doubt);
        }
    }
    best
}

fn doubt(doubt: &Doubt) -> DoubtJson<'_> {
    match doubt {
        Doubt::BeginsLater => DoubtJson { gap: None, why: "the audit log begins later" },
        Doubt::EndsEarlier => DoubtJson { gap: None, why: "the audit log ends earlier" },
        Doubt::UnreadNodes => DoubtJson { gap: None, why: "not every node was read" },
        Doubt::OlderAreGone => DoubtJson { gap: None, why: "older files of the audit log are gone" },
        Doubt::Gap(gap) => DoubtJson { gap: Some(gap), why: "a gap" },
        Doubt::QueuedKeys => DoubtJson { gap: None, why: "keys of etcd or ZooKeeper clients queued for it" },
        Doubt::Forced => DoubtJson { gap: None, why: "a forced holder may still have worked" },
    }
}

fn text(resource: &str, found: &HeldAt) -> String {
    let held_by = |grant: &AuditRecord, end: Option<&AuditRecord>| {
        let owner = Quoted(grant.owner.as_deref().unwrap_or("an unknown owner"));
        let newest = found.newest.as_deref().unwrap_or("now");
        let end = end.map_or_else(|| format!("and its end isn't recorded up to {newest}"), show::text);
        format!("by {owner}\n  {}\n  {end}", show::text(grant))
    };
    let oldest = match (&found.grant, &found.end) {
        (Some(grant), end) => held_by(grant, end.as_ref()),
        (None, Some(end)) => format!("by nobody\n  {}", show::text(end)),
        (None, None) => "by nobody\n  no grant from before is recorded".to_owned(),
    };
    let mut lines = vec![format!("{resource} was held {oldest}")];
    lines.extend(
        found.others.iter().map(|lease| format!("and {}", held_by(&lease.grant, lease.end.as_ref()))),
    );
    for doubt in &found.doubts {
        lines.push(match doubt {
            Doubt::BeginsLater => "  doubtful: this audit log begins later".to_owned(),
            Doubt::EndsEarlier => "  doubtful: the cluster's records in these files end before that time; --endpoints asks the cluster".to_owned(),
            Doubt::UnreadNodes => "  doubtful: a node that wasn't read may have later records".to_owned(),
            Doubt::OlderAreGone => {
                "  doubtful: the older files of this audit log are gone, and the newer ones say nothing about it".to_owned()
            }
            Doubt::Forced => "  doubtful: the lease was forced, but its holder may still have worked".to_owned(),
            Doubt::Gap(gap) => format!("  doubtful: {}", show::text(gap)),
            Doubt::QueuedKeys => {
                "  doubtful: etcd or ZooKeeper clients queued for it with keys, and the log doesn't say when a key's turn came"
                    .to_owned()
            }
        });
    }
    lines.join("\n")
}
