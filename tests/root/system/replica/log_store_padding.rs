//! The zeros that pad an open log behind its last record, and how recovery treats them.

use kunci_harness::log_store::{append, copy_of, entry, log_files, small_files, texts, vote};
use kunci_harness::tempdir;
use kunci_replica::data_directory::DirectoryError;
use kunci_replica::log_store::{LogOptions, LogStore};
use openraft::storage::RaftLogStorage;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

fn lengths(directory: &Path) -> Vec<u64> {
    log_files(directory).iter().map(|file| fs::metadata(file).unwrap().len()).collect()
}

#[tokio::test]
async fn only_the_last_file_of_an_open_log_is_padded_and_a_start_cuts_that_without_a_word() {
    let directory = tempdir();
    let (mut log, _) = LogStore::open(directory.path(), &small_files()).await.unwrap();
    for index in 1..=12 {
        append(&mut log, [entry(index, "text")]).await.unwrap();
    }
    let (killed, bytes) = (copy_of(directory.path()), log.bytes_on_disk().unwrap());
    drop(log);
    let closed = lengths(directory.path());
    assert_eq!(closed.iter().sum::<u64>(), bytes);
    assert_eq!(lengths(killed.path()), [closed[0], closed[1], 4096]);

    let (mut log, cut) = LogStore::open(killed.path(), &small_files()).await.unwrap();

    assert_eq!((cut, lengths(killed.path())), (vec![], closed));
    assert_eq!((texts(&mut log).await.len(), log.lost_entry().unwrap()), (12, None));
}

#[tokio::test]
async fn short_writes_overwrite_written_zeros_and_a_long_one_gets_none() {
    let directory = tempdir();
    let (mut log, _) = LogStore::open(directory.path(), &LogOptions::default()).await.unwrap();
    let mut seen = Vec::new();
    for index in 1..=30 {
        append(&mut log, [entry(index, &"x".repeat(10_000))]).await.unwrap();
        seen.extend(lengths(directory.path()));
    }
    seen.dedup();
    assert_eq!(seen, [256 << 10, 512 << 10]);
    let sectors = fs::metadata(&log_files(directory.path())[0]).unwrap().blocks();
    assert!(sectors >= 1_024, "the padding is a hole: the file has {sectors} sectors");

    let killed = copy_of(directory.path());
    let (mut again, cut) = LogStore::open(killed.path(), &LogOptions::default()).await.unwrap();
    assert_eq!((cut, texts(&mut again).await.len(), again.lost_entry().unwrap()), (vec![], 30, None));

    append(&mut log, [entry(31, &"x".repeat(300_000))]).await.unwrap();
    assert_eq!(lengths(directory.path()), [log.bytes_on_disk().unwrap()]);
}

#[tokio::test]
async fn synced_records_that_have_become_padding_again_count_as_lost() {
    let directory = tempdir();
    let (mut log, _) = LogStore::open(directory.path(), &LogOptions::default()).await.unwrap();
    append(&mut log, [entry(1, "text")]).await.unwrap();
    let file = log_files(directory.path()).remove(0);
    let before = fs::read(&file).unwrap();
    append(&mut log, [entry(2, &"x".repeat(10_000))]).await.unwrap();
    drop(log);
    fs::write(&file, before).unwrap();

    let (log, _) = LogStore::open(directory.path(), &LogOptions::default()).await.unwrap();

    assert_eq!(log.lost_entry().unwrap().map(|lost| lost.index), Some(2));
}

/// Returns a log directory as a killed node leaves it, and the offsets at which its last record begins and ends. That record is
/// an entry with `text` whose checksum ends in the byte `wanted`, or a vote if `wanted` is `None`.
async fn killed_after(wanted: Option<u8>, text: &str) -> (tempfile::TempDir, usize, usize) {
    let directory = tempdir();
    let (mut log, _) = LogStore::open(directory.path(), &LogOptions::default()).await.unwrap();
    for index in 1.. {
        log.sync().await.unwrap();
        let start = log.bytes_on_disk().unwrap() as usize;
        match wanted {
            Some(_) => append(&mut log, [entry(index, text)]).await.unwrap(),
            None => log.save_vote(&vote(1)).await.unwrap(),
        }
        let end = log.bytes_on_disk().unwrap() as usize;
        let content = fs::read(&log_files(directory.path())[0]).unwrap();
        if content.len() > end + 4 && wanted.is_none_or(|wanted| content[end - 1] == wanted) {
            return (copy_of(directory.path()), start, end);
        }
    }
    unreachable!("some checksum ends with each byte")
}

/// Guarantee S4 (nothing acknowledged is lost): the record may have been acknowledged, so the zeros behind it mustn't make it
/// look like an unfinished write.
#[tokio::test]
async fn a_flipped_bit_in_the_last_record_before_the_padding_refuses_to_open() {
    // In a long record, recovery doesn't search for the flipped bit. Only the rest of the checksum shows the damage.
    let long = "text".repeat(70);
    for (wanted, text) in [(None, ""), (Some(0), "text"), (Some(0xff), "text"), (Some(0), &long)] {
        let (directory, start, end) = killed_after(wanted, text).await;
        // The file `synced`, which says how far the log was synced, may lag behind the record, so recovery can't rely on it.
        fs::remove_file(directory.path().join("synced")).unwrap();
        let file = log_files(directory.path()).remove(0);
        // One page of the padding is enough, and much less to write for each bit.
        let mut content = fs::read(&file).unwrap();
        content.truncate((end + 4096).next_multiple_of(4096));
        for bit in start * 8..end * 8 {
            let mut flipped = content.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            fs::write(&file, &flipped).unwrap();
            let refused = LogStore::open(directory.path(), &LogOptions::default()).await.err();
            assert!(
                matches!(refused, Some(DirectoryError::LogDamaged { .. })),
                "{wanted:?}, bit {}: {refused:?}",
                bit - start * 8
            );
        }
    }
}

/// A sector may end at any byte of a record, and a power cut may leave the padding in place of the next one.
#[tokio::test]
async fn a_last_record_whose_next_sector_is_still_padding_is_cut() {
    let mut lacks_one_bit = false;
    // The first record of a file has 18 bytes, and an entry 38 beside its text.
    let fills_sector = 512 - 18 - 38;
    let ends_anywhere = (fills_sector - 2..fills_sector + 12).map(|length| (length, 0));
    // In some of these records the lost byte has only one bit set, so the loss looks like a flipped bit.
    let lacks_one_byte = (0..64).map(|index| (fills_sector + 1, index));
    for (length, index) in ends_anywhere.chain(lacks_one_byte) {
        let directory = tempdir();
        let (mut log, _) = LogStore::open(directory.path(), &LogOptions::default()).await.unwrap();
        let start = log.bytes_on_disk().unwrap();
        append(&mut log, [entry(index, &"x".repeat(length))]).await.unwrap();
        let killed = copy_of(directory.path());
        let file = log_files(killed.path()).remove(0);
        let mut content = fs::read(&file).unwrap();
        let lacking_bits: u32 = content[512..].iter().map(|byte| byte.count_ones()).sum();
        lacks_one_bit |= lacking_bits == 1;
        content[512..].fill(0);
        fs::write(&file, content).unwrap();

        let (_, cut) = LogStore::open(killed.path(), &LogOptions::default()).await.unwrap();

        let expected = if lacking_bits > 0 { vec![start] } else { vec![] };
        assert_eq!(cut.iter().map(|cut| cut.whole_bytes).collect::<Vec<_>>(), expected, "{length}, {index}");
    }
    assert!(lacks_one_bit, "no record lacked only one bit");
}
