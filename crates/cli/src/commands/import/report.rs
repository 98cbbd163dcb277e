//! Reports what an import copies, and what kunci refuses. It shows no value, which may be a holder's proof.

use super::old_server::{OldContents, shown_key};
use crate::duration::human;
use kunci_api::TOKEN_FLOOR_MAX;
use kunci_api::import::{ImportItem, ImportRoomBody};
use kunci_compat::import::{SESSION_KEYS_MAX, record};
use serde::Serialize;
use std::collections::BTreeMap;

/// How many lines of a list are printed for people.
const LINES_MAX: usize = 20;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ImportReport {
    pub(super) outcome: ImportOutcome,
    pub(super) copies: Vec<ReportedCopy>,
    pub(super) token_floor: u64,
    /// What keeps the import from beginning, each with its remedy.
    pub(super) refused: Vec<String>,
    pub(super) notes: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum ImportOutcome {
    /// Nothing was copied.
    Checked,
    Imported,
    ImportedBefore,
    Aborted,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ReportedCopy {
    name: String,
    kind: String,
    ttl_ms: Option<u64>,
}

impl ImportReport {
    pub(super) fn empty(outcome: ImportOutcome) -> Self {
        Self { outcome, copies: Vec::new(), token_floor: 0, refused: Vec::new(), notes: Vec::new() }
    }

    pub(super) fn of(contents: &OldContents, room: &ImportRoomBody) -> Self {
        let (mut copies, mut refused, mut bytes) = (Vec::new(), Vec::new(), 0);
        let mut unfit = contents.unread.clone();
        for item in &contents.items {
            let (name, kind, ttl_ms) = describe(item);
            match (record(item), ttl_ms) {
                (Err(why), _) => unfit.push(format!("{}: {why}", shown_key(&name))),
                (Ok(_), Some(ms)) if ms > room.ttl_ms => refused.push(format!(
                    "{}: its TTL is {}, and the policy allows {}: run `kunci policy keyLifeMsMax={ms}`, and check keyHoldMsMax",
                    shown_key(&name),
                    human(ms),
                    human(room.ttl_ms)
                )),
                (Ok(record), _) => {
                    bytes += record.state_bytes();
                    copies.push(ReportedCopy { name: String::from_utf8_lossy(&name).into_owned(), kind: kind.to_owned(), ttl_ms });
                }
            }
        }
        let mut notes = contents.notes.clone();
        if !unfit.is_empty() {
            notes.push("no setting allows other names, types, sizes or ACLs: change or delete those at the old server, or use narrower prefixes".to_owned());
        } else if contents.items.is_empty() {
            notes.push(
                "the old server has nothing to copy now: check the prefixes, which are no patterns"
                    .to_owned(),
            );
        }
        let refused = [over_limits(contents, &copies, bytes, room), refused, unfit].concat();
        Self { outcome: ImportOutcome::Checked, copies, token_floor: contents.token_floor, refused, notes }
    }

    pub(super) fn is_refused(&self) -> bool {
        !self.refused.is_empty()
    }

    pub(super) fn text(&self) -> String {
        let count = self.copies.len();
        let timed = self.copies.iter().filter(|copy| copy.ttl_ms.is_some()).count();
        let mut sum = format!("{count} {}, {timed} with a TTL", if count == 1 { "name" } else { "names" });
        if self.token_floor > 0 {
            sum += &format!("; new tokens are above {}", self.token_floor);
        }
        match self.outcome {
            ImportOutcome::Imported => format!("imported {sum}"),
            ImportOutcome::ImportedBefore => {
                "these names were imported before: nothing was changed".to_owned()
            }
            ImportOutcome::Aborted => "no import of these names is left, and they are open".to_owned(),
            ImportOutcome::Checked => {
                let copies = self.copies.iter().map(|ReportedCopy { name, kind, ttl_ms }| {
                    format!(
                        "{}: {kind}, {}",
                        shown_key(name.as_bytes()),
                        ttl_ms.map_or("no end".to_owned(), human)
                    )
                });
                let mut lines = listed(format!("would copy {sum}"), copies);
                lines.extend(listed(
                    format!("would refuse {}", self.refused.len()),
                    self.refused.iter().cloned(),
                ));
                lines.extend(self.notes.iter().map(|note| format!("note: {note}")));
                lines.push("nothing was copied".to_owned());
                lines.join("\n")
            }
        }
    }
}

/// An item's name, kind and TTL.
fn describe(item: &ImportItem) -> (Vec<u8>, &str, Option<u64>) {
    match item {
        ImportItem::Redis(key) if key.database == 0 => (key.key.0.clone(), &key.value_type, key.remaining_ms),
        ImportItem::Redis(key) => (
            [format!("db{}/", key.database).as_bytes(), &key.key.0].concat(),
            &key.value_type,
            key.remaining_ms,
        ),
        ImportItem::Etcd(key) => (key.key.0.clone(), "key", key.attached_to.map(|lease| lease.ttl_ms)),
        ImportItem::Lease(lease) => (format!("{:x}", lease.number).into(), "lease", Some(lease.ttl_ms)),
        ImportItem::Znode(znode) => (znode.path.clone().into(), "znode", None),
    }
}

/// The limits that all items together would pass.
fn over_limits(
    contents: &OldContents,
    copies: &[ReportedCopy],
    bytes: u64,
    room: &ImportRoomBody,
) -> Vec<String> {
    let mut leases = BTreeMap::new();
    for item in &contents.items {
        if let ImportItem::Etcd(key) = item
            && let Some(lease) = key.attached_to
        {
            *leases.entry(lease.number).or_insert(0) += 1;
        }
    }
    let keys = || copies.iter().filter(|copy| copy.kind != "znode");
    let endless = keys().filter(|key| key.ttl_ms.is_none()).count() as u64;
    let limits = [
        (
            "keys",
            keys().count() as u64,
            room.keys,
            "raise leasesMax and leasesPerNamespaceMax with `kunci policy`",
        ),
        (
            "keys without a TTL",
            endless,
            room.endless_keys,
            "raise keysWithoutEndMax with `kunci policy`, and leave keyHoldMsMax at 0",
        ),
        ("leases", leases.len() as u64, room.sessions, "raise sessionsMax with `kunci policy`"),
        ("bytes of state", bytes, room.bytes, "raise stateBytesMax with `kunci policy`"),
        (
            "keys of one lease",
            leases.into_values().max().unwrap_or(0),
            SESSION_KEYS_MAX as u64,
            "use narrower prefixes",
        ),
        (
            "tokens to skip",
            contents.token_floor,
            TOKEN_FLOOR_MAX,
            "let the programs hold both locks instead, and reset the fences",
        ),
    ];
    let passed = limits.into_iter().filter(|(_, needed, room, _)| needed > room);
    passed
        .map(|(what, needed, room, remedy)| format!("{needed} {what}, with room for {room}: {remedy}"))
        .collect()
}

fn listed(title: String, items: impl ExactSizeIterator<Item = String>) -> Vec<String> {
    let rest = (items.len() > LINES_MAX)
        .then(|| format!("and {} more, which --json lists", items.len() - LINES_MAX));
    [title].into_iter().chain(items.take(LINES_MAX).chain(rest).map(|line| format!("  {line}"))).collect()
}
