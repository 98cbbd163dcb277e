//! Finds in the audit log who held a resource at a given time. Where missing records make the result uncertain, it says so.

use super::files::AuditFile;
use super::line::is_of_kind;
use super::queued_key::{lock_of_key, name_in_lines};
use super::read::{Forward, wall_time_of};
use super::search::counts_only_refusals;
use super::tail::ms_of;
use kunci_api::wire::AuditRecord;
use kunci_types::{AuditKind, LeaseEnd};
use memchr::memmem::Finder;
use std::io;

/// The holder of a resource at a time, according to the audit log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HeldAt {
    /// The grant of the lease that was current then; of several, the oldest.
    pub grant: Option<AuditRecord>,
    /// The end of that lease. If nobody held the resource then, the end of the previous lease.
    pub end: Option<AuditRecord>,
    /// The other leases that were current then, shared or with permits, oldest first.
    pub others: Vec<AuditedLease>,
    /// Why the answer may be wrong: something that isn't recorded may have changed it.
    pub doubts: Vec<Doubt>,
    /// The wall time of the newest record.
    pub newest: Option<String>,
    /// The revision of the resource's last grant or end by that time.
    pub revision: Option<u64>,
}

/// Why an answer may be wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Doubt {
    /// There is no record from before that time.
    BeginsLater,
    /// The files have no record from after that time, and their node may have stopped or fallen behind.
    EndsEarlier,
    /// A node that wasn't read may be ahead of the others.
    UnreadNodes,
    /// Older files were deleted or cut down to selected lines, and the complete files don't show who held the resource.
    OlderAreGone,
    /// This gap may hide a grant or an end.
    Gap(Box<AuditRecord>),
    /// Keys of etcd or ZooKeeper clients queued for the resource, and no record says when a key's turn came.
    QueuedKeys,
    /// The last lease was forced, and its holder had until after that time to let go.
    Forced,
}

/// The records of one lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditedLease {
    pub grant: AuditRecord,
    /// Its end, if that is recorded.
    pub end: Option<AuditRecord>,
}

struct Gap {
    record: AuditRecord,
    /// How many records of the resource come before it.
    behind: usize,
    from_ms: u64,
}

/// Finds a [`HeldAt`] in the records of one node, oldest first.
#[derive(Default)]
pub struct HolderSearch {
    /// False in the reduced file (selected lines of deleted files). It lacks records by design, so its gaps cause no doubt.
    pub is_in_whole_file: bool,
    /// Whether the node's first file is gone.
    pub lacks_older_files: bool,
    resource: String,
    at_ms: u64,
    leases: Vec<AuditedLease>,
    /// The keys with which etcd and ZooKeeper clients queued for the resource.
    keys: Vec<AuditedLease>,
    gaps: Vec<Gap>,
    /// The wall times of the first and the newest line.
    first: Option<String>,
    newest: Option<String>,
    revision: Option<u64>,
    /// How many records of the resource were taken.
    count: usize,
    /// That count at the last record by `at_ms` which shows all holders.
    known_before: Option<usize>,
}

impl HolderSearch {
    /// Looks for who held `resource` at `at_ms`, in ms since 1970.
    pub fn new(resource: &str, at_ms: u64) -> Self {
        Self { resource: resource.to_owned(), at_ms, ..Self::default() }
    }

    /// Takes the next record. It needs all gaps, and all records of the resource.
    pub fn take(&mut self, record: AuditRecord) {
        if record.kind == AuditKind::Gap.as_str() && self.is_in_whole_file && !counts_only_refusals(&record) {
            let from_ms = self.newest.as_deref().and_then(ms_of).unwrap_or(0);
            self.gaps.push(Gap { record, behind: self.count, from_ms });
        } else if record.resource.as_ref() == Some(&self.resource) && take(&mut self.leases, &record) {
            self.count += 1;
            self.pass(&record.wall_time);
            if is_by(&record, self.at_ms) {
                self.revision = record.revision;
                if self.is_in_whole_file && is_alone(&record) {
                    self.known_before = Some(self.count);
                }
            }
        } else if lock_of_key(&record).as_ref() == Some(&self.resource)
            && take(&mut self.keys, &record)
            && is_by(&record, self.at_ms)
        {
            self.revision = record.revision;
        }
    }

    /// Notes that a line of this time was passed.
    pub fn pass(&mut self, wall_time: &str) {
        self.first.get_or_insert_with(|| wall_time.to_owned());
        wall_time.clone_into(self.newest.get_or_insert_default());
    }

    pub fn finish(self) -> HeldAt {
        let Self { at_ms, known_before, newest, revision, .. } = self;
        let mut doubts = Vec::new();
        if self.first.as_deref().and_then(ms_of).is_none_or(|first| first > at_ms) {
            doubts.push(Doubt::BeginsLater);
        } else if known_before.is_none() && self.lacks_older_files {
            doubts.push(Doubt::OlderAreGone);
        }
        let hides = |gap: &Gap| gap.behind >= known_before.unwrap_or(0) && gap.from_ms <= at_ms;
        doubts.extend(self.gaps.into_iter().filter(hides).map(|gap| Doubt::Gap(Box::new(gap.record))));
        let (by_lease, by_key) = (HeldAt::among(self.leases, at_ms), HeldAt::current(self.keys, at_ms));
        doubts.extend(by_key.grant.is_some().then_some(Doubt::QueuedKeys));
        let is_by_key = by_lease.grant.is_none() && (by_key.grant.is_some() || by_lease.end.is_none());
        // The keys behind the oldest one usually wait.
        let found = if is_by_key { HeldAt { others: Vec::new(), ..by_key } } else { by_lease };
        let may_work =
            found.grant.is_none() && found.end.as_ref().is_some_and(|end| awaits_holder(end, at_ms));
        doubts.extend(may_work.then_some(Doubt::Forced));
        HeldAt { doubts, newest, revision, ..found }
    }
}

impl HeldAt {
    /// Reads the files, oldest first, for who held `resource` at `at_ms`, in ms since 1970.
    ///
    /// # Errors
    /// When they can't be read.
    pub fn find(places: &[AuditFile], resource: &str, at_ms: u64) -> io::Result<Self> {
        let (sought, mut search) =
            (Finder::new(&name_in_lines(resource)).into_owned(), HolderSearch::new(resource, at_ms));
        let (reduced, whole) = places.split_at(places.partition_point(|place| place.is_reduced));
        let whole = Forward::open(whole);
        for (lines, is_whole) in [(Forward::open(reduced), false), (whole, true)] {
            search.is_in_whole_file = is_whole;
            for line in lines {
                let line = line?;
                if (is_of_kind(&line, AuditKind::Gap) || sought.find(&line).is_some())
                    && let Ok(record) = serde_json::from_slice(&line)
                {
                    search.take(record);
                }
                wall_time_of(&line).into_iter().for_each(|wall_time| search.pass(wall_time));
            }
        }
        search.lacks_older_files =
            places.first().is_some_and(|place| place.is_reduced || !matches!(place.number, 1 | u64::MAX));
        Ok(search.finish())
    }

    fn among(mut leases: Vec<AuditedLease>, at_ms: u64) -> Self {
        leases.retain(|lease| is_by(&lease.grant, at_ms));
        // A grant made while no other lease was current shows that all earlier leases have ended, even if a gap hides that.
        let run = leases.split_off(leases.iter().rposition(|lease| is_alone(&lease.grant)).unwrap_or(0));
        Self::current(run, at_ms)
    }

    /// The leases or keys that had begun by `at_ms`, and not ended.
    fn current(leases: Vec<AuditedLease>, at_ms: u64) -> Self {
        let begun = leases.into_iter().filter(|lease| is_by(&lease.grant, at_ms));
        let (ended, mut current): (Vec<_>, Vec<_>) =
            begun.partition(|lease| lease.end.as_ref().is_some_and(|end| is_by(end, at_ms)));
        if current.is_empty() {
            let end = ended.into_iter().filter_map(|lease| lease.end).max_by_key(|end| end.revision);
            return Self { end, ..Self::default() };
        }
        current.sort_by_key(|lease| lease.grant.fencing_token);
        let AuditedLease { grant, end } = current.remove(0);
        Self { grant: Some(grant), end, others: current, ..Self::default() }
    }
}

/// Whether the record shows that no other lease was current: its lease is exclusive, or the first of overlapping leases.
fn is_alone(record: &AuditRecord) -> bool {
    record.mode.is_none() || record.fence_epoch == record.fencing_token
}

/// Whether this end of a lease is a forced release whose time for the holder hadn't passed by `at_ms`.
fn awaits_holder(end: &AuditRecord, at_ms: u64) -> bool {
    let until_ms =
        ms_of(&end.wall_time).zip(end.closed_ms).map(|(ms, closed_ms)| ms.saturating_add(closed_ms));
    end.kind == AuditKind::Forced.as_str() && until_ms.is_some_and(|until_ms| at_ms < until_ms)
}

/// Applies a record if it begins or ends a lease, and returns whether it does.
fn take(leases: &mut Vec<AuditedLease>, record: &AuditRecord) -> bool {
    match record.kind.as_str() {
        kind if kind == AuditKind::Granted.as_str() => {
            leases.push(AuditedLease { grant: record.clone(), end: None });
        }
        kind if LeaseEnd::parse(kind).is_some() => {
            let of = |lease: &&mut AuditedLease| lease.grant.fencing_token == record.fencing_token;
            match leases.iter_mut().rev().find(of) {
                Some(lease) => lease.end = Some(record.clone()),
                // The lease's grant was in a file that has been deleted.
                None => {
                    let mut grant = record.clone();
                    grant.wall_time = "1970-01-01T00:00:00Z".to_owned();
                    leases.push(AuditedLease { grant, end: Some(record.clone()) });
                }
            }
        }
        _ => return false,
    }
    true
}

fn is_by(record: &AuditRecord, at_ms: u64) -> bool {
    ms_of(&record.wall_time).is_some_and(|ms| ms <= at_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn held(lines: &str, at: &str) -> HeldAt {
        let directory = kunci_harness::tempdir();
        let lines: String = lines
            .lines()
            .map(|line| {
                let [kind, minute, rest] = line.trim().splitn(3, ' ').collect::<Vec<_>>().try_into().unwrap();
                format!("{{\"kind\":\"{kind}\",\"wallTime\":\"2026-11-30T03:{minute}:00.000Z\"{rest}}}\n")
            })
            .collect();
        std::fs::write(directory.path().join(super::super::CURRENT), lines).unwrap();
        let places = super::super::files_of(directory.path()).unwrap();
        HeldAt::find(&places, "r", super::super::time_ms(&format!("2026-11-30T03:{at}")).unwrap()).unwrap()
    }

    const STORY: &str = r#"log 00 ,"nodeId":1
        granted 05 ,"resource":"r","owner":"a","fencingToken":7
        granted 06 ,"resource":"other","owner":"x","fencingToken":8
        released 10 ,"resource":"r","owner":"a","fencingToken":7
        granted 10 ,"resource":"r","owner":"b","fencingToken":10
        expired 20 ,"resource":"r","owner":"b","fencingToken":10"#;

    #[test]
    fn the_holder_at_a_given_time_is_the_owner_whose_lease_had_begun_and_not_ended() {
        let owner = |at| held(STORY, at).grant.and_then(|grant| grant.owner);
        assert_eq!(owner("04"), None);
        assert_eq!(owner("05").as_deref(), Some("a"));
        assert_eq!(owner("09:59").as_deref(), Some("a"));
        assert_eq!(owner("10").as_deref(), Some("b"));
        assert_eq!(owner("20"), None);
        let free = held(STORY, "30");
        assert_eq!((free.end.unwrap().kind.as_str(), free.doubts), ("expired", Vec::new()));
    }

    #[test]
    fn all_who_shared_it_are_named_and_a_gap_in_their_run_may_hide_more() {
        let story = r#"log 00 ,"nodeId":1
            granted 05 ,"resource":"r","fencingToken":7,"mode":"shared","fenceEpoch":7
            granted 06 ,"resource":"r","fencingToken":8,"mode":"shared","fenceEpoch":7
            released 10 ,"resource":"r","fencingToken":8,"mode":"shared"
            gap 20 ,"fromIndex":9,"toIndex":12
            granted 21 ,"resource":"r","fencingToken":30,"mode":"shared","fenceEpoch":7
            gap 30 ,"fromIndex":19,"toIndex":22
            granted 31 ,"resource":"r","fencingToken":50,"mode":"shared","fenceEpoch":50"#;
        for (at, tokens, doubts) in
            [("07", vec![7, 8], 0), ("10", vec![7], 1), ("22", vec![7, 30], 2), ("32", vec![50], 0)]
        {
            let found = held(story, at);
            let grants = found.grant.iter().chain(found.others.iter().map(|lease| &lease.grant));
            let named: Vec<u64> = grants.filter_map(|grant| grant.fencing_token).collect();
            assert_eq!((named, found.doubts.len()), (tokens, doubts), "{at}");
        }
    }

    #[test]
    fn the_oldest_key_that_queued_for_a_lock_is_its_likely_holder() {
        let story = r#"log 00 ,"nodeId":1
            granted 01 ,"resource":"r/config","owner":"etcd:c","fencingToken":5,"key":true
            granted 05 ,"resource":"r/b","owner":"etcd:b","fencingToken":7,"key":true
            granted 06 ,"resource":"r/a","owner":"etcd:a","fencingToken":8,"key":true
            forced 10 ,"resource":"r/b","owner":"etcd:b","fencingToken":7,"key":true
            released 20 ,"resource":"r/a","owner":"etcd:a","fencingToken":8,"key":true
            granted 30 ,"resource":"r/ID__lock__0000000001","owner":"zookeeper:h","fencingToken":20,"key":true"#;
        for (at, token) in [("02", None), ("07", Some(7)), ("11", Some(8)), ("21", None), ("31", Some(20))] {
            let found = held(&story.replace("ID", &"0".repeat(32)), at);
            assert_eq!(found.grant.and_then(|grant| grant.fencing_token), token, "{at}");
            assert_eq!(found.doubts, Vec::from_iter(token.map(|_| Doubt::QueuedKeys)), "{at}");
        }
    }

    #[test]
    fn a_forced_holder_may_work_until_its_time_to_let_go_is_over() {
        let story = r#"log 00 ,"nodeId":1
            granted 05 ,"resource":"r","fencingToken":7
            forced 10 ,"resource":"r","fencingToken":7,"closedMs":120000"#;
        assert_eq!(held(story, "09").doubts, []);
        assert_eq!(held(story, "11").doubts, [Doubt::Forced]);
        assert_eq!(held(story, "12").doubts, []);
    }

    #[test]
    fn what_is_not_recorded_makes_the_answer_doubtful() {
        let gap = |at: &str| held(&format!("{STORY}\ngap 40 ,\"fromIndex\":9,\"toIndex\":12"), at).doubts;
        assert_eq!(gap("10"), []);
        assert_eq!(gap("19"), []);
        assert!(matches!(gap("25")[..], [Doubt::Gap(_)]));
        assert_eq!(held(&format!("{STORY}\ngap 40 ,\"missing\":9"), "25").doubts, []);
        assert!(held(STORY, "00").doubts.is_empty());
        assert_eq!(held("log 10 ,\"nodeId\":1", "05").doubts, [Doubt::BeginsLater]);
    }
}
