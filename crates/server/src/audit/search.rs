//! Searches the audit log with a filter, reading a limited number of bytes.

use super::name_index::NameIndex;
use super::queued_key::lock_of_key;
use super::read::{text_in_head, wall_time_of};
use super::scan::{AuditCursor, AuditScan, ScanStart};
use super::tail::ms_of;
use kunci_api::wire::AuditRecord;
use kunci_types::{AuditKind, SessionId};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

/// The filter of a search. A missing field matches everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SearchFilter {
    /// The resource of this name, and the keys with which etcd and ZooKeeper clients queue for it.
    pub resource: Option<String>,
    /// Resources whose name has this prefix.
    pub prefix: Option<String>,
    /// The owner of this name.
    pub owner: Option<String>,
    /// The authenticated caller of this name.
    pub caller: Option<String>,
    /// The clients at this address, whatever their port.
    pub address: Option<IpAddr>,
    /// Any of these kinds; with none, every kind but `log` and `covered`.
    pub kinds: Vec<String>,
    /// The lease with this token.
    pub token: Option<u64>,
    /// The session with this id, and its leases.
    pub session: Option<SessionId>,
    /// Not before this wall time, in ms since 1970.
    pub from_ms: Option<u64>,
    /// Before this wall time, in ms since 1970.
    pub to_ms: Option<u64>,
}

impl SearchFilter {
    /// Parses a line if it may match. Gap records match too, because the reader must know of them.
    pub fn read(&self, line: &[u8]) -> Option<AuditRecord> {
        let is_sought =
            |kind: &[u8]| self.kinds.is_empty() || self.kinds.iter().any(|one| one.as_bytes() == kind);
        if !(text_in_head(line, b"{\"kind\":\"").is_none_or(is_sought)
            && wall_time_of(line).is_none_or(|time| self.is_in_time(time)))
        {
            return None;
        }
        let record = serde_json::from_slice(line).ok()?;
        self.is_met(&record).then_some(record)
    }

    fn is_met(&self, record: &AuditRecord) -> bool {
        let is = |sought: &Option<String>, found: &Option<String>| sought.is_none() || sought == found;
        let in_time = self.is_in_time(&record.wall_time);
        if record.kind == AuditKind::Gap.as_str() && self.kinds.is_empty() {
            // After an outage, those of refusals would bury a lock's own story.
            return in_time && !(self.resource.is_some() && counts_only_refusals(record));
        }
        let kind = if self.kinds.is_empty() {
            !matches!(AuditKind::parse(&record.kind), Some(AuditKind::Log | AuditKind::Covered))
        } else {
            self.kinds.contains(&record.kind)
        };
        kind && in_time
            && self.is_about(record)
            && is(&self.owner, &record.owner)
            && is(&self.caller, &record.caller)
            && self.address.is_none_or(|sought| ip_of(record) == Some(sought.to_canonical()))
            && is(&self.session.map(|id| id.to_string()), &record.session_id)
            && (self.token.is_none() || self.token == record.fencing_token)
    }

    fn is_in_time(&self, wall_time: &str) -> bool {
        self.from_ms.is_none_or(|from| ms_of(wall_time).is_none_or(|at| at >= from))
            && self.to_ms.is_none_or(|to| ms_of(wall_time).is_none_or(|at| at < to))
    }

    /// Whether the record is about a resource that the filter selects, or about the closure (maintenance block) of a prefix that
    /// covers such a resource.
    fn is_about(&self, record: &AuditRecord) -> bool {
        let closes = |sought: &str| record.prefix.as_ref().is_some_and(|closed| sought.starts_with(closed));
        let named = record.resource.as_ref().or(record.prefix.as_ref());
        let has_prefix = |prefix: &str| closes(prefix) || named.is_some_and(|name| name.starts_with(prefix));
        let has_name = |name: &str| {
            closes(name)
                || record.resource.as_deref() == Some(name)
                || lock_of_key(record).as_deref() == Some(name)
        };
        self.prefix.as_deref().is_none_or(has_prefix) && self.resource.as_deref().is_none_or(has_name)
    }
}

/// Whether a gap stands for no log entry, and so hides no grant or end.
pub(super) fn counts_only_refusals(gap: &AuditRecord) -> bool {
    gap.missing.is_some() && gap.from_index.is_none()
}

fn ip_of(record: &AuditRecord) -> Option<IpAddr> {
    Some(record.address.as_ref()?.parse::<SocketAddr>().ok()?.ip())
}

/// A search from the newest record to the oldest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Search {
    pub(crate) sought: SearchFilter,
    /// Where it begins; `None` for the end of the log.
    pub(crate) before: Option<AuditCursor>,
    /// The most records in the result.
    pub(crate) limit: usize,
    /// About the most bytes to read.
    pub(crate) bytes_max: u64,
}

/// The result of a search.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FoundRecords {
    /// The records, newest first.
    pub(crate) records: Vec<AuditRecord>,
    /// Where the next search goes on, unless all files were read.
    pub(crate) next: Option<AuditCursor>,
    /// How many bytes were looked through.
    pub(crate) scanned_bytes: u64,
}

impl Search {
    /// Looks through the files of a directory.
    pub(crate) fn run(&self, directory: &Path, names: &NameIndex) -> io::Result<FoundRecords> {
        let scan =
            |start, limit| AuditScan { sought: self.sought.clone(), start, limit }.run(directory, names);
        let mut found = FoundRecords::default();
        let mut cursor = self.before.map_or_else(|| scan(ScanStart::End, 0).map(|(_, end)| end), Ok)?;
        while cursor != AuditCursor::default() {
            if found.records.len() >= self.limit || found.scanned_bytes >= self.bytes_max {
                found.next = Some(cursor);
                break;
            }
            let (page, next) = scan(ScanStart::Before(cursor), self.limit - found.records.len())?;
            found.records.extend(page.records);
            found.scanned_bytes += cursor.offset - if next.file == cursor.file { next.offset } else { 0 };
            cursor = next;
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(directory: &Path, name: &str, range: std::ops::Range<u64>) {
        let line = |index: u64| {
            format!(
                "{{\"kind\":\"granted\",\"wallTime\":\"2026-01-01T00:00:00.000Z\",\"at\":\"{index}.0\",\
                 \"resource\":\"r{}\"}}\n",
                index % 3
            )
        };
        std::fs::write(directory.join(name), range.map(line).collect::<String>()).unwrap();
    }

    #[test]
    fn an_address_matches_whole_in_any_spelling_and_with_any_port() {
        for (sought, recorded, matches) in [
            ("10.0.0.5", "10.0.0.5:4000", true),
            ("::ffff:10.0.0.5", "10.0.0.5:1", true),
            ("2001:DB8:0::1", "[2001:db8::1]:4000", true),
            ("10.0.0.5", "10.0.0.50:4000", false),
        ] {
            let filter = SearchFilter { address: Some(sought.parse().unwrap()), ..SearchFilter::default() };
            let line = format!(
                r#"{{"kind":"granted","wallTime":"2026-01-01T00:00:00.000Z","address":"{recorded}"}}"#
            );
            assert_eq!(filter.read(line.as_bytes()).is_some(), matches, "{sought} in {recorded}");
        }
    }

    #[test]
    fn a_search_for_a_resource_has_only_the_gaps_that_may_hide_its_grants() {
        let gap =
            |rest| format!(r#"{{"kind":"gap","wallTime":"2026-01-01T00:00:00.000Z","missing":3{rest}}}"#);
        let found = |resource: Option<&str>| {
            let filter = SearchFilter { resource: resource.map(str::to_owned), ..SearchFilter::default() };
            ["", r#","fromIndex":4,"toIndex":5"#].map(|rest| filter.read(gap(rest).as_bytes()).is_some())
        };
        assert_eq!((found(Some("r")), found(None)), ([false, true], [true, true]));
    }

    /// A denied try has no place in the replicated log.
    #[test]
    fn pages_may_end_between_records_without_a_place() {
        let directory = kunci_harness::tempdir();
        let line = |owner| {
            format!(
                "{{\"kind\":\"denied\",\"wallTime\":\"2026-01-01T00:00:00.000Z\",\"owner\":\"{owner}\"}}\n"
            )
        };
        std::fs::write(directory.path().join("audit.jsonl"), ["a", "b", "c"].map(line).concat()).unwrap();
        let mut search = Search { limit: 1, bytes_max: u64::MAX, ..Search::default() };

        for owner in ["c", "b", "a"] {
            let found = search.run(directory.path(), &NameIndex::default()).unwrap();
            assert_eq!(Vec::from_iter(found.records.into_iter().filter_map(|record| record.owner)), [owner]);
            search.before = found.next;
        }
    }

    #[test]
    fn pages_go_back_through_all_files_and_miss_nothing() {
        let directory = kunci_harness::tempdir();
        file(directory.path(), "audit-00000001-x.jsonl", 0..2_000);
        file(directory.path(), "audit-00000002-x.jsonl", 2_000..2_001);
        file(directory.path(), "audit.jsonl", 2_001..5_000);
        let sought = SearchFilter { resource: Some("r1".to_owned()), ..SearchFilter::default() };
        let mut search = Search { sought, before: None, limit: 100, bytes_max: 200_000 };
        let mut seen = Vec::new();
        loop {
            let found = search.run(directory.path(), &NameIndex::default()).unwrap();
            assert!(found.records.len() <= 100);
            seen.extend(found.records.into_iter().map(|record| record.at.clone().unwrap()));
            match found.next {
                Some(next) => search.before = Some(next),
                None => break,
            }
        }
        let wanted = (0..5_000).rev().filter(|index| index % 3 == 1).map(|index| format!("{index}.0"));
        assert_eq!(seen, wanted.collect::<Vec<_>>());
    }
}
