//! Shared helpers of the log's tests: entries, a sample log, and copies of it to damage.

use bytes::Bytes;
use futures::FutureExt;
use kunci_replica::Member;
use kunci_replica::data_directory::DirectoryError;
use kunci_replica::log_store::{LogOptions, LogStore};
use kunci_replica::raft_types::{Entry, EntryBytes, LogId, Membership, Payload, Vote};
use kunci_types::NodeId;
use openraft::RaftLogReader;
use openraft::impls::leader_id_std::LeaderId;
use openraft::storage::{RaftLogStorage, RaftLogStorageExt};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// Takes the result of a future that is ready at once, as operations on real files are.
pub fn at_once<T>(work: impl Future<Output = T>) -> T {
    work.now_or_never().unwrap()
}

/// An entry in term 1 that carries `text`.
pub fn entry(index: u64, text: &str) -> Entry {
    let payload = Payload::Normal(EntryBytes(Bytes::copy_from_slice(text.as_bytes())));
    Entry { log_id: LogId::new_term_index(1, index), payload }
}

/// An entry in term 1 that carries a membership of one node.
pub fn membership_entry(index: u64) -> Entry {
    Entry { log_id: LogId::new_term_index(1, index), payload: Payload::Membership(membership()) }
}

/// Node 1 alone.
pub fn membership() -> Membership {
    let member = Member { peer: "127.0.0.1:7001".into(), ..Member::default() };
    Membership::new(vec![BTreeSet::from([NodeId::new(1)])], BTreeMap::from([(NodeId::new(1), member)]))
        .unwrap()
}

/// A vote for node 1.
pub fn vote(term: u64) -> Vote {
    Vote { leader_id: LeaderId { term, voted_for: NodeId::new(1) }, committed: true }
}

/// Small files, so that a few entries fill several, and no cache, so that entries are read from them.
pub fn small_files() -> LogOptions {
    LogOptions { file_bytes_max: 64 << 10, file_records_max: 6, cache_bytes_max: 0 }
}

pub async fn append(log: &mut LogStore, entries: impl IntoIterator<Item = Entry>) -> io::Result<()> {
    log.blocking_append(entries.into_iter().collect::<Vec<_>>()).await.map_err(io::Error::other)
}

/// The payloads of all entries, as text.
pub async fn texts(log: &mut LogStore) -> Vec<String> {
    let entries = log.try_get_log_entries(..).await.unwrap();
    entries.into_iter().map(|entry| text_of(&entry)).collect()
}

pub fn text_of(entry: &Entry) -> String {
    match &entry.payload {
        Payload::Blank => "blank".to_owned(),
        Payload::Membership(_) => "membership".to_owned(),
        Payload::Normal(bytes) => String::from_utf8(bytes.0.to_vec()).unwrap(),
    }
}

/// A log with every kind of record in it, over several files.
pub async fn write_every_kind_of_record(directory: &Path) {
    let (mut log, _) = LogStore::open(directory, &small_files()).await.unwrap();
    log.save_vote(&vote(1)).await.unwrap();
    append(&mut log, [Entry { log_id: LogId::new_term_index(1, 0), payload: Payload::Blank }]).await.unwrap();
    append(&mut log, [membership_entry(1)]).await.unwrap();
    for index in 2..12 {
        append(&mut log, [entry(index, &format!("entry {index}"))]).await.unwrap();
    }
    log.save_committed(Some(LogId::new_term_index(1, 8))).await.unwrap();
    log.truncate_after(Some(LogId::new_term_index(1, 10))).await.unwrap();
    log.purge(LogId::new_term_index(1, 0)).await.unwrap();
    log.save_vote(&vote(2)).await.unwrap();
    log.sync().await.unwrap();
}

/// The files of the log, oldest first.
pub fn log_files(directory: &Path) -> Vec<PathBuf> {
    let names = fs::read_dir(directory).unwrap().map(|item| item.unwrap().path());
    let mut files: Vec<_> =
        names.filter(|path| path.extension().is_some_and(|suffix| suffix == "wal")).collect();
    files.sort();
    files
}

/// A copy of the files in `from`, to be damaged.
pub fn copy_of(from: &Path) -> tempfile::TempDir {
    let copy = crate::tempdir();
    for item in fs::read_dir(from).unwrap() {
        let item = item.unwrap();
        fs::copy(item.path(), copy.path().join(item.file_name())).unwrap();
    }
    copy
}

/// Opens a log that must be refused, and gives the reason.
pub fn refusal(directory: &Path) -> DirectoryError {
    match at_once(LogStore::open(directory, &small_files())) {
        Ok(_) => panic!("a damaged log was opened"),
        Err(error) => error,
    }
}
