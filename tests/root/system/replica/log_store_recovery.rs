//! A log survives a crash in the middle of a write, and refuses damage.

use kunci_harness::log_store::{
    append, copy_of, entry, log_files, refusal, small_files, texts, vote, write_every_kind_of_record,
};
use kunci_harness::tempdir;
use kunci_replica::data_directory::{DataDirectory, DirectoryError, Expected};
use kunci_replica::log_store::{LogOptions, LogStore};
use kunci_replica::repair::repair;
use openraft::RaftLogReader;
use openraft::storage::RaftLogStorage;
use std::fs;
use std::path::Path;

/// Writes a log of five entries in one file. Returns the file's length after each entry.
async fn five_entries(directory: &Path) -> Vec<usize> {
    let (mut log, _) = LogStore::open(directory, &LogOptions::default()).await.unwrap();
    log.save_vote(&vote(1)).await.unwrap();
    let mut ends = Vec::new();
    for index in 1..=5 {
        append(&mut log, [entry(index, &format!("entry {index}"))]).await.unwrap();
        ends.push(log.bytes_on_disk().unwrap() as usize);
    }
    ends
}

/// Opens a copy of `original` whose log file is replaced by `content`, and expects the first `whole` entries. Then writes one
/// more entry, and expects it too after another restart.
async fn expect_recovery(original: &Path, content: &[u8], whole: usize, what: &str) {
    let copy = copy_of(original);
    fs::write(&log_files(copy.path())[0], content).unwrap();
    let mut expected: Vec<_> = (1..=whole).map(|index| format!("entry {index}")).collect();

    let (mut log, _) =
        LogStore::open(copy.path(), &LogOptions::default()).await.unwrap_or_else(|e| panic!("{what}: {e}"));
    assert_eq!(texts(&mut log).await, expected, "{what}");
    append(&mut log, [entry(whole as u64 + 1, "after the crash")]).await.unwrap();
    drop(log);

    let (mut log, cut) = LogStore::open(copy.path(), &LogOptions::default()).await.unwrap();
    expected.push("after the crash".to_owned());
    assert_eq!(texts(&mut log).await, expected, "{what}, after writing on");
    assert_eq!(log.vote().unwrap(), Some(vote(1)), "{what}");
    assert_eq!(cut, [], "{what}: the cut was made once");
}

/// Every whole record stays, and what is written afterwards isn't hidden behind the torn one.
#[tokio::test(flavor = "multi_thread")]
async fn a_log_cut_at_any_byte_of_its_last_three_records_starts_with_all_whole_ones_and_goes_on() {
    let directory = tempdir();
    let ends = five_entries(directory.path()).await;
    let content = fs::read(&log_files(directory.path())[0]).unwrap();
    for cut in ends[1]..=content.len() {
        let whole = ends.iter().filter(|end| **end <= cut).count();
        expect_recovery(directory.path(), &content[..cut], whole, &format!("cut at byte {cut}")).await;
    }
}

/// After a crash, a file may have its new length on disk but zeros in place of its new bytes.
#[tokio::test(flavor = "multi_thread")]
async fn a_log_that_goes_on_in_zeros_from_any_byte_of_its_last_three_records_starts_with_all_whole_ones() {
    let directory = tempdir();
    let ends = five_entries(directory.path()).await;
    let content = fs::read(&log_files(directory.path())[0]).unwrap();
    for cut in ends[1]..=content.len() {
        let whole = ends.iter().filter(|end| **end <= cut).count();
        let mut lengths = vec![content.len().next_multiple_of(4096), content.len() + 10_000];
        // The checksum's last bytes alone can't be missing: a disk writes no piece that small.
        if cut + 4 <= content.len() {
            lengths.push(content.len());
        }
        for length in lengths {
            let mut torn = content[..cut].to_vec();
            torn.resize(length, 0);
            expect_recovery(directory.path(), &torn, whole, &format!("zeros from {cut} to {length}")).await;
        }
    }
}

/// Guarantee S4 (nothing acknowledged is lost): a node that forgot its vote could follow a leader of an earlier term, and one
/// that forgot its last entry could elect a leader without it.
#[tokio::test(flavor = "multi_thread")]
async fn a_log_that_lost_its_synced_end_keeps_its_vote_and_knows_the_lost_entry_until_it_is_back() {
    let directory = tempdir();
    let open = async || LogStore::open(directory.path(), &LogOptions::default()).await.unwrap().0;
    let kept = five_entries(directory.path()).await[2];
    open().await.save_vote(&vote(2)).await.unwrap();
    let file = fs::File::options().write(true).open(&log_files(directory.path())[0]).unwrap();
    file.set_len(kept as u64).unwrap();

    for index in [4, 5] {
        let mut log = open().await;
        assert_eq!(log.vote().unwrap(), Some(vote(2)));
        assert_eq!(log.lost_entry().unwrap(), Some(entry(5, "").log_id));
        append(&mut log, [entry(index, &"longer than the lost bytes".repeat(20))]).await.unwrap();
    }

    assert_eq!(open().await.lost_entry().unwrap(), None);
}

/// Writes five entries, and then ten more in one write of several pages. The file `synced` covers that write only if `is_synced`.
/// Returns the directory, the log file's length before that write, and its content afterwards.
async fn with_a_long_write(is_synced: bool) -> (tempfile::TempDir, usize, Vec<u8>) {
    let directory = tempdir();
    let before = *five_entries(directory.path()).await.last().unwrap();
    let mark = directory.path().join("synced");
    let marked_before = fs::read(&mark).unwrap();
    let (mut log, _) = LogStore::open(directory.path(), &LogOptions::default()).await.unwrap();
    append(&mut log, (6..=15).map(|index| entry(index, &"x".repeat(1_700)))).await.unwrap();
    drop(log);
    if !is_synced {
        fs::write(&mark, marked_before).unwrap();
    }
    let content = fs::read(&log_files(directory.path())[0]).unwrap();
    assert!(content.len() > before + 4 * 4096);
    (directory, before, content)
}

/// Copies of `content`, each with one sector or one page after `before` zeroed, as if the disk hadn't written it. Each comes with
/// the offset of its gap.
fn without_a_piece(before: usize, content: &[u8]) -> Vec<(usize, Vec<u8>)> {
    let mut all = Vec::new();
    for size in [512, 4096] {
        for piece in (before / size * size..content.len()).step_by(size) {
            let (from, to) = (piece.max(before), (piece + size).min(content.len()));
            let mut torn = content.to_vec();
            torn[from..to].fill(0);
            if torn != content {
                all.push((from, torn));
            }
        }
    }
    all
}

/// After a power cut, any part of an unsynced write may be missing, not only its end.
#[tokio::test(flavor = "multi_thread")]
async fn a_log_that_lacks_any_piece_of_an_unsynced_write_starts_with_all_that_comes_before_it() {
    let (directory, before, content) = with_a_long_write(false).await;
    for (piece, torn) in without_a_piece(before, &content) {
        let copy = copy_of(directory.path());
        fs::write(&log_files(copy.path())[0], &torn).unwrap();

        let (mut log, cut) = LogStore::open(copy.path(), &LogOptions::default())
            .await
            .unwrap_or_else(|error| panic!("without the piece at {piece}: {error}"));

        let found = texts(&mut log).await.len();
        let whole = 5 + (piece - before) / (content.len() - before).div_ceil(10);
        assert!(found >= 5 && found.abs_diff(whole) <= 1, "{found} entries without the piece at {piece}");
        assert_eq!(cut.len(), 1);
        append(&mut log, [entry(found as u64 + 1, "after the crash")]).await.unwrap();
    }
}

/// Defends S4: the same loss in a write that was synced is damage, since the write may have been acknowledged.
#[tokio::test(flavor = "multi_thread")]
async fn a_log_that_lacks_a_piece_of_a_synced_write_refuses_to_open() {
    let (directory, before, content) = with_a_long_write(true).await;
    for (piece, torn) in without_a_piece(before, &content) {
        // A log that ends in zeros just ends early.
        if torn.ends_with(&[0; 4]) {
            continue;
        }
        fs::write(&log_files(directory.path())[0], &torn).unwrap();

        let refused = refusal(directory.path());

        assert!(
            matches!(refused, DirectoryError::LogDamaged { .. }),
            "without the piece at {piece}: {refused}"
        );
        assert!(refused.to_string().contains("rebuild this member"), "{refused}");
    }
}

/// A crash right after a new file was begun.
#[tokio::test(flavor = "multi_thread")]
async fn a_newly_begun_file_without_its_whole_first_record_is_taken_away() {
    let directory = tempdir();
    let (mut log, _) = LogStore::open(directory.path(), &small_files()).await.unwrap();
    log.save_vote(&vote(1)).await.unwrap();
    // One checkpoint, one vote and four entries fill the first file of six records; the second is begun.
    append(&mut log, (1..=4).map(|index| entry(index, &format!("entry {index}")))).await.unwrap();
    log.sync().await.unwrap();
    drop(log);
    let files = log_files(directory.path());
    assert_eq!(files.len(), 2);
    let first_record = fs::read(&files[1]).unwrap();
    for cut in 0..first_record.len() {
        for length in [cut, first_record.len(), 4096] {
            let mut torn = first_record[..cut].to_vec();
            torn.resize(length, 0);
            // Skip a record that lacks only bytes of its checksum: a disk writes no piece that small.
            if torn == first_record || (length == first_record.len() && cut + 4 > length) {
                continue;
            }
            let copy = copy_of(directory.path());
            fs::write(&log_files(copy.path())[1], &torn).unwrap();

            let (mut log, cut_ends) = LogStore::open(copy.path(), &small_files())
                .await
                .unwrap_or_else(|error| panic!("cut at {cut}, length {length}: {error}"));

            assert_eq!(texts(&mut log).await.len(), 4, "cut at {cut}, length {length}");
            assert_eq!(cut_ends.len(), 1);
            append(&mut log, [entry(5, "five")]).await.unwrap();
        }
    }
}

/// A flip of any bit is detected as damage and never mistaken for an unfinished write, even in the last record,
/// which may have been acknowledged.
#[tokio::test]
async fn a_flipped_bit_anywhere_in_the_log_refuses_to_open() {
    let directory = tempdir();
    write_every_kind_of_record(directory.path()).await;
    let files = log_files(directory.path());
    assert!(files.len() > 2, "the log has only {} files", files.len());
    for file in files {
        let content = fs::read(&file).unwrap();
        for bit in 0..content.len() * 8 {
            let mut flipped = content.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            fs::write(&file, &flipped).unwrap();

            let refused = refusal(directory.path());

            assert!(
                matches!(refused, DirectoryError::LogDamaged { .. }),
                "{} bit {bit}: {refused}",
                file.display()
            );
        }
        fs::write(&file, &content).unwrap();
    }
    let (log, cut) = LogStore::open(directory.path(), &small_files()).await.unwrap();
    assert_eq!(cut, []);
    assert_eq!(log.vote().unwrap(), Some(vote(2)));
}

/// A flipped bit in the log's last record is detected, whatever kind of record that is.
#[tokio::test]
async fn a_flipped_bit_in_a_last_record_of_any_kind_refuses_to_open() {
    let directory = tempdir();
    write_every_kind_of_record(directory.path()).await;
    let file = log_files(directory.path()).pop().unwrap();
    let content = fs::read(&file).unwrap();
    // Cutting at each length that is sound gives each record of the file a turn as the last.
    for length in 1..=content.len() {
        fs::write(&file, &content[..length]).unwrap();
        if !matches!(LogStore::open(directory.path(), &small_files()).await, Ok((_, cut)) if cut.is_empty()) {
            fs::write(&file, &content).unwrap();
            continue;
        }
        for bit in 0..length * 8 {
            let mut flipped = content[..length].to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            fs::write(&file, &flipped).unwrap();
            let refused = refusal(directory.path());
            assert!(
                matches!(refused, DirectoryError::LogDamaged { .. }),
                "length {length} bit {bit}: {refused}"
            );
        }
    }
}

/// Only the end of a log can be unfinished. The last file is cut at each byte, too: it keeps what is whole.
#[tokio::test]
async fn a_log_cut_at_any_byte_of_any_file_keeps_all_whole_records_or_refuses_to_open() {
    let directory = tempdir();
    write_every_kind_of_record(directory.path()).await;
    let files = log_files(directory.path());
    let (last, earlier) = files.split_last().unwrap();
    let cut_copy = |file: &Path, content: &[u8]| {
        let copy = copy_of(directory.path());
        fs::write(copy.path().join(file.file_name().unwrap()), content).unwrap();
        copy
    };
    for file in earlier {
        let content = fs::read(file).unwrap();
        for cut in 0..content.len() {
            let refused = refusal(cut_copy(file, &content[..cut]).path());
            assert!(matches!(refused, DirectoryError::LogDamaged { .. }), "{}, byte {cut}", file.display());
        }
    }
    let content = fs::read(last).unwrap();
    let mut votes = Vec::new();
    for cut in 0..=content.len() {
        let vote_of =
            async |copy: &Path| LogStore::open(copy, &small_files()).await.unwrap().0.vote().unwrap();
        let (marked, unmarked) = (cut_copy(last, &content[..cut]), cut_copy(last, &content[..cut]));
        fs::remove_file(unmarked.path().join("synced")).unwrap();
        assert_eq!(vote_of(marked.path()).await, Some(vote(2)), "the mark keeps the vote, byte {cut}");
        votes.push(vote_of(unmarked.path()).await);
    }
    votes.dedup();
    assert_eq!(votes, [Some(vote(1)), Some(vote(2))], "the second vote is the last record");
}

#[tokio::test]
async fn a_missing_file_in_the_middle_of_the_log_refuses_to_open() {
    let directory = tempdir();
    write_every_kind_of_record(directory.path()).await;
    fs::remove_file(&log_files(directory.path())[1]).unwrap();

    assert!(matches!(refusal(directory.path()), DirectoryError::LogDamaged { .. }));
}

#[tokio::test]
async fn a_missing_first_file_refuses_to_open_unless_it_was_purged() {
    let directory = tempdir();
    write_every_kind_of_record(directory.path()).await;
    fs::remove_file(&log_files(directory.path())[0]).unwrap();

    assert!(refusal(directory.path()).to_string().contains("the file before it is missing"));
}

/// A flipped bit, a misdirected write and a cut, all after the log was opened: no reader gets another entry than was written.
#[tokio::test]
async fn damage_to_an_open_log_is_found_when_the_entry_is_read() {
    let directory = tempdir();
    let (mut log, _) = LogStore::open(directory.path(), &small_files()).await.unwrap();
    for index in 1..=9 {
        append(&mut log, [entry(index, "text")]).await.unwrap();
    }
    let file = log_files(directory.path()).remove(0);
    let content = fs::read(&file).unwrap();
    // The record of such an entry has 42 bytes, and five of them end the file.
    let (fourth, fifth) = (content.len() - 84, content.len() - 42);
    let (mut flipped, mut misdirected) = (content.clone(), content.clone());
    flipped[fifth + 31] ^= 1;
    misdirected.copy_within(fourth..fifth, fifth);
    for damaged in [flipped, misdirected, content[..fifth].to_vec()] {
        fs::write(&file, damaged).unwrap();
        assert_eq!(log.try_get_log_entries(1..5).await.unwrap().len(), 4);
        let words = log.try_get_log_entries(..).await.unwrap_err().to_string();
        assert!(words.contains(&format!("is damaged at byte {fifth}")), "{words}");
    }
}

#[tokio::test]
async fn garbage_behind_the_last_record_refuses_to_open_and_says_what_to_do() {
    let directory = tempdir();
    five_entries(directory.path()).await;
    let file = &log_files(directory.path())[0];
    let mut content = fs::read(file).unwrap();
    content.extend([0xA5; 100]);
    fs::write(file, content).unwrap();

    let words = refusal(directory.path()).to_string();

    assert!(words.contains("is damaged at byte"), "{words}");
    assert!(words.contains("rebuild this member"), "{words}");
}

#[tokio::test]
async fn repair_cuts_only_an_unfinished_last_record_and_reports_it() {
    let directory = tempdir();
    let data = DataDirectory::open(directory.path(), Expected::default()).await.unwrap();
    let mut log = data.open_stores(&LogOptions::default()).await.unwrap().log;
    log.save_vote(&vote(1)).await.unwrap();
    append(&mut log, [entry(1, "one"), entry(2, "two")]).await.unwrap();
    assert!(
        matches!(repair(directory.path()), Err(DirectoryError::InUse { .. })),
        "a running node's log was repaired"
    );
    drop((log, data));
    let sound = repair(directory.path()).unwrap();
    assert_eq!((sound.cut.len(), sound.records), (0, 4));

    let file = log_files(&directory.path().join("log"))[0].clone();
    let content = fs::read(&file).unwrap();
    fs::write(&file, &content[..content.len() - 3]).unwrap();
    assert!(matches!(repair(directory.path()), Err(DirectoryError::EndLost { .. })));
    // The beginning of a further record, which was never synced.
    fs::write(&file, [&content[..], &content[..6]].concat()).unwrap();
    let report = repair(directory.path()).unwrap();
    assert_eq!((report.cut.len(), report.records), (1, 4), "{report}");
    assert_eq!(fs::metadata(&file).unwrap().len(), report.cut[0].whole_bytes);
    assert!(report.to_string().contains("bytes of an unfinished record"), "{report}");

    let mut damaged = content.clone();
    damaged[20] ^= 1;
    fs::write(&file, &damaged).unwrap();
    assert!(matches!(repair(directory.path()), Err(DirectoryError::LogDamaged { .. })));
    assert_eq!(fs::read(&file).unwrap(), damaged, "a refused repair changes nothing");
}
