//! Backups that are whole, damaged or of another release.

use super::*;
use crate::log_answer::Position;
use crate::raft_types::SnapshotMeta;
use crate::storage::snapshot_store::format::Header;
use kunci_core::command::{Command, Entry, RaiseRevision};
use kunci_types::{ClusterTime, NodeId, Revision};

const DAY_MS: u64 = 24 * 3_600_000;

fn table_at(revision: u64) -> LockTable {
    let raise = RaiseRevision { floor: Revision::new(revision).unwrap() };
    let mut table = LockTable::new();
    table.apply(&Entry::new(ClusterTime::START, vec![Command::RaiseRevision(raise)]));
    table
}

fn header() -> BackupHeader {
    BackupHeader {
        cluster: "0".repeat(32),
        saved_at_ms: Some(DAY_MS),
        version: "9.9.9".to_owned(),
        salvage: None,
    }
}

/// A file with right checksums, whatever its chunks are.
fn sealed(header: &impl FileHeader, chunks: impl IntoIterator<Item = Vec<u8>>) -> Vec<u8> {
    let mut writer = SnapshotWriter::begin(Vec::new(), header).unwrap();
    chunks.into_iter().for_each(|chunk| writer.chunk(&chunk).unwrap());
    writer.end().unwrap()
}

fn refusal(file: &[u8]) -> String {
    Backup::read(file).unwrap_err().to_string()
}

#[tokio::test]
async fn what_is_sent_reads_back_the_same() {
    let (table, cluster_id) = (table_at(7), kunci_transport::random_cluster_id().unwrap());
    let (revision, cluster_time) = (table.revision(), table.now());
    let frozen = LogAnswer { value: table.snapshot(), position: Position::default(), revision, cluster_time };
    let (to, mut pieces) = mpsc::channel(1);

    send_backup(cluster_id, &frozen, &to).await.unwrap();

    let backup = Backup::read(&pieces.recv().await.unwrap()[..]).unwrap();
    assert_eq!((backup.header.cluster, backup.table.digest()), (cluster_id.to_string(), table.digest()));
}

#[test]
fn every_cut_and_every_flipped_bit_is_told_as_damage() {
    let whole = sealed(&header(), table_at(7).snapshot().chunks());
    let is_damaged = |file: &[u8]| matches!(Backup::read(file), Err(BackupError::Damaged(_)));
    assert!(!is_damaged(&whole));
    assert!(is_damaged(&[&whole[..], b"\n"].concat()));
    for at in 0..whole.len() {
        assert!(is_damaged(&whole[..at]), "cut at byte {at}");
        for bit in 0..8 {
            let mut flipped = whole.clone();
            flipped[at] ^= 1 << bit;
            assert!(is_damaged(&flipped), "bit {bit} of byte {at}");
        }
    }
}

#[test]
fn a_snapshot_file_is_no_backup() {
    let meta = SnapshotMeta { last_log_id: None, last_membership: Default::default() };
    let header = Header::new(kunci_transport::random_cluster_id().unwrap(), meta, NodeId::new(1));

    let found = refusal(&sealed(&header, table_at(7).snapshot().chunks()));

    assert!(found.contains("it doesn't begin like a backup of kunci"), "{found}");
}

#[test]
fn a_backup_of_an_older_or_a_newer_release_names_that_release() {
    // The first chunk has its kind, the format, and the feature level in eight bytes.
    let with = |at: usize, byte: u8| {
        let mut chunks: Vec<_> = table_at(7).snapshot().chunks().collect();
        chunks[0][at] = byte;
        refusal(&sealed(&header(), chunks))
    };
    let format = kunci_core::SNAPSHOT_FORMAT;
    for (found, wanted) in [
        (with(1, 4), "in format 4".to_owned()),
        (with(1, format + 1), format!("in format {}", format + 1)),
        (with(9, 200), "at feature level 200".to_owned()),
    ] {
        assert!(found.starts_with("another release") && found.contains("version 9.9.9"), "{found}");
        assert!(found.contains(&wanted), "{found}");
    }
}
