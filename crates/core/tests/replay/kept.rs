//! The entries that earlier releases wrote, and the states that they made of them: see tests/upgrade/README.md.
//!
//! A file has one record for each entry of a transcript: its length as a `u32`, its bytes, and the digest of the state after it.

use crate::replay::cells::Clusters;
use crate::replay::files_in;
use crate::replay::harness::names::Names;
use crate::replay::harness::parse;
use kunci_core::LockTable;
use kunci_core::command::Entry;
use kunci_harness::releases;
use std::path::Path;

/// If this release applied an earlier release's entries differently, the two couldn't run in one cluster during an upgrade.
#[test]
fn the_entries_of_every_release_still_have_their_bytes_and_make_the_same_states() {
    if let Some(release) = releases::to_write() {
        keep(&release.join("entries"));
    }
    let files =
        releases::all().into_iter().flat_map(|release| std::fs::read_dir(release.join("entries")).unwrap());

    let entries: usize = files.map(|file| replay(&file.unwrap().path())).sum();

    assert!(entries >= 500, "only {entries} entries were found");
}

/// Returns how many entries the file has.
fn replay(file: &Path) -> usize {
    let (bytes, mut table, mut count) = (std::fs::read(file).unwrap(), LockTable::new(), 0);
    let mut rest = &bytes[..];
    while let Some((length, record)) = rest.split_first_chunk() {
        count += 1;
        let (kept, after) = record.split_at(u32::from_be_bytes(*length) as usize);
        let (digest, next) = after.split_first_chunk().unwrap();
        let entry = Entry::decode(kept).unwrap();
        table.apply(&entry);
        assert!(entry.encode() == kept, "entry {count} of {} is written otherwise now", file.display());
        assert!(
            table.digest() == u128::from_be_bytes(*digest),
            "entry {count} of {} makes another state now",
            file.display()
        );
        rest = next;
    }
    count
}

fn keep(directory: &Path) {
    for transcript in files_in("transcripts") {
        let (mut names, script) = (Names::default(), std::fs::read_to_string(&transcript).unwrap());
        let mut lines = script.lines().filter_map(|line| line.strip_prefix('@'));
        write(&directory.join(transcript.file_stem().unwrap()), |table| {
            Some(parse::entry(lines.next()?, table, &mut names))
        });
    }
    for transcript in files_in("federations") {
        let mut clusters = Clusters::default();
        clusters.run(&std::fs::read_to_string(&transcript).unwrap());
        for (cell, log) in clusters.logs {
            let (name, mut entries) = (transcript.file_stem().unwrap().display(), log.into_iter());
            write(&directory.join(format!("cells_{name}_{cell}")), |_| entries.next());
        }
    }
}

fn write(file: &Path, mut next: impl FnMut(&LockTable) -> Option<Entry>) {
    let (mut table, mut bytes) = (LockTable::new(), Vec::new());
    while let Some(entry) = next(&table) {
        table.apply(&entry);
        bytes.extend(u32::try_from(entry.encode().len()).unwrap().to_be_bytes());
        bytes.extend(entry.encode());
        bytes.extend(table.digest().to_be_bytes());
    }
    std::fs::write(file, bytes).unwrap();
}
