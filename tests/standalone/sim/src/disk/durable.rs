//! Records the log entries of a node that are or were durable.
//!
//! It reads the synced bytes itself instead of trusting the node. It reads only new bytes, because it runs at every sync.

use super::DataPart;
use super::content::{self, Content};
use super::directory_tree::DirectoryTree;
use kunci_replica::injected::{RecordContent, record};
use kunci_types::{LogIndex, RaftTerm};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ffi::OsString;
use std::sync::{Arc, Mutex};

/// All log entries that were ever on one disk.
#[derive(Default)]
pub(crate) struct Durable {
    /// How far each log file was read. The keys are `OsString`s, which compare much faster than paths.
    files: BTreeMap<OsString, Read>,
    /// The terms of the entries of each index.
    entries: BTreeMap<LogIndex, BTreeSet<RaftTerm>>,
}

/// The part of a file that was read.
struct Read {
    file: Arc<Mutex<Content>>,
    rewrites: u64,
    bytes: usize,
    /// Entries that were read but aren't synced yet: the offset of each one's end, its term and its index.
    written: VecDeque<(usize, RaftTerm, LogIndex)>,
}

impl Durable {
    /// Records the entries that are on the disk now.
    pub(super) fn note(&mut self, names: &DirectoryTree) {
        for (path, file) in names.files() {
            let mut content = content::lock(file);
            let now = Some((content.rewrites(), content.bytes().len()));
            if content.noted == now {
                continue;
            }
            let read = match self.files.get_mut(path.as_os_str()) {
                Some(read) if Arc::ptr_eq(&read.file, file) && read.rewrites == content.rewrites() => read,
                None if DataPart::of(path) != DataPart::Log => continue,
                Some(_) | None => {
                    let (file, rewrites) = (Arc::clone(file), content.rewrites());
                    let fresh = Read { file, rewrites, bytes: 0, written: VecDeque::new() };
                    self.files.entry(path.into()).insert_entry(fresh).into_mut()
                }
            };
            let bytes = content.bytes();
            while let Some((seen, length)) = bytes.get(read.bytes..).and_then(record) {
                read.bytes += length;
                if let RecordContent::Entry { term, index } = seen {
                    read.written.push_back((read.bytes, term, index));
                }
            }
            let is_on_disk = !read.written.is_empty() && names.is_on_disk(path, file);
            while let Some((end, term, index)) = read.written.front().copied()
                && is_on_disk
                && end <= content.synced()
            {
                self.entries.entry(index).or_default().insert(term);
                read.written.pop_front();
            }
            content.noted = now.filter(|_| read.written.is_empty());
        }
    }

    /// Whether this entry was ever on the disk.
    pub(crate) fn has(&self, term: RaftTerm, index: LogIndex) -> bool {
        self.entries.get(&index).is_some_and(|terms| terms.contains(&term))
    }
}
