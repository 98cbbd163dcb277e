//! A node starts as new only in a directory where nothing ever happened.

#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real files")]
#![expect(clippy::unwrap_used, reason = "a test that can't set up its files should fail on the spot")]

use kunci_harness::log_store::{append, at_once, entry, log_files, membership, vote};
use kunci_replica::data_directory::{DataDirectory, DirectoryError, Expected, Stores};
use kunci_replica::log_store::LogOptions;
use kunci_replica::raft_types::{LogId, SnapshotMeta, StoredMembership};
use kunci_types::NodeId;
use openraft::storage::RaftLogStorage;
use std::fs;
use std::path::Path;

fn open(directory: &Path) -> Result<(DataDirectory, Stores), DirectoryError> {
    let data = at_once(DataDirectory::open(directory, Expected::default()))?;
    let stores = at_once(data.open_stores(&LogOptions::default()))?;
    Ok((data, stores))
}

/// A node that voted, wrote three entries, made a snapshot of two and purged one.
async fn a_used_directory() -> tempfile::TempDir {
    let directory = kunci_harness::tempdir();
    let (_data, mut stores) = open(directory.path()).unwrap();
    stores.log.save_vote(&vote(1)).await.unwrap();
    append(&mut stores.log, (1..=3).map(|index| entry(index, "text"))).await.unwrap();
    let last = Some(LogId::new_term_index(1, 2));
    let meta = SnapshotMeta { last_log_id: last, last_membership: StoredMembership::new(last, membership()) };
    stores.snapshots.write(meta, NodeId::new(3), [b"state"]).await.unwrap();
    stores.log.purge(LogId::new_term_index(1, 1)).await.unwrap();
    stores.log.sync().await.unwrap();
    directory
}

#[tokio::test]
async fn a_directory_keeps_its_cluster_and_node_over_restarts() {
    let directory = kunci_harness::tempdir();
    let nested = directory.path().join("a/b");
    let expected = Expected { node_id: Some(NodeId::new(7)), ..Expected::default() };
    let first = *DataDirectory::open(&nested, expected).await.unwrap().identity();
    assert_eq!(first.node_id, NodeId::new(7));

    let second = *DataDirectory::open(&nested, Expected::default()).await.unwrap().identity();

    assert_eq!(second, first);
    let other_node =
        DataDirectory::open(&nested, Expected { node_id: Some(NodeId::new(8)), ..Expected::default() })
            .await
            .unwrap_err();
    assert!(matches!(
        other_node,
        DirectoryError::OtherNode { found, expected, .. } if (found.get(), expected.get()) == (7, 8)
    ));
    let other =
        Expected { cluster_id: Some(kunci_replica::random_cluster_id().unwrap()), ..Expected::default() };
    assert!(matches!(DataDirectory::open(&nested, other).await, Err(DirectoryError::OtherCluster { .. })));
}

#[test]
fn a_second_process_is_refused_and_told_who_has_the_directory() {
    let directory = kunci_harness::tempdir();
    let _first = at_once(DataDirectory::open(directory.path(), Expected::default())).unwrap();

    let words = at_once(DataDirectory::open(directory.path(), Expected::default())).unwrap_err().to_string();

    assert!(words.contains(&format!("is in use by process {}", std::process::id())), "{words}");
}

#[tokio::test]
async fn a_used_directory_opens_again() {
    let directory = a_used_directory().await;

    let (data, stores) = open(directory.path()).unwrap();

    assert!(data.identity().has_started);
    assert_eq!(stores.log.vote().unwrap(), Some(vote(1)));
    assert_eq!(stores.snapshots.newest().unwrap().meta().last_log_id, Some(LogId::new_term_index(1, 2)));
}

/// The log, and with it the vote, is gone.
#[tokio::test]
async fn a_node_that_voted_refuses_to_start_without_its_vote() {
    type Loss = fn(&Path);
    let losses: [(&str, Loss); 5] = [
        ("log directory deleted", |log| fs::remove_dir_all(log).unwrap()),
        ("log file deleted", |log| fs::remove_file(&log_files(log)[0]).unwrap()),
        ("log file empty", |log| fs::write(&log_files(log)[0], b"").unwrap()),
        ("log file of zeros", |log| fs::write(&log_files(log)[0], [0; 4096]).unwrap()),
        ("log and snapshots deleted", |log| {
            fs::remove_dir_all(log).unwrap();
            fs::remove_dir_all(log.with_file_name("snapshots")).unwrap();
        }),
    ];
    for (what, lose) in losses {
        let directory = a_used_directory().await;
        lose(&directory.path().join("log"));

        let refused = open(directory.path()).map(drop).unwrap_err();

        assert!(matches!(refused, DirectoryError::VoteMissing { .. }), "{what}: {refused}");
        assert!(refused.to_string().contains("could vote twice"), "{refused}");
    }
}

/// A node votes before it gets entries, so such a log has lost data.
#[tokio::test]
async fn a_log_with_entries_and_no_vote_is_refused() {
    let directory = kunci_harness::tempdir();
    let (data, mut stores) = open(directory.path()).unwrap();
    append(&mut stores.log, [entry(1, "text")]).await.unwrap();
    drop((data, stores));

    assert!(matches!(open(directory.path()).map(drop), Err(DirectoryError::VoteMissing { .. })));
}

/// The identity is gone, the data isn't.
#[tokio::test]
async fn a_directory_with_data_and_no_identity_is_refused() {
    let directory = a_used_directory().await;
    fs::remove_file(directory.path().join("identity")).unwrap();
    let refused = open(directory.path()).map(drop).unwrap_err();
    assert!(matches!(refused, DirectoryError::IdentityMissing { .. }), "{refused}");

    fs::remove_dir_all(directory.path().join("log")).unwrap();
    let refused = open(directory.path()).map(drop).unwrap_err();
    assert!(refused.to_string().contains("holds snapshots but no identity file"), "{refused}");
}

#[tokio::test]
async fn a_damaged_identity_is_refused_at_every_bit_and_every_length() {
    let directory = a_used_directory().await;
    let file = directory.path().join("identity");
    let content = fs::read(&file).unwrap();
    let check = |changed: &[u8], what: &str| {
        fs::write(&file, changed).unwrap();
        let refused = at_once(DataDirectory::open(directory.path(), Expected::default())).map(drop);
        assert!(matches!(refused, Err(DirectoryError::IdentityDamaged { .. })), "{what}: {refused:?}");
    };
    for bit in 0..content.len() * 8 {
        let mut flipped = content.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        check(&flipped, &format!("bit {bit}"));
    }
    for length in 0..content.len() {
        check(&content[..length], &format!("length {length}"));
    }
    fs::write(&file, &content).unwrap();
    open(directory.path()).unwrap();
}

#[test]
fn a_directory_of_a_later_version_is_refused_by_its_format() {
    let directory = kunci_harness::tempdir();
    let body = "kunci data folder\nformat 2\nsomething new\n";
    let text = format!("{body}checksum {:08x}\n", crc32fast::hash(body.as_bytes()));
    fs::write(directory.path().join("identity"), text).unwrap();

    let refused = at_once(DataDirectory::open(directory.path(), Expected::default())).unwrap_err();

    assert!(matches!(refused, DirectoryError::NewerFormat { found: 2, known: 1, .. }), "{refused}");
}

#[tokio::test]
async fn a_purged_log_whose_snapshots_are_gone_is_refused() {
    let directory = a_used_directory().await;
    fs::remove_dir_all(directory.path().join("snapshots")).unwrap();

    let refused = open(directory.path()).map(drop).unwrap_err();

    assert!(matches!(refused, DirectoryError::SnapshotMissing { purged: 1, .. }), "{refused}");
}
