//! The entry points of the fuzz target `log_record`, built only with `--cfg fuzzing`.
//!
//! No input may make the scan or the replay of a log panic, and a log that was cut once needs no second cut.

use super::content::LogContent;
use super::record::{ENTRY_PREFIX_BYTES, PAYLOAD_HEADER_BYTES};
use super::scan::{FileEnd, look_at};

/// Scans a file of the log, cuts an unfinished end, and replays what is whole.
pub fn log_file(bytes: &[u8]) {
    let found = look_at(bytes, None);
    let whole = &bytes[..usize::try_from(found.whole_bytes).unwrap_or(usize::MAX)];
    if let FileEnd::Damaged(what) = &found.end {
        assert!(!what.is_empty());
    }
    if !whole.is_empty() {
        let again = look_at(whole, None);
        assert!(matches!(again.end, FileEnd::Whole) && again.records == found.records, "a cut is made once");
    }
    let replayed = LogContent::default().replay(whole, 0);
    assert!(replayed.is_err() || replayed.is_ok_and(|records| records as u64 == found.records));
}

/// As [`log_file`], for one record to which valid checksums are added, since random input would never get them right.
pub fn sealed_record(bytes: &[u8]) {
    let mut record = bytes.to_vec();
    let header = ENTRY_PREFIX_BYTES..ENTRY_PREFIX_BYTES + PAYLOAD_HEADER_BYTES;
    if let Some(header) = record.get_mut(header) {
        let checksum = crc32fast::hash(&header[..6]);
        header[6..].copy_from_slice(&checksum.to_be_bytes());
    }
    let checksum = crc32fast::hash(&record);
    record.extend(u64::from(checksum).to_be_bytes());
    log_file(&record);
}
