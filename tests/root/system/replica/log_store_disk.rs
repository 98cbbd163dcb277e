//! A log syncs a file's content and its directory entry before it acknowledges a write, and loses nothing on a full disk.

use kunci_harness::log_store::{append, at_once, entry, membership, small_files, texts, vote};
use kunci_harness::small_disk::SmallDisk;
use kunci_harness::tempdir;
use kunci_replica::data_directory::{DataDirectory, Expected};
use kunci_replica::log_store::{LogOptions, LogStore};
use kunci_replica::raft_types::{LogId, SnapshotMeta, StoredMembership};
use kunci_types::NodeId;
use openraft::storage::RaftLogStorage;
use std::collections::{HashMap, HashSet};
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::Command;

const CHILD_DIRECTORY: &str = "KUNCI_TEST_TRACED_DIRECTORY";

/// Not a test by itself: what the traced process does. It writes a byte to `DATA/../acknowledged` after
/// each operation that has to be on disk.
#[tokio::test]
#[ignore = "the traced child of nothing_is_acknowledged_before_its_data_and_directory_entry_are_synced"]
async fn traced_child() {
    let directory = std::env::var(CHILD_DIRECTORY).unwrap();
    let directory = Path::new(&directory);
    let mut acknowledged = fs::File::create(directory.join("acknowledged")).unwrap();
    let mut acknowledge = || acknowledged.write_all(b"!").unwrap();

    let data = DataDirectory::open(&directory.join("DATA"), Expected::default()).await.unwrap();
    let mut stores = data.open_stores(&small_files()).await.unwrap();
    stores.log.save_vote(&vote(1)).await.unwrap();
    acknowledge();
    for index in 1..=20 {
        append(&mut stores.log, [entry(index, "text")]).await.unwrap();
        acknowledge();
    }
    let last = Some(LogId::new_term_index(1, 15));
    let meta = SnapshotMeta { last_log_id: last, last_membership: StoredMembership::new(last, membership()) };
    stores.snapshots.write(meta, NodeId::new(3), [b"state"]).await.unwrap();
    acknowledge();
    stores.log.purge(LogId::new_term_index(1, 10)).await.unwrap();
    stores.log.truncate_after(Some(LogId::new_term_index(1, 18))).await.unwrap();
    acknowledge();
}

/// Traces each file operation. At each acknowledgement, every written byte and every new file name must be synced. The directory
/// itself was created by somebody who didn't sync its name.
#[test]
fn nothing_is_acknowledged_before_its_data_and_directory_entry_are_synced() {
    let directory = tempdir();
    let trace = directory.path().join("trace");
    let data = directory.path().join("DATA");
    fs::create_dir(&data).unwrap();
    let status = Command::new("strace")
        .args([
            "-f",
            "-y",
            "-qq",
            "-e",
            "trace=openat,rename,renameat2,mkdir,write,writev,pwrite64,fsync,fdatasync",
        ])
        .arg("-o")
        .arg(&trace)
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", "replica::log_store_disk::traced_child", "--ignored"])
        .env(CHILD_DIRECTORY, directory.path())
        .status();
    let status = status.unwrap_or_else(|error| panic!("this test needs the program strace: {error}"));
    assert!(status.success(), "the traced child failed, or strace may not trace here: {status}");

    let mut disk = Disk::default();
    disk.unsynced_names.insert(data.to_str().unwrap().to_owned());
    for line in fs::read_to_string(&trace).unwrap().lines() {
        disk.take(line);
    }

    assert_eq!(disk.acknowledged, 23);
    assert!(disk.log_files > 3, "only {} log files were begun", disk.log_files);
    assert_eq!(disk.renames, 3, "identity, its note of the first vote, snapshot");
}

/// The check above is worth something only if it can fail.
#[test]
fn the_check_of_the_trace_sees_each_missing_sync() {
    const SOUND: [&str; 7] = [
        r#"7 openat(AT_FDCWD</>, "/t/DATA/log/r-1.wal", O_RDWR|O_CREAT|O_EXCL|O_APPEND, 0666) = 9</t/DATA/log/r-1.wal>"#,
        "7 fsync(10</t/DATA/log>) = 0",
        r#"8 writev(9</t/DATA/log/r-1.wal>, [{iov_base="x", iov_len=1}], 1) = 1"#,
        "8 fdatasync(9</t/DATA/log/r-1.wal> <unfinished ...>",
        r#"7 openat(AT_FDCWD</>, "/t/DATA/other", O_RDONLY) = -1 ENOENT (No such file or directory)"#,
        "8 <... fdatasync resumed>) = 0",
        r#"7 write(3</t/acknowledged>, "!", 1) = 1"#,
    ];
    let acknowledges = |left_out: Option<usize>| {
        let lines: Vec<_> = SOUND.into_iter().enumerate().filter(|(at, _)| Some(*at) != left_out).collect();
        std::panic::catch_unwind(|| {
            let mut disk = Disk::default();
            lines.iter().for_each(|(_, line)| disk.take(line));
            disk.acknowledged
        })
    };
    assert_eq!(acknowledges(None).unwrap(), 1);
    assert!(acknowledges(Some(1)).is_err(), "a missing directory sync went unseen");
    assert!(acknowledges(Some(5)).is_err(), "a sync that hadn't ended counted");
}

/// What of the traced process's writes isn't durable yet.
#[derive(Default)]
struct Disk {
    /// The first part of a call that another thread interrupted, by thread.
    begun: HashMap<String, String>,
    unsynced_files: HashSet<String>,
    unsynced_names: HashSet<String>,
    acknowledged: u32,
    log_files: u32,
    renames: u32,
}

impl Disk {
    fn take(&mut self, line: &str) {
        let (thread, call) = line.split_once(char::is_whitespace).unwrap();
        let call = call.trim_start();
        if let Some(begun) = call.strip_suffix(" <unfinished ...>") {
            // A write counts from its beginning, a sync from its end.
            if begun.starts_with("write") || begun.starts_with("pwrite") {
                self.apply(&format!("{begun}) = 1"));
            } else {
                self.begun.insert(thread.to_owned(), begun.to_owned());
            }
        } else if call.starts_with("<...") {
            if let Some(begun) = self.begun.remove(thread) {
                self.apply(&format!("{begun}{}", call.split_once("resumed>").unwrap().1));
            }
        } else {
            self.apply(call);
        }
    }

    fn apply(&mut self, call: &str) {
        if call.contains(" = -1 ") {
            return;
        }
        let Some((name, arguments)) = call.split_once('(') else { return };
        let in_brackets =
            || arguments.split_once('<').and_then(|(_, rest)| rest.split_once('>')).map_or("", |p| p.0);
        let last_quoted = || arguments.rsplit('"').nth(1).unwrap_or("").to_owned();
        match name {
            "write" | "writev" | "pwrite64" if in_brackets().ends_with("/acknowledged") => {
                assert!(
                    self.unsynced_files.is_empty(),
                    "acknowledged before a sync of {:?}",
                    self.unsynced_files
                );
                assert!(
                    self.unsynced_names.is_empty(),
                    "acknowledged before a directory sync for {:?}",
                    self.unsynced_names
                );
                self.acknowledged += 1;
            }
            "write" | "writev" | "pwrite64" if is_data(in_brackets()) => {
                self.unsynced_files.insert(in_brackets().to_owned());
            }
            "fsync" | "fdatasync" => {
                let path = in_brackets();
                self.unsynced_files.remove(path);
                self.unsynced_names.retain(|name| Path::new(name).parent() != Some(Path::new(path)));
            }
            "openat" if call.contains("O_CREAT") && last_quoted().ends_with(".wal") => {
                self.log_files += 1;
                self.unsynced_names.insert(last_quoted());
            }
            "rename" | "renameat2" if last_quoted().contains("/DATA/") => {
                self.renames += 1;
                let from = arguments.split('"').nth(1).unwrap();
                assert!(
                    !self.unsynced_files.contains(from),
                    "{from} was renamed before its content was synced"
                );
                self.unsynced_names.insert(last_quoted());
            }
            "mkdir" if last_quoted().contains("/DATA") => {
                self.unsynced_names.insert(last_quoted());
            }
            _ => {}
        }
    }
}

/// Whether a file must be synced. Lock files needn't be, nor the file `synced`, which is valid even when it is out of date.
fn is_data(path: &str) -> bool {
    path.contains("/DATA/") && !["/lock", "/synced"].iter().any(|name| path.ends_with(name))
}

/// A full disk fails writes cleanly; with room again, the node starts with all it acknowledged.
#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_loses_nothing_acknowledged_and_a_restart_with_room_goes_on() {
    let parent = tempdir();
    let disk = SmallDisk::mount(parent.path(), 1_024);
    let (directory, filler) = (disk.path.join("log"), disk.path.join("filler"));
    fs::create_dir(&directory).unwrap();
    fs::write(&filler, vec![1; 300 << 10]).unwrap();
    let (mut log, _) = LogStore::open(&directory, &LogOptions::default()).await.unwrap();
    log.save_vote(&vote(1)).await.unwrap();
    let mut acknowledged = 0;
    let failure = loop {
        let index = acknowledged + 1;
        match append(&mut log, [entry(index, &format!("{index} {}", "x".repeat(5000)))]).await {
            Ok(()) => acknowledged += 1,
            Err(error) => break error,
        }
        assert!(acknowledged < 1000, "the disk never got full");
    };
    assert!(failure.to_string().contains("No space left"), "{failure}");
    assert!(
        append(&mut log, [entry(acknowledged + 2, "more")]).await.is_err(),
        "writing goes on behind a failure"
    );
    drop(log);

    fs::remove_file(&filler).unwrap();
    let (mut log, _) = LogStore::open(&directory, &LogOptions::default()).await.unwrap();
    let found = texts(&mut log).await.len() as u64;
    assert!(found >= acknowledged, "{found} entries found, {acknowledged} were acknowledged");
    append(&mut log, [entry(found + 1, "after")]).await.unwrap();
    drop(log);

    let (mut log, cut) = LogStore::open(&directory, &LogOptions::default()).await.unwrap();
    assert_eq!((texts(&mut log).await.len() as u64, cut.len()), (found + 1, 0));
}

/// A snapshot that doesn't fit on the disk leaves the old snapshot in place, and no partial file.
#[test]
fn a_snapshot_that_finds_no_room_leaves_the_old_one_and_no_file() {
    use kunci_replica::snapshot_store::SnapshotStore;

    let parent = tempdir();
    let disk = SmallDisk::mount(parent.path(), 1_024);
    let store =
        at_once(SnapshotStore::open(&disk.path, kunci_replica::random_cluster_id().unwrap(), None)).unwrap();
    let covering = |index| {
        let last = Some(LogId::new_term_index(1, index));
        SnapshotMeta { last_log_id: last, last_membership: StoredMembership::new(last, membership()) }
    };
    at_once(store.write(covering(1), NodeId::new(3), [b"small"])).unwrap();

    let chunks = std::iter::repeat_n(vec![1; 100_000], 20);
    let failure = at_once(store.write(covering(2), NodeId::new(3), chunks)).unwrap_err();

    assert!(failure.to_string().contains("No space left"), "{failure}");
    assert_eq!(store.newest().unwrap().meta(), &covering(1));
    assert_eq!(fs::read_dir(&disk.path).unwrap().count(), 1);
}
