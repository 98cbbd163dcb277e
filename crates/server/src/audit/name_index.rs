//! Remembers which resources the newest blocks of the audit log are about, so that a search for one resource skips the others.
//!
//! The index is only in memory, and has only what this process has written. Whatever it doesn't know is read.

use super::line::is_of_kind;
use super::read::BLOCK_BYTES;
use kunci_core::key::tree::without_recipe_suffix;
use kunci_types::AuditKind;
use memchr::memmem::Finder;
use memchr::{memchr, memchr_iter, memchr2};
use std::collections::VecDeque;
use std::fs::Metadata;
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use twox_hash::XxHash3_64;

/// A search for a resource may select these records although they don't name it.
const KINDS_ABOUT_ANY_NAME: [AuditKind; 3] = [AuditKind::Closed, AuditKind::Opened, AuditKind::Gap];
/// So many blocks take 1 MiB of memory, and cover 64 MiB of the log.
const BLOCKS_MAX: usize = 1_024;
/// With the few hundred names of a block, about one block in 5,000 is read in vain.
const FILTER_BYTES: usize = 1_024;

/// A file's device and inode, which stay the same when it is rotated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FileId(u64, u64);

impl FileId {
    pub(super) fn of(file: &Metadata) -> Self {
        Self(file.dev(), file.ino())
    }
}

/// The newest blocks, oldest first. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct NameIndex(Arc<Mutex<VecDeque<IndexedBlock>>>);

/// Consecutive lines of a file.
struct IndexedBlock {
    file: FileId,
    bytes: Range<u64>,
    names: BloomFilter,
}

impl NameIndex {
    /// Notes bytes that were written at `offset`, the end of a file.
    pub(super) fn note(&self, file: FileId, offset: u64, mut written: &[u8]) {
        let (mut blocks, field) = (self.blocks(), Finder::new(b"\"resource\":\""));
        if blocks.back().is_none_or(|last| (last.file, last.bytes.end) != (file, offset)) {
            // A new file may have the inode of a deleted one.
            blocks.retain(|block| block.file != file);
            // The first block is always read, so that a search learns the time at which the file begins.
            blocks.push_back(IndexedBlock { file, bytes: offset..offset, names: BloomFilter::EVERY_NAME });
        }
        while let (Some(block), false) = (blocks.back_mut(), written.is_empty()) {
            let length = memchr(b'\n', written).map_or(written.len(), |end| end + 1);
            let line;
            (line, written) = written.split_at(length);
            block.add(line, &field);
            let Range { start, end } = block.bytes;
            if line.ends_with(b"\n") && end - start >= BLOCK_BYTES as u64 {
                if blocks.len() >= BLOCKS_MAX {
                    blocks.pop_front();
                }
                blocks.push_back(IndexedBlock { file, bytes: end..end, names: BloomFilter::NO_NAME });
            }
        }
    }

    /// The parts of a file that a search for a resource needn't read, in order. Each consists of whole lines.
    pub(super) fn parts_without(&self, resource: &str, file: &Metadata) -> Vec<Range<u64>> {
        let (blocks, bits) = (self.blocks(), BloomFilter::bits_of(resource.as_bytes()));
        let of_file = || blocks.iter().filter(|block| block.file == FileId::of(file));
        let mut parts = Vec::<Range<u64>>::new();
        // With another length, somebody else has changed the file, or a write isn't noted yet.
        if of_file().next_back().is_some_and(|last| last.bytes.end == file.len()) {
            for block in of_file().filter(|block| !block.names.has(bits)) {
                match parts.last_mut() {
                    Some(part) if part.end == block.bytes.start => part.end = block.bytes.end,
                    _ => parts.push(block.bytes.clone()),
                }
            }
        }
        parts
    }

    fn blocks(&self) -> MutexGuard<'_, VecDeque<IndexedBlock>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl IndexedBlock {
    /// Adds a line, or a piece of one. `field` finds where the name of its resource begins.
    fn add(&mut self, line: &[u8], field: &Finder<'_>) {
        self.bytes.end += line.len() as u64;
        if !line.ends_with(b"\n") || KINDS_ABOUT_ANY_NAME.iter().any(|kind| is_of_kind(line, *kind)) {
            self.names = BloomFilter::EVERY_NAME;
        } else if let Some(at) = field.find(line) {
            match unescaped_text(line.split_at(at + field.needle().len()).1) {
                Some(name) => self.add_name(name),
                None => self.names = BloomFilter::EVERY_NAME,
            }
        }
    }

    /// Adds a name, and every lock for which a key of that name may queue.
    fn add_name(&mut self, name: &str) {
        let parents = memchr_iter(b'/', name.as_bytes()).map(|end| name.split_at(end).0);
        for name in parents.chain([name, without_recipe_suffix(name)]) {
            self.names.insert(name);
        }
    }
}

/// The text before the closing quotation mark, unless it has an escape.
fn unescaped_text(json: &[u8]) -> Option<&str> {
    let (text, rest) = json.split_at(memchr2(b'"', b'\\', json)?);
    str::from_utf8(text).ok().filter(|_| rest.starts_with(b"\""))
}

/// A set of names, which may also claim to have a name that it lacks.
struct BloomFilter([u8; FILTER_BYTES]);

impl BloomFilter {
    const NO_NAME: Self = Self([0; FILTER_BYTES]);
    const EVERY_NAME: Self = Self([u8::MAX; FILTER_BYTES]);

    /// The four bits that stand for a name, each as the number of a byte and a mask.
    fn bits_of(name: &[u8]) -> [(usize, u8); 4] {
        let hash = XxHash3_64::oneshot(name);
        [0, 16, 32, 48].map(|shift| {
            let bit = usize::from((hash >> shift) as u16);
            (bit / 8 % FILTER_BYTES, 1 << (bit % 8))
        })
    }

    fn insert(&mut self, name: &str) {
        for (byte, mask) in Self::bits_of(name.as_bytes()) {
            self.0[byte] |= mask;
        }
    }

    fn has(&self, bits: [(usize, u8); 4]) -> bool {
        bits.iter().all(|(byte, mask)| self.0[*byte] & mask != 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::{CURRENT, Search, SearchFilter};
    use serde_json::json;
    use std::fs;
    use std::path::Path;

    /// Lines that a search for a name finds, most of them without having just that name.
    fn rare_lines() -> [(&'static str, String); 8] {
        let line = |kind: &str, fields: serde_json::Value| {
            format!(r#"{{"kind":"{kind}","wallTime":"2026-01-01T00:00:00.000Z",{}"#, &fields.to_string()[1..])
        };
        let key =
            |name: &str, owner: &str| line("granted", json!({"resource": name, "owner": owner, "key": true}));
        let child = format!("{}__lock__0000000001", "a".repeat(32));
        [
            ("plain/é", line("granted", json!({"resource": "plain/é"}))),
            ("say \"no\"", line("granted", json!({"resource": "say \"no\""}))),
            ("etcd", key("etcd/2a", "etcd:2a")),
            ("etcd/rw", key("etcd/rw/read/1700000000000000000", "etcd:2a")),
            ("/kazoo", key(&format!("/kazoo-__lock__/{child}"), "zookeeper:1")),
            ("closed/a", line("closed", json!({"prefix": "closed/"}))),
            ("opened/a", line("opened", json!({"prefix": "opened/"}))),
            ("any", line("gap", json!({"reason": "lost"}))),
        ]
    }

    /// Four blocks of lines about other resources.
    fn crowd() -> String {
        let line = |number| {
            format!(
                r#"{{"kind":"granted","wallTime":"2026-01-01T00:00:00.000Z","resource":"r/{number}","owner":"{:200}"}}"#,
                ""
            )
        };
        (0..1_000).map(|number| line(number) + "\n").collect()
    }

    /// Writes a file, and notes it as if it had been written in two pieces.
    fn write(directory: &Path, names: &NameIndex, text: &str, first_bytes: usize) -> Metadata {
        fs::write(directory.join(CURRENT), text).unwrap();
        let file = fs::metadata(directory.join(CURRENT)).unwrap();
        let (first, second) = text.as_bytes().split_at(first_bytes);
        names.note(FileId::of(&file), 0, first);
        names.note(FileId::of(&file), first.len() as u64, second);
        file
    }

    fn found(directory: &Path, names: &NameIndex, resource: &str) -> usize {
        let sought = SearchFilter { resource: Some(resource.to_owned()), ..SearchFilter::default() };
        let search = Search { sought, before: None, limit: 100, bytes_max: u64::MAX };
        search.run(directory, names).unwrap().records.len()
    }

    #[test]
    fn a_search_skips_most_of_a_file_and_loses_no_record_wherever_a_write_ends() {
        let (directory, names, crowd) = (kunci_harness::tempdir(), NameIndex::default(), crowd());
        for (resource, line) in rare_lines() {
            let text = format!("{crowd}{line}\n{crowd}{line}\n{crowd}");
            for first_bytes in (crowd.len()..=crowd.len() + line.len() + 1).step_by(7) {
                let file = write(directory.path(), &names, &text, first_bytes);

                let skipped: u64 =
                    names.parts_without(resource, &file).iter().map(|part| part.end - part.start).sum();
                assert!(skipped > file.len() * 2 / 3, "{resource}: {skipped}");
                assert_eq!(found(directory.path(), &names, resource), 2, "{resource} at {first_bytes}");
            }
        }
    }

    #[test]
    fn a_search_reads_no_part_without_its_name_unless_the_length_of_the_file_has_changed() {
        let (directory, names) = (kunci_harness::tempdir(), NameIndex::default());
        let text = crowd();
        write(directory.path(), &names, &text, 0);
        let change = |name| fs::write(directory.path().join(CURRENT), text.replace("r/600", name)).unwrap();

        change("other");
        assert_eq!(found(directory.path(), &names, "other"), 0);
        change("longer");
        assert_eq!(found(directory.path(), &names, "longer"), 1);
    }

    #[test]
    fn only_the_newest_blocks_are_kept() {
        let (names, line) = (NameIndex::default(), " ".repeat(BLOCK_BYTES) + "\n");
        for offset in (0..).step_by(line.len()).take(BLOCKS_MAX + 9) {
            names.note(FileId(1, 1), offset, line.as_bytes());
        }
        assert_eq!(names.blocks().len(), BLOCKS_MAX);
    }
}
