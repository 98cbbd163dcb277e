//! Decodes log records for the simulator, which inspects the disks of its nodes. Compiled only with `--cfg kunci_inject`.

use super::record::Record;
use kunci_types::{LogIndex, RaftTerm};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordContent {
    /// An entry of the log.
    Entry {
        /// The term in which it was proposed.
        term: RaftTerm,
        /// Its place.
        index: LogIndex,
    },
    /// Something else.
    Other,
}

/// Reads the record at the beginning of `bytes`, and returns its content and length; `None` if there is no whole
/// record.
pub fn record(bytes: &[u8]) -> Option<(RecordContent, usize)> {
    let (record, length) = Record::decode(bytes).ok()?;
    let Record::Entry(entry) = record else { return Some((RecordContent::Other, length)) };
    let (term, index) = (RaftTerm::new(entry.log_id.leader_id.term), LogIndex::new(entry.log_id.index));
    Some((RecordContent::Entry { term, index }, length))
}
