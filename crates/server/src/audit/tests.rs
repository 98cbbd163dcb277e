//! Tests of the audit log on real files, with entries supplied as a replica would.

mod kinds;
mod sessions;

use super::queue::Queue;
use super::*;
use kunci_api::wire::AuditRecord;
use kunci_core::LockTable;
use kunci_core::command::{
    Acquire, Entry, ForceRelease, Handover, LeaseLasts, Proof, Provenance, Release, Renew, Renewal,
    RequestIdFrom,
};
use kunci_replica::ObservedContent;
use kunci_types::{
    Attempt, Caller, ClusterTime, LeaseId, LockDelay, LogIndex, NodeId, Owner, Reason, RequestId,
    ResourceName, Ttl, Wait, WallTime,
};
use std::net::SocketAddr;
use std::path::Path;

/// A log, and the state that it leads to.
struct Fixture {
    table: LockTable,
    index: u64,
}

impl Fixture {
    fn new() -> Self {
        Self { table: LockTable::new(), index: 0 }
    }

    fn apply(&mut self, commands: Vec<Command>) -> ObservedEntry {
        self.apply_from(SocketAddr::from(([10, 0, 0, 1], 7)), commands)
    }

    fn apply_from(&mut self, address: SocketAddr, commands: Vec<Command>) -> ObservedEntry {
        self.index += 1;
        let from = Origin::at(Some(address.into()));
        let origins = commands.iter().map(|_| from.clone()).collect();
        let wall = Some(WallTime::from_ms(1_700_000_000_000 + self.index));
        let entry = Entry {
            provenance: Provenance::new(wall, origins),
            ..Entry::new(ClusterTime::from_ms(self.index * 10), commands)
        };
        let applied = self.table.apply(&entry);
        let what = ObservedContent::Commands {
            entry,
            replies: applied.replies,
            events: applied.events,
            sessions: applied.sessions,
        };
        ObservedEntry { index: LogIndex::new(self.index), cluster_time: self.table.now(), what }
    }

    /// An entry with a renewal, a grant, a denial, and a release that passes the lock to a waiter.
    fn some(&mut self) -> ObservedEntry {
        let [a, b, c] = [0, 1, 2].map(|number| self.index * 10 + number);
        let resource = name(&format!("r{}", self.index));
        let proof = Proof::LeaseId(lease(a));
        let renewal = Renewal { resource: resource.clone(), proof: proof.clone(), ttl: None };
        let release = Command::Release(Release {
            resource: resource.clone(),
            proof,
            close_for: None,
            session: None,
            report: None,
        });
        self.apply(vec![
            Command::Renew(Renew { leases: vec![renewal] }),
            acquire(&resource, a, Wait::Try),
            acquire(&resource, b, Wait::Try),
            acquire(&resource, c, Wait::UpToMs(60_000)),
            release.clone(),
            release,
        ])
    }
}

fn name(text: &str) -> ResourceName {
    ResourceName::parse(text).unwrap()
}

fn lease(number: u64) -> LeaseId {
    let mut bytes = [0xa5; 16];
    bytes[..8].copy_from_slice(&number.to_be_bytes());
    LeaseId::from_bytes(bytes)
}

fn acquire(resource: &ResourceName, number: u64, wait: Wait) -> Command {
    let owner = Owner::parse(&format!("owner-{number}")).unwrap();
    Command::Acquire(Acquire {
        locks: resource.clone().into(),
        caller: Caller::Unproven(owner.clone()),
        owner,
        request_id: RequestId::parse(&format!("secret-{number}")).unwrap(),
        lasts: LeaseLasts::ForTtl,
        job: None,
        request_id_from: RequestIdFrom::Client,
        ttl: Some(Ttl::from_ms(60_000)),
        wait,
        lock_delay: LockDelay::from_ms(0),
        metadata: None,
        lease_id: lease(number),
        attempt: Attempt::new(number),
        session: None,
    })
}

fn settings(directory: &Path) -> AuditSettings {
    AuditSettings {
        directory: directory.to_owned(),
        // Another disk, for which no room is left free.
        data: "/proc".into(),
        renewals: Renewals::Recorded,
        leaders: Leaders::All,
        file_bytes_max: 1 << 20,
        file_age_max: Duration::from_secs(3_600),
        total_bytes_max: 1 << 30,
    }
}

fn cluster() -> ClusterId {
    "000102030405060708090a0b0c0d0e0f".parse().unwrap()
}

async fn stop(audit: Audit) {
    audit.stop(kunci_harness::HANG).await;
}

fn records(directory: &Path) -> Vec<AuditRecord> {
    let lines = Forward::open(&files_of(directory).unwrap());
    lines.map(|line| serde_json::from_slice(&line.unwrap()).unwrap()).collect()
}

fn kinds(directory: &Path) -> Vec<String> {
    records(directory).into_iter().map(|record| record.kind).collect()
}

const ONE: [&str; 6] = ["denied", "granted", "denied", "released", "granted", "log"];

#[tokio::test]
async fn an_entry_has_its_records_in_order_and_no_secret() {
    let directory = kunci_harness::tempdir();
    let audit = Audit::start(settings(directory.path())).unwrap();
    audit.begins(NodeId::new(3), cluster(), LogIndex::new(0), LogIndex::new(0));
    audit.applied(Fixture::new().some());
    stop(audit).await;
    let found = records(directory.path());
    assert_eq!(kinds(directory.path())[1..], ONE[..5]);
    let said = |record: &AuditRecord| (record.action.clone(), record.outcome.clone());
    let text = |text: &str| Some(text.to_owned());
    assert_eq!(said(&found[1]), (text("renew"), text("not_holder")));
    assert_eq!(said(&found[3]), (text("acquire"), text("held")));
    assert_eq!(found[5].owner, text("owner-2"), "handed on");
    assert_eq!(found[5].lease_fingerprint, Some(fingerprint(&lease(2))));
    assert!(found[1..].iter().all(|record| record.address == text("10.0.0.1:7")));
    let places: Vec<_> = found[1..].iter().map(|record| record.at.clone().unwrap()).collect();
    assert_eq!(places, ["1.0", "1.1", "1.2", "1.3", "1.4"]);
    let bytes = std::fs::read_to_string(directory.path().join(CURRENT)).unwrap();
    assert!(!bytes.contains("secret") && !bytes.contains(&kunci_api::wire::lease_id_text(&lease(0))));
}

/// A restarted node applies the entries after its snapshot again. Some of them, or half of one, may be recorded already.
#[tokio::test]
async fn what_is_shown_again_after_a_restart_is_recorded_once() {
    let directory = kunci_harness::tempdir();
    let mut fixture = Fixture::new();
    let shown: Vec<ObservedEntry> = (0..20).map(|_| fixture.some()).collect();
    let file = directory.path().join(CURRENT);
    for lives in [1, 2, 3, 5, 8, 13, 20] {
        let audit = Audit::start(settings(directory.path())).unwrap();
        audit.begins(NodeId::new(1), cluster(), LogIndex::new(0), LogIndex::new(0));
        for seen in &shown[..lives] {
            audit.applied(seen.clone());
        }
        stop(audit).await;
        // Simulate a crash that loses the end of the file.
        let bytes = std::fs::metadata(&file).unwrap().len();
        let cut = std::fs::File::options().write(true).open(&file).unwrap();
        cut.set_len(bytes - (lives as u64 * 161) % 700).unwrap();
    }
    let audit = Audit::start(settings(directory.path())).unwrap();
    audit.begins(NodeId::new(1), cluster(), LogIndex::new(0), LogIndex::new(0));
    shown.iter().for_each(|seen| audit.applied(seen.clone()));
    stop(audit).await;
    let places: Vec<String> = records(directory.path()).into_iter().filter_map(|record| record.at).collect();
    let wanted: Vec<String> =
        (1..=20).flat_map(|index| (0..5).map(move |number| format!("{index}.{number}"))).collect();
    assert_eq!(places, wanted);
}

#[tokio::test]
async fn what_a_snapshot_skips_leaves_a_gap_unless_it_is_covered() {
    let directory = kunci_harness::tempdir();
    let mut fixture = Fixture::new();
    let audit = Audit::start(settings(directory.path())).unwrap();
    audit.begins(NodeId::new(1), cluster(), LogIndex::new(0), LogIndex::new(0));
    audit.applied(fixture.some());
    fixture.index = 9;
    audit.will_be_skipped(LogIndex::new(9));
    audit.applied(fixture.some());
    stop(audit).await;
    // The node restarts from a snapshot that it made itself.
    let audit = Audit::start(settings(directory.path())).unwrap();
    audit.begins(NodeId::new(1), cluster(), LogIndex::new(9), LogIndex::new(9));
    fixture.index = 10;
    audit.applied(fixture.some());
    // The node installs another member's snapshot.
    fixture.index = 20;
    audit.skipped(LogIndex::new(20));
    audit.applied(fixture.some());
    stop(audit).await;
    // The node restarts from a snapshot that was made while nothing was recorded.
    let audit = Audit::start(settings(directory.path())).unwrap();
    audit.begins(NodeId::new(1), cluster(), LogIndex::new(30), LogIndex::new(30));
    stop(audit).await;
    let gaps = records(directory.path()).into_iter().filter(|record| record.kind == "gap");
    let gaps: Vec<_> = gaps.map(|gap| (gap.from_index.unwrap(), gap.to_index.unwrap())).collect();
    assert_eq!(gaps, [(12, 20), (22, 30)]);
}

/// While writes fail, what doesn't fit in the queue is lost. The number is recorded once writing works again.
#[tokio::test]
async fn what_could_not_be_written_leaves_a_gap_with_its_count() {
    let parent = kunci_harness::tempdir();
    let directory = parent.path().join("audit");
    // A file stands where the directory should be.
    std::fs::write(&directory, "").unwrap();
    let queue = Arc::new(Queue::holding(13));
    let audit = Audit::with_queue(queue, settings(&directory)).unwrap();
    let mut fixture = Fixture::new();
    audit.begins(NodeId::new(1), cluster(), LogIndex::new(0), LogIndex::new(0));
    // Each entry has six commands, so two entries fit in the queue.
    for _ in 0..5 {
        audit.applied(fixture.some());
    }
    assert_eq!(audit.counts().missing, 18);
    std::fs::remove_file(&directory).unwrap();
    while audit.counts().waiting > 0 {
        kunci_process::sleep(Duration::from_millis(5)).await;
    }
    audit.applied(fixture.some());
    stop(audit).await;
    let found = records(&directory);
    let gap = found.iter().position(|record| record.kind == "gap").unwrap();
    let gap_record = &found[gap];
    assert_eq!(
        (gap_record.from_index, gap_record.to_index, gap_record.missing),
        (Some(3), Some(5), Some(18))
    );
    assert_eq!(found[gap - 1].at.as_deref(), Some("2.4"), "it stands where something is missing");
    assert_eq!(found[gap + 1].at.as_deref(), Some("6.0"));
}

/// Applies a hundred entries, and waits until each is written.
async fn flood(audit: &Audit, fixture: &mut Fixture) {
    for _ in 0..100 {
        let written = audit.counts().written;
        audit.applied(fixture.some());
        // Write each entry separately, because the writer checks for rotation only between writes.
        while audit.counts().written < written + 5 {
            kunci_process::sleep(Duration::from_millis(1)).await;
        }
    }
}

#[tokio::test]
async fn files_are_put_aside_and_the_oldest_go() {
    let directory = kunci_harness::tempdir();
    let audit = Audit::start(AuditSettings {
        file_bytes_max: 4_000,
        total_bytes_max: 24_000,
        ..settings(directory.path())
    })
    .unwrap();
    audit.begins(NodeId::new(1), cluster(), LogIndex::new(0), LogIndex::new(0));
    flood(&audit, &mut Fixture::new()).await;
    stop(audit).await;
    let places = files_of(directory.path()).unwrap();
    assert!(places.len() >= 3 && places[0].number > 1, "{places:?}");
    let bytes: u64 = places.iter().map(|place| std::fs::metadata(&place.path).unwrap().len()).sum();
    assert!(bytes <= 30_000, "{bytes}");
    let found = records(directory.path());
    assert_eq!(found.last().unwrap().at.as_deref(), Some("100.4"));
    assert_eq!(found[0].kind, "log");
}

#[tokio::test]
async fn a_flood_of_grants_does_not_wash_out_a_forced_release() {
    let directory = kunci_harness::tempdir();
    let few = AuditSettings { file_bytes_max: 4_000, total_bytes_max: 24_000, ..settings(directory.path()) };
    let mut fixture = Fixture::new();
    let resource = name("forced");
    let granted = fixture.apply(vec![acquire(&resource, 1, Wait::Try)]);
    let ObservedContent::Commands { events, .. } = &granted.what else { panic!("{granted:?}") };
    let token = events[0].revision.token();
    let reason = Reason::parse("stuck").unwrap();
    let forced = fixture.apply(vec![Command::ForceRelease(ForceRelease {
        resource,
        token,
        reason,
        handover: Handover::Now,
    })]);
    // In the second pass the audit log restarts with a reduced file (selected lines of deleted files).
    for shown in [vec![granted, forced], Vec::new()] {
        let audit = Audit::start(few.clone()).unwrap();
        audit.begins(NodeId::new(1), cluster(), LogIndex::new(0), LogIndex::new(0));
        shown.into_iter().for_each(|seen| audit.applied(seen));
        flood(&audit, &mut fixture).await;
        stop(audit).await;
    }
    let sought = SearchFilter { kinds: vec!["forced".to_owned()], ..SearchFilter::default() };
    let search = Search { sought, before: None, limit: 10, bytes_max: u64::MAX };
    let found = search.run(directory.path(), &NameIndex::default()).unwrap().records;
    assert_eq!(found.len(), 1, "{found:?}");
    assert_eq!((found[0].at.as_deref(), found[0].reason.as_deref()), (Some("2.0"), Some("stuck")));
    let places = files_of(directory.path()).unwrap();
    assert_eq!(places.iter().filter(|place| place.is_reduced).count(), 1, "{places:?}");
    // The deleted files may have contained later grants, so the answer is in doubt.
    let held = HeldAt::find(&places, "forced", now_ms()).unwrap();
    assert_eq!(held.doubts, [Doubt::OlderAreGone]);
}

#[tokio::test]
async fn after_a_flush_the_files_have_what_was_applied_before() {
    let (directory, mut fixture) = (kunci_harness::tempdir(), Fixture::new());
    let audit = Audit::start(settings(directory.path())).unwrap();
    audit.begins(NodeId::new(1), cluster(), LogIndex::new(0), LogIndex::new(0));

    for index in 1..=5 {
        audit.applied(fixture.some());
        audit.flush(kunci_harness::HANG).await;
        assert_eq!(records(directory.path()).pop().unwrap().at, Some(format!("{index}.4")));
    }
    stop(audit).await;
}

/// The log positions of two clusters can't be compared, so a search of mixed files would skip or repeat records.
#[tokio::test]
async fn the_audit_log_of_another_cluster_goes_into_a_directory_of_its_own() {
    let directory = kunci_harness::tempdir();
    let clusters = [
        "000102030405060708090a0b0c0d0e0f",
        "100102030405060708090a0b0c0d0e0f",
        "200102030405060708090a0b0c0d0e0f",
    ];
    for (cluster, entries) in clusters.into_iter().zip([3, 5, 2]) {
        let audit = Audit::start(settings(directory.path())).unwrap();
        audit.begins(NodeId::new(1), cluster.parse().unwrap(), LogIndex::new(0), LogIndex::new(0));
        let mut fixture = Fixture::new();
        (0..entries).for_each(|_| audit.applied(fixture.some()));
        stop(audit).await;
    }

    let found = Search { limit: 1_000, bytes_max: u64::MAX, ..Search::default() }
        .run(directory.path(), &NameIndex::default())
        .unwrap();
    assert_eq!(found.records.iter().find_map(|record| record.at.as_deref()), Some("2.4"));
    assert!(found.records.is_sorted_by(|newer, older| newer.at >= older.at), "{found:?}");
    let apart = |cluster: &str| directory.path().join(format!("audit-of-{cluster}"));
    let newest = records(&apart(clusters[1])).into_iter().rev().find_map(|record| record.at);
    assert_eq!(newest.as_deref(), Some("5.4"));
    assert!(!apart(clusters[0]).exists(), "the files of one other cluster are kept");
}

#[tokio::test]
async fn the_data_directory_stays_locked_until_the_last_record_is_written() {
    use kunci_replica::data_directory::{DataDirectory, DirectoryError, Expected};
    let data = kunci_harness::tempdir();
    let open = async || DataDirectory::open(data.path(), Expected::default()).await;
    let audit = Audit::start(settings(&data.path().join("audit"))).unwrap();
    audit.shares_lock(open().await.unwrap().lock());
    audit.begins(NodeId::new(1), cluster(), LogIndex::new(0), LogIndex::new(0));

    assert!(matches!(open().await, Err(DirectoryError::InUse { .. })));
    stop(audit.clone()).await;
    open().await.unwrap();
}
