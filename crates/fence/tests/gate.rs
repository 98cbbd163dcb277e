//! Tests `FileGate`, which keeps the largest fencing tokens on disk, with real files and real processes.
#![expect(clippy::unwrap_used, reason = "a test fails by a panic, in its helpers too")]

use kunci_fence::{AdmitError, Admitted, FileGate, OpenError};
use kunci_types::{FencingToken, ResourceName};
use std::collections::HashMap;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// The environment variable that tells a child process its directory and its job.
const WORK: &str = "GATE_WORK";

fn name(text: &str) -> ResourceName {
    ResourceName::parse(text).unwrap()
}

fn token(number: u64) -> FencingToken {
    FencingToken::presented(number).unwrap()
}

/// Starts this test program as a child process that does `work` in `directory`.
fn process(work: &str, directory: &Path) -> Child {
    Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "gate::the_other_process", "--nocapture"])
        .env(WORK, format!("{work} {}", directory.display()))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap()
}

/// Not a test of its own: it is the other process of the tests below, and passes at once otherwise.
#[test]
fn the_other_process() {
    let Ok(work) = std::env::var(WORK) else { return };
    let (work, directory) = work.split_once(' ').unwrap();
    let gate = FileGate::open(Path::new(directory)).unwrap();
    match work {
        "hold" => {
            println!("\nopen");
            std::io::stdin().read_to_end(&mut Vec::new()).unwrap();
        }
        "load" => std::thread::scope(|scope| {
            for worker in 0..8_u64 {
                let gate = &gate;
                scope.spawn(move || {
                    let resource = name(&format!("r/{worker}"));
                    let first = gate.kept_of(&resource).map_or(1, |kept| kept.get() + 1);
                    for number in first.. {
                        gate.admit_blocking(&resource, token(number)).unwrap();
                        println!("\n{worker} {number}");
                    }
                });
            }
        }),
        other => panic!("{other}"),
    }
}

/// Guarantee S9 (no smaller token after a larger one) across crashes: the next process knows every token that a killed
/// one had reported as admitted.
#[test]
fn whatever_was_admitted_is_kept_when_the_process_is_killed_under_load() {
    let directory = kunci_harness::tempdir();
    let mut admitted: HashMap<String, u64> = HashMap::new();
    for round in 0..8 {
        let mut process = process("load", directory.path());
        let said = BufReader::new(process.stdout.take().unwrap());
        let mut lines = said.lines().map_while(Result::ok);
        let mut note = |line: &str| {
            let (worker, number) = line.split_once(' ')?;
            let kept = admitted.entry(format!("r/{worker}")).or_default();
            *kept = (*kept).max(number.parse().ok()?);
            Some(())
        };
        let wanted = 50 + 37 * round;
        for _ in 0..wanted {
            let line = lines.by_ref().find(|line| line.starts_with(|first: char| first.is_ascii_digit()));
            note(&line.expect("the process goes on")).unwrap();
        }
        process.kill().unwrap();
        process.wait().unwrap();
        // The kill may cut the last line short. The shorter number is smaller, so it is a valid lower bound too.
        lines.for_each(|line| _ = note(&line));
        let gate = FileGate::open(directory.path()).unwrap();
        for (resource, number) in &admitted {
            let kept = gate.kept_of(&name(resource)).unwrap();
            assert!(kept.get() >= *number, "round {round}: {resource} went back from {number} to {kept}");
            let late = gate.admit_blocking(&name(resource), token(number.saturating_sub(1).max(1)));
            assert!(*number == 1 || matches!(late, Err(AdmitError::Rejected(_))), "{late:?}");
        }
    }
    assert_eq!(admitted.len(), 8);
}

#[test]
fn a_directory_has_one_process_at_a_time_and_a_killed_one_stops_nobody() {
    let directory = kunci_harness::tempdir();
    let mut holder = process("hold", directory.path());
    let mut said = BufReader::new(holder.stdout.take().unwrap()).lines();
    assert!(said.any(|line| line.unwrap() == "open"));
    let refused = FileGate::open(directory.path()).unwrap_err();
    assert!(matches!(refused, OpenError::InUse { .. }), "{refused}");
    assert!(refused.to_string().contains(&format!("by process {}", holder.id())), "{refused}");
    holder.kill().unwrap();
    holder.wait().unwrap();
    FileGate::open(directory.path()).unwrap();
}

#[test]
fn a_gate_of_this_process_is_in_use_until_it_is_dropped() {
    let directory = kunci_harness::tempdir();
    let gate = FileGate::open(directory.path()).unwrap();
    assert!(matches!(FileGate::open(directory.path()), Err(OpenError::InUse { .. })));
    drop(gate);
    FileGate::open(directory.path()).unwrap();
}

/// The bytes of a gate's file after it has admitted the tokens 1 to 5, each in a write of its own.
fn left_behind(directory: &Path) -> Vec<u8> {
    let gate = FileGate::open(directory).unwrap();
    for number in 1..=5 {
        gate.admit_blocking(&name("r"), token(number)).unwrap();
    }
    drop(gate);
    std::fs::read(directory.join("tokens")).unwrap()
}

#[test]
fn a_file_cut_anywhere_opens_with_what_is_whole_or_is_refused_and_left_alone() {
    let directory = kunci_harness::tempdir();
    let bytes = left_behind(directory.path());
    let path = directory.path().join("tokens");
    let mut last = None;
    for cut in 0..=bytes.len() {
        std::fs::write(&path, &bytes[..cut]).unwrap();
        match FileGate::open(directory.path()) {
            Ok(gate) => {
                let kept = gate.kept_of(&name("r"));
                assert!(kept >= last, "cut at {cut}: {kept:?} after {last:?}");
                last = kept;
                // The gate still admits tokens, and those that the truncation removed don't come back when it is reopened.
                gate.admit_blocking(&name("q"), token(9)).unwrap();
                drop(gate);
                assert_eq!(FileGate::open(directory.path()).unwrap().kept_of(&name("r")), kept);
            }
            Err(error) => {
                assert!(matches!(error, OpenError::Damaged { .. }), "{error}");
                assert!(cut < 32, "cut at {cut}: {error}");
                assert_eq!(std::fs::read(&path).unwrap(), &bytes[..cut]);
            }
        }
    }
    assert_eq!(last, Some(token(5)));
}

#[test]
fn damage_is_refused_in_words_that_say_what_to_do_and_a_floor_helps() {
    let directory = kunci_harness::tempdir();
    let mut bytes = left_behind(directory.path());
    bytes[40] ^= 1;
    std::fs::write(directory.path().join("tokens"), &bytes).unwrap();
    let refused = FileGate::open(directory.path()).unwrap_err().to_string();
    for part in ["tokens is damaged at byte 32", "Nothing was changed", "begin with a floor"] {
        assert!(refused.contains(part), "{refused}");
    }
    std::fs::rename(directory.path().join("tokens"), directory.path().join("tokens.damaged")).unwrap();
    let gate = FileGate::open(directory.path()).unwrap();
    assert_eq!(gate.raise_floor(token(6)), Ok(0));
    assert!(matches!(gate.admit_blocking(&name("r"), token(5)), Err(AdmitError::Rejected(_))));
    drop(gate);
    let gate = FileGate::open(directory.path()).unwrap();
    assert!(matches!(gate.admit_blocking(&name("r"), token(5)), Err(AdmitError::Rejected(_))));
    assert_eq!(gate.admit_blocking(&name("r"), token(7)), Ok(Admitted::Newer));
}

#[tokio::test]
async fn a_long_file_is_written_anew_and_keeps_everything() {
    let directory = kunci_harness::tempdir();
    let gate = std::sync::Arc::new(FileGate::open(directory.path()).unwrap());
    let names: Vec<_> = (0..2_000).map(|number| name(&format!("{:0>200}", format!("r/{number}")))).collect();
    // Each round appends about 420 KiB to the file.
    for round in 1..=20 {
        let mut admits = tokio::task::JoinSet::new();
        for name in names.clone() {
            let gate = std::sync::Arc::clone(&gate);
            admits.spawn(async move { gate.admit(&name, token(round)).await });
        }
        assert_eq!(admits.join_all().await, vec![Ok(Admitted::Newer); 2_000]);
    }
    let length = std::fs::metadata(directory.path().join("tokens")).unwrap().len();
    assert!(length < 6 << 20, "{length} bytes for {} resources", names.len());
    drop(gate);
    // The last admission ran on another thread, which drops its handle to the gate a moment after it answered.
    let mut opened = FileGate::open(directory.path());
    while matches!(opened, Err(OpenError::InUse { .. })) {
        tokio::time::sleep(Duration::from_millis(10)).await;
        opened = FileGate::open(directory.path());
    }
    let gate = opened.unwrap();
    assert!(names.iter().all(|name| gate.kept_of(name) == Some(token(20))));
}

#[tokio::test]
async fn many_tasks_on_one_thread_wait_for_the_same_disk() {
    let directory = kunci_harness::tempdir();
    let gate = std::sync::Arc::new(FileGate::open(directory.path()).unwrap());
    let mut tasks = tokio::task::JoinSet::new();
    for number in 1..=1_000 {
        let gate = std::sync::Arc::clone(&gate);
        tasks.spawn(async move { gate.admit(&name(&format!("r/{number}")), token(number)).await });
    }
    let all = kunci_harness::finished(tasks.join_all()).await;
    assert_eq!(all, vec![Ok(Admitted::Newer); 1_000]);
}

#[test]
fn a_gate_that_is_moved_or_replaced_admits_no_new_token() {
    for is_replaced in [false, true] {
        let parent = kunci_harness::tempdir();
        let (path, moved) = (parent.path().join("gate"), parent.path().join("moved"));
        let gate = FileGate::open(&path).unwrap();
        gate.admit_blocking(&name("a"), token(10)).unwrap();
        std::fs::rename(&path, &moved).unwrap();
        if is_replaced {
            std::fs::create_dir(&path).unwrap();
            std::fs::copy(moved.join("tokens"), path.join("tokens")).unwrap();
        }
        let refused = gate.admit_blocking(&name("a"), token(20));
        assert!(matches!(refused, Err(AdmitError::Stopped { .. })), "{refused:?}");
    }
}
