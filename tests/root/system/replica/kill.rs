//! Killed at any moment, with snapshots and purges running all the time, a replica keeps what it acknowledged.

use kunci_core::command::{Acquire, Command, Proof, Release};
use kunci_core::reply::{AcquireReply, ReleaseReply, Repeated, Reply};
use kunci_harness::{HANG, commands, replica, tempdir};
use kunci_replica::{Member, Replica, ReplicaConfig};
use kunci_types::{LeaseId, Metadata, ResourceName, Ttl};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command as Process, Stdio};
use std::time::Duration;

const KILLS: u64 = 36;
const DATA: &str = "KUNCI_TEST_KILL_DATA";
const FROM: &str = "KUNCI_TEST_KILL_FROM";

fn acquire(number: u64) -> Acquire {
    Acquire {
        ttl: Some(Ttl::from_ms(3_600_000)),
        metadata: Some(Metadata::parse(&"m".repeat(500)).unwrap()),
        ..commands::acquire(number)
    }
}

async fn open(data: &Path) -> Replica {
    // Take a snapshot every few entries, so that kills interrupt some.
    let config =
        ReplicaConfig { snapshot_every_bytes: 8 << 10, ..ReplicaConfig::new(data, Member::default()) };
    let replica = replica::alone(config).await.unwrap();
    assert!(replica.serving(HANG).await, "the replica doesn't serve");
    replica
}

async fn token_of(replica: &Replica, number: u64) -> Result<(u64, Repeated), String> {
    match commands::final_reply(commands::decided(replica, acquire(number)).await).await.unwrap() {
        AcquireReply::Granted(grant) => Ok((grant.token.get(), grant.repeated)),
        other => Err(format!("{other:?}")),
    }
}

/// Not a test itself: the process that the test below kills. It prints a line for each acknowledged grant.
#[tokio::test]
#[ignore = "run by `nothing_acknowledged_is_lost_at_any_kill` in a process of its own"]
async fn process_to_kill() {
    let (Ok(data), Ok(from)) = (std::env::var(DATA), std::env::var(FROM)) else { return };
    let replica = open(Path::new(&data)).await;
    let mut out = std::io::stdout();
    // The test runner has printed the test's name without a newline.
    writeln!(out).unwrap();
    for number in from.parse::<u64>().unwrap().. {
        let (token, _) = token_of(&replica, number).await.unwrap();
        writeln!(out, "granted {number} {token}").unwrap();
        if number % 3 == 0 {
            let resource = ResourceName::parse(&format!("r/{number}")).unwrap();
            let lease_id = LeaseId::from_bytes(u128::from(number + 1).to_be_bytes());
            let release = Command::Release(Release {
                resource,
                proof: Proof::LeaseId(lease_id),
                close_for: None,
                session: None,
                report: None,
            });
            let reply = replica.propose(release).await.unwrap().value;
            assert_eq!(reply, Reply::Release(ReleaseReply::Released(Repeated::No)));
            writeln!(out, "released {number} {token}").unwrap();
        }
        out.flush().unwrap();
    }
}

/// Lets a process work on the data for a while, kills it, and returns what it had acknowledged.
fn work_and_kill(data: &Path, from: u64, after: Duration) -> Vec<(String, u64, u64)> {
    let mut process = Process::new(std::env::current_exe().unwrap())
        .args(["--exact", "replica::kill::process_to_kill", "--ignored", "--nocapture", "--test-threads=1"])
        .env(DATA, data)
        .env(FROM, from.to_string())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(process.stdout.take().unwrap()).lines().map_while(Result::ok).peekable();
    // The time counts from the first grant, however long the start takes.
    while lines.next_if(|line| !line.starts_with("granted ")).is_some() {}
    let reader = std::thread::spawn(move || {
        lines
            .filter_map(|line| {
                let mut words = line.split(' ');
                let (what, number, token) = (words.next()?, words.next()?, words.next()?);
                Some((what.to_owned(), number.parse().ok()?, token.parse().ok()?))
            })
            .collect()
    });
    std::thread::sleep(after);
    process.kill().unwrap();
    process.wait().unwrap();
    reader.join().unwrap()
}

/// Kills during appends, snapshots and purges don't break the guarantees S2 (tokens grow), S4 (what is acknowledged is on disk)
/// and S5 (one grant per request).
#[tokio::test]
async fn nothing_acknowledged_is_lost_at_any_kill() {
    let directory = tempdir();
    let data = directory.path().join("data");
    let mut granted = BTreeMap::new();
    let mut released = BTreeMap::new();
    for round in 0..10 * KILLS {
        // A slow machine needs more rounds.
        if round >= KILLS && granted.len() > 200 {
            break;
        }
        let from = granted.keys().last().map_or(0, |last| last + 1_000);
        for (what, number, token) in work_and_kill(&data, from, Duration::from_millis(5 + 3 * round)) {
            let earlier = if what == "granted" { &mut granted } else { &mut released }.insert(number, token);
            assert_eq!(earlier, None, "{what} {number} twice");
        }
    }
    assert!(granted.len() > 200, "only {} grants", granted.len());
    let ordered: Vec<u64> = granted.values().copied().collect();
    assert!(ordered.is_sorted_by(|a, b| a < b), "a token went back: {ordered:?}");
    let snapshots = std::fs::read_dir(data.join("snapshots")).unwrap().count();
    assert!(snapshots > 0, "no snapshot was made: the test doesn't test them");

    let replica = open(&data).await;
    for (number, token) in &granted {
        match token_of(&replica, *number).await {
            Ok(again) => assert_eq!(again, (*token, Repeated::Yes), "{number}"),
            Err(ended) => assert!(number % 3 == 0 && ended.contains("LeaseEnded"), "{number}: {ended}"),
        }
        if released.contains_key(number) {
            assert!(token_of(&replica, *number).await.is_err(), "{number} is held again after its release");
        }
    }
    replica.stop().await;
}
