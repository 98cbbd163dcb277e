//! Replays the transcripts in `transcripts/`, which list entries with their full expected output.
//!
//! After every entry this checks that all invariants hold, that the entry's bytes read back the same, that nothing overdue is
//! left, and that a table restored from a snapshot taken before the entry does exactly the same. `KUNCI_BLESS=1` writes the
//! actual output to the transcripts instead of comparing it.
#![expect(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]

mod cells;
mod edges;
pub(crate) mod harness;
mod kept;
mod merges;
mod restores;

use harness::names::Names;
use harness::{parse, reading, show};
use kunci_core::command::{Command, Entry};
use kunci_core::key::ValueTag;
use kunci_core::{LockTable, Restore};
use kunci_types::{CloseFor, ClusterTime, Revision};
use std::fmt::Write;
use std::path::{Path, PathBuf};

#[test]
fn transcripts_hold() {
    check_transcripts("transcripts", run);
}

fn check_transcripts(directory: &str, run: fn(&str) -> String) {
    let mut differing = Vec::new();
    for file in files_in(directory) {
        let wanted = std::fs::read_to_string(&file).unwrap();
        let found = run(&wanted);
        if std::env::var_os("KUNCI_BLESS").is_some() {
            std::fs::write(&file, found).unwrap();
        } else if wanted != found {
            let name = file.file_name().unwrap().to_string_lossy().into_owned();
            differing.push(format!("{name}: {}", first_difference(&wanted, &found)));
        }
    }
    assert!(
        differing.is_empty(),
        "transcripts differ; if they should, KUNCI_BLESS=1 rewrites them:\n{}",
        differing.join("\n")
    );
}

/// The fuzzer begins with the commands of all transcripts, in today's format.
#[test]
fn the_corpus_of_the_fuzzer_can_be_read() {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../fuzz/corpus");
    for file in files_in("transcripts") {
        let entry = gathered(&std::fs::read_to_string(&file).unwrap());
        check_corpus(&corpus.join("log_entry").join(file.file_stem().unwrap()), &entry.encode());
    }
    // The first byte says that a chunk follows.
    let beginning = LockTable::new().snapshot().chunks().next().unwrap();
    check_corpus(&corpus.join("snapshot/beginning"), &[&b"c"[..], &beginning].concat());
}

fn check_corpus(file: &Path, wanted: &[u8]) {
    if std::env::var_os("KUNCI_BLESS").is_some() {
        std::fs::write(file, wanted).unwrap();
    }
    let found = std::fs::read(file).unwrap_or_default();
    assert!(found == wanted, "{} is of another format; KUNCI_BLESS=1 rewrites it", file.display());
}

/// The first commands of a transcript in one entry, as many as the fuzzer takes.
fn gathered(script: &str) -> Entry {
    const BYTES_MAX: usize = 4_096;
    let mut gathered = Entry::new(ClusterTime::from_ms(0), Vec::new());
    let (mut names, mut table) = (Names::default(), LockTable::new());
    for line in script.lines().filter_map(|line| line.strip_prefix('@')) {
        let entry = parse::entry(line, &table, &mut names);
        let mut longer = gathered.clone();
        longer.commands.extend(entry.commands.clone());
        if longer.encode().len() > BYTES_MAX {
            break;
        }
        gathered = longer;
        table.apply(&entry);
    }
    gathered
}

/// Fifty leases of one owner end in one entry, each with a waiter. Every replica, one that was restarted from a snapshot too,
/// gives the same token for the same resource.
#[test]
fn tokens_are_equal_everywhere_when_fifty_leases_end_together() {
    let mut script = String::from("# Fifty leases end together.\n");
    // Asked for out of order, so that the order of names, queues and arrivals differ.
    let scattered = |number: u32| format!("r{}", number * 37 % 53);
    for number in 1..=50 {
        let resource = scattered(number);
        writeln!(script, "@0 acquire {resource} a/q{number} ttl=5s").unwrap();
        writeln!(script, "@0 acquire {resource} b/w{number} wait=1m").unwrap();
        writeln!(script, "@0 acquire {resource} c/x{number} wait=1m ttl=5s").unwrap();
    }
    let found = run(&format!("{script}@5s tick\n@35s tick\n"));
    assert_eq!(found.matches(" expired ").count(), 100);
    assert_eq!(found.matches("call w").count() + found.matches("call x").count(), 100);
    // Equal deadlines end in order of token, whatever the names.
    let order: Vec<&str> = found
        .lines()
        .filter(|line| line.starts_with("   event") && line.contains(" b: granted"))
        .map(|line| line.split(' ').nth(5).unwrap())
        .collect();
    assert_eq!(order, (1..=50).map(scattered).collect::<Vec<_>>());
}

#[test]
fn a_closure_too_many_is_refused_and_those_in_force_can_be_changed() {
    let mut script = String::new();
    for number in 1..=64 {
        writeln!(script, "@0 close m{number} r{number} why").unwrap();
    }
    let found =
        run(&format!("{script}@0 close more r why & close m1 r1 other & open m2 r2 & close more r why"));
    let replies: Vec<&str> = found.lines().filter_map(|line| line.strip_prefix("   -> ")).skip(64).collect();
    let wanted = [
        "refused: closures at most 64 [0 r64]",
        "closed m1 r1 other [1 r65]",
        "opened [2 r66]",
        "closed more r why [3 r67]",
    ];
    assert_eq!(replies, wanted);
}

/// Applies entries in the syntax of a transcript to a new table.
fn table_after(lines: &[&str]) -> LockTable {
    let (mut names, mut table) = (Names::default(), LockTable::new());
    for line in lines {
        table.apply(&parse::entry(line, &table, &mut names));
    }
    table
}

#[test]
fn an_upgraded_cluster_allows_no_key_without_an_end_until_its_policy_is_changed() {
    let new = table_after(&["0 take-over & level 4"]);
    let upgraded = table_after(&["0 take-over & level 3", "1s take-over", "2s level 4"]);
    assert_eq!([new, upgraded].map(|table| table.keys_without_end_max()), [10_000, 0]);
}

#[test]
fn a_restore_keeps_keys_without_an_end_and_raises_a_counter_above_all_that_it_may_have_reached() {
    let table = table_after(&[
        "0 take-over & level 4",
        "0 txn a then put:fence:#7:endless put:config:7:endless put:lock:7:9s",
    ]);
    let restored =
        table.after_restore(Revision::new(table.revision().get() + 1_000).unwrap(), CloseFor::from_ms(0));
    restored.check();
    let value = |name| restored.view().key(&parse::resource(name)).map(|key| key.value.as_bytes().to_vec());
    assert_eq!(["fence", "config", "lock"].map(value), [Some(b"1007".to_vec()), Some(b"7".to_vec()), None]);
}

#[test]
fn a_later_restore_gives_a_higher_counter_however_many_events_lie_between_the_backups() {
    let first = ["0 take-over & level 4", "0 txn a then put:fence:#1:endless"];
    let older = table_after(&first);
    let newer = table_after(&[first[0], first[1], "0 txn a then put:a:v:9s put:b:v:9s put:c:v:9s"]);
    let counter = |backup: &LockTable, revision| {
        let restored = backup.after_restore(Revision::new(revision).unwrap(), CloseFor::from_ms(0));
        restored.counters().next().unwrap().1
    };
    assert_eq!(
        [counter(&older, 1_000), counter(&newer, 1_001), counter(&older, 1_002)],
        [1_000, 1_001, 1_002]
    );
}

#[test]
fn a_restore_marks_a_number_that_may_be_a_counter_with_the_new_revision() {
    let table = table_after(&[
        "0 take-over & level 7",
        "0 txn a then put:ids:imported:endless put:s:permits:endless",
    ]);
    let restored = table.after_restore(Revision::new(1_000).unwrap(), CloseFor::from_ms(0));
    restored.check();
    let shown = |name| {
        let key = restored.view().key(&parse::resource(name)).unwrap();
        (
            key.value.as_bytes().to_vec(),
            ValueTag::of(&key.value).has(ValueTag::FROM_BACKUP),
            key.changed.get(),
        )
    };
    assert_eq!(["ids", "s"].map(shown), [(b"42".to_vec(), true, 1_000), (b"3".to_vec(), false, 2)]);
}

/// A request that changes nothing needs no log entry. But only an entry can end a key, so a request after the key's end needs
/// one.
#[test]
fn a_request_that_changes_nothing_needs_no_log_entry_until_an_expiry_is_due() {
    let (mut names, mut table) = (Names::default(), LockTable::new());
    table.apply(&parse::entry("0 txn a then put:k:v:1s & acquire r a/q ttl=5s", &table, &mut names));
    let mut is_read = |line: &str| {
        let entry = parse::entry(line, &table, &mut names);
        table.seen_at(entry.now).answer(&entry.commands[0], entry.provenance.origin(0)).is_some()
    };

    let polls =
        ["txn b if k:created=0 then put:k:w:1s", "acquire k b/w", "acquire r b/w", "session b keep 7"];
    for poll in polls {
        assert!(is_read(&format!("999 {poll}")), "{poll}");
        assert!(!is_read(&format!("1s {poll}")), "{poll}");
    }
    for change in ["txn a then del:k", "acquire r b/w wait=1s", "acquire r a/q ttl=5s", "acquire free b/w"] {
        assert!(!is_read(&format!("999 {change}")), "{change}");
    }
}

/// When more is due than one entry ends, a transaction still sees no key that is past its end.
#[test]
fn a_transaction_first_ends_the_keys_and_sessions_that_it_concerns() {
    let (mut names, mut table) = (Names::default(), LockTable::new());
    table.set_due_max(1);
    let mut apply = |line: &str| {
        let entry = parse::entry(line, &table, &mut names);
        show::applied(&entry, &table.apply(&entry), &names)
    };
    apply("0 txn a then put:first:v:1s put:k:v:1s & session a begin 7 1s & txn a then put:p/7:v:s7");

    let found = apply("1s txn b if k:created=0 then get:p/*");

    assert!(found.starts_with("   -> then () "), "{found}");
}

#[test]
fn transactions_sessions_and_ranges_have_bounds() {
    let (mut names, mut table) = (Names::default(), LockTable::new());
    let mut apply = |line: &str| {
        let entry = parse::entry(line, &table, &mut names);
        show::applied(&entry, &table.apply(&entry), &names)
    };
    for session in 1..=16 {
        apply(&format!("0 session a begin {session} 1m"));
        for part in 0..8 {
            let puts: Vec<_> =
                (0..128).map(|key| format!("put:p/{session}.{part}.{key}:v:s{session}")).collect();
            assert!(apply(&format!("0 txn a then {}", puts.join(" "))).starts_with("   -> then"));
        }
    }

    assert!(apply("0 txn a then put:more:v:s1").contains("keys of the session at most 1024"));
    assert!(apply("0 txn a then put:p/1.0.0:w:s1").starts_with("   -> then"));
    assert!(apply(&format!("0 txn a then{}", " get:k".repeat(256))).starts_with("   -> then"));
    assert!(apply(&format!("0 txn a then{}", " get:k".repeat(257))).contains("TooLarge"));
    assert!(apply("0 txn a then get:p/*:limit=0").contains("of=16384"));
    assert!(apply("0 txn a then get:p/*:limit=0 del:p/1.*").contains("RangeTooLarge"));
}

#[test]
fn ephemeral_znodes_listings_and_the_bytes_of_znodes_have_bounds() {
    let (mut names, mut table) = (Names::default(), LockTable::new());
    let mut apply = |line: &str| {
        let entry = parse::entry(line, &table, &mut names);
        show::applied(&entry, &table.apply(&entry), &names)
    };
    apply(&format!(
        "0 zk a 1 begin 1m & zk a 1 create:/p{}{}",
        " create:/p/:es".repeat(1_024),
        " create:/p/:s".repeat(15_360)
    ));

    assert!(apply("0 zk a 1 create:/e:e").contains("keys of the session at most 1024"));
    assert!(apply("0 zk a 1 ls:/p").contains("0000016383)"));
    assert!(apply("0 zk a 1 create:/p/more ls:/p").contains("(/p/more) (TooManyChildren at 0)"));
    apply("0 policy replaces=0 state_bytes=8000000");
    assert!(apply("0 zk a 1 create:/q").contains("at most 8000000"));
    assert!(apply("0 zk a 1 del:/p/more").contains("/p/more Deleted"));
}

/// The largest possible request survives the log and snapshots: while it waits, while it holds, and while its resources stay
/// closed.
#[test]
fn sixteen_locks_are_one_request() {
    let all = (10..26).map(|number| format!("r{number}")).collect::<Vec<_>>().join(",");
    let asked = format!("@0 acquire {all} a/q & acquire {all} b/w wait=1m");
    let found = run(&format!("{asked}\n@1s release r25 q.1 close=2s\n@2s tick\n? totals"));
    assert!(found.contains("call w.1 -> granted token=49 lease=w.1 left=30000 ttl=30000 [0 r64]"), "{found}");
    assert!(found.ends_with("held=16 waiters=0 requests=2 next=@32000\n"), "{found}");
}

fn files_in(directory: &str) -> Vec<PathBuf> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests").join(directory);
    let mut files: Vec<_> = std::fs::read_dir(directory).unwrap().map(|file| file.unwrap().path()).collect();
    files.sort();
    assert!(!files.is_empty(), "no transcript was found");
    files
}

fn first_difference(wanted: &str, found: &str) -> String {
    let mut lines = (1..).zip(wanted.lines().zip(found.lines()));
    match lines.find(|(_, (wanted, found))| wanted != found) {
        Some((number, (wanted, found))) => format!("line {number}\n  wanted {wanted}\n  found  {found}"),
        None => "one is longer than the other".to_owned(),
    }
}

/// Runs a transcript and gives it back with the output that was found. Each entry is applied to a table restored from a
/// snapshot too, and both must answer alike, which shows that a snapshot leaves nothing out.
///
/// `! split` copies the table, as a partition of a priority cluster does. `! other side` changes to the other of the two,
/// and `! merge` takes the other into this one.
fn run(script: &str) -> String {
    let mut names = Names::default();
    let mut table = LockTable::new();
    let mut other = LockTable::new();
    let mut output = String::new();
    for line in script.lines().filter(|line| !line.starts_with("   ")) {
        output.push_str(line);
        output.push('\n');
        if let Some(entry) = line.strip_prefix('@') {
            let entry = parse::entry(entry, &table, &mut names);
            let found = apply(&mut table, &entry, &names);
            output.push_str(&found);
        } else if let Some(question) = line.strip_prefix("? ") {
            output.push_str(&reading::read(&table, question));
        } else if let Some(arguments) = line.strip_prefix("! restore ") {
            table = after_restore(&table, arguments);
        } else if line == "! split" {
            other = table.clone();
        } else if line == "! other side" {
            std::mem::swap(&mut table, &mut other);
        } else if line == "! merge" {
            let entry = Entry::new(table.now(), other.snapshot().merges().map(Command::Merge).collect());
            let found = apply(&mut table, &entry, &names);
            output.extend(found.split_inclusive('\n').filter(|line| !line.starts_with("   -> merged")));
        } else {
            assert!(line.is_empty() || line.starts_with('#'), "not a line of a transcript: {line}");
        }
    }
    restored(&table).check();
    output
}

fn apply(table: &mut LockTable, entry: &Entry, names: &Names) -> String {
    assert_eq!(Entry::decode(&entry.encode()).as_ref(), Ok(entry), "an entry's bytes read back the same");
    let mut copy = restored(table);
    let frozen = table.snapshot();
    let digest_before = frozen.digest();
    let revision_before = table.revision();

    let read = match &entry.commands[..] {
        [command] => table.seen_at(entry.now).answer(command, entry.provenance.origin(0)),
        _ => None,
    };

    let frozen_read = match &entry.commands[..] {
        [Command::Keys(asked)] => {
            table.seen_at(entry.now).freeze_for(&asked.request).zip(Some(&asked.caller))
        }
        _ => None,
    };

    let applied = table.apply(entry);

    if let Some(read) = read {
        if let Some((frozen, caller)) = frozen_read {
            let origin = kunci_types::Origin { caller: caller.clone(), ..entry.provenance.origin(0).clone() };
            let answer = frozen.answer(&origin).map(kunci_core::reply::Reply::Keys);
            assert_eq!(answer.as_ref(), Some(&read), "a frozen state answers as the table does");
        }
        assert_eq!(read, applied.replies[0].value, "a read answers as the entry does");
        assert_eq!(applied.events, [], "what is answered by a read changes nothing");
    }
    table.check();
    assert_eq!(frozen.digest(), digest_before, "a snapshot doesn't change with the table");
    assert_eq!(copy.apply(entry), applied, "a restored table does the same");
    copy.check();
    assert_eq!(copy.digest(), table.digest(), "a restored table becomes the same");
    // A new policy can shorten the retry window. That makes records overdue after the entry has already handled its expiries.
    let shortened = entry.commands.iter().any(|command| matches!(command, Command::SetPolicy(_)));
    assert!(shortened || table.next_deadline().is_none_or(|at| at > table.now()), "what is due was done");
    let revisions: Vec<_> = applied.events.iter().map(|event| event.revision).collect();
    assert!(revisions.is_sorted_by(|a, b| a < b) && revisions.iter().all(|at| *at > revision_before));
    assert_eq!(applied.replies.len(), entry.commands.len(), "every command has one reply");
    show::applied(entry, &applied, names)
}

/// The table of a cluster that is restored from a backup of this one: `REVISION`, or `REVISION CLOSE_FOR`.
fn after_restore(table: &LockTable, arguments: &str) -> LockTable {
    let mut backup = Restore::default();
    table.snapshot().without_outcomes().chunks().for_each(|chunk| backup.chunk(&chunk).unwrap());
    let backup = backup.finish().unwrap();
    let mut words = arguments.split(' ');
    let revision = Revision::new(words.next().unwrap().parse().unwrap()).unwrap();
    let close_for = words.next().map(|text| CloseFor::from_ms(parse::duration_ms(text)));
    let table = backup.after_restore(revision, close_for.unwrap_or_else(|| backup.close_after_restore()));
    table.check();
    table
}

fn restored(table: &LockTable) -> LockTable {
    let chunks: Vec<Vec<u8>> = table.snapshot().chunks().collect();
    let mut restore = Restore::default();
    for chunk in &chunks {
        restore.chunk(chunk).unwrap();
    }
    let restored = restore.finish().unwrap();
    assert_eq!(restored.digest(), table.digest());
    assert!(restored.snapshot().chunks().eq(chunks), "equal states have equal bytes");
    restored
}

/// Time at its type's limits saturates: nothing wraps, nothing panics.
#[test]
fn times_at_the_type_limit_saturate() {
    let mut names = Names::default();
    let mut table = LockTable::new();
    let late = u64::MAX - 24 * 3_600_000;
    apply(&mut table, &Entry::new(ClusterTime::from_ms(late), Vec::new()), &names);
    let mut entry = parse::entry("0 acquire r a/q ttl=1h & acquire r b/w wait=1h", &table, &mut names);
    entry.now = ClusterTime::from_ms(late);
    let found = apply(&mut table, &entry, &names);
    assert!(found.contains("left=3600000"), "{found}");
}
